//! The chain: rounds of sampled buckets, whose formats are linked from the densest to the sparsest.
//!
//! A round is chosen only when every training of the earlier rounds has finished, so the trainings of a build
//! do not depend on the order in which workers finish. Strategies that are compared with the chain train the
//! formats of each round too, but do not influence the choice. Other methods use these rounds for the formats that they choose.
//!
//! Refinements requested after submission are separate rounds at the end, in the order of the requests, so no
//! earlier training depends on them. Only the build's own strategy trains them.

use crate::bucket::{Buckets, Choice, next_round};
use crate::build::{Amendment, Build};
use crate::detours::PlanStep;
use crate::methods::chain::control::Control;
use crate::methods::chain::findings::TrainedLink;
use crate::methods::chain::levels::extend_by_levels;
use crate::methods::chain::sampling::{near_bend, spine};
use crate::methods::chain::{Link, Strategy, extend};
use crate::plan::draft::Draft;
use crate::plan::pending::{Pending, wait_until};
use crate::plan::{Readiness, Stage, training};
use imgcalc_shared::format::{Format, spread};
use imgcalc_shared::task::{Input, Outcome, Task, TaskId};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Rounds<'d, 'a> {
    pub(crate) draft: &'d mut Draft<'a>,
    pub(crate) buckets: &'d Buckets,
    /// Expected total number of trainings, including those still to be chosen.
    pub(crate) expected: usize,
    /// Expected number of rounds that are still to be chosen.
    pub(crate) rounds_left: usize,
    /// Whether something so far has not ended, so that later rounds cannot be chosen.
    pub(crate) is_running: bool,
    /// The build's own strategy, then the strategies compared with it.
    tracks: Vec<Track>,
    /// Formats of all rounds so far, whether or not their training succeeded.
    pub(crate) given: BTreeSet<Format>,
    /// Whether a control is still to be planned.
    pub(crate) needs_control: bool,
}

/// The trainings of one strategy.
struct Track {
    strategy: Strategy,
    stage: Stage,
    /// Formats in the order in which they are trained, excluding those that failed permanently.
    formats: Vec<Format>,
    tasks: BTreeMap<Format, TaskId>,
    /// Every link so far, whether or not its training succeeded.
    links: Vec<Link>,
}

/// Prepares the findings, before the profile. `expected` is the number of trainings, as far as the settings tell.
pub(crate) fn begin(draft: &mut Draft, expected: usize) {
    let build = draft.build;
    let findings = draft.findings.chain_mut();
    findings.expected = expected;
    findings.is_running = true;
    findings.compared = build
        .compared
        .iter()
        .map(|&strategy| (strategy, Vec::new()))
        .collect();
    draft.path_ahead = super::forecast::whole_chain(build, draft.feasible);
}

/// Plans the rounds that `choose` asks for, and then the refinements. Every profile must have finished.
pub(crate) fn plan(draft: &mut Draft, choose: impl FnOnce(&mut Rounds)) -> Result<(), Pending> {
    let build = draft.build;
    let timed = |&format: &Format| Some((format, draft.findings.time_us(build, format)?));
    let times: Vec<(Format, f64)> = draft.feasible.iter().filter_map(timed).collect();
    let buckets = Buckets::cut(&times, usize::from(build.buckets));
    let mut rounds = Rounds {
        draft,
        buckets: &buckets,
        expected: 0,
        rounds_left: 0,
        is_running: false,
        tracks: tracks(build),
        given: BTreeSet::new(),
        needs_control: build.detours.keeps(PlanStep::Control) && build.strategy != Strategy::Scratch,
    };
    choose(&mut rounds);
    let is_sampled = !rounds.is_running;
    rounds.refine();
    let Rounds {
        expected,
        rounds_left,
        is_running,
        ..
    } = rounds;
    draft.path_ahead = super::forecast::later_rounds(build, draft.feasible, rounds_left);
    let findings = draft.findings.chain_mut();
    findings.buckets = Some(buckets);
    findings.expected = expected;
    findings.is_sampled = is_sampled;
    findings.is_running = is_running;
    wait_until(!is_running)
}

/// Whole buckets, and the chain in segments, are sampled as published.
fn follows_curve(build: &Build, buckets: &Buckets) -> bool {
    let is_partial = |bucket| buckets.formats(bucket).len() > build.formats_per_bucket.into();
    build.has_levels() && build.choice == Choice::Bend && (0..buckets.len()).all(is_partial)
}

/// The formats to train in a bucket: evenly spread by density, starting with the densest.
fn chosen(build: &Build, buckets: &Buckets, bucket: usize) -> Vec<Format> {
    let mut formats = buckets.formats(bucket).to_vec();
    formats.sort_by(|a, b| a.density_order(*b));
    spread(&formats, usize::from(build.formats_per_bucket))
}

/// The formats that a refinement adds to a bucket, spread over those not yet `given` to an earlier round, so
/// that there are `wanted` in total. Formats that failed count as given, so the round does not depend on
/// failures.
fn refined(buckets: &Buckets, bucket: usize, wanted: Option<u16>, given: &BTreeSet<Format>) -> Vec<Format> {
    // There can be fewer buckets than the build asks for, because there are never more buckets than profiled formats.
    if bucket >= buckets.len() {
        return Vec::new();
    }
    let inside = buckets.formats(bucket);
    let new = |format: &&Format| !given.contains(format);
    let mut left: Vec<Format> = inside.iter().filter(new).copied().collect();
    left.sort_by(|a, b| a.density_order(*b));
    let before = inside.len() - left.len();
    let more = wanted.map_or(left.len(), |wanted| usize::from(wanted).saturating_sub(before));
    // `spread` is slow for many formats, and not needed if all of them are taken.
    if more >= left.len() {
        left
    } else {
        spread(&left, more)
    }
}

fn tracks(build: &Build) -> Vec<Track> {
    let track = |strategy: Strategy, stage: Stage| Track {
        strategy,
        stage,
        formats: Vec::new(),
        tasks: BTreeMap::new(),
        links: Vec::new(),
    };
    let compared = build.compared.iter();
    let compared = compared.map(|&strategy| track(strategy, Stage::Compared));
    std::iter::once(track(build.strategy, Stage::Chain))
        .chain(compared)
        .collect()
}

impl Rounds<'_, '_> {
    /// Plans the rounds of the chain's own choice, and its control.
    pub(crate) fn sample(&mut self) {
        let sampled = if follows_curve(self.draft.build, self.buckets) {
            self.along_curve()
        } else {
            self.by_buckets()
        };
        self.wait_for(sampled);
        self.expect_control();
    }

    /// Makes later rounds wait for a step.
    pub(crate) fn wait_for(&mut self, step: Result<(), Pending>) {
        self.is_running |= step.is_err();
    }

    /// Plans the control once all rounds are chosen, and counts it until then.
    pub(crate) fn expect_control(&mut self) {
        if self.rounds_left == 0 || !self.is_running {
            self.add_control();
        } else {
            self.expected += usize::from(self.needs_control && self.expected > 1);
        }
    }

    /// Plans the rounds of sampled buckets.
    fn by_buckets(&mut self) -> Result<(), Pending> {
        let buckets = self.buckets;
        let build = self.draft.build;
        let wanted = usize::from(build.buckets_sampled);
        let mut sampled: Vec<(usize, Option<f64>)> = Vec::new();
        let mut expected = 0;
        let ended = loop {
            let round = next_round(build.choice, build.choice_seed, buckets.len(), wanted, &sampled);
            if round.is_empty() {
                break Ok(());
            }
            let findings = self.draft.findings.chain_mut();
            let number = findings.next_round();
            findings
                .sampled
                .extend(round.iter().map(|&bucket| (bucket, number)));
            let formats: Vec<Format> = round
                .iter()
                .flat_map(|&bucket| chosen(build, buckets, bucket))
                .collect();
            expected += formats.len();
            if let Err(pending) = self.round(number, &formats) {
                break Err(pending);
            }
            let chain = &self.draft.findings.chain().links;
            let best = |bucket: usize| {
                let inside = chain
                    .iter()
                    .filter(|link| buckets.formats(bucket).contains(&link.link.format));
                inside.map(|link| link.trained.accuracy).max_by(f64::total_cmp)
            };
            sampled.extend(round.iter().map(|&bucket| (bucket, best(bucket))));
        };
        // After the first round, each round samples one bucket.
        self.rounds_left = wanted.min(buckets.len()) - self.draft.findings.chain().sampled.len();
        let per_bucket = self
            .per_bucket()
            .min(self.draft.feasible.len() / buckets.len().max(1));
        self.expected = expected + self.rounds_left * per_bucket;
        ended
    }

    /// Plans the two rounds of [`crate::methods::chain::sampling`].
    fn along_curve(&mut self) -> Result<(), Pending> {
        let buckets = self.buckets;
        let expected = buckets.len().min(self.draft.build.buckets_sampled.into()) * self.per_bucket();
        let first = spine(buckets, expected);
        let control = Control::format_of(&first, expected)
            .filter(|_| self.draft.build.strategy == Strategy::DenseToSparse);
        self.needs_control &= control.is_none();
        let curve = self.round_of(1, &first);
        let has_curve = curve.and(control.map_or(Ok(()), |format| self.repeat(format, 0)));
        self.draft.findings.chain_mut().control = self.control();
        self.expected = expected;
        self.rounds_left = usize::from(has_curve.is_err());
        has_curve?;
        let links = self.draft.findings.chain().links.iter();
        let trained: Vec<_> = links.map(|one| (one.link.format, one.trained.accuracy)).collect();
        let more = near_bend(
            buckets,
            &first,
            &trained,
            self.per_bucket(),
            expected - first.len() - control.iter().count(),
        );
        self.round_of(2, &more)
    }

    /// Repeats one of the links so far from scratch, unless there is a control already. It does not wait for them.
    pub(crate) fn add_control(&mut self) {
        if self.needs_control
            && let Some(format) = Control::link_among(&self.tracks[0].links)
        {
            self.needs_control = false;
            self.expected += 1;
            let repeated = self.repeat(format, 0);
            self.wait_for(repeated);
            self.draft.findings.chain_mut().control = self.control();
        }
    }

    /// `None` unless a link and its control both have a result.
    fn control(&self) -> Option<Control> {
        let findings = self.draft.findings.chain();
        let &(format, from_scratch) = findings.repeated.first()?;
        let (root, links) = findings.links.split_first()?;
        let link = links.iter().find(|one| one.link.format == format)?;
        Some(Control {
            root: root.link.format,
            format,
            gain: link.trained.accuracy - from_scratch,
        })
    }

    /// Plans another training of a format, with its seed increased by `more`.
    pub(crate) fn repeat(&mut self, format: Format, more: u64) -> Result<(), Pending> {
        let draft = &mut *self.draft;
        if draft.columns(format.family()).status == Readiness::Quarantined {
            return Ok(());
        }
        let mut task = training(draft.build, Input::Format(format), None, draft.findings.batch);
        if let Task::Train(train) = &mut task {
            train.hyper.seed += more;
        }
        let wanted = draft.want(task, Stage::Chain);
        match wanted.outcome.and_then(Outcome::trained) {
            Some(trained) => draft
                .findings
                .chain_mut()
                .repeated
                .push((format, trained.accuracy)),
            None if wanted.has_ended() => {
                draft
                    .findings
                    .missing
                    .push(format!("training {} of {format}", more + 1));
            }
            None => {}
        }
        wanted.ended()
    }

    /// Plans the refinements requested after the build was submitted.
    fn refine(&mut self) {
        let buckets = self.buckets;
        let build = self.draft.build;
        self.note_confirmation();
        for amendment in &build.amendments {
            let (bucket, formats) = match amendment {
                Amendment::Refine { bucket, formats } => {
                    let bucket = usize::from(*bucket);
                    (bucket, refined(buckets, bucket, *formats, &self.given))
                }
                // A later refinement must not change what the final training starts from.
                Amendment::Deploy { format, .. } if !self.is_running => {
                    let link = self.draft.link_of(*format);
                    self.draft.trained_before.entry(*format).or_insert(link);
                    continue;
                }
                Amendment::Confirm(_) => {
                    self.note_confirmation();
                    continue;
                }
                Amendment::Budget(_)
                | Amendment::Grant(_)
                | Amendment::Cutoff(_)
                | Amendment::Slots { .. }
                | Amendment::Deploy { .. }
                | Amendment::Repeat { .. }
                | Amendment::Columns { .. }
                | Amendment::Convert { .. }
                | Amendment::Hardware { .. }
                | Amendment::Withdraw { .. } => continue,
            };
            if formats.is_empty() {
                continue;
            }
            self.expected += formats.len();
            self.given.extend(&formats);
            if self.is_running {
                // Count the refinement as the number of single-bucket rounds that it takes to train this many
                // formats.
                self.rounds_left += formats.len().div_ceil(self.per_bucket());
                continue;
            }
            let findings = self.draft.findings.chain_mut();
            let number = findings.next_round();
            findings.refined.push((bucket, number));
            if findings.sampled.iter().all(|(sampled, _)| *sampled != bucket) {
                findings.sampled.push((bucket, number));
            }
            let refined = self.track_round(0, number, &formats);
            self.wait_for(refined);
            self.add_control();
        }
    }

    /// Records which rounds a confirmation may use, so that later refinements do not change it.
    fn note_confirmation(&mut self) {
        let findings = self.draft.findings.chain_mut();
        findings.confirmed_before = (!self.is_running).then(|| findings.next_round());
    }

    pub(crate) fn per_bucket(&self) -> usize {
        usize::from(self.draft.build.formats_per_bucket).max(1)
    }

    /// Plans a round with formats from any buckets.
    pub(crate) fn round_of(&mut self, number: usize, formats: &[Format]) -> Result<(), Pending> {
        let buckets = self.buckets;
        let holds = |bucket: &usize| {
            let inside = buckets.formats(*bucket);
            formats.iter().any(|format| inside.contains(format))
        };
        let visited = (0..buckets.len()).filter(holds).map(|bucket| (bucket, number));
        self.draft.findings.chain_mut().sampled.extend(visited);
        self.round(number, formats)
    }

    /// Plans a round for every strategy, but waits only for the build's own.
    fn round(&mut self, number: usize, formats: &[Format]) -> Result<(), Pending> {
        self.given.extend(formats);
        let ended = self.track_round(0, number, formats);
        for track in 1..self.tracks.len() {
            let _ = self.track_round(track, number, formats);
        }
        ended
    }

    /// Plans a round for one strategy.
    fn track_round(&mut self, track: usize, number: usize, formats: &[Format]) -> Result<(), Pending> {
        let strategy = self.tracks[track].strategy;
        let trained = self.tracks[track].formats.clone();
        let build = self.draft.build;
        let mut ended = true;
        let train = |link| {
            let status = self.link(track, link, number);
            ended &= status.has_ended();
            // A link that failed permanently cannot be a parent, so the links after it start from the nearest
            // trained one. They had to wait for the failed link, so none of them can have started before it failed.
            status != Readiness::Quarantined
        };
        if build.has_levels() {
            extend_by_levels(strategy, &trained, formats, train);
        } else {
            extend(strategy, &trained, formats, build.segments.into(), train);
        }
        wait_until(ended)
    }

    /// Plans one link of a track and returns its state.
    fn link(&mut self, index: usize, link: Link, number: usize) -> Readiness {
        let track = &mut self.tracks[index];
        track.links.push(link);
        let missing = match track.stage {
            Stage::Chain => format!("the training of {}", link.format),
            Stage::Profile
            | Stage::Embedding
            | Stage::Design
            | Stage::Columns
            | Stage::Nets
            | Stage::Trials
            | Stage::Compared
            | Stage::Baseline
            | Stage::Confirm
            | Stage::Final
            | Stage::Job => format!("the training of {} ({})", link.format, track.strategy.words()),
        };
        if self.draft.columns(link.format.family()).status == Readiness::Quarantined {
            if track.stage == Stage::Chain {
                self.draft.findings.missing.push(missing);
            }
            return Readiness::Quarantined;
        }
        let parent = link.parent.and_then(|parent| track.tasks.get(&parent)).copied();
        let batch = self.draft.findings.batch;
        let task = training(self.draft.build, Input::Format(link.format), parent, batch);
        let wanted = self.draft.want(task, track.stage);
        if wanted.status == Readiness::Quarantined {
            if wanted.is_new {
                self.draft.findings.missing.push(missing);
            }
            return wanted.status;
        }
        track.formats.push(link.format);
        track.tasks.insert(link.format, wanted.id);
        if let Some(Outcome::Train(trained)) = wanted.outcome {
            let done = TrainedLink {
                link,
                round: number,
                trained: trained.clone(),
            };
            match index.checked_sub(1) {
                None => self.draft.findings.chain_mut().links.push(done),
                Some(other) => self.draft.findings.chain_mut().compared[other].1.push(done),
            }
        }
        wanted.status
    }
}
