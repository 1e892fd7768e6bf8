//! The chain: from the winner's weights through ever smaller formats, and in the same way through ever smaller ordinary files.
//!
//! ```text
//! winner ─▶ tables ─▶ scores rank the lines ─┬▶ a format ─▶ a coarser one ─▶ …    each link is a short training and its score
//!                                            ├▶ JPEG     ─▶ coarser JPEG  ─▶ …
//!                                            └▶ the winner's own format, which shows what the training alone changes
//! ```
//!
//! All scores use validation images that the winner has not been trained on.

pub(crate) mod effort;
pub(super) mod line;
mod loss;

use super::TournamentPlanner;
use super::entrant::{Lineage, Role};
use super::recipe::Piece;
use super::rounds::Halt;
use super::sizing::median;
use crate::confirm::standings::Link;
use crate::methods::joint::timing::shrunk_jpeg;
use crate::plan::Stage;
use crate::plan::confirm::finalists_timing;
use crate::plan::recipe::on_input;
use effort::{CHECKED_IMAGES, Effort, Prices};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::format::{Family, Format, Quantisation};
use imgcalc_shared::task::{
    Codec, Encoding, Files, Outcome, ScoreTask, SharedNet, Start, Storage, TableTask, Task, TaskId,
};
use line::{FIRST_LEVEL, Limits, Line, Point, size_at_equal_shift, with_mild_positions};
use loss::{Change, Scored, Winner};

/// What a format may lose unless the spec says otherwise.
const LOSE: f64 = 1.0 / 300.0;
/// A line ends after so many links, or before the chain has taken this share of the budget.
const LINKS_MAX: usize = 5;
const SHARE_MAX: f64 = 0.195;
/// The lines that run side by side if the budget pays only for JPEG files.
const LINES_USUAL: usize = 2;
/// A link has this share of the winner's learning rate.
const RATE_SHARE: f64 = 0.12;
/// That of the formats, in percent.
const DEAD_ZONE: u16 = 20;
/// Blocks of half the side are tried if they keep this many pixels. They decode more slowly, so their bytes count this many times.
const SIDE_MIN: u16 = 8;
const SMALL_BLOCKS_FACTOR: f64 = 1.05;

/// The links that start from one winner.
pub(super) struct Chain {
    pub(super) winner: TaskId,
    /// The winner comes first.
    pub(super) links: Vec<Link>,
}

/// A line while it is followed.
struct Followed {
    line: Line,
    first_level: usize,
    /// With the level of each, and its place among the chain's links.
    links: Vec<(usize, usize)>,
    /// Whether a link has failed.
    is_broken: bool,
}

/// What all tasks of a chain share.
#[derive(Clone, Copy)]
struct Setting {
    entrant: usize,
    winner: TaskId,
    format: Format,
    effort: Effort,
}

impl Chain {
    /// The best link of each line, the best first.
    pub(super) fn chosen(&self) -> impl Iterator<Item = &Link> {
        let mut chosen = Vec::from_iter(self.links.iter().filter(|link| link.rank.is_some()));
        chosen.sort_by_key(|link| link.rank);
        chosen.into_iter()
    }

    fn choose(&mut self, limits: Limits) {
        let kind = |link: &Link| link.name.input().codec().map(|codec| codec.facts().file_type);
        let mut order = Vec::from_iter(self.links.iter_mut());
        order.sort_by_key(|link| limits.rank(link.bytes, link.loss));
        let mut kinds = Vec::new();
        for link in order {
            link.rank = (!kinds.contains(&kind(link))).then_some(kinds.len() + 1);
            kinds.extend(link.rank.map(|_| kind(link)));
        }
    }
}

impl<'a> TournamentPlanner<'_, 'a> {
    pub(super) fn limits(&self) -> Limits {
        Limits {
            lose: self.joint.lose.unwrap_or(LOSE),
            bytes: self.joint.bytes,
        }
    }

    fn chain_prices(&self, entrant: usize) -> Prices<'a> {
        let tested = self.test.as_ref().map_or(0, |test| test.request.images.total());
        Prices::new(
            self.draft.build,
            &self.entrants[entrant],
            self.purse.granted(),
            self.choosing_images,
            self.tournament.validation_images,
            tested,
        )
    }

    /// What the budget pays for, with its seconds.
    fn chain_effort(&self, entrant: usize) -> Option<(Effort, f64)> {
        let factor = self.purse.idle_factor(self.workers().min(LINES_USUAL));
        let left = self.purse.left() - self.seconds_for_tests();
        let (effort, seconds) = self
            .chain_prices(entrant)
            .effort(self.purse.granted() / factor, left / factor)?;
        Some((effort, factor * seconds))
    }

    pub(super) fn seconds_for_chain(&self, entrant: usize) -> f64 {
        self.chain_effort(entrant).map_or(0.0, |(_, seconds)| seconds)
    }

    /// Keeps the last validation images out of the winner's training, also for the chain of a later raise.
    pub(super) fn keep_choosing_images(&mut self, entrant: usize) -> u32 {
        *self.choosing_images.insert(self.chain_prices(entrant).choosing())
    }

    /// The chain of the best net, if it has one.
    pub(super) fn chain(&self) -> Option<&Chain> {
        let (winner, _) = self.winner()?;
        self.chain.as_ref().filter(|chain| chain.winner == winner.id)
    }

    pub(super) fn run_chain(&mut self) -> Result<(), Halt> {
        let Some((winner, _)) = self.winner().filter(|_| self.chain().is_none()) else {
            return Ok(());
        };
        let Some((format, (effort, _))) = winner
            .task
            .input
            .stored_format()
            .zip(self.chain_effort(winner.entrant))
        else {
            return Ok(());
        };
        let setting = Setting {
            entrant: winner.entrant,
            winner: winner.id,
            format,
            effort,
        };
        let left_at_end = self.purse.left() - SHARE_MAX * self.purse.granted();
        let scored = self.score(setting, setting.winner, Storage::Format(format));
        let mut kinds = vec![self.format_lines(setting)];
        kinds.extend(self.file_lines(setting));
        self.end_round()?;
        let Some(scored) = scored else { return Ok(()) };
        let winner = Winner::new(scored, self.request.measure);
        let lines = self.rank_lines(setting, &winner, kinds)?;
        self.follow(setting, &winner, lines, left_at_end)
    }

    fn shared_net(&self, setting: Setting, weights: TaskId) -> SharedNet {
        let build = self.draft.build;
        let choosing = self.choosing_images.unwrap_or(0);
        SharedNet {
            dataset: build.dataset,
            images: Subset {
                validation: choosing,
                validation_from: build.images.validation_from + self.tournament.validation_images - choosing,
                test: 0,
                ..build.images
            },
            net: self.entrants[setting.entrant].variant.net.clone(),
            weights,
            calibration: 0,
            measure: self.request.measure,
            threads: build.threads,
        }
    }

    /// Adds a score to the round.
    fn score(&mut self, setting: Setting, weights: TaskId, storage: Storage) -> Option<Scored<'a>> {
        let task = ScoreTask {
            shared: self.shared_net(setting, weights),
            input: storage.input(),
            counts_scored_images: true,
            has_margins: true,
        };
        let Outcome::Margins { scores, margins } = self.want(None, Task::Score(task), Stage::Nets).outcome?
        else {
            return None;
        };
        Some(Scored {
            scores: *scores,
            margins,
        })
    }

    /// Adds the tables to the round. Returns the formats to rank: each table with and without its positions, and one with less colour.
    fn format_lines(&mut self, setting: Setting) -> Vec<Line> {
        let build = self.draft.build;
        let Setting { format, effort, .. } = setting;
        let with = |family: Family, keep: u16, quant: Quantisation| {
            family
                .format(keep, quant)
                .ok()
                .filter(|&format| build.can_have(format))
        };
        let quant = Quantisation {
            dead_zone: DEAD_ZONE,
            ..16.into()
        };
        let flat = with(format.family(), format.keep(), quant);
        let can_halve = [format.block(), format.keep()]
            .iter()
            .all(|side| side.is_multiple_of(2))
            && format.side() / 2 >= SIDE_MIN;
        let halved = with(
            Family {
                block: format.block() / 2,
                ..format.family()
            },
            format.keep() / 2,
            quant,
        )
        .filter(|_| can_halve);
        let mut formats = Vec::new();
        for start in flat.into_iter().chain(halved).take(effort.tables) {
            let task = TableTask {
                shared: self.shared_net(setting, setting.winner),
                format: start,
                steps: 0,
            };
            if let Some(Outcome::Table { table }) = self.want(None, Task::Table(task), Stage::Nets).outcome {
                let variants = with_mild_positions(*table).variants().into_iter();
                formats.extend(
                    variants.filter_map(|table| {
                        with(start.family(), start.keep(), Quantisation { table, ..quant })
                    }),
                );
            }
        }
        let less_colour = formats.first().and_then(|first| {
            with(
                first.family(),
                first.keep(),
                Quantisation {
                    factors: [16, 32, 32],
                    ..first.quant()
                },
            )
        });
        formats.extend(if formats.is_empty() { flat } else { less_colour });
        formats.into_iter().map(Line::Format).collect()
    }

    /// For each kind of files, the lines to rank. WebP and AVIF add a timing to the round, and must keep the limit.
    fn file_lines(&mut self, setting: Setting) -> Vec<Vec<Line>> {
        let build = self.draft.build;
        let Files::Encoded(shrunk) = shrunk_jpeg(build, setting.format) else {
            return Vec::new();
        };
        let line = |codec: Codec| {
            Line::Files(Encoding {
                codec,
                is_sharp: shrunk.divisor > 1,
                ..shrunk
            })
        };
        let mut kinds = Vec::from_iter(
            setting
                .effort
                .codecs(build)
                .into_iter()
                .map(|codecs| Vec::from_iter(codecs.into_iter().map(line))),
        );
        if kinds.len() > 1 {
            let mut storages = vec![Storage::Files(build.reference())];
            storages.extend(kinds[1..].iter().map(|lines| lines[0].at(FIRST_LEVEL)));
            let net = self.entrants[setting.entrant].variant.net.clone();
            let timing = |class: &str| vec![finalists_timing(build, storages.clone(), net.clone(), class)];
            let times = self.want_times(build.confirming_class(), timing)[0];
            let mut rows = 0..;
            kinds.retain(|_| {
                let row = rows.next().unwrap_or(0);
                row == 0
                    || times.is_some_and(|times| {
                        median(&times.rows[row]).total_us() <= self.drift(times) * self.timings.limit_us
                    })
            });
        }
        kinds
    }

    /// Returns the best line of each kind, by scores without any training. The first of a kind shows where the others are scored.
    fn rank_lines(
        &mut self,
        setting: Setting,
        winner: &Winner,
        kinds: Vec<Vec<Line>>,
    ) -> Result<Vec<Followed>, Halt> {
        let limits = self.limits();
        let probe = |planner: &mut Self, line: Line, level: usize| {
            let scored = planner.score(setting, setting.winner, line.at(level))?;
            let change = winner.change(scored);
            let point = Point {
                level,
                bytes: scored.scores.bytes,
                loss: change.disturbance,
            };
            Some((line, point, change.shift))
        };
        let mut probes = Vec::from_iter(
            kinds
                .iter()
                .map(|lines| Vec::from_iter(lines.first().and_then(|&line| probe(self, line, FIRST_LEVEL)))),
        );
        self.end_round()?;
        for (lines, probes) in kinds.iter().zip(&mut probes) {
            // Far from the first score, the lines could not be compared with it.
            let level = probes.first().map_or(FIRST_LEVEL, |(_, first, _)| {
                limits.level_after(*first).clamp(FIRST_LEVEL - 2, FIRST_LEVEL + 4)
            });
            probes.extend(lines.iter().skip(1).filter_map(|&line| probe(self, line, level)));
        }
        self.end_round()?;
        let size = |(line, point, shift): &(Line, Point, f64)| {
            let has_small_blocks =
                matches!(line, Line::Format(format) if format.block() < setting.format.block());
            size_at_equal_shift(point.bytes, *shift)
                * if has_small_blocks {
                    SMALL_BLOCKS_FACTOR
                } else {
                    1.0
                }
        };
        let best = probes
            .into_iter()
            .filter_map(|probes| probes.into_iter().min_by(|a, b| size(a).total_cmp(&size(b))));
        Ok(best
            .map(|(line, point, _)| Followed {
                line,
                first_level: limits.level_after(point),
                links: Vec::new(),
                is_broken: false,
            })
            .collect())
    }

    /// Adds a link's training to the round, and then its score.
    fn link(&mut self, setting: Setting, from: TaskId, storage: Storage) -> Option<(TaskId, Scored<'a>)> {
        let entrant = &self.entrants[setting.entrant];
        let piece = Piece {
            from: Lineage {
                start: Start::Weights(from),
                ..entrant.furthest()
            },
            seconds: f64::INFINITY,
            images_max: setting.effort.images,
            rate_shares: [RATE_SHARE, 0.0],
            validation_images: 0,
            gpus: 1,
        };
        let task = self.piece(entrant, piece, self.mirroring.unwrap_or_default());
        let mut task = on_input(self.draft.build, &task, storage.input());
        task.images.validation = task.images.validation.min(CHECKED_IMAGES);
        let id = Task::Train(task.clone()).id();
        self.train_as(Role::Link, vec![(setting.entrant, task)])[0]?;
        Some((id, self.score(setting, id, storage)?))
    }

    /// In each round, every line gets one more link, which starts from its nearest finer one. The rounds leave the budget at least `left_at_end`.
    fn follow(
        &mut self,
        setting: Setting,
        winner: &Winner,
        mut lines: Vec<Followed>,
        left_at_end: f64,
    ) -> Result<(), Halt> {
        let limits = self.limits();
        let link_of = |name: Storage, task: TaskId, scored: Scored| Link {
            name,
            task,
            bytes: scored.scores.bytes,
            accuracy: scored.scores.accuracy,
            loss: 0.0,
            rank: None,
        };
        let own = Storage::Format(setting.format);
        let mut links = vec![link_of(own, setting.winner, winner.scored)];
        let mut changes = Vec::new();
        let drift = self
            .link(setting, setting.winner, own)
            .map_or(Change::default(), |(_, scored)| winner.change(scored));
        for round in 0..LINKS_MAX {
            let prices = self.chain_prices(setting.entrant);
            let seconds = lines
                .iter()
                .map(|followed| prices.link(followed.line.at(0).input().codec(), setting.effort.images));
            let spare = self.purse.left() - left_at_end.max(self.seconds_for_tests());
            let seconds = seconds.sum::<f64>() * self.purse.idle_factor(lines.len());
            let rounds_left = (spare / seconds).min((LINKS_MAX - round) as f64);
            if round > 0 && rounds_left < 1.0 {
                break;
            }
            for followed in lines.iter_mut().filter(|followed| !followed.is_broken) {
                let point = |&(level, at): &(usize, usize)| Point {
                    level,
                    bytes: links[at].bytes,
                    loss: links[at].loss,
                };
                let points = Vec::from_iter(followed.links.iter().map(point));
                let level = if round == 0 {
                    Some(followed.first_level)
                } else {
                    limits.next_level(&points, rounds_left < 2.0)
                };
                let Some(level) = level else { continue };
                let finer = followed.links.iter().filter(|(other, _)| *other < level).max();
                let from = finer.map_or(setting.winner, |&(_, at)| links[at].task);
                let storage = followed.line.at(level);
                // The finest levels of a format have equal factors.
                let is_new = links.iter().all(|link| link.name != storage);
                let Some((task, scored)) = is_new.then(|| self.link(setting, from, storage)).flatten() else {
                    followed.is_broken = true;
                    continue;
                };
                followed.links.push((level, links.len()));
                links.push(link_of(storage, task, scored));
                changes.push(winner.change(scored));
            }
            self.end_round()?;
            for (link, loss) in links[1..].iter_mut().zip(loss::losses(&changes, drift)) {
                link.loss = loss;
            }
            let chain = self.chain.insert(Chain {
                winner: setting.winner,
                links: links.clone(),
            });
            chain.choose(limits);
        }
        Ok(())
    }
}
