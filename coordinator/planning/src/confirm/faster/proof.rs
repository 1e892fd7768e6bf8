//! Chooses a cascade, and proves how far it can go.
//!
//! The images for choosing fix a sequence of candidates, the safest first. The unseen images test them in that order, and stop at the
//! first that does not hold. Source files and converted files each get such a test, and share the 5 % between them. So with 95 %
//! certainty all candidates that hold are within the limit, and any of them may be taken. On source files, a candidate must hold both
//! with scaled and with full decoding. That adds no risk, because one that breaks the limit in either way has to pass that test.
//!
//! Students leave to the model the answers behind which they hide a class. Those that the images for choosing show are part of the
//! sequence. Those that only the unseen images show are added to a candidate that already holds, which must then hold again. So are
//! watched classes, for whose thresholds the images for choosing are too few.

use std::collections::BTreeSet;

use super::CONVERTING_PAYS;
use super::sample::{Candidate, Path, Sample};
use crate::confirm::Confirm;
use crate::confirm::cascade::{NET_WORTHWHILE, WORTHWHILE};
use crate::confirm::paired::{Paired, Z, shared_z};
use crate::confirm::recall::{ClassCheck, Recall};

pub(super) const STUDENTS_MAX: usize = 3;
/// Safer variants of the model than the chosen one are tested first, up to this share of the allowed risk. They remain if it fails.
const FALLBACK_SHARE: f64 = 0.4;
/// The sequence ends at this multiple of the allowed risk.
const RISK_MAX: f64 = 3.0;
/// Both paths have one threshold. For the sake of converted files, source files may take this many times as long.
const SLOWER_MAX: f64 = 1.15;
/// The same if converting does not clearly pay, and is only kept possible.
const SLOWER_IN_VAIN_MAX: f64 = 1.03;
/// The unseen images defer an answer only if it hides this many. A class that is scattered over many answers would otherwise look
/// saved, although new images fall into yet other ones.
const HIDDEN_MIN: usize = 2;
/// Deferring lets the threshold fall, which may endanger another class. That is followed this many times.
const DEFERRALS_MAX: usize = 2;

pub(crate) struct Sequence {
    /// The fastest candidate within the allowed risk.
    pub(crate) expected: Candidate,
    pub(crate) candidates: Vec<Candidate>,
}

/// From the images for choosing. `path` is the one whose time counts.
pub(crate) fn sequence(sample: &Sample, risk: f64, path: Path) -> Sequence {
    let mut orders = vec![Vec::new()];
    let mut by_keep: Vec<usize> = (0..sample.students.len()).collect();
    by_keep.sort_by_key(|&at| sample.students[at].keep);
    for at in by_keep {
        let can_precede = |order: &&Vec<usize>| {
            order.len() < STUDENTS_MAX
                && order
                    .iter()
                    .all(|&other| sample.students[other].keep < sample.students[at].keep)
        };
        let longer: Vec<_> = orders
            .iter()
            .filter(can_precede)
            .map(|order| [order, &[at][..]].concat())
            .collect();
        orders.extend(longer);
    }
    let lasts = 0..sample.lasts.len();
    let boldest = orders.iter().flat_map(|order| {
        lasts.clone().flat_map(|last| {
            boldest(
                sample,
                Candidate {
                    students: order.clone(),
                    last,
                    ..Candidate::default()
                },
                risk,
            )
        })
    });
    let cost = |cascade: &Candidate| {
        sample.time_us(cascade, path)
            / NET_WORTHWHILE.powi(cascade.students.len() as i32 + i32::from(cascade.last > 0))
    };
    let expected = boldest
        .min_by(|a, b| cost(a).total_cmp(&cost(b)))
        .unwrap_or_default();
    let behind = |last: usize| {
        let steps = Candidate {
            last,
            watched: Vec::new(),
            ..expected.clone()
        };
        if last < expected.last && !expected.students.is_empty() {
            within(sample, &steps, risk * FALLBACK_SHARE, Sample::risk)
        } else {
            within(sample, &steps, risk * RISK_MAX, Sample::hoped_risk)
        }
    };
    Sequence {
        candidates: lasts.flat_map(behind).collect(),
        expected,
    }
}

/// These steps at the lowest threshold that is within the risk and spares the classes: as they are, with watched classes, and with deferred answers.
fn boldest(sample: &Sample, mut steps: Candidate, risk: f64) -> Vec<Candidate> {
    let spares = |cascade: &Candidate| sample.spares_classes(cascade, Path::Source);
    let mut found = Vec::new();
    for _ in 0..=DEFERRALS_MAX {
        let all = within(sample, &steps, risk, Sample::hoped_risk);
        let Some(lowest) = all.last() else { break };
        if spares(lowest) {
            found.push(lowest.clone());
            break;
        }
        found.extend(all[..all.partition_point(spares)].last().cloned());
        // The sequence has no watched classes, so its proofs must do without.
        let lost = sample.lost(lowest, Path::Source);
        if sample
            .rule
            .as_ref()
            .is_some_and(|rule| rule.only_guard_objects(&lost))
        {
            found.extend(sample.watching(lowest, Path::Source, &BTreeSet::new()));
        }
        steps = sample.deferring(lowest, Path::Source, 1);
    }
    found
}

/// The last step alone, to which a host falls back, and then all these steps at falling thresholds.
fn within(
    sample: &Sample,
    steps: &Candidate,
    risk: f64,
    risk_of: fn(&Sample, &Candidate) -> f64,
) -> Vec<Candidate> {
    let alone = Candidate {
        last: steps.last,
        ..Candidate::default()
    };
    if sample.risk(&alone) > risk || !sample.spares_classes(&alone, Path::Source) {
        return Vec::new();
    }
    let at = |threshold: f32| Candidate {
        threshold,
        ..steps.clone()
    };
    let judged = sample.judged_steps(&at(0.0), Path::Source);
    let mut thresholds: Vec<f32> = if sample.has_fine_thresholds {
        judged.fine_thresholds().collect()
    } else {
        judged.thresholds().collect()
    };
    thresholds.dedup();
    thresholds.truncate(thresholds.partition_point(|&threshold| risk_of(sample, &at(threshold)) <= risk));
    [alone]
        .into_iter()
        .chain(thresholds.into_iter().map(at))
        .collect()
}

/// The tests on the unseen images.
pub(crate) struct Proof<'a> {
    sample: &'a Sample,
    request: &'a Confirm,
    /// The candidates that hold on source files, and on both paths.
    on_source: Vec<Candidate>,
    on_both: Vec<Candidate>,
}

/// Testing converted files too widens the bounds. It is left out unless each proof of a recall has twice the images that it needs.
pub(crate) fn can_test_converted(sample: &Sample) -> bool {
    let mut proofs = sample.rule.iter().flat_map(|rule| rule.proofs(&[], Z));
    proofs.all(|own| own.groups.unwrap_or(own.images) >= 2 * own.images_needed)
}

impl<'a> Proof<'a> {
    pub(crate) fn of(sample: &'a Sample, candidates: &[Candidate], request: &'a Confirm) -> Proof<'a> {
        let untested = Proof {
            sample,
            request,
            on_source: Vec::new(),
            on_both: Vec::new(),
        };
        let holding = |all: &[Candidate], paths: &[Path]| {
            all.iter()
                .take_while(|cascade| paths.iter().all(|&path| untested.holds(cascade, path)))
                .count()
        };
        let on_source = &candidates[..holding(candidates, &sample.source_paths())];
        let on_both = &on_source[..holding(on_source, &[Path::Converted])];
        // Among so many thresholds, one just slips past the guard. So a class that any of them loses gets a stricter one.
        let fragile: BTreeSet<u16> = on_source
            .iter()
            .filter_map(|cascade| Some(sample.rule.as_ref()?.fragile(&sample.lost(cascade, Path::Source))))
            .flatten()
            .collect();
        let guarded = |all: &[Candidate], paths: &[Path]| {
            all.iter()
                .flat_map(|cascade| untested.guarded(cascade, paths, &fragile))
                .collect()
        };
        Proof {
            on_source: guarded(on_source, &sample.source_paths()),
            on_both: guarded(on_both, &sample.paths()),
            ..untested
        }
    }

    fn holds(&self, cascade: &Candidate, path: Path) -> bool {
        let sample = self.sample;
        sample.paths().contains(&path)
            && self.loss_max(cascade, path) < self.request.lose
            && sample.rule.as_ref().is_none_or(|rule| {
                rule.proofs(&sample.lost(cascade, path), self.z())
                    .all(|own| own.holds)
            })
    }

    /// A cascade that holds, with what the guard needs: deferred answers, or watched classes. Empty if neither suffices.
    fn guarded(&self, cascade: &Candidate, paths: &[Path], fragile: &BTreeSet<u16>) -> Vec<Candidate> {
        let sample = self.sample;
        let spares =
            |own: &Candidate, path: Path| sample.unspared(&sample.lost(own, path), fragile).is_empty();
        if paths.iter().all(|&path| spares(cascade, path)) {
            return vec![cascade.clone()];
        }
        let deferring = paths.iter().fold(cascade.clone(), |own, &path| {
            sample.deferring(&own, path, HIDDEN_MIN)
        });
        let watching = paths
            .iter()
            .try_fold(cascade.clone(), |own, &path| sample.watching(&own, path, fragile));
        let passes = |own: &Candidate| {
            paths
                .iter()
                .all(|&path| spares(own, path) && self.holds(own, path))
        };
        [deferring].into_iter().chain(watching).filter(passes).collect()
    }

    fn z(&self) -> f64 {
        shared_z(self.sample.sequences())
    }

    /// On source files.
    pub(crate) fn classes(&self, cascade: &Candidate) -> Option<ClassCheck> {
        Some(
            self.sample
                .rule
                .as_ref()?
                .check(&self.sample.lost(cascade, Path::Source), self.z()),
        )
    }

    /// The class that stands in the way of the fastest of these cascades whose overall loss is allowed, if that clearly beats `speedup`.
    pub(crate) fn obstacle(&self, candidates: &[Candidate], speedup: f64) -> Option<Recall> {
        let allowed = candidates
            .iter()
            .take_while(|cascade| self.loss_max(cascade, Path::Source) < self.request.lose);
        let (fastest, own) = allowed
            .map(|cascade| (cascade, self.sample.speedup(cascade, Path::Source)))
            .max_by(|a, b| a.1.total_cmp(&b.1))?;
        self.classes(fastest)?
            .obstacle()
            .filter(|_| own * WORTHWHILE >= speedup)
            .cloned()
    }

    pub(crate) fn paired(&self, cascade: &Candidate, path: Path) -> Option<Paired> {
        let sample = self.sample;
        Some(self.request.paired(
            &[&sample.judged(cascade, path)?],
            &[&sample.lasts[0].judged],
            &sample.groups,
        ))
    }

    pub(crate) fn loss_max(&self, cascade: &Candidate, path: Path) -> f64 {
        self.paired(cascade, path)
            .map_or(1.0, |paired| paired.loss_proved(self.sample.sequences()))
    }

    /// The fastest of the allowed cascades that hold, with [`Path::Converted`] if it holds there too. `None` if it does not pay.
    /// `prefers_converted` gives up some speed on source files for any gain on those.
    pub(crate) fn fastest(
        &'a self,
        prefers_converted: bool,
        is_allowed: impl Fn(&Candidate) -> bool,
    ) -> Option<(&'a Candidate, Path)> {
        let time = |cascade: &Candidate, path: Path| self.sample.time_us(cascade, path);
        let fastest = |all: &'a [Candidate], path: Path| {
            all.iter()
                .filter(|cascade| is_allowed(cascade))
                .map(|cascade| (cascade, time(cascade, path)))
                .min_by(|a, b| a.1.total_cmp(&b.1))
        };
        let (plain, least) = fastest(&self.on_source, Path::Source)?;
        let converted = fastest(&self.on_both, Path::Converted).filter(|&(cascade, own)| {
            let pays = own * if prefers_converted { 1.0 } else { CONVERTING_PAYS } < least;
            let slower = time(cascade, Path::Source) / least;
            !cascade.students.is_empty()
                && (pays && slower <= SLOWER_MAX || !prefers_converted && slower <= SLOWER_IN_VAIN_MAX)
        });
        let (cascade, path) =
            converted.map_or((plain, Path::Source), |(cascade, _)| (cascade, Path::Converted));
        let pays = |path: Path| self.sample.speedup(cascade, path) * WORTHWHILE >= 1.0;
        (pays(path) || pays(Path::Source)).then_some((cascade, path))
    }
}
