//! Asks the model about a random share of the images, because students stay sure of themselves when images change.
//!
//! The coin is tossed before any student sees the image. A drawn image counts only when the model has answered it, even if no
//! student was sure and so nothing can change. Otherwise, clients that give up would leave only the harmless images in the count.

mod evidence;

pub use evidence::Evidence;

use crate::Error;
use crate::loss::Difference;
use imgcalc_shared::random::Random;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// The rate is logged after this many audited images, and then whenever that many more have come.
const LOGGED: [u64; 2] = [100, 1000];
/// Abandoned images are logged at every power of two from this.
const ABANDONED_LOGGED_MIN: u64 = 16;
/// At most this many abandoned images are made up for.
const OWED_MAX: u64 = 100;
const ANY_OBJECT: &str = "any object";

pub struct Audit {
    package: String,
    share: f64,
    coin: Mutex<Random>,
    tally: Mutex<Tally>,
    /// By number. Whoever also needs `tally` locks that first.
    classes: Mutex<Vec<ClassTally>>,
    /// Whether the last of those stands for any object.
    has_objects: bool,
    alarm: OnceLock<String>,
}

/// The audited images to which the model has given one class.
#[derive(Clone, Debug)]
pub struct ClassTally {
    pub name: String,
    pub images: u64,
    /// Those for which a student's answer lacked it.
    pub changes: u64,
    /// `None` unless it is protected.
    pub evidence: Option<Evidence>,
}

#[derive(Clone, Copy, Debug)]
pub struct Tally {
    /// It stays as it is from the alarm on.
    pub evidence: Evidence,
    /// Whether the overall limit, or that of a protected class, was clearly passed.
    pub is_alarmed: bool,
    /// The highest [`Evidence::effort`] for any of those limits.
    effort: f64,
    /// Drawn images that never reached the model.
    pub abandoned: u64,
    /// Those of them for which no other image has been drawn yet.
    owed: u64,
}

/// An image that the audit has drawn. Dropping it counts it.
#[derive(Debug)]
pub struct Sample {
    audit: Arc<Audit>,
    difference: Option<Difference>,
}

/// Reads the value of `--audit`.
pub fn parse_share(text: &str) -> Result<f64, Error> {
    check_share(text.parse().or(Err(Error::AuditShare))?)
}

pub(crate) fn check_share(share: f64) -> Result<f64, Error> {
    (0.0..=1.0)
        .contains(&share)
        .then_some(share)
        .ok_or(Error::AuditShare)
}

impl Audit {
    pub fn new(package: String, share: f64, limit: f64) -> Audit {
        if share == 0.0 {
            tracing::warn!(
                package,
                "with --audit 0, nothing notices if the students' answers get worse"
            );
        }
        Audit {
            package,
            share,
            // The system seeds these keys, but forked processes inherit them.
            coin: Mutex::new(Random::new(
                RandomState::new().hash_one(std::process::id()),
                "audit",
            )),
            tally: Mutex::new(Tally {
                evidence: Evidence::new(limit),
                abandoned: 0,
                owed: 0,
                is_alarmed: false,
                effort: 1.0,
            }),
            classes: Mutex::default(),
            has_objects: false,
            alarm: OnceLock::new(),
        }
    }

    /// Also counts the classes with these names, and watches the recall of the protected ones.
    pub fn by_class(self, names: &[String], protected: &[(u16, f64)]) -> Audit {
        let recalls: BTreeMap<u16, f64> = protected.iter().copied().collect();
        let absent = (names.len() == 1).then(|| format!("not {}", names[0]));
        let class = |(name, number): (&String, u16)| ClassTally {
            name: name.clone(),
            images: 0,
            changes: 0,
            evidence: recalls.get(&number).map(|recall| Evidence::new(1.0 - recall)),
        };
        Audit {
            classes: Mutex::new(names.iter().chain(&absent).zip(0..=u16::MAX).map(class).collect()),
            ..self
        }
    }

    /// The same for a detector. The images with any object count as a further class, which has this least recall.
    pub fn by_object(self, names: &[String], protected: &[(u16, f64)], recall: Option<f64>) -> Audit {
        let numbered = protected.iter().map(|(class, _)| usize::from(*class) + 1).max();
        let unnamed = (names.len()..numbered.unwrap_or(0).max(1)).map(|class| class.to_string());
        let names: Vec<String> = names
            .iter()
            .cloned()
            .chain(unnamed)
            .chain([ANY_OBJECT.into()])
            .collect();
        let any = recall.map(|recall| ((names.len() - 1) as u16, recall));
        Audit {
            has_objects: true,
            ..self.by_class(&names, &[protected, any.as_slice()].concat())
        }
    }

    /// The classes that are protected, or have had an audited image.
    pub fn classes(&self) -> Vec<ClassTally> {
        let classes = self.classes.lock().unwrap_or_else(PoisonError::into_inner);
        classes
            .iter()
            .filter(|own| own.images > 0 || own.evidence.is_some())
            .cloned()
            .collect()
    }

    pub fn tally(&self) -> Tally {
        *self.locked()
    }

    /// What raised the alarm, and what to do about it.
    pub fn alarm(&self) -> Option<&str> {
        self.alarm.get().map(String::as_str)
    }

    /// Takes over the [`Audit::alarm`] of another process.
    pub fn adopt_alarm(&self, message: String) {
        self.alarm.get_or_init(|| message);
        self.locked().is_alarmed = true;
    }

    /// Tosses the coin for each of some new images.
    pub fn draw(self: &Arc<Audit>, images: usize) -> Vec<Option<Sample>> {
        let mut coin = self.coin.lock().unwrap_or_else(PoisonError::into_inner);
        let mut tally = self.locked();
        let share = if tally.is_alarmed {
            0.0
        } else {
            self.share * tally.effort
        };
        let toss = |_| {
            let number = coin.symmetric(0.5) + 0.5;
            let makes_up = tally.owed > 0 && (share..2.0 * share).contains(&number);
            tally.owed -= u64::from(makes_up);
            (number < share || makes_up).then(|| self.sample())
        };
        (0..images).map(toss).collect()
    }

    pub(crate) fn sample(self: &Arc<Audit>) -> Sample {
        Sample {
            audit: Arc::clone(self),
            difference: None,
        }
    }

    fn locked(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, difference: Difference) {
        let tally = &mut *self.locked();
        if tally.is_alarmed {
            return;
        }
        let evidence = &mut tally.evidence;
        evidence.add(difference.is_changed);
        let mut alarm = evidence.is_alarming().then(|| summary(evidence));
        let mut classes = self.classes.lock().unwrap_or_else(PoisonError::into_inner);
        let [of_model, unaudited] = difference.classes.map(|mut own| {
            if self.has_objects && !own.is_empty() {
                let any = (classes.len() - 1) as u16;
                own.retain(|&class| class < any);
                own.push(any);
            }
            own
        });
        for number in of_model {
            let Some(class) = classes.get_mut(usize::from(number)) else {
                continue;
            };
            let is_lost = !unaudited.contains(&number);
            class.images += 1;
            class.changes += u64::from(is_lost);
            if let Some(own) = &mut class.evidence {
                own.add(is_lost);
                if own.is_alarming() {
                    alarm = Some(format!(
                        "in the protected class {:?}, {}",
                        class.name,
                        summary(own)
                    ));
                }
            }
        }
        let watched = classes.iter().filter_map(|class| class.evidence.as_ref());
        tally.effort = watched.map(Evidence::effort).fold(evidence.effort(), f64::max);
        if let Some(why) = alarm {
            tally.is_alarmed = true;
            let message = format!(
                "audit alarm: the students have lately changed clearly too many answers, so the model now answers every image, which \
                 is slower. Run `imgcalc find --faster` on recent images and deploy again; reloading the package ends the alarm. \
                 Since it was loaded, {why}"
            );
            tracing::error!(package = self.package, "{message}");
            self.alarm.get_or_init(|| message);
        } else if evidence.images == LOGGED[0] || evidence.images.is_multiple_of(LOGGED[1]) {
            tracing::info!(package = self.package, "audit: {}", summary(evidence));
        }
    }

    fn abandon(&self) {
        let mut tally = self.locked();
        tally.abandoned += 1;
        tally.owed = OWED_MAX.min(tally.owed + 1);
        if tally.abandoned >= ABANDONED_LOGGED_MIN && tally.abandoned.is_power_of_two() {
            tracing::warn!(
                package = self.package,
                "audit: {} drawn images never reached the model, and {} did; requests that end early are not audited, so allow them more time",
                tally.abandoned,
                tally.evidence.images
            );
        }
    }
}

fn summary(evidence: &Evidence) -> String {
    let [low, high] = evidence.interval().map(|rate| 100.0 * rate);
    format!(
        "students changed {} of {} audited answers, or {:.2} % (95 % interval: {low:.2} to {high:.2} %); the limit is {:.2} %",
        evidence.changes,
        evidence.images,
        100.0 * evidence.rate(),
        100.0 * evidence.limit
    )
}

impl fmt::Debug for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.tally.fmt(f)
    }
}

impl Sample {
    /// Takes what the image would have lost without the audit.
    pub fn settle(mut self, difference: Difference) {
        self.difference = Some(difference);
    }
}

impl Drop for Sample {
    fn drop(&mut self) {
        match self.difference.take() {
            Some(difference) => self.audit.count(difference),
            None => self.audit.abandon(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken_for_the_first(class: u16) -> Difference {
        Difference {
            is_changed: class != 0,
            classes: [vec![class], vec![0]],
        }
    }

    #[test]
    fn a_lost_class_within_the_overall_limit_raises_the_alarm_only_if_it_is_protected() {
        for (protected, is_alarmed, lost) in [(vec![], false, 30), (vec![(1, 0.95)], true, 9)] {
            let names = ["good".into(), "defect".into()];
            let audit = Arc::new(Audit::new("net".into(), 1.0, 0.01).by_class(&names, &protected));
            for (image, sample) in audit.draw(6000).into_iter().enumerate() {
                sample
                    .unwrap()
                    .settle(taken_for_the_first(u16::from(image % 200 == 0)));
            }
            let changes: Vec<u64> = audit.classes().iter().map(|class| class.changes).collect();
            assert_eq!((audit.tally().is_alarmed, changes), (is_alarmed, vec![0, lost]));
            assert!(!audit.tally().evidence.is_alarming());
        }
    }

    #[test]
    fn abandoned_images_are_no_evidence_and_others_are_drawn_for_them() {
        let audit = Arc::new(Audit::new("net".into(), 0.5, 0.01));
        let drawn = audit.draw(1000).iter().flatten().count() as u64;
        assert!((350..650).contains(&drawn), "{drawn}");
        assert_eq!(
            [audit.tally().abandoned, audit.tally().evidence.images],
            [drawn, 0]
        );
        for sample in audit.draw(50) {
            sample.unwrap().settle(taken_for_the_first(0));
        }
        assert_eq!(
            [audit.tally().abandoned, audit.tally().evidence.images],
            [drawn, 50]
        );
    }
}
