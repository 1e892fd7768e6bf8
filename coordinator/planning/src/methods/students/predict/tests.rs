//! Runs the planner on simulated folders.

mod simulated;

use imgcalc_shared::package::Students;
use imgcalc_shared::predict::{Crew, Findings, Guess, for_planner};
use serde_json::json;

use super::*;
use simulated::{COMMAND, DRAW, Folder, START, Setting, ended, setting};

fn rare(share: f64, separation: f32) -> Setting {
    let mut own = setting(30_000, &[0.9 - share, 0.1, share], separation, 0.01);
    own.limits.protect = Some(vec![2]);
    own.limits.recall = Some(0.9);
    own
}

/// 20,000 images in equal classes and a further one, which has this share. See [`Setting::hidden`].
fn parts(classes: usize, share: f64, hidden: (f64, u64), lose: f64) -> Setting {
    let mut shares = vec![(1.0 - share) / classes as f64; classes];
    shares.push(share);
    Setting {
        hidden,
        ..setting(20_000, &shares, 2.5, lose)
    }
}

fn with_head(setting: Setting) -> Setting {
    Setting {
        has_frozen_net: true,
        ..setting
    }
}

#[test]
fn in_each_setting_the_limits_are_broken_in_at_most_one_run_in_twenty() {
    let runs = std::env::var("IMGCALC_SIMULATE_SEEDS").map_or(15, |runs| runs.parse().unwrap());
    let allowed = 0.05 + 3.0 * (0.05 * 0.95 / runs as f64).sqrt();
    let even = [0.19, 0.09, 0.09, 0.09, 0.09, 0.09, 0.09, 0.09, 0.09, 0.09];
    let mut unused = parts(9, 0.003, (1.0, 9), 0.01);
    unused.shares.splice(9..9, [0.0; 990]);
    let errors = Setting {
        has_errors: true,
        ..parts(9, 0.02, (1.0, 1), 0.01)
    };
    let mut faults = Vec::new();
    // Each has the least speed-up, and whether the last class should keep 80 % even where that is not stated.
    for (name, setting, speedup_min, is_kept) in [
        ("ten classes, 5 %", setting(30_000, &even, 1.3, 0.05), 1.8, true),
        ("ten classes, 1 %", setting(30_000, &even, 1.7, 0.01), 1.8, true),
        ("a named class", rare(0.02, 2.0), 1.8, true),
        (
            "two classes",
            setting(30_000, &[0.97, 0.03], 1.3, 0.05),
            1.8,
            true,
        ),
        ("1,000 classes", parts(999, 0.001, (0.0, 1), 0.01), 1.8, true),
        ("0.3 %, visible", parts(9, 0.003, (0.0, 1), 0.01), 3.0, true),
        (
            "0.3 %, behind one answer",
            parts(9, 0.003, (1.0, 1), 0.01),
            1.1,
            true,
        ),
        ("0.3 %, behind all", parts(9, 0.003, (1.0, 9), 0.01), 0.83, true),
        ("0.3 %, behind all, 990 unused outputs", unused, 0.83, true),
        (
            "3 %, behind one answer",
            parts(20, 0.03, (1.0, 1), 0.05),
            2.5,
            true,
        ),
        ("3 %, behind all", parts(20, 0.03, (1.0, 20), 0.05), 0.83, true),
        (
            "3 %, a quarter of it behind all",
            parts(20, 0.03, (0.25, 20), 0.05),
            0.83,
            false,
        ),
        ("2 % errors of the model", errors, 0.83, false),
        (
            "a head, 5 %",
            with_head(setting(20_000, &even, 1.0, 0.05)),
            2.5,
            true,
        ),
        (
            "a head, 1 %",
            with_head(setting(20_000, &even, 1.3, 0.01)),
            2.0,
            true,
        ),
        (
            "a head, 3 %, behind one answer",
            with_head(parts(20, 0.03, (1.0, 1), 0.05)),
            2.5,
            true,
        ),
    ] {
        let [mut broken, mut lost, mut speedup] = [0.0; 3];
        for folder in (0..runs).map(|seed| ended(&setting, seed)) {
            broken += f64::from(folder.is_broken()) / runs as f64;
            lost += f64::from(folder.last_recall() < 0.8) / runs as f64;
            speedup += folder.speedup() / runs as f64;
        }
        println!("{name}: {broken:.3} break a limit, {lost:.3} lose the last class, {speedup:.2}× as fast");
        faults
            .extend((broken > allowed || is_kept && lost > allowed || speedup < speedup_min).then_some(name));
    }
    assert!(faults.is_empty(), "{faults:?}");
}

#[test]
fn a_repair_is_proved_on_further_images_and_what_was_missed_is_reported() {
    let mut setting = parts(20, 0.03, (1.0, 1), 0.05);
    setting.shares.insert(20, 0.0);
    let folder = ended(&setting, 0);
    let proof = folder.job().proofs().remove(0);
    let is_further =
        |round: &&Round| matches!(&round.stage, Stage::Prove(gate) if gate.sampling.unwrap().is_for_repair);
    let further = folder
        .rounds
        .iter()
        .filter(is_further)
        .flat_map(|round| &round.findings.classes);
    let protection = proof.protection.unwrap();
    let suspect = &protection.suspects()[0];
    assert_eq!(proof.deferred, [["0"]]);
    assert_eq!(
        suspect.repair.as_ref().unwrap().images as usize,
        further.filter(|classes| **classes == [21]).count()
    );
    assert!(suspect.missed > 0.5 * f64::from(suspect.images) && proof.changed_before_repair > proof.changed);
    assert!(protection.protected.contains(&(21, 0.8)));
    assert_eq!(protection.protected.len() + protection.unprotected.len(), 21);
}

#[test]
fn a_proof_of_version_0_4_stays_unless_its_sample_shows_a_lost_class_or_answered_errors() {
    for (hidden, errors, is_refuted) in [(0.0, 0, false), (1.0, 0, true), (0.0, 40, true)] {
        let mut folder = ended(&parts(20, 0.03, (hidden, 1), 0.05), 0);
        for round in &mut folder.rounds {
            if let Stage::Prove(gate) | Stage::Cascade(gate) = &mut round.stage {
                gate.sampling = None;
                round.findings.model.images += errors;
            }
        }
        let job = folder.job();
        assert_eq!(
            job.refuted_rounds().contains(&(folder.rounds.len() - 1)),
            is_refuted
        );
        assert_eq!(job.proofs().is_empty(), is_refuted);
    }
}

#[test]
fn where_students_cannot_help_the_run_costs_at_most_a_fifth_more_and_loses_no_class() {
    let blind = |setting: Setting| Setting {
        hidden: (1.0, 1),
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
        (with_head(setting(30_000, &[0.6, 0.4], 0.0, 0.01)), ""),
        (with_head(rare(0.000_5, 3.0)), "“2”"),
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
fn a_head_learns_until_the_rest_can_be_proved_and_leaves_the_model_few_further_images() {
    // At the lower limit, a sample holds few changes, so an unlucky one leaves the model more images.
    for (lose, unlearned_max) in [(0.05, 0.05), (0.01, 0.15)] {
        let setting = with_head(setting(27_000, &[0.1; 10], 1.1, lose));
        let folders = Vec::from_iter((0..5).map(|seed| ended(&setting, seed)));
        let mut unlearned = 0.0;
        for folder in &folders {
            let stages = folder.stages();
            assert!(
                stages.starts_with("Teach Ask See Ask Ask") && !stages.contains("Learn"),
                "{stages}"
            );
            unlearned += folder.rounds.last().unwrap().findings.model.images as f64 / 27_000.0 / 5.0;
        }
        let changed = folders.iter().map(Folder::changed).sum::<f64>() / 5.0;
        println!("{}: {changed}, {unlearned}", folders[0].stages());
        assert!(
            changed > 0.5 * lose && unlearned < unlearned_max,
            "{changed}, {unlearned}"
        );
    }
}

#[test]
fn only_a_large_folder_trains_a_small_net_to_replace_the_head_and_other_workers_answer_meanwhile() {
    let crew = Crew {
        workers: 2,
        width: 8,
        gpus: 0,
    };
    for (images, is_large) in [(90_000, false), (20_000_000, true)] {
        let setting = Setting {
            crew,
            ..with_head(setting(images, &[0.1; 10], 2.0, 0.05))
        };
        let folder = ended(&setting, 0);
        let training = folder
            .rounds
            .iter()
            .find(|round| matches!(round.stage, Stage::Learn(_)));
        assert_eq!(
            training.is_some_and(|round| round.findings.answered > 1_000),
            is_large,
            "{}",
            folder.stages()
        );
        assert_eq!(folder.final_student() == Some(StudentKind::Net), is_large);
    }
}

#[test]
fn eight_gpus_learn_only_if_that_saves_elapsed_time_and_otherwise_prove_float16() {
    let on_gpus = |images: u64, separation: f32, float16: f64| {
        let setting = Setting {
            model: 0.03,
            crew: Crew {
                workers: 1,
                width: 8,
                gpus: 8,
            },
            float16,
            ..setting(images, &[0.6, 0.4], separation, 0.05)
        };
        ended(&setting, 0)
    };
    // One core would train a student for these 150 s.
    assert_eq!(on_gpus(5_000, 3.0, 0.4).stages(), "Teach Model");
    let easy = on_gpus(50_000, 3.0, 0.8);
    assert_eq!(easy.final_student(), Some(StudentKind::Net));
    assert!(easy.elapsed_speedup() > 2.5 && easy.elapsed_speedup() <= easy.speedup());
    let hard = on_gpus(50_000, 0.0, 0.4);
    assert!(matches!(hard.final_student(), Some(StudentKind::Variant(variant)) if variant.float16));
    assert!(
        hard.elapsed_speedup() > 1.8,
        "{}: {}",
        hard.stages(),
        hard.elapsed_speedup()
    );
}

#[test]
fn a_small_folder_tries_a_variant_on_a_twentieth_of_its_images() {
    let setting = Setting {
        crew: Crew {
            workers: 1,
            width: 1,
            gpus: 1,
        },
        float16: 0.4,
        ..setting(2_000, &[0.6, 0.4], 0.0, 0.05)
    };
    let folder = ended(&setting, 0);
    assert!(matches!(folder.nexts[1].stage, Stage::Compare(_)));
    assert_eq!(folder.nexts[1].images, 100);
    assert!(matches!(folder.final_student(), Some(StudentKind::Variant(_))));
}

#[test]
fn sixty_four_workers_are_thirty_five_times_as_fast_as_one_on_ten_million_images() {
    let seconds = |workers: u32| {
        let crew = Crew {
            workers,
            width: workers,
            gpus: 0,
        };
        let folder = ended(
            &Setting {
                crew,
                ..setting(10_000_000, &[0.1; 10], 1.3, 0.05)
            },
            0,
        );
        let of_round = |(next, round): (&Next, &Round)| {
            // A unit has at least the 64 images of a lesson.
            let units = next.images.div_ceil(64).max(1);
            let answering = round.findings.model.seconds + round.findings.student.seconds;
            let shared = answering * units.div_ceil(workers.into()) as f64 / units as f64;
            shared.max(round.findings.elapsed) + START + DRAW * 1e7
        };
        COMMAND * 1e7 + folder.nexts.iter().zip(&folder.rounds).map(of_round).sum::<f64>()
    };
    let [one, many] = [1, 64].map(seconds);
    println!("{one:.0} s with one worker, {many:.0} s with 64");
    assert!(one >= 35.0 * many, "{one} s, {many} s");
}

#[test]
fn the_audit_s_alarm_needs_clear_evidence_from_one_round_or_from_all() {
    let students: Students = serde_json::from_value(json!({"keeps": [1], "threshold": 0.5, "changes_max": 0.05, "takes_converted": false, "protected": [[1, 0.8]]})).unwrap();
    let round = |images: usize, class: u16, changed: usize| {
        Round {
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
        }
        .with_counted_audits()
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

#[test]
fn the_rounds_of_a_billion_images_and_of_a_hundred_runs_stay_small_and_give_the_same_proof() {
    let folder = ended(&setting(1_000_000_000, &[0.6, 0.4], 2.0, 0.05), 0);
    assert!(
        folder.stages().ends_with("Learn Prove Cascade"),
        "{}",
        folder.stages()
    );
    let (_, samples) = folder.nexts.split_last().unwrap();
    assert!(samples.iter().all(|next| next.images <= 120_000));
    let mut rounds = folder.rounds.clone();
    // Unlike workers, the simulation lists the classes of a cascade's images.
    rounds.last_mut().unwrap().findings.classes.clear();
    let daily = rounds[rounds.len() - 2..].to_vec();
    for day in 0..100 {
        rounds.extend(daily.iter().map(|round| Round {
            listing: Digest::of_value(&day),
            ..round.clone()
        }));
    }
    let listing = rounds.pop().unwrap().listing;
    let shortened = for_planner(rounds.clone(), None);
    let bytes = serde_json::to_vec(&shortened).unwrap().len();
    assert!(bytes < 2 << 20, "{bytes}");
    let last_proof = |rounds: &[Round]| {
        Proof::of(
            &Job {
                rounds,
                listing,
                ..folder.job()
            },
            rounds.len() - 1..rounds.len(),
        )
        .unwrap()
    };
    assert_eq!(last_proof(&shortened), last_proof(&rounds));
}

#[test]
fn limits_that_mean_the_same_have_the_released_digest_of_their_usual_spelling() {
    let digest = |lose, protect: Option<&[u16]>, recall| {
        Limits {
            lose,
            protect: protect.map(Vec::from),
            recall,
        }
        .digest()
    };
    let released = Digest::of(br#"{"lose":0.05,"protect":[1,2],"recall":null}"#);
    assert_eq!(digest(0.05, Some(&[1, 2]), None), released);
    assert_eq!(digest(0.05, Some(&[2, 1, 2]), Some(0.8)), released);
    assert_ne!(digest(0.05, Some(&[1, 2]), Some(0.9)), released);
    assert_eq!(digest(0.007, None, Some(0.0)), digest(0.7 / 100.0, None, None));
    // A large loss lowers the default recall of classes that are not named.
    assert_eq!(digest(0.15, Some(&[]), Some(0.7)), digest(0.15, Some(&[]), None));
    assert_ne!(digest(0.15, Some(&[]), Some(0.8)), digest(0.15, Some(&[]), None));
}
