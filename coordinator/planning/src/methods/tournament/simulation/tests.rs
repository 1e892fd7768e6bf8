use super::{FIELDS, IMAGENET, Search, Simulated};
use crate::budget::{Grant, Limit};
use imgcalc_shared::task::Task;
use imgcalc_shared::training::{Hyper, Precision};

const HOUR: f64 = 3600.0;

fn search(train_images: u32, seconds: f64) -> Search<'static> {
    Search {
        train_images,
        fields: FIELDS,
        budget: Limit::of_seconds(seconds).into(),
    }
}

/// The batch and the GPUs of each training of an entrant that takes steps.
fn batches(run: &Simulated) -> Vec<(&Hyper, usize)> {
    let trainings = run.tasks.iter().filter_map(|(task, _, _, gpus)| match task {
        Task::Train(task) if task.input.stored_format().is_some() => Some((&task.hyper, *gpus)),
        _ => None,
    });
    trainings
        .filter(|(hyper, _)| hyper.tuning_steps().is_some())
        .collect()
}

#[test]
fn eight_gpus_spend_a_budget_five_times_as_fast_and_train_the_winner_two_thirds_as_far() {
    let [alone, together] = [1, 8].map(|gpus| search(IMAGENET, 8.0 * HOUR).run(1, gpus).unwrap());
    assert!(
        alone.length > 5.0 * together.length,
        "{} s and {} s",
        alone.length,
        together.length
    );
    assert!(together.work <= 8.0 * HOUR, "{} s", together.work);
    // A training on several GPUs has no CUDA graph.
    assert!(together.winner_images() as f64 > 0.66 * alone.winner_images() as f64);
    let trainings = batches(&together);
    assert!(trainings.iter().any(|&(_, gpus)| gpus > 4));
    for (hyper, gpus) in trainings {
        assert!(
            hyper.batch_size >= 256.max(16 * gpus as u32) && hyper.precision == Precision::Bf16,
            "{hyper:?}"
        );
    }
}

#[test]
fn a_large_search_keeps_twenty_of_sixty_four_gpus_busy() {
    let run = search(IMAGENET, 400.0 * HOUR).run(8, 8).unwrap();
    assert!(
        run.work > 20.0 * run.length,
        "{} s of work in {} s",
        run.work,
        run.length
    );
}

#[test]
fn a_smaller_budget_times_fewer_nets_and_keeps_the_timings_within_a_tenth() {
    let [few, many] = [1_800.0, 2_400.0].map(|seconds| {
        let run = search(12_000, seconds).run(1, 1).unwrap();
        assert!(run.timings <= 0.1 * seconds, "{} s of {seconds}", run.timings);
        let is_of_net = |task: &Task| matches!(task, Task::ProfileAlternating(task) if task.is_net_only);
        run.tasks.iter().filter(|(task, ..)| is_of_net(task)).count()
    });
    assert!(5 <= few && few < many, "{few} and {many}");
}

#[test]
fn money_pays_for_the_whole_node_until_the_answer() {
    for (train_images, hours) in [(IMAGENET, 8.0), (IMAGENET, 1.0), (12_000, 0.5)] {
        let money = Search {
            budget: Grant {
                seconds: hours * HOUR,
                ..Grant::from("100USD".parse::<Limit>().unwrap())
            },
            ..search(train_images, hours * HOUR)
        };
        let billed_hours = 8.0 * money.run(1, 8).unwrap().length / HOUR;
        assert!(
            (0.7 * hours..1.1 * hours).contains(&billed_hours),
            "{billed_hours} h of {hours}"
        );
    }
}

#[test]
fn a_spec_can_keep_its_batch_and_its_precision() {
    let fields = format!("{FIELDS}\nsearch.joint.keep_batches = true");
    let run = Search {
        fields: &fields,
        ..search(12_000, 600.0)
    }
    .run(1, 8)
    .unwrap();
    for (hyper, gpus) in batches(&run) {
        assert!(
            hyper.batch_size == 32 && hyper.precision == Precision::F32 && gpus <= 2,
            "{hyper:?}"
        );
    }
}
