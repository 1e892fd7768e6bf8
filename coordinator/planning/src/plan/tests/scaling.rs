//! What more workers change, and what they gain.

use crate::methods::tournament::settings::Tournament;
use crate::methods::trials::settings::HyperSearch;
use imgcalc_shared::task::Task;

use super::model::resolved;
use crate::build::Build;
use crate::methods::chain::Strategy;
use crate::plan::{Prices, Scaling, Timeline};
use crate::search::Algorithm;
use crate::spec::testing::{parse, surroundings};
use crate::testing::{build, outcome, run, searching};

fn scaling(build: Build, workers: usize) -> Scaling {
    Scaling::of(&build.on_workers(workers), &Prices::default(), &|| false).unwrap()
}

fn whole_space() -> Build {
    Build {
        buckets: 1,
        buckets_sampled: 1,
        formats_per_bucket: 96,
        baselines: Vec::new(),
        ..build()
    }
}

#[test]
fn independent_trainings_share_the_workers_and_a_line_cannot() {
    let timed = |task: &Task| (outcome(task), f64::from(matches!(task, Task::Train(_))));
    let length = |build: &Build, workers| Timeline::of(build, workers, &timed, &|| false).unwrap().length();
    let scratch = Build {
        strategy: Strategy::Scratch,
        ..whole_space()
    };
    assert_eq!(
        [1, 10, 96].map(|workers| length(&scratch, workers)),
        [96.0, 10.0, 1.0]
    );
    let line = scaling(
        Build {
            width: None,
            ..whole_space()
        },
        64,
    );
    // A profile and columns come before the 96 trainings.
    assert!(line.tasks_in_sequence == 98 && line.speedup_max < 1.2, "{line:?}");
}

#[test]
fn a_chain_trains_the_same_on_any_pool_and_waits_mostly_for_its_root() {
    let [alone, together] = [1, 64].map(|workers| run(&build().on_workers(workers), |_| 0, |_| false).1);
    assert_eq!(alone, together);
    let tree = scaling(whole_space(), 64);
    assert!(
        tree.cost_in_sequence < 1.4 * tree.cost_longest && tree.speedup > 2.0,
        "{tree:?}"
    );
    assert_eq!(
        build().on_workers(64).id(),
        Build {
            width: None,
            ..build()
        }
        .id()
    );
}

#[test]
fn trials_fill_the_pool_unless_the_spec_fixes_their_number() {
    let mut build = searching(Algorithm::Random {}, Some("1x1-b8-k8-q20"));
    let fixed = scaling(build.clone(), 16);
    build.settings.get_mut::<HyperSearch>().unwrap().widens = true;
    assert!(scaling(build, 16).speedup > 1.1 * fixed.speedup);
}

#[test]
fn in_a_stored_build_a_large_pool_tries_rates_in_advance_and_finds_the_same_students() {
    let mut build = resolved(
        "[faster]\nint8 = false\nepochs = 4\nplain = [[4, 8], [5, 8], [6, 8], [7, 8], [8, 8]]",
        6000,
        &["x"],
    )
    .unwrap();
    crate::migration::unmeasure(&mut build);
    let build = crate::migration::as_released(build);
    let [narrow, wide] = [1, 64].map(|workers| {
        crate::plan::rehearse(&build.clone().on_workers(workers), &|| false)
            .unwrap()
            .plan
    });
    assert_eq!(wide.tasks.len(), narrow.tasks.len() + 1);
    assert_eq!(wide.findings.faster().cloned(), narrow.findings.faster().cloned());
    assert!(wide.findings.faster().is_some());
    assert!(scaling(build, 64).speedup > 2.5);
}

/// How many times as fast as one GPU each pool finishes a build for ResNet-50 on 100,000 images.
fn speedups<const N: usize>(fields: &str, pools: [usize; N]) -> [f64; N] {
    let mut surroundings = surroundings(224);
    surroundings.hardware = "gpu-simulated".into();
    surroundings.dataset.channels = 3;
    surroundings.dataset.splits.train = 100_000;
    surroundings.dataset.splits.test = 2_000;
    let spec = parse(&format!("net.name = 'resnet50'\nworkers.threads = 8\n{fields}")).unwrap();
    let mut build = spec.resolve(&surroundings).unwrap();
    build.settings.put(None::<Tournament>);
    // The same rungs as the default algorithm, without the time for fitting its model.
    if let Some(hyper) = build.settings.get_mut::<HyperSearch>() {
        hyper.search.algorithm = Algorithm::Asha { eta: 3 };
    }
    let mut prices = Prices::default();
    prices.note_step(&build, &build.net, build.pixel_shape(), 1e-3);
    let length = |workers| {
        let build = build.clone().on_workers(workers);
        let run = |task: &Task| prices.run(&build, task);
        Timeline::of(&build, workers, &run, &|| false).unwrap().length()
    };
    let alone = length(1);
    pools.map(|pool| alone / length(pool))
}

#[test]
fn a_large_joint_search_in_sequence_is_twenty_times_as_fast_on_64_gpus() {
    let [speedup] = speedups(
        "preset = 'find'\nbudget = '400h'\nsearch.joint.time = '0.25x jpeg'",
        [64],
    );
    assert!((20.0..70.0).contains(&speedup), "{speedup}");
}
