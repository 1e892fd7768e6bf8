//! Chooses a cascade, and proves how far it can go.
//!
//! The images for choosing fix a sequence of candidates, the safest first. The unseen images test them in that order, and stop at the
//! first that does not hold. Source files and converted files each get such a test, and share the 5 % between them. So with 95 %
//! certainty all candidates that hold are within the limit, and any of them may be taken. On source files, a candidate must hold both
//! with scaled and with full decoding. That adds no risk, because one that breaks the limit in either way has to pass that test.
//!
//! Answers that the images for choosing show to hide a class are deferred in the whole sequence. [`guard`] runs the tests, and may defer more.

use std::collections::BTreeSet;

use imgcalc_shared::task::ModelAnswer;

use super::CONVERTING_PAYS;
use super::sample::{Candidate, Path, Sample};
use crate::confirm::Confirm;
use crate::confirm::cascade::{NET_WORTHWHILE, WORTHWHILE};
use crate::confirm::guard::{Guarded, Images, Miss, Risks, Trial, guard};
use crate::confirm::paired::{Paired, Z};
use crate::confirm::recall::{ClassCheck, Loss, Protection, Recall};

pub(super) const STUDENTS_MAX: usize = 3;
/// Safer variants of the model than the chosen one are tested first, up to this share of the allowed risk. They remain if it fails.
const FALLBACK_SHARE: f64 = 0.4;
/// The sequence ends at this multiple of the allowed risk.
const RISK_MAX: f64 = 3.0;
/// Both paths have one threshold. For the sake of converted files, source files may take this many times as long.
const SLOWER_MAX: f64 = 1.15;
/// The same if converting does not clearly pay, and is only kept possible.
const SLOWER_IN_VAIN_MAX: f64 = 1.03;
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

/// These steps at the lowest threshold that is within the risk and spares the classes: as they are, and with deferred answers.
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
        if let Some(other) = sample.other_proof {
            found.extend((other.further)(sample, lowest));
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

/// Replaces the guard's part in choosing and testing cascades.
#[derive(Debug)]
pub(crate) struct OtherProof {
    /// One more candidate for a cascade that does not spare the classes.
    pub(crate) further: fn(&Sample, &Candidate) -> Option<Candidate>,
    pub(crate) prove: for<'a> fn(Proof<'a>, &[Candidate]) -> Proof<'a>,
    pub(crate) classes: fn(&Proof, &Candidate) -> Option<ClassCheck>,
    pub(crate) protection: fn(&Proof) -> Option<Protection>,
}

/// The tests on the unseen images.
pub(crate) struct Proof<'a> {
    pub(crate) sample: &'a Sample,
    pub(crate) request: &'a Confirm,
    /// The candidates that hold on source files, and on both paths.
    pub(crate) on_source: Vec<Candidate>,
    pub(crate) on_both: Vec<Candidate>,
    /// The tests that have given those two.
    pub(crate) guards: Vec<(Cascades<'a>, Guarded<Candidate>)>,
}

/// Cascades that must hold on all of some paths.
pub(crate) struct Cascades<'a> {
    tested: &'a Sample,
    choice: &'a Sample,
    request: &'a Confirm,
    paths: Vec<Path>,
}

impl Cascades<'_> {
    fn images(&self) -> Option<Images<'_>> {
        Some(Images {
            tested: self.tested.rule.as_ref()?,
            earlier: self.choice.rule.as_ref(),
            further: None,
        })
    }
}

impl Trial for Cascades<'_> {
    type Candidate = Candidate;

    fn is_within_lose(&self, cascade: &Candidate, z: f64) -> bool {
        self.paths.iter().all(|&path| {
            paired(self.tested, self.request, cascade, path)
                .is_some_and(|paired| paired.loss_at(z) < self.request.lose)
        })
    }

    fn losses(&self, cascade: &Candidate) -> Vec<Vec<Loss>> {
        self.paths
            .iter()
            .map(|&path| self.tested.lost(cascade, path))
            .collect()
    }

    fn misses(&self, cascade: &Candidate) -> Vec<Vec<Miss<'_>>> {
        let unrepaired = Candidate {
            deferred: BTreeSet::new(),
            ..cascade.clone()
        };
        let earlier = self.choice.misses(&unrepaired, Path::Source, true);
        let on_path = |&path: &Path| [self.tested.misses(&unrepaired, path, false), earlier.clone()].concat();
        self.paths.iter().map(on_path).collect()
    }

    fn deferring(&self, cascade: &Candidate, answers: &[&ModelAnswer]) -> Option<Candidate> {
        let mut repaired = cascade.clone();
        repaired.deferred.extend(answers.iter().copied().cloned());
        (!cascade.students.is_empty()).then_some(repaired)
    }

    fn cost(&self, cascade: &Candidate) -> f64 {
        self.choice.time_us(cascade, Path::Source)
    }
}

fn paired(sample: &Sample, request: &Confirm, cascade: &Candidate, path: Path) -> Option<Paired> {
    Some(request.paired(
        &[&sample.judged(cascade, path)?],
        &[&sample.lasts[0].judged],
        &sample.groups,
    ))
}

/// Testing converted files too widens the bounds. It is left out unless each proof of a recall has twice the images that it needs.
pub(crate) fn can_test_converted(sample: &Sample) -> bool {
    let mut proofs = sample.rule.iter().flat_map(|rule| rule.proofs(&[], Z));
    proofs.all(|own| own.groups.unwrap_or(own.images) >= 2 * own.images_needed)
}

impl<'a> Proof<'a> {
    /// `choice` has the images that the candidates were chosen on.
    pub(crate) fn of(
        sample: &'a Sample,
        choice: &'a Sample,
        candidates: &[Candidate],
        request: &'a Confirm,
    ) -> Proof<'a> {
        let untested = Proof {
            sample,
            request,
            on_source: Vec::new(),
            on_both: Vec::new(),
            guards: Vec::new(),
        };
        if let Some(other) = sample.other_proof {
            return (other.prove)(untested, candidates);
        }
        let risks =
            Risks::of_thresholds(sample.lasts.len(), sample.rule.is_some()).shared(sample.sequences());
        let mut guards = Vec::new();
        for paths in [sample.source_paths(), sample.paths()]
            .into_iter()
            .take(sample.sequences())
        {
            let trial = Cascades {
                tested: sample,
                choice,
                request,
                paths,
            };
            let guarded = guard(&trial, candidates, trial.images(), risks.clone());
            guards.push((trial, guarded));
        }
        let holding = |nth: usize| {
            guards
                .get(nth)
                .map_or(Vec::new(), |(_, guarded)| guarded.holding.clone())
        };
        Proof {
            on_source: holding(0),
            on_both: holding(1),
            guards,
            ..untested
        }
    }

    /// Counted on source files. `path` says which of the tests has proved the cascade.
    pub(crate) fn classes(&self, cascade: &Candidate, path: Path) -> Option<ClassCheck> {
        let Some((trial, guarded)) = self.guards.get(usize::from(path == Path::Converted)) else {
            return (self.sample.other_proof?.classes)(self, cascade);
        };
        guarded.check(trial, trial.images()?, cascade)
    }

    /// For a result of [`Proof::fastest`].
    pub(crate) fn protection(&self, chosen: Option<(&Candidate, Path)>) -> Option<Protection> {
        let (cascade, path) = chosen.unzip();
        let Some((trial, guarded)) = self.guards.get(usize::from(path == Some(Path::Converted))) else {
            return (self.sample.other_proof?.protection)(self);
        };
        guarded.protection(trial, trial.images()?, cascade)
    }

    /// The class that stands in the way of the fastest of these cascades whose overall loss is allowed, if that clearly beats `speedup`.
    pub(crate) fn obstacle(&self, candidates: &[Candidate], speedup: f64) -> Option<Recall> {
        let allowed = candidates
            .iter()
            .take_while(|cascade| self.loss_max(cascade, Path::Source) < self.request.lose);
        let (fastest, own) = allowed
            .map(|cascade| (cascade, self.sample.speedup(cascade, Path::Source)))
            .max_by(|a, b| a.1.total_cmp(&b.1))?;
        self.classes(fastest, Path::Source)?
            .obstacle()
            .filter(|_| own * WORTHWHILE >= speedup)
            .cloned()
    }

    pub(crate) fn paired(&self, cascade: &Candidate, path: Path) -> Option<Paired> {
        paired(self.sample, self.request, cascade, path)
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
