//! The chain: rounds of sampled buckets, whose formats are linked from the densest to the sparsest.
//!
//! A round is chosen only when every training of the earlier rounds has finished, so the trainings of a build
//! do not depend on the order in which workers finish. Strategies that are compared with the chain train the
//! formats of each round too, but do not influence the choice. With the search by embedding there is a single
//! round with the formats of the walk; if the embedding runs beside the chain, that round follows the chain's own.
//! A sensitivity analysis has a single round too, and a design has none.
//!
//! Refinements requested after submission are separate rounds at the end, in the order of the requests, so no
//! earlier training depends on them. Only the build's own strategy trains them.

use crate::bucket::{Buckets, Choice, next_round};
use crate::build::{Amendment, Build};
use crate::explore::TrainedLink;
use crate::methods::chain::control::Control;
use crate::methods::chain::levels::extend_by_levels;
use crate::methods::chain::sampling::{near_bend, spine};
use crate::methods::chain::{Link, Strategy, extend};
use crate::methods::embedding::plan::Walked;
use crate::methods::embedding::{EmbeddingSearch, plan as embedding};
use crate::plan::draft::Draft;
use crate::plan::{Readiness, Stage, training};
use imgcalc_shared::format::{Format, spread};
use imgcalc_shared::release::Release;
use imgcalc_shared::task::{Input, Outcome, Task, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// Progress of the chain.
pub(crate) struct Chain {
    /// Expected total number of trainings, including those still to be chosen.
    pub(crate) expected: usize,
    /// Whether all rounds have finished.
    pub(crate) complete: bool,
    /// The same as `complete`, but without refinements. Searches that follow the chain wait for this.
    pub(crate) sampled: bool,
    /// Expected number of rounds that are still to be chosen.
    pub(crate) rounds_left: usize,
}

struct Rounds<'d, 'a> {
    draft: &'d mut Draft<'a>,
    /// The build's own strategy, then the strategies compared with it.
    tracks: Vec<Track>,
    /// Formats of all rounds so far, whether or not their training succeeded.
    given: BTreeSet<Format>,
    /// Whether a control is still to be planned.
    needs_control: bool,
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

/// Plans as many rounds as the results allow. Every profile must have finished.
pub(crate) fn plan(draft: &mut Draft) -> Chain {
    let build = draft.build;
    let timed = |&format: &Format| Some((format, draft.findings.time_us(build, format)?));
    let times: Vec<(Format, f64)> = draft.feasible.iter().filter_map(timed).collect();
    let buckets = Buckets::cut(&times, usize::from(build.buckets));
    let mut rounds = Rounds {
        draft,
        tracks: tracks(build),
        given: BTreeSet::new(),
        needs_control: build.always_has_control(),
    };
    let embedding_alone = build.embedding.as_ref().filter(|search| !search.with_chain);
    let mut chain = match (&build.design, embedding_alone, &build.sensitivity) {
        (Some(design), ..) => {
            let complete = crate::methods::design::scoring::plan(rounds.draft, design);
            Chain {
                expected: 0,
                complete,
                sampled: complete,
                rounds_left: 0,
            }
        }
        (None, Some(search), _) => rounds.along_embedding(search, &buckets),
        (None, None, Some(sensitivity)) => rounds.of_design(&sensitivity.formats, &buckets),
        (None, None, None) if follows_curve(build, &buckets) => rounds.along_curve(&buckets),
        (None, None, None) => rounds.sample(&buckets),
    };
    if chain.rounds_left == 0 || chain.complete {
        rounds.add_control(&mut chain);
    } else {
        chain.expected += usize::from(rounds.needs_control && chain.expected > 1);
    }
    if let Some(search) = build.embedding.as_ref().filter(|search| search.with_chain) {
        rounds.add_embedding(search, &buckets, &mut chain);
    }
    chain.sampled = chain.complete;
    rounds.refine(&buckets, &mut chain);
    draft.findings.buckets = Some(buckets);
    chain
}

impl Build {
    /// Whether any link that inherits weights calls for a control. Before version 0.5.0, only a long chain along the curve had one.
    fn always_has_control(&self) -> bool {
        self.search_rules() >= Release::V0_5
            && self.strategy != Strategy::Scratch
            && self.sensitivity.is_none()
    }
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
    /// Plans the rounds of sampled buckets.
    fn sample(&mut self, buckets: &Buckets) -> Chain {
        let build = self.draft.build;
        let wanted = usize::from(build.buckets_sampled);
        let mut sampled: Vec<(usize, Option<f64>)> = Vec::new();
        let mut expected = 0;
        let complete = loop {
            let round = next_round(build.choice, build.choice_seed, buckets.len(), wanted, &sampled);
            if round.is_empty() {
                break true;
            }
            let findings = &mut self.draft.findings;
            let number = findings.next_round();
            findings
                .sampled
                .extend(round.iter().map(|&bucket| (bucket, number)));
            let formats: Vec<Format> = round
                .iter()
                .flat_map(|&bucket| chosen(build, buckets, bucket))
                .collect();
            expected += formats.len();
            if !self.round(number, &formats) {
                break false;
            }
            let chain = &self.draft.findings.chain;
            let best = |bucket: usize| {
                let inside = chain
                    .iter()
                    .filter(|link| buckets.formats(bucket).contains(&link.link.format));
                inside.map(|link| link.trained.accuracy).max_by(f64::total_cmp)
            };
            sampled.extend(round.iter().map(|&bucket| (bucket, best(bucket))));
        };
        // After the first round, each round samples one bucket.
        let rounds_left = wanted.min(buckets.len()) - self.draft.findings.sampled.len();
        let per_bucket = self
            .per_bucket()
            .min(self.draft.feasible.len() / buckets.len().max(1));
        Chain {
            expected: expected + rounds_left * per_bucket,
            complete,
            sampled: complete,
            rounds_left,
        }
    }

    /// Plans the two rounds of [`crate::methods::chain::sampling`].
    fn along_curve(&mut self, buckets: &Buckets) -> Chain {
        let expected = buckets.len().min(self.draft.build.buckets_sampled.into()) * self.per_bucket();
        let first = spine(buckets, expected);
        let control = Control::format_of(&first, expected)
            .filter(|_| self.draft.build.strategy == Strategy::DenseToSparse);
        self.needs_control &= control.is_none();
        let has_curve =
            self.round_of(1, &first, buckets) & control.is_none_or(|format| self.repeat(format, 0));
        self.draft.findings.control = self.control();
        let complete = has_curve && {
            let links = self.draft.findings.chain.iter();
            let trained: Vec<_> = links.map(|one| (one.link.format, one.trained.accuracy)).collect();
            let more = near_bend(
                buckets,
                &first,
                &trained,
                self.per_bucket(),
                expected - first.len() - control.iter().count(),
            );
            self.round_of(2, &more, buckets)
        };
        Chain {
            expected,
            complete,
            sampled: complete,
            rounds_left: usize::from(!has_curve),
        }
    }

    /// Repeats one of the links so far from scratch, unless there is a control already. It does not wait for them.
    fn add_control(&mut self, chain: &mut Chain) {
        if self.needs_control
            && let Some(format) = Control::link_among(&self.tracks[0].links)
        {
            self.needs_control = false;
            chain.expected += 1;
            chain.complete &= self.repeat(format, 0);
            self.draft.findings.control = self.control();
        }
    }

    /// `None` unless a link and its control both have a result.
    fn control(&self) -> Option<Control> {
        let findings = &self.draft.findings;
        let &(format, from_scratch) = findings.repeated.first()?;
        let (root, links) = findings.chain.split_first()?;
        let link = links.iter().find(|one| one.link.format == format)?;
        Some(Control {
            root: root.link.format,
            format,
            gain: link.trained.accuracy - from_scratch,
        })
    }

    /// Plans a single round with the formats of the walk, if they are to be trained.
    fn along_embedding(&mut self, search: &EmbeddingSearch, buckets: &Buckets) -> Chain {
        let (expected, complete, rounds_left) = match embedding::plan(self.draft, search) {
            Walked::Waits => {
                let expected = if search.verify { buckets.len() } else { 0 };
                (expected, false, expected.div_ceil(self.per_bucket()))
            }
            Walked::To(formats) if search.verify => (formats.len(), self.round_of(1, &formats, buckets), 0),
            Walked::To(_) | Walked::Failed => (0, true, 0),
        };
        Chain {
            expected,
            complete,
            sampled: complete,
            rounds_left,
        }
    }

    /// Plans the embedding beside the rounds so far. Once both have ended, a last round trains the formats of the walk that are new.
    fn add_embedding(&mut self, search: &EmbeddingSearch, buckets: &Buckets, chain: &mut Chain) {
        let unplanned = match embedding::plan(self.draft, search) {
            Walked::Waits => {
                chain.complete = false;
                if search.verify { buckets.len() } else { 0 }
            }
            Walked::To(mut formats) if search.verify => {
                formats.retain(|format| !self.given.contains(format));
                if chain.complete {
                    chain.expected += formats.len();
                    chain.complete = self.round_of(self.draft.findings.next_round(), &formats, buckets);
                    self.add_control(chain);
                    return;
                }
                formats.len()
            }
            Walked::To(_) | Walked::Failed => 0,
        };
        chain.expected += unplanned;
        chain.rounds_left += unplanned.div_ceil(self.per_bucket());
    }

    /// Plans a single round with the formats of a sensitivity analysis. Formats that occur more than once are trained
    /// repeatedly, each time with the next seed.
    fn of_design(&mut self, formats: &[Format], buckets: &Buckets) -> Chain {
        let mut complete = self.round_of(1, formats, buckets);
        let mut seeds: BTreeMap<Format, u64> = BTreeMap::new();
        for &format in formats {
            let seed = seeds.entry(format).or_default();
            if *seed > 0 {
                complete &= self.repeat(format, *seed);
            }
            *seed += 1;
        }
        Chain {
            expected: formats.len(),
            complete,
            sampled: complete,
            rounds_left: 0,
        }
    }

    /// Plans another training of a format, with its seed increased by `more`. Returns whether it has finished.
    fn repeat(&mut self, format: Format, more: u64) -> bool {
        let draft = &mut *self.draft;
        if draft.columns(format.family()).status == Readiness::Quarantined {
            return true;
        }
        let mut task = training(draft.build, Input::Format(format), None, draft.findings.batch);
        if let Task::Train(train) = &mut task {
            train.hyper.seed += more;
        }
        let wanted = draft.want(task, Stage::Chain);
        match wanted.outcome.and_then(Outcome::trained) {
            Some(trained) => draft.findings.repeated.push((format, trained.accuracy)),
            None if wanted.has_ended() => {
                draft
                    .findings
                    .missing
                    .push(format!("training {} of {format}", more + 1));
            }
            None => {}
        }
        wanted.has_ended()
    }

    /// Plans the refinements requested after the build was submitted.
    fn refine(&mut self, buckets: &Buckets, chain: &mut Chain) {
        let build = self.draft.build;
        self.note_confirmation(chain);
        for amendment in &build.amendments {
            let (bucket, formats) = match amendment {
                Amendment::Refine { bucket, formats } => {
                    let bucket = usize::from(*bucket);
                    (bucket, refined(buckets, bucket, *formats, &self.given))
                }
                // A later refinement must not change what the final training starts from.
                Amendment::Deploy { format, .. } if chain.complete => {
                    let link = self.draft.link(*format);
                    self.draft.links_before.entry(*format).or_insert(link);
                    continue;
                }
                Amendment::Confirm(_) => {
                    self.note_confirmation(chain);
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
            chain.expected += formats.len();
            self.given.extend(&formats);
            if !chain.complete {
                // Count the refinement as the number of single-bucket rounds that it takes to train this many
                // formats.
                chain.rounds_left += formats.len().div_ceil(self.per_bucket());
                continue;
            }
            let findings = &mut self.draft.findings;
            let number = findings.next_round();
            findings.refined.push((bucket, number));
            if findings.sampled.iter().all(|(sampled, _)| *sampled != bucket) {
                findings.sampled.push((bucket, number));
            }
            chain.complete = self.track_round(0, number, &formats);
            self.add_control(chain);
        }
    }

    /// Records which rounds a confirmation may use, so that later refinements do not change it.
    fn note_confirmation(&mut self, chain: &Chain) {
        self.draft.confirmed_before = chain.complete.then(|| self.draft.findings.next_round());
    }

    fn per_bucket(&self) -> usize {
        usize::from(self.draft.build.formats_per_bucket).max(1)
    }

    /// Plans a round with formats from any buckets. Returns whether all trainings of the build's own strategy
    /// have finished.
    fn round_of(&mut self, number: usize, formats: &[Format], buckets: &Buckets) -> bool {
        let holds = |bucket: &usize| {
            let inside = buckets.formats(*bucket);
            formats.iter().any(|format| inside.contains(format))
        };
        let visited = (0..buckets.len()).filter(holds).map(|bucket| (bucket, number));
        self.draft.findings.sampled.extend(visited);
        self.round(number, formats)
    }

    /// Plans a round for every strategy. Returns whether all trainings of the build's own strategy have
    /// finished.
    fn round(&mut self, number: usize, formats: &[Format]) -> bool {
        self.given.extend(formats);
        let ended = self.track_round(0, number, formats);
        for track in 1..self.tracks.len() {
            self.track_round(track, number, formats);
        }
        ended
    }

    /// Plans a round for one strategy. Returns whether all its trainings have finished.
    fn track_round(&mut self, track: usize, number: usize, formats: &[Format]) -> bool {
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
        ended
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
                None => self.draft.findings.chain.push(done),
                Some(other) => self.draft.findings.compared[other].1.push(done),
            }
        }
        wanted.status
    }
}
