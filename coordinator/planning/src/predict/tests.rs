//! Runs the planner on simulated folders, whose students have Gaussian scores.

use std::cell::Cell;

use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::package::Students;
use imgcalc_shared::predict::{Findings, Guess, Learned};
use imgcalc_shared::random::Random;
use imgcalc_shared::task::{Lesson, Outcome, Task};
use serde_json::json;

use super::*;
use crate::build::{Amendment, Build};
use crate::plan::Timeline;
use crate::spec::folder;

/// Recorded on one core for docs/benchmarks/predict.md: the seconds of a ResNet-50, of a student's decoding and of its net for an
/// image; of the command for each file of the source, and for each that it draws from; and of a round's start on a worker.
const MODEL: f64 = 0.118;
const DECODING: f64 = 0.000_7;
const NET: f64 = 0.003_6;
const COMMAND: f64 = 0.000_015;
const DRAW: f64 = 0.000_000_1;
const START: f64 = 2.0;
/// A larger folder is simulated by a sample of this size.
const SIMULATED_MAX: u64 = 60_000;

#[derive(Clone, Copy)]
struct Image {
    class: u16,
    /// A student is wrong if this is below minus its separation.
    ease: f32,
}

#[derive(Clone)]
struct Setting {
    images: u64,
    /// Of each class.
    shares: Vec<f64>,
    /// That of a student after its first training, in standard deviations.
    separation: f32,
    /// The class that students are sure is class 0.
    blind: Option<u16>,
    model: f64,
    limits: Limits,
}

struct Folder {
    setting: Setting,
    setup: ModelSetup,
    students: (Vec<Student>, Format),
    random: Random,
    /// In a random order.
    open: Vec<Image>,
    /// Further files without a row, which are not simulated.
    more: u64,
    listing: Digest,
    rounds: Vec<Round>,
    nexts: Vec<Next>,
    /// For each class, its images and those that a student has changed.
    counts: Vec<[f64; 2]>,
}

fn setting(images: u64, shares: &[f64], separation: f32, lose: f64) -> Setting {
    Setting {
        images,
        shares: shares.into(),
        separation,
        blind: None,
        model: MODEL,
        limits: Limits {
            lose,
            protect: Some(Vec::new()),
            recall: None,
        },
    }
}

fn object(number: usize) -> ObjectRef {
    ObjectRef {
        key: number.to_string(),
        bytes: number as u64,
        digest: Digest::of_value(&number),
    }
}

impl Folder {
    fn new(setting: &Setting, seed: u64) -> Folder {
        let model = json!({
            "digest": Digest::of(b"m"), "kind": "classifier", "outputs": [], "size": {"height": 224, "width": 224}, "channels": 3,
            "resize": "stretch:bilinear", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
        });
        let facts = json!({"model": model, "names": [], "width": setting.shares.len(), "assumed": [], "origin": Digest::of(b""), "seconds": setting.model});
        let facts = serde_json::from_value(facts).unwrap();
        let setup = folder::model_setup(&facts);
        let mut folder = Folder {
            students: folder::students(&facts, &setup, None, None).unwrap(),
            setup,
            setting: setting.clone(),
            random: Random::new(seed, "folder"),
            open: Vec::new(),
            more: 0,
            listing: Digest::of(b""),
            rounds: Vec::new(),
            nexts: Vec::new(),
            counts: vec![[0.0; 2]; setting.shares.len()],
        };
        folder.add(setting.images);
        folder
    }

    fn add(&mut self, images: u64) {
        self.listing = Digest::of_value(&(self.listing, images));
        self.more += images;
        self.refill();
    }

    fn refill(&mut self) {
        while self.more > 0 && (self.open.len() as u64) < SIMULATED_MAX {
            let mut left = self.random.symmetric(0.5) + 0.5;
            let is_it = |share: &f64| {
                left -= share;
                left <= 0.0
            };
            let class = self.setting.shares.iter().position(is_it).unwrap_or(0) as u16;
            self.counts[usize::from(class)][0] += 1.0;
            self.open.push(Image {
                class,
                ease: self.random.normal() as f32,
            });
            self.more -= 1;
        }
    }

    fn job(&self) -> Job<'_> {
        Job {
            setup: &self.setup,
            limits: &self.setting.limits,
            students: &self.students.0,
            format: self.students.1,
            listing: self.listing,
            open: self.open.len() as u64 + self.more,
            rounds: &self.rounds,
        }
    }

    /// A student's `bytes` count its trainings.
    fn guess(&self, image: Image, student: &ObjectRef) -> Guess {
        let score = self.setting.separation * (0.9 + 0.1 * student.bytes as f32) + image.ease;
        let wrong = (image.class + 1) % self.setting.shares.len() as u16;
        let class = if self.setting.blind == Some(image.class) {
            0
        } else if score < 0.0 {
            wrong
        } else {
            image.class
        };
        Guess {
            confidence: (score.abs() / 3.0).tanh(),
            classes: vec![class],
        }
    }

    fn run(&mut self, validation: &mut Vec<Image>) -> &mut Folder {
        while self.job().open > 0 {
            assert!(self.rounds.len() < 40, "{:?}", self.nexts.last());
            let next = self.job().next();
            let findings = self.findings(&next, validation);
            let limits = Some(self.setting.limits.digest());
            self.rounds.push(Round {
                stage: next.stage.clone(),
                limits,
                listing: self.listing,
                findings,
            });
            self.nexts.push(next);
        }
        self
    }

    fn findings(&mut self, next: &Next, validation: &mut Vec<Image>) -> Findings {
        let mut found = Findings::default();
        if let Stage::Learn(courses) = &next.stage {
            let student = object(courses[0].weights.as_ref().map_or(0, |file| file.bytes as usize) + 1);
            let guesses = validation
                .iter()
                .map(|&image| self.guess(image, &student))
                .collect();
            found.students.push(Learned {
                course: 0,
                weights: student.clone(),
                student,
                net_seconds: NET,
                guesses,
            });
            found.seconds = courses[0].seconds + START;
            return found;
        }
        let before = self.job().open;
        let order = self.random.permutation(self.open.len());
        self.open = order.into_iter().map(|at| self.open[at as usize]).collect();
        let images: Vec<Image> = self
            .open
            .drain(..self.open.len().min(next.images as usize))
            .collect();
        let mut asked = 0;
        for &image in &images {
            let guess = |gate: &Gate| self.guess(image, &gate.student);
            match &next.stage {
                Stage::TeachUnsure(_, gate) if gate.passes(&guess(gate)) => self.open.push(image),
                Stage::Cascade(gate) if gate.passes(&guess(gate)) => {
                    self.counts[usize::from(image.class)][1] +=
                        f64::from(guess(gate).classes != [image.class])
                }
                stage => {
                    asked += 1;
                    found.classes.push(vec![image.class]);
                    if let Stage::Prove(gate) = stage {
                        found.guesses.push(guess(gate));
                    }
                }
            }
        }
        let asked = asked * next.images / images.len() as u64;
        found.answered = if matches!(next.stage, Stage::TeachUnsure(..)) {
            asked
        } else {
            next.images
        };
        self.more = (before - found.answered).saturating_sub(self.open.len() as u64);
        self.refill();
        found.model = Spent {
            images: asked,
            seconds: asked as f64 * self.setting.model,
        };
        let each = match next.stage {
            Stage::Teach { .. } => DECODING,
            Stage::TeachUnsure(..) | Stage::Prove(_) | Stage::Cascade(_) => DECODING + NET,
            Stage::Package | Stage::Model { .. } | Stage::Learn(_) => 0.0,
        };
        found.student = Spent {
            images: next.images,
            seconds: next.images as f64 * each,
        };
        found.seconds = found.model.seconds + found.student.seconds;
        if matches!(next.stage, Stage::Teach { .. } | Stage::TeachUnsure(..)) {
            let file = object(100 + self.rounds.len());
            found.lessons.push(Lesson {
                images: asked as u32,
                pictures: file.clone(),
                answers: file,
                invariance: None,
            });
            if validation.is_empty() {
                *validation = images;
            }
        }
        found
    }

    fn speedup(&self) -> f64 {
        self.job().gain(0.0).unwrap().speedup
    }

    /// Whether the table breaks a limit that was proved.
    fn is_broken(&self) -> bool {
        let loss = |classes: &[[f64; 2]]| {
            classes.iter().map(|own| own[1]).sum::<f64>() / classes.iter().map(|own| own[0]).sum::<f64>()
        };
        let limits = &self.setting.limits;
        let proofs = self.job().proofs();
        let Some(check) = proofs.first().and_then(|proof| proof.classes.as_ref()) else {
            return loss(&self.counts) > limits.lose;
        };
        let named = limits
            .protect
            .iter()
            .flatten()
            .map(|&class| loss(&self.counts[class.into()..=class.into()]));
        // Class 0 is the commonest.
        let mut recalls = [loss(&self.counts[1..])]
            .into_iter()
            .chain(named)
            .zip(&check.proofs);
        loss(&self.counts) > limits.lose || recalls.any(|(loss, proof)| loss > 1.0 - proof.recall)
    }

    fn stages(&self) -> String {
        let name = |round: &Round| {
            format!("{:?}", round.stage)
                .split(|c: char| !c.is_alphabetic())
                .next()
                .unwrap()
                .to_string()
        };
        self.rounds.iter().map(name).collect::<Vec<_>>().join(" ")
    }
}

fn ended(setting: &Setting, seed: u64) -> Folder {
    let mut folder = Folder::new(setting, seed);
    folder.run(&mut Vec::new());
    folder
}

fn rare(share: f64, separation: f32) -> Setting {
    let mut own = setting(30_000, &[0.9 - share, 0.1, share], separation, 0.01);
    own.limits.protect = Some(vec![2]);
    own.limits.recall = Some(0.9);
    own
}

#[test]
fn the_limits_are_broken_in_at_most_one_run_in_twenty() {
    let runs = std::env::var("IMGCALC_SIMULATED_RUNS").map_or(20, |runs| runs.parse().unwrap());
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
    assert!(
        alarm(&[round(1000, 0, 0), round(4, 1, 4), round(4, 1, 4)])
            .unwrap()
            .contains("8 of 8 audited images of “b”")
    );
}
