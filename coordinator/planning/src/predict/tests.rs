//! Runs the planner on simulated folders.

mod simulated;

use std::cell::Cell;

use imgcalc_shared::package::Students;
use imgcalc_shared::predict::{Findings, Guess};
use imgcalc_shared::task::{Outcome, Task};
use serde_json::json;

use super::*;
use crate::build::{Amendment, Build};
use crate::plan::Timeline;
use simulated::{COMMAND, DRAW, Folder, START, Setting, ended, setting};

fn rare(share: f64, separation: f32) -> Setting {
    let mut own = setting(30_000, &[0.9 - share, 0.1, share], separation, 0.01);
    own.limits.protect = Some(vec![2]);
    own.limits.recall = Some(0.9);
    own
}

#[test]
fn the_limits_are_broken_in_at_most_one_run_in_twenty() {
    let runs = std::env::var("IMGCALC_SIMULATE_SEEDS").map_or(20, |runs| runs.parse().unwrap());
    let even = [0.19, 0.09, 0.09, 0.09, 0.09, 0.09, 0.09, 0.09, 0.09, 0.09];
    let settings = [
        setting(30_000, &even, 1.3, 0.05),
        setting(30_000, &even, 1.7, 0.01),
        rare(0.02, 2.0),
        setting(30_000, &[0.97, 0.03], 1.3, 0.05),
    ];
    let mut broken = 0;
    for setting in &settings {
        let all: Vec<_> = (0..runs)
            .map(|seed| ended(setting, seed))
            .map(|folder| (folder.is_broken(), folder.speedup()))
            .collect();
        let own = all.iter().filter(|(is_broken, _)| *is_broken).count() as u64;
        let speedup = all.iter().map(|(_, speedup)| speedup).sum::<f64>() / runs as f64;
        println!(
            "{:?}, {}: broken in {own} of {runs} runs; {speedup:.1}× as fast",
            setting.shares, setting.limits.lose
        );
        assert!(speedup > 1.8, "{speedup}");
        broken += own;
    }
    assert!(20 * broken <= runs * settings.len() as u64, "{broken}");
}

#[test]
fn where_students_cannot_help_the_run_costs_at_most_a_fifth_more_and_loses_no_class() {
    let blind = |setting: Setting| Setting {
        blind: Some(setting.shares.len() as u16 - 1),
        ..setting
    };
    let light = Setting {
        model: 0.000_8,
        ..setting(60_000, &[0.6, 0.4], 3.0, 0.01)
    };
    for (setting, words) in [
        (setting(30_000, &[0.6, 0.4], 0.0, 0.01), "does not pay"),
        (setting(4_000, &[0.6, 0.4], 0.1, 0.05), "does not pay"),
        (blind(setting(30_000, &[0.99, 0.01], 3.0, 0.05)), "does not pay"),
        (blind(rare(0.005, 3.0)), ""),
        (rare(0.000_5, 3.0), "“2”"),
        (setting(1_000, &[0.6, 0.4], 3.0, 0.01), "need at least"),
        (light, "the model takes only"),
    ] {
        for seed in 0..4 {
            let folder = ended(&setting, seed);
            let last = &folder.rounds.last().unwrap().stage;
            assert!(
                words.is_empty() || matches!(last, Stage::Model { why } if why.contains(words)),
                "{}: {last:?}",
                folder.stages()
            );
            assert!(
                folder.speedup() >= 1.0 / 1.2 && !folder.is_broken(),
                "{}: {}",
                folder.stages(),
                folder.speedup()
            );
        }
    }
}

#[test]
fn added_files_get_their_own_sample_and_the_earlier_student() {
    let mut folder = Folder::new(&setting(20_000, &[0.6, 0.4], 1.3, 0.05), 0);
    let validation = &mut Vec::new();
    let first = folder.run(validation).stages();
    assert!(
        first.starts_with("Teach Teach Learn TeachUnsure Learn") && first.ends_with("Prove Cascade"),
        "{first}"
    );
    folder.add(2_000);
    assert_eq!(folder.run(validation).stages(), format!("{first} Prove Cascade"));
    folder.add(100);
    assert_eq!(
        folder.run(validation).stages(),
        format!("{first} Prove Cascade Model")
    );
    assert_eq!(folder.job().proofs().len(), 2);
}

#[test]
fn sixty_four_workers_are_forty_times_as_fast_as_one_on_ten_million_images() {
    let folder = ended(&setting(10_000_000, &[0.1; 10], 1.3, 0.05), 0);
    let seconds = |workers: usize| {
        let of_round = |(next, round): (&Next, &Round)| {
            let step = next.stage.step();
            let files = next.images as usize;
            let units = files.div_ceil(next.stage.unit_files(files, next.seconds)).max(1);
            let mut build = Build::of_table("file:///table", "file:///base").unwrap();
            build.amend(&Amendment::Convert {
                out: String::new(),
                request: String::new(),
                step,
                tasks: step.tasks(units),
                run: None,
            });
            let done = Cell::new(0);
            let run = |task: &Task| {
                let Task::Convert(task) = task else {
                    panic!("{task}")
                };
                let own = task.portion.run_of(units).len();
                done.set(done.get() + own);
                (
                    Outcome::Converted,
                    round.findings.seconds * own as f64 / units as f64,
                )
            };
            let length = Timeline::of(&build, workers, &run, &|| false).unwrap().length();
            assert_eq!(done.get(), units);
            length + START + DRAW * 1e7
        };
        COMMAND * 1e7 + folder.nexts.iter().zip(&folder.rounds).map(of_round).sum::<f64>()
    };
    let [one, many] = [1, 64].map(seconds);
    println!(
        "{}: {:.1}× as fast as the model; {one:.0} s with one worker, {many:.0} s with 64",
        folder.stages(),
        folder.speedup()
    );
    assert!(one >= 40.0 * many, "{one} s, {many} s");
}

#[test]
fn the_audit_s_alarm_needs_clear_evidence_from_one_round_or_from_all() {
    let students: Students = serde_json::from_value(json!({"keeps": [1], "threshold": 0.5, "changes_max": 0.05, "takes_converted": false, "protected": [[1, 0.8]]})).unwrap();
    let round = |images: usize, class: u16, changed: usize| Round {
        stage: Stage::Package,
        limits: None,
        listing: Digest::of(b""),
        findings: Findings {
            classes: vec![vec![class]; images],
            guesses: (0..images)
                .map(|at| Guess {
                    confidence: 1.0,
                    classes: vec![if at < changed { 2 } else { class }],
                })
                .collect(),
            ..Findings::default()
        },
    };
    let alarm = |rounds: &[Round]| alarm(&students, &["a".into(), "b".into()], rounds);
    assert_eq!(alarm(&[round(1000, 0, 65), round(0, 0, 0), round(3, 1, 3)]), None);
    assert!(
        alarm(&[round(10_000, 0, 0), round(100, 0, 30)])
            .unwrap()
            .contains("30 of 100 audited images,")
    );
    assert!(alarm(&vec![round(10, 0, 2); 10]).is_some());
    let rounds = [round(1000, 0, 0), round(3, 1, 3), round(3, 1, 3), round(3, 1, 3)];
    assert!(alarm(&rounds).unwrap().contains("9 of 9 audited images of “b”"));
}
