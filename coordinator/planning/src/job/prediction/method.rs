//! Decides between two rounds which nets answer, so that no row depends on the order of the work.

use crate::methods::model::ModelSetup;
use crate::methods::students::Student;
use crate::methods::students::predict::{Job, Limits, Next, alarm};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::package::Students;
use imgcalc_shared::predict::{FrozenNet, Round, Stage};
use imgcalc_shared::task::Trust;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// How a prediction answers its images.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    /// With a model, or a package without students.
    Plain,
    /// With a package whose students answer until its audit finds too many changed answers.
    Audited(Box<Students>),
    /// With a model, and with students that learn from it during the run.
    Faster(Box<Faster>),
}

/// The settings of `--faster`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Faster {
    pub setup: ModelSetup,
    pub limits: Limits,
    /// The small nets that compete. Empty if the model takes no students.
    pub students: Vec<Student>,
    /// The format of their lessons.
    pub format: Format,
    /// See [`Job::frozen`].
    pub frozen: Option<FrozenNet>,
    #[serde(skip)]
    chosen: ChoiceCache,
}

/// The rounds that have been chosen, by a digest of what they followed from. Every plan goes through all turns again, and would
/// otherwise repeat their proofs.
#[derive(Clone, Debug, Default)]
struct ChoiceCache(Arc<Mutex<BTreeMap<Digest, Next>>>);

impl PartialEq for ChoiceCache {
    fn eq(&self, _: &ChoiceCache) -> bool {
        true
    }
}

impl Method {
    pub(super) fn trust(&self, rounds: &[Round], listing: Digest) -> Trust {
        let mut trust = Trust::default();
        match self {
            Method::Plain => {}
            Method::Audited(students) => trust.is_alarmed = alarm(students, &[], rounds).is_some(),
            Method::Faster(faster) => {
                trust.refuted_rounds = faster.after(rounds, listing, 0).refuted_rounds()
            }
        }
        trust
    }

    pub(super) fn next(&self, rounds: &[Round], listing: Digest, open_images: u64) -> Next {
        let stage = match self {
            Method::Faster(faster) => return faster.next(rounds, listing, open_images),
            Method::Audited(_) if self.trust(rounds, listing).is_alarmed => {
                Stage::Model { why: String::new() }
            }
            Method::Plain | Method::Audited(_) => Stage::Package,
        };
        Next {
            stage,
            images: open_images,
            seconds: 0.0,
        }
    }
}

impl Faster {
    pub fn new(
        setup: ModelSetup,
        limits: Limits,
        students: Vec<Student>,
        format: Format,
        frozen: Option<FrozenNet>,
    ) -> Faster {
        Faster {
            setup,
            limits,
            students,
            format,
            frozen,
            chosen: ChoiceCache::default(),
        }
    }

    /// The table after these rounds.
    pub fn after<'a>(&'a self, rounds: &'a [Round], listing: Digest, open_images: u64) -> Job<'a> {
        Job {
            setup: &self.setup,
            limits: &self.limits,
            students: &self.students,
            format: self.format,
            frozen: self.frozen,
            listing,
            open: open_images,
            rounds,
        }
    }

    fn next(&self, rounds: &[Round], listing: Digest, open_images: u64) -> Next {
        // A round never changes once it has ended, so its count and its measured time stand for it.
        let marks = rounds
            .iter()
            .map(|round| (round.findings.answered, round.findings.seconds));
        let key = Digest::of_value(&(Vec::from_iter(marks), &self.limits, listing, open_images));
        let mut chosen = self.chosen.0.lock().unwrap_or_else(PoisonError::into_inner);
        chosen
            .entry(key)
            .or_insert_with(|| self.after(rounds, listing, open_images).next())
            .clone()
    }
}
