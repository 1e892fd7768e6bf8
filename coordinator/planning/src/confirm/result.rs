//! The result of a confirmation: a decision on each finalist, and what to use. The field names are part of the public
//! interface.

use super::curve::EqualAccuracy;
use super::gain::{SpeedupParts, WrongReference};
use super::model::ModelFindings;
use super::paired::Score;
use super::recall::ClassCheck;
use super::recipe::Recipes;
use super::search::Tried;
use super::{Confirm, Goal};
use crate::confirm::joint::JointFindings;
use crate::detours::PlanStep;
use crate::performance::measured;
use imgcalc_shared::format::Size;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::{Answers, ImageBytes, NetRuntime, Storage, TaskId};
use imgcalc_shared::training::Measure;
use serde::{Deserialize, Serialize};

/// Times within this factor of each other count as equal.
const EQUALLY_FAST: f64 = 1.05;

/// Whether a finalist loses at most what is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    /// It does, with 95 % certainty.
    Holds,
    /// It loses more, with 95 % certainty; or it was seen to lose too much of a class.
    Fails,
    /// The images cannot tell.
    Undecided,
}

/// The cheapest of the reference and the finalists that hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Winner {
    Format,
    Rival,
    Reference,
}

/// The slowest stage of a pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bottleneck {
    Link,
    /// Reading and decoding.
    Cores,
    /// Transfer and the net.
    Device,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Confirmation {
    /// That of `format`.
    #[serde(flatten)]
    pub comparison: Comparison,
    #[serde(rename = "use")]
    pub winner: Winner,
    /// Number of images on which the nets were compared.
    pub images: u32,
    /// Whether those played no part in any choice. If they did, all accuracies are estimates.
    pub unseen: bool,
    /// The cheapest format that holds, or else the safest finalist.
    pub format: Contender,
    pub reference: Contender,
    /// The same among ordinary files; `None` if no net was trained on any.
    pub rival: Option<Contender>,
    /// All finalists: formats and then ordinary files, each with the safest first.
    pub finalists: Vec<Contender>,
    /// The trainings of both searches.
    pub searched: Vec<Tried>,
    pub lose: f64,
    #[serde(rename = "for")]
    pub goal: Goal,
    /// What the accuracies measure, in words.
    pub measure: String,
    /// What guessing would score.
    pub guessing: f64,
    /// Whether the classes are so unequal that balanced accuracy would be the better measure.
    pub unequal_classes: bool,
    pub seeds: u16,
    /// Epochs and training images of every net.
    pub epochs: u32,
    pub train_images: u32,
    /// The epochs of the shared net from which they all started, if the build is a design.
    pub shared_epochs: Option<u32>,
    /// The training images of the last `epochs` epochs. After a design, they may be fewer than `train_images`.
    pub tuning_images: u32,
    /// Size of the dataset's images in pixels.
    pub size: Size,
    /// Hardware class and batch size of the times.
    pub hardware: String,
    pub batch: u32,
    pub cores: u16,
    pub link_gbit: f64,
    /// Whether the reference may have had smaller images than the user runs. What that loses was not measured.
    pub scaled: bool,
    /// The size of a typical image of the source, if it is known.
    pub source_size: Option<Size>,
    /// The finalists in the order of their tests. Empty if formats and files were tested apart, as by release e82cca72.
    pub order: Vec<Storage>,
    pub avif: Avif,
    pub equal_accuracy: Option<EqualAccuracy>,
    pub best_guess: Option<BestGuess>,
    /// Number of groups among the images, if they have any.
    pub groups: Option<usize>,
    /// Number of different confirmations on this dataset's unseen images, including this one.
    pub looks: usize,
    /// `None` unless the build has a model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<ModelFindings>,
    /// What the finalists were trained with, after a search over nets or hyper-parameters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipes: Option<Recipes>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joint: Option<JointFindings>,
    /// How the packages of a tournament were timed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serving: Option<Serving>,
    /// What ran the nets while they were timed. `None` for a model, and before version 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runtime: Option<NetRuntime>,
    /// The time to read the reference file by file, in µs per image. `None` in the same cases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unpacked_read_us: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wrong_reference: Option<WrongReference>,
}

/// Whether AVIF competed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Avif {
    Compared,
    /// It was turned off, or libavif is missing.
    NotCompared,
    /// Time is the goal and decoding is a part of it, so only JPEG competed.
    TooSlow,
}

/// The undecided finalist to bet on. It is cheaper than what has been proved.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct BestGuess {
    pub name: Storage,
    /// The most that it loses, with 95 % certainty; 1 if there are too few groups to tell.
    pub loss_proved: f64,
    /// Whether more images would more likely confirm it than refute it.
    pub likely_holds: bool,
}

/// The reference or a finalist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Contender {
    pub name: Storage,
    /// Size of the net's input in pixels.
    pub size: Size,
    /// The mean over the seeds, 0 to 1.
    pub accuracy: f64,
    pub beats_guessing: bool,
    /// `None` for the reference.
    #[serde(flatten)]
    pub comparison: Option<Comparison>,
    /// Bytes per image in a dataset, and in a file of its own.
    pub bytes: f64,
    pub file_bytes: f64,
    /// The same in a file that shares a codebook with its reader.
    pub small_file_bytes: f64,
    /// For files that keep the whole image: about their bytes if they stored only what a format does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input_bytes: Option<f64>,
    #[serde(flatten)]
    pub speed: Speed,
    /// The time of its package on the JPEG files of the source, in µs per image. Only the reference and the format of a tournament have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_source_us: Option<f64>,
    /// The training of the first seed.
    pub task: TaskId,
    /// The accuracy of that training's net alone.
    pub task_accuracy: f64,
}

/// A finalist's accuracy minus the reference's. All values are shares, and losses are negative.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    pub decision: Decision,
    pub difference: f64,
    /// One-sided 95 % bounds.
    pub difference_low: f64,
    pub difference_high: f64,
    /// If it is undecided, about how many images would decide it; `None` if none would.
    pub images_needed: Option<u64>,
    /// The class that loses most; `None` if none loses anything.
    pub worst_class: Option<ClassLoss>,
    /// `None` unless a model's classes are protected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub classes: Option<ClassCheck>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClassLoss {
    pub name: String,
    pub accuracy: f64,
    pub reference_accuracy: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Speed {
    /// Inference time per image in batches: the median over the rounds.
    pub time_us: f64,
    /// The reference's time divided by this one's in the same round: the median, the least and the most.
    pub speedup: f64,
    pub speedup_low: f64,
    pub speedup_high: f64,
    /// `None` for the reference, for a model, and before version 0.5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speedup_parts: Option<SpeedupParts>,
    /// The part of the time that reading takes.
    #[serde(default)]
    pub read_us: f64,
    /// The rate of one device when all stages work at the same time.
    pub images_per_second: f64,
    pub limited_by: Bottleneck,
}

/// Compares finalists with the reference. Each has one set of answers per seed. `names` are those of the classes, and
/// `groups` those of the answers, if there are any.
///
/// Finalists come in a fixed order, the safest first, and one can hold only if all before it do. A finalist that loses too much
/// therefore holds in at most 5 % of confirmations, however many there are.
pub fn compare(
    finalists: &[Vec<&Answers>],
    reference: &[&Answers],
    names: &[String],
    groups: &[u32],
    request: &Confirm,
) -> Vec<Comparison> {
    let (measure, lose) = (request.measure, request.lose);
    let theirs = Score::of(reference, measure);
    let mut all_held = true;
    let one = |own: &Vec<&Answers>| {
        let paired = request.paired(own, reference, groups);
        let [low, high] = paired.bounds();
        all_held &= low > -lose;
        let decision = match (all_held, high < -lose) {
            (true, _) => Decision::Holds,
            (false, true) => Decision::Fails,
            (false, false) => Decision::Undecided,
        };
        let is_open = decision == Decision::Undecided && low <= -lose;
        Comparison {
            decision,
            classes: None,
            difference: paired.difference,
            difference_low: low,
            difference_high: high,
            images_needed: is_open.then(|| paired.images_needed(lose)).flatten(),
            worst_class: worst_class(&Score::of(own, measure), &theirs, names)
                .filter(|_| !request.counts_changes()),
        }
    };
    finalists.iter().map(one).collect()
}

/// Adds the checks of their classes to the comparisons of one sequence. A proof that fails ends it, as the overall test does.
pub(crate) fn protect(comparisons: &mut [Comparison], checks: impl Iterator<Item = ClassCheck>) {
    let mut all_held = true;
    for (own, check) in comparisons.iter_mut().zip(checks) {
        all_held &= check.is_proved();
        if check.loses_a_class() {
            own.decision = Decision::Fails;
        } else if (!all_held || check.endangered.is_some()) && own.decision == Decision::Holds {
            own.decision = Decision::Undecided;
        }
        own.classes = Some(check);
    }
}

fn worst_class(own: &Score, reference: &Score, names: &[String]) -> Option<ClassLoss> {
    let classes = own.classes.iter().zip(&reference.classes).enumerate();
    let classes = classes.filter_map(|(class, (own, other))| Some((class, (*own)?, (*other)?)));
    let losing = classes.filter(|(_, own, other)| own < other);
    let (class, accuracy, reference_accuracy) = losing.min_by(|a, b| (a.1 - a.2).total_cmp(&(b.1 - b.2)))?;
    Some(ClassLoss {
        name: names
            .get(class)
            .cloned()
            .unwrap_or_else(|| format!("number {class}")),
        accuracy,
        reference_accuracy,
    })
}

/// Whether the whole 95 % interval of these nets' accuracy on `images` images is above that of guessing.
pub fn beats_guessing(seeds: &[&Answers], measure: Measure, images: u32) -> bool {
    let score = Score::of(seeds, measure);
    let images = match seeds[0] {
        Answers::Classes { sizes, .. } => measure.effective_images(sizes),
        Answers::Objects { .. } | Answers::Means { .. } => images,
    };
    measured(score.accuracy, images).low > score.guessing
}

impl Speed {
    /// Whether the measurement can tell two times apart: their ranges over the rounds do not overlap.
    pub fn differs_from(&self, other: &Speed) -> bool {
        self.median_differs_from(other)
            && (self.speedup_low > other.speedup_high || other.speedup_low > self.speedup_high)
    }

    fn median_differs_from(&self, other: &Speed) -> bool {
        !(1.0 / EQUALLY_FAST..=EQUALLY_FAST).contains(&(self.speedup / other.speedup))
    }

    /// From the times of a storage and of the reference in the same rounds.
    pub fn of(
        own: &[InferenceTime],
        reference: &[InferenceTime],
        bytes: ImageBytes,
        request: &Confirm,
    ) -> Speed {
        let sorted = |mut values: Vec<f64>| {
            values.sort_by(f64::total_cmp);
            values
        };
        let median = |of: fn(&InferenceTime) -> f64| sorted(own.iter().map(of).collect())[own.len() / 2];
        let ratios = own
            .iter()
            .zip(reference)
            .map(|(own, other)| other.total_us() / own.total_us());
        let ratios = sorted(ratios.collect());
        let stages_us = [
            (
                Bottleneck::Link,
                8.0 * bytes.in_dataset / (1e3 * request.link_gbit),
            ),
            (
                Bottleneck::Cores,
                median(|time| time.read_us + time.decode_us) / f64::from(request.cores),
            ),
            (
                Bottleneck::Device,
                median(|time| time.transfer_us + time.execute_us),
            ),
        ];
        let slower =
            |one: (Bottleneck, f64), other: (Bottleneck, f64)| if other.1 > one.1 { other } else { one };
        let (limited_by, slowest_us) = stages_us.into_iter().fold(stages_us[0], slower);
        Speed {
            time_us: median(InferenceTime::total_us),
            speedup: ratios[ratios.len() / 2],
            speedup_low: ratios[0],
            speedup_parts: None,
            read_us: median(|time| time.read_us),
            speedup_high: ratios[ratios.len() - 1],
            images_per_second: 1e6 / slowest_us,
            limited_by,
        }
    }
}

impl Contender {
    /// Whether it is a finalist that holds, and whose net has learned something.
    pub fn is_usable(&self) -> bool {
        let decision = self.comparison.as_ref().map(|own| own.decision);
        decision == Some(Decision::Holds) && self.beats_guessing
    }

    /// `uses_ranges` is false for a confirmation of release e82cca72, which looked only at the medians of times.
    pub fn is_cheaper_than(&self, other: &Contender, goal: Goal, uses_ranges: bool) -> bool {
        let differs = if uses_ranges {
            Speed::differs_from
        } else {
            Speed::median_differs_from
        };
        if goal == Goal::Time && differs(&self.speed, &other.speed) {
            return self.speed.speedup > other.speed.speedup;
        }
        self.bytes_against(other) < other.bytes_against(self)
    }

    /// A format must not win by what it cuts off.
    fn bytes_against(&self, other: &Contender) -> f64 {
        let alike = other.name.format().and(self.input_bytes);
        alike.map_or(self.bytes, |bytes| bytes.min(self.bytes))
    }

    /// The finalist that stands for a search: the cheapest that holds, or else the safest.
    pub fn chosen<'a>(finalists: &'a [Contender], request: &Confirm) -> Option<&'a Contender> {
        let holding = finalists.iter().filter(|one| one.is_usable());
        // Later finalists cost less by the profile, and only clearly different times overrule that.
        let cheapest = holding.reduce(|best, one| {
            if best.is_cheaper_than(one, request.goal, request.detours.keeps(PlanStep::StrongRivals)) {
                best
            } else {
                one
            }
        });
        cheapest.or(finalists.first())
    }
}

impl Confirmation {
    /// Whether the finalists have a found net or found settings, and the reference has the spec's.
    pub fn has_two_recipes(&self) -> bool {
        self.recipes
            .as_ref()
            .is_some_and(|recipes| recipes.used.is_found())
            && self.wrong_reference.is_none()
    }

    /// Whether it recommends the most accurate contender within a time, instead of the cheapest that holds.
    pub fn is_within_time(&self) -> bool {
        self.joint.as_ref().is_some_and(|joint| joint.time.is_some())
    }

    /// Whether the most accurate net within the time only guesses. Nothing is then recommended.
    pub fn is_useless(&self) -> bool {
        self.is_within_time() && !self.used().beats_guessing
    }

    /// The finalist or the reference with this name.
    pub fn contender(&self, name: Storage) -> Option<&Contender> {
        self.finalists
            .iter()
            .chain([&self.reference])
            .find(|contender| contender.name == name)
    }

    /// What it recommends.
    pub fn used(&self) -> &Contender {
        match (self.winner, &self.rival) {
            (Winner::Format, _) => &self.format,
            (Winner::Rival, Some(rival)) => rival,
            _ => &self.reference,
        }
    }

    /// The finalist to look at: the recommended one, or else the best guess, or else the format.
    pub fn featured(&self) -> &Contender {
        if self.winner != Winner::Reference {
            return self.used();
        }
        self.most_promising().map_or(&self.format, |(one, _)| one)
    }

    /// The undecided finalists that would be cheaper than that.
    pub fn tempting(&self) -> impl Iterator<Item = (&Contender, &Comparison)> {
        let compared = self
            .finalists
            .iter()
            .filter_map(|one| Some((one, one.comparison.as_ref()?)));
        compared.filter(|(one, own)| {
            !self.is_within_time()
                && own.decision == Decision::Undecided
                && own
                    .classes
                    .as_ref()
                    .is_none_or(|check| check.obstacle().is_none())
                && one.beats_guessing
                && one.is_cheaper_than(self.used(), self.goal, !self.order.is_empty())
        })
    }

    /// The cheapest of those whose measured loss is allowed, or else the most accurate.
    pub fn most_promising(&self) -> Option<(&Contender, &Comparison)> {
        let likely = self.tempting().filter(|(_, own)| own.difference > -self.lose);
        let cheapest = likely.reduce(|best, one| {
            if one.0.is_cheaper_than(best.0, self.goal, true) {
                one
            } else {
                best
            }
        });
        cheapest.or_else(|| {
            self.tempting()
                .max_by(|a, b| a.1.difference.total_cmp(&b.1.difference))
        })
    }
}

impl Winner {
    /// A format has to be cheaper than all ordinary files that hold.
    pub fn among(
        format: &Contender,
        rival: Option<&Contender>,
        reference: &Contender,
        request: &Confirm,
    ) -> Winner {
        let mut best = (Winner::Reference, reference);
        for (winner, one) in [(Winner::Rival, rival), (Winner::Format, Some(format))] {
            if let Some(one) = one.filter(|one| one.is_usable()).filter(|one| {
                one.is_cheaper_than(
                    best.1,
                    request.goal,
                    request.detours.keeps(PlanStep::StrongRivals),
                )
            }) {
                best = (winner, one);
            }
        }
        best.0
    }
}
