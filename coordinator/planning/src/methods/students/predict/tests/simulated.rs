//! A simulated folder, whose students have Gaussian scores.

use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::predict::{Crew, Findings, FittedHead, Guess, Learned, Spent, VariantTrial, draw};
use imgcalc_shared::random::Random;
use imgcalc_shared::task::Lesson;
use serde_json::json;

use crate::confirm::recall::Scope;
use crate::methods::students::predict::*;
use crate::spec::folder;

/// Recorded on one core for docs/benchmarks/predict.md: the seconds of a ResNet-50, of a student's decoding and of its net for an
/// image; and of the command for each file of the source. Those for each file that it draws from, and for a round's start, are estimates.
const MODEL: f64 = 0.118;
const DECODING: f64 = 0.000_7;
const NET: f64 = 0.003_6;
const FROZEN: f64 = 0.006;
/// An estimate for each example of a head.
const FIT: f64 = 0.000_2;
pub(super) const COMMAND: f64 = 0.000_015;
pub(super) const DRAW: f64 = 0.000_000_1;
pub(super) const START: f64 = 2.0;
/// The number of the file of a variant, which is hardly ever wrong.
const VARIANT: usize = 50;
/// A larger folder is simulated by a sample of this size.
const SIMULATED_MAX: u64 = 60_000;

#[derive(Clone, Copy)]
pub(super) struct Image {
    class: u16,
    /// A student is wrong if this is below minus its separation.
    ease: f32,
    /// The class that it looks like.
    apparent: u16,
    is_in_pool: bool,
}

#[derive(Clone)]
pub(super) struct Setting {
    pub(super) images: u64,
    /// Of each class.
    pub(super) shares: Vec<f64>,
    /// That of a student after its first training, in standard deviations.
    pub(super) separation: f32,
    /// The share of the last class that looks like another to students, and the number of the first classes that it hides behind.
    pub(super) hidden: (f64, u64),
    /// Whether the model fails on the images of the last class.
    pub(super) has_errors: bool,
    pub(super) model: f64,
    pub(super) limits: Limits,
    pub(super) has_frozen_net: bool,
    pub(super) crew: Crew,
    /// The share of the model's time that it takes in float16.
    pub(super) float16: f64,
}

pub(super) struct Folder {
    setting: Setting,
    setup: ModelSetup,
    students: (Vec<Student>, Format),
    random: Random,
    /// Sorted by class at first, as in a folder, so that only the draw makes a sample random.
    open: Vec<Image>,
    /// Further files without a row, which are not simulated.
    more: u64,
    listing: Digest,
    pub(super) rounds: Vec<Round>,
    pub(super) nexts: Vec<Next>,
    /// For each class, its images and those that a student has changed.
    counts: Vec<[f64; 2]>,
}

pub(super) fn setting(images: u64, shares: &[f64], separation: f32, lose: f64) -> Setting {
    Setting {
        images,
        shares: shares.into(),
        separation,
        hidden: (0.0, 1),
        has_errors: false,
        model: MODEL,
        has_frozen_net: false,
        crew: Crew {
            workers: 1,
            width: 1,
            gpus: 0,
        },
        float16: 1.0,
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
    pub(super) fn new(setting: &Setting, seed: u64) -> Folder {
        let model = json!({
            "digest": Digest::of(b"m"), "kind": "classifier", "outputs": [], "size": {"height": 224, "width": 224}, "channels": 3,
            "resize": "stretch:bilinear", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
        });
        let facts = json!({"model": model, "names": [], "width": setting.shares.len(), "assumed": [], "origin": Digest::of(b""), "seconds": setting.model});
        let facts = serde_json::from_value(facts).unwrap();
        let setup = folder::model_setup(&facts);
        let mut folder = Folder {
            students: folder::students(&facts, &setup, None).unwrap(),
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

    pub(super) fn add(&mut self, images: u64) {
        self.listing = Digest::of_value(&(self.listing, images));
        self.more += images;
        self.refill();
        self.open.sort_by_key(|image| image.class);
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
            let (share, answers) = self.setting.hidden;
            let is_hidden = class == self.last_class() && self.random.symmetric(0.5) + 0.5 < share;
            self.open.push(Image {
                apparent: if is_hidden {
                    self.random.below(answers) as u16
                } else {
                    class
                },
                class,
                is_in_pool: false,
                ease: self.random.normal() as f32,
            });
            self.more -= 1;
        }
    }

    fn last_class(&self) -> u16 {
        self.counts.len() as u16 - 1
    }

    /// The share of the last class that the table keeps.
    pub(super) fn last_recall(&self) -> f64 {
        let [images, changed] = self.counts[usize::from(self.last_class())];
        1.0 - changed / images
    }

    pub(super) fn job(&self) -> Job<'_> {
        Job {
            setup: &self.setup,
            limits: &self.setting.limits,
            students: &self.students.0,
            format: self.students.1,
            frozen: self
                .setting
                .has_frozen_net
                .then_some(FrozenNet(Digest::of(b"frozen"))),
            listing: self.listing,
            open: self.open.len() as u64 + self.more,
            rounds: &self.rounds,
        }
    }

    /// A student's `bytes` count its trainings, or the doublings of a head's examples.
    fn guess(&self, image: Image, student: &ObjectRef) -> Guess {
        let separation = if student.bytes == VARIANT as u64 {
            5.0
        } else {
            self.setting.separation * (0.9 + 0.1 * student.bytes as f32)
        };
        let score = separation + image.ease;
        let wrong = (image.class + 1) % self.setting.shares.len() as u16;
        let class = if image.apparent != image.class {
            image.apparent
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

    pub(super) fn run(&mut self, validation: &mut Vec<Image>) -> &mut Folder {
        while self.job().open > 0 {
            assert!(self.rounds.len() < 40, "{:?}", self.nexts.last());
            let next = self.job().next();
            let mut findings = self.findings(&next, validation);
            let width = f64::from(self.setting.crew.width);
            findings.crew = self.setting.crew;
            findings.model_elapsed = findings.model.seconds;
            findings.elapsed = findings.elapsed.max(findings.seconds / width);
            if next.stage.fits_head().is_some() {
                let head = self.fit(findings.answered);
                findings.seconds += head.elapsed;
                findings.elapsed += head.elapsed;
                findings.head = Some(head);
            }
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

    /// With so many answers that no round has counted yet.
    fn fit(&mut self, more: u64) -> FittedHead {
        let asked = self
            .rounds
            .iter()
            .filter(|round| matches!(round.stage, Stage::Ask { .. }));
        let examples = more + asked.map(|round| round.findings.answered).sum::<u64>();
        let head = object((examples / 256).max(1).ilog2() as usize);
        let mut open = std::mem::take(&mut self.open);
        open.sort_by_cached_key(|&image| (!image.is_in_pool, self.guess(image, &head).confidence.to_bits()));
        let pool = open.iter().filter(|image| image.is_in_pool).count();
        let quantile = |nth: usize| self.guess(open[(2 * nth + 1) * pool / 128], &head).confidence;
        let confidences = (0..64).map(quantile).collect();
        // Every tenth image of a ranking is random.
        for position in (9..pool.min(4_096)).step_by(10) {
            open.swap(
                position,
                position + self.random.below((pool - position) as u64) as usize,
            );
        }
        self.open = open;
        FittedHead {
            ranking: head.clone(),
            head,
            examples,
            pool: pool as u64,
            confidences,
            elapsed: FIT * examples as f64,
        }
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
            found.elapsed = courses[0].seconds + START;
        }
        let before = self.job().open;
        let count = (next.images as usize).min(self.open.len());
        if count > 0 && !matches!(next.stage, Stage::Ask { head: Some(_), .. }) {
            draw(&mut self.open, count, self.random.next());
        }
        if let Stage::See(_) = next.stage {
            self.open[..count]
                .iter_mut()
                .for_each(|image| image.is_in_pool = true);
            found.seconds = FROZEN * next.images as f64;
            return found;
        }
        let images: Vec<Image> = self.open.drain(..count).collect();
        let mut asked = 0;
        let mut errors = 0;
        let failing = self.setting.has_errors.then_some(self.last_class());
        for &image in &images {
            let guess = |gate: &Gate| self.guess(image, &gate.student);
            match &next.stage {
                Stage::TeachUnsure(_, gate) if gate.passes(&guess(gate)) => self.open.push(image),
                Stage::Cascade(gate) if gate.passes(&guess(gate)) => {
                    self.counts[usize::from(image.class)][1] +=
                        f64::from(guess(gate).classes != [image.class])
                }
                stage if failing == Some(image.class) => {
                    asked += 1;
                    errors += 1;
                    if let Stage::Prove(gate) = stage {
                        found.guesses_for_errors.push(guess(gate));
                    }
                }
                stage => {
                    asked += 1;
                    found.classes.push(vec![image.class]);
                    if let Stage::Prove(gate) = stage {
                        found.guesses.push(guess(gate));
                    } else if let Stage::Ask { head: Some(head), .. } = stage {
                        found.guesses.push(self.guess(image, &head.head));
                    }
                }
            }
        }
        let asked = asked * next.images / images.len().max(1) as u64;
        found.answered = if matches!(next.stage, Stage::TeachUnsure(..)) {
            asked
        } else {
            next.images
        };
        self.more = (before - found.answered).saturating_sub(self.open.len() as u64);
        found.answered -= errors;
        self.refill();
        found.model = Spent {
            images: asked,
            seconds: asked as f64 * self.setting.model,
        };
        let unseen = images.iter().filter(|image| !image.is_in_pool).count() as f64 / count.max(1) as f64;
        let frozen = FROZEN * if next.images > SIMULATED_MAX { 1.0 } else { unseen };
        let float16 = self.setting.float16 * self.setting.model;
        let each = match &next.stage {
            Stage::Teach { .. } => DECODING,
            Stage::Ask { .. } => frozen,
            Stage::Compare(variants) => {
                found
                    .variants
                    .extend(variants.iter().map(|&variant| VariantTrial {
                        variant,
                        file: object(VARIANT),
                        spent: Spent {
                            images: asked,
                            seconds: asked as f64 * float16,
                        },
                        model_seconds: found.model.seconds,
                        changed: 0,
                    }));
                variants.len() as f64 * float16
            }
            Stage::TeachUnsure(_, gate) | Stage::Prove(gate) | Stage::Cascade(gate) => match gate.kind {
                StudentKind::Net => DECODING + NET,
                StudentKind::Head(_) => frozen,
                StudentKind::Variant(_) => float16,
            },
            Stage::Package | Stage::Model { .. } | Stage::Learn(_) | Stage::See(_) => 0.0,
        };
        found.student = Spent {
            images: next.images,
            seconds: next.images as f64 * each,
        };
        found.seconds = found.model.seconds + found.student.seconds + found.elapsed;
        if next.stage.lesson_format().is_some() && asked > 0 {
            let file = object(100 + self.rounds.len());
            found.lessons.push(Lesson {
                images: asked as u32,
                pictures: file.clone(),
                answers: file,
                invariance: None,
            });
            if validation.is_empty() {
                validation.extend(images.iter().filter(|image| failing != Some(image.class)));
            }
        }
        found
    }

    pub(super) fn speedup(&self) -> f64 {
        self.job().gain(0.0).unwrap().speedup
    }

    pub(super) fn elapsed_speedup(&self) -> f64 {
        self.job().gain(0.0).unwrap().elapsed.unwrap().speedup
    }

    /// The share of all answers that students have changed.
    pub(super) fn changed(&self) -> f64 {
        let [images, changed] = [0, 1].map(|side| self.counts.iter().map(|counts| counts[side]).sum::<f64>());
        changed / images
    }

    pub(super) fn final_student(&self) -> Option<StudentKind> {
        Some(self.rounds.last()?.stage.gate()?.kind)
    }

    /// Whether the table breaks a limit that its summary states.
    pub(super) fn is_broken(&self) -> bool {
        let loss = |scope: &Scope| {
            let is_counted = |class: &usize| match scope {
                Scope::All => true,
                Scope::Class(name) => *name == class.to_string(),
                Scope::AllBut(name) => {
                    *name != class.to_string()
                        && !(self.setting.has_errors && *class == self.counts.len() - 1)
                }
            };
            let sum = |side: usize| {
                (0..self.counts.len())
                    .filter(is_counted)
                    .map(|class| self.counts[class][side])
                    .sum::<f64>()
            };
            sum(1) / sum(0)
        };
        let mut stated = vec![(Scope::All, 1.0 - self.setting.limits.lose)];
        for proof in self.job().proofs() {
            let proofs = proof.classes.into_iter().flat_map(|check| check.proofs);
            stated.extend(proofs.map(|proof| (proof.of, proof.recall)));
            let protected = proof
                .protection
                .into_iter()
                .flat_map(|protection| protection.protected);
            stated.extend(protected.map(|(class, recall)| (Scope::Class(class.to_string()), recall)));
        }
        stated.iter().any(|(scope, recall)| loss(scope) > 1.0 - recall)
    }

    pub(super) fn stages(&self) -> String {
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

pub(super) fn ended(setting: &Setting, seed: u64) -> Folder {
    let mut folder = Folder::new(setting, seed);
    folder.run(&mut Vec::new());
    folder
}
