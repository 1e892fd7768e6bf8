//! The design space recommended on the basis of the estimated effects.
//!
//! A level is left out if the space is no worse without it: for every format of acceptable
//! accuracy, the rest of the space still has one that is about as fast, as small and as accurate. A level
//! is added beyond the edge of the space if the outermost level is more accurate than its neighbour, or cheaper and no
//! less accurate. Both changes need evidence: if the trainings are inconclusive, the space stays as it is.

use super::grid::{Grid, Primitive, TRIANGLE, of_channels, share};
use super::model::{Fit, student};
use super::{Cost, RISK, Sensitivity};
use imgcalc_shared::format::{BLOCK_MAX, BlockShape, Family, Format, QUANT_MAX, Sampling, Size};
use imgcalc_shared::space::{Keeps, Space, feasibility};
use serde::{Deserialize, Serialize};
use toml::Value;

/// Times and sizes count as equal if they are within this factor of each other.
const SLACK: f64 = 1.05;

/// A design space, and how it differs from the one that was analysed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recommended {
    pub space: Space,
    pub changes: Vec<Change>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub primitive: Primitive,
    pub level: String,
    pub why: Why,
}

/// Why a level is left out or added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Why {
    /// Left out: all its formats lose more accuracy than is acceptable.
    Inaccurate,
    /// Left out: other formats are as fast, as small and as accurate.
    Replaced,
    /// Added: accuracy is still rising at the edge of the space.
    Accurate,
    /// Added: at the edge of the space, formats are still getting cheaper without losing accuracy.
    Cheap,
}

/// What a recommendation is based on.
pub(super) struct Evidence<'a> {
    pub(super) sensitivity: &'a Sensitivity,
    pub(super) accuracy: &'a Fit,
    /// Logarithms of inference time and size.
    pub(super) logs: [&'a Fit; 2],
    /// The formats of the grid.
    pub(super) costs: &'a [Cost],
}

impl Evidence<'_> {
    pub(super) fn recommend(&self, space: &Space, size: Size) -> Recommended {
        let grid = &self.accuracy.model.grid;
        let (kept, mut left_out) = self.leave_out();
        let new = self.add(&kept, space, size);
        let added = |wanted: Primitive| -> Vec<u16> {
            let of = new.iter().filter(|(primitive, ..)| *primitive == wanted);
            of.map(|(_, level, _)| *level).collect()
        };
        // Levels that were not trained are kept if they fall between two kept levels.
        let values = |primitive: Primitive, all: &[u16]| {
            let range = range(grid.levels(primitive), kept.levels(primitive));
            let inside = all.iter().copied().filter(|level| range.contains(level));
            let mut values: Vec<u16> = inside.chain(added(primitive)).collect();
            values.sort_unstable();
            values
        };
        let blocks = values(Primitive::BlockSize, &space.blocks);
        let shares = (kept.levels(Primitive::KeptShare), added(Primitive::KeptShare));
        let sampling = |sampling: &Sampling| {
            let level = *sampling as u16;
            kept.levels(Primitive::Sampling).contains(&level) || added(Primitive::Sampling).contains(&level)
        };
        let shape = |shape: &BlockShape| kept.levels(Primitive::Shape).contains(&(*shape as u16));
        let channels = |shares: &[u16; 3]| kept.levels(Primitive::Channels).contains(&of_channels(*shares));
        let space = Space {
            samplings: Sampling::ALL.into_iter().filter(sampling).collect(),
            keeps: keeps(&space.keeps, &blocks, grid.levels(Primitive::KeptShare), shares),
            quants: values(Primitive::Quantisation, &space.quants),
            blocks,
            shapes: space.shapes.iter().copied().filter(shape).collect(),
            channel_keeps: space.channel_keeps.iter().copied().filter(channels).collect(),
            channel_quants: space.channel_quants.clone(),
            growths: values(Primitive::Growth, &space.growths),
            dead_zones: values(Primitive::DeadZone, &space.dead_zones),
            sides: space.sides.clone(),
        };
        // A list of keeps applies to all block sizes, so a share stays if another block size needs its keep.
        left_out.retain(|&(primitive, level, _)| !holds(&space, primitive, level));
        let changes = left_out.into_iter().chain(new).map(change).collect();
        Recommended { space, changes }
    }

    /// Removes levels one at a time, starting with the least accurate. For ordered primitives, only the first or last
    /// level can be removed.
    fn leave_out(&self) -> (Grid, Vec<(Primitive, u16, Why)>) {
        let formats: Vec<Format> = self.costs.iter().map(|cost| cost.format).collect();
        let (values, error) = self.accuracy.compare(&formats);
        let t = student(self.accuracy.freedom, 2.0 * RISK);
        let best = (0..formats.len())
            .max_by(|&a, &b| values[a].total_cmp(&values[b]))
            .unwrap_or(0);
        let is_useful =
            |&at: &usize| values[best] - values[at] - t * error(best, at) <= self.sensitivity.loss;
        let is_as_good = |other: usize, at: usize| {
            let (new, old) = (&self.costs[other], &self.costs[at]);
            new.time_us <= SLACK * old.time_us
                && new.bytes <= SLACK * old.bytes
                && values[at] - values[other] + t * error(at, other) <= self.sensitivity.difference
        };
        let useful: Vec<(usize, Vec<usize>)> = (0..formats.len())
            .filter(is_useful)
            .map(|at| {
                (
                    at,
                    (0..formats.len())
                        .filter(|&other| other == at || is_as_good(other, at))
                        .collect(),
                )
            })
            .collect();

        let mut kept = self.accuracy.model.grid.clone();
        let mut changes = Vec::new();
        while let Some((primitive, level, rest)) = self.candidates(&kept).into_iter().find(|(.., rest)| {
            let is_there = |at: &usize| rest.holds(formats[*at]);
            useful.iter().all(|(_, as_good)| as_good.iter().any(is_there))
        }) {
            let has_level = |(at, _): &(usize, Vec<usize>)| primitive.level(formats[*at]) == level;
            let why = match useful.iter().any(has_level) {
                true => Why::Replaced,
                false => Why::Inaccurate,
            };
            changes.push((primitive, level, why));
            kept = rest;
        }
        (kept, changes)
    }

    /// The levels that can be left out next, least accurate first, each with the grid that would remain.
    fn candidates(&self, kept: &Grid) -> Vec<(Primitive, u16, Grid)> {
        let mut found: Vec<(f64, Primitive, u16, Grid)> = Vec::new();
        for primitive in Primitive::ALL {
            let levels = kept.levels(primitive);
            let last = levels.len() - 1;
            for (at, &level) in levels.iter().enumerate() {
                let is_open = !primitive.is_number() || at == 0 || at == last;
                if last == 0 || !is_open {
                    continue;
                }
                let mut rest = kept.clone();
                rest.0[primitive as usize].remove(at);
                let lost = self.difference(
                    self.accuracy,
                    &rest,
                    primitive,
                    [level, rest.levels(primitive)[0]],
                );
                found.push((lost.0, primitive, level, rest));
            }
        }
        found.sort_by(|a, b| a.0.total_cmp(&b.0));
        found
            .into_iter()
            .map(|(_, primitive, level, rest)| (primitive, level, rest))
            .collect()
    }

    /// How much higher the response is at the first level than at the second, averaged over the levels of `among`, and
    /// the half-width of its interval.
    fn difference(&self, fit: &Fit, among: &Grid, primitive: Primitive, [a, b]: [u16; 2]) -> (f64, f64) {
        let rows = fit.model.means(primitive, &[a, b], among);
        let row = &rows[0] - &rows[1];
        (fit.value(&row), fit.half(&row, RISK).unwrap_or(f64::INFINITY))
    }

    /// New levels beyond the edges of the space.
    fn add(&self, kept: &Grid, space: &Space, size: Size) -> Vec<(Primitive, u16, Why)> {
        let grid = &self.accuracy.model.grid;
        let mut added = Vec::new();
        for primitive in Primitive::ALL {
            let levels = grid.levels(primitive);
            let [first, last] = [0, levels.len() - 1];
            if first == last {
                continue;
            }
            for (end, before, up) in [
                (levels[first], levels[first + 1], false),
                (levels[last], levels[last - 1], true),
            ] {
                let Some(level) = beyond(primitive, end, up) else {
                    continue;
                };
                let is_new = !holds(space, primitive, level) && is_possible(kept, primitive, level, size);
                if !is_new || !kept.levels(primitive).contains(&end) {
                    continue;
                }
                let (gain, half) = self.difference(self.accuracy, kept, primitive, [end, before]);
                let is_cheaper =
                    |fit: &&Fit| self.difference(fit, kept, primitive, [end, before]).0 < -SLACK.log2();
                if gain > self.sensitivity.difference && gain > half {
                    added.push((primitive, level, Why::Accurate));
                } else if half - gain <= self.sensitivity.difference && self.logs.iter().any(is_cheaper) {
                    added.push((primitive, level, Why::Cheap));
                }
            }
        }
        added
    }
}

fn change((primitive, level, why): (Primitive, u16, Why)) -> Change {
    Change {
        primitive,
        level: primitive.text(level),
        why,
    }
}

/// The next level beyond `level` in the given direction.
fn beyond(primitive: Primitive, level: u16, up: bool) -> Option<u16> {
    let most = match primitive {
        Primitive::Sampling => {
            let is_between = level == Sampling::Rows as u16 || level == Sampling::Columns as u16;
            let next = if up { Sampling::Both } else { Sampling::Full };
            return is_between.then_some(next as u16);
        }
        Primitive::BlockSize => BLOCK_MAX,
        Primitive::KeptShare => 2 * TRIANGLE,
        Primitive::Quantisation => QUANT_MAX,
        Primitive::Shape | Primitive::Channels | Primitive::Growth | Primitive::DeadZone => return None,
    };
    let next = if up { level.checked_mul(2)? } else { level / 2 };
    (1..=most).contains(&next).then_some(next)
}

/// Whether the space already has a level.
fn holds(space: &Space, primitive: Primitive, level: u16) -> bool {
    space
        .formats()
        .iter()
        .any(|format| primitive.level(*format) == level)
}

/// Whether some format with this level fits the images.
fn is_possible(kept: &Grid, primitive: Primitive, level: u16, size: Size) -> bool {
    let blocks = match primitive {
        Primitive::BlockSize => vec![level],
        _ => kept.levels(Primitive::BlockSize).to_vec(),
    };
    let samplings = match primitive {
        Primitive::Sampling => vec![level],
        _ => kept.levels(Primitive::Sampling).to_vec(),
    };
    let is_triangle = |&shape: &u16| BlockShape::ALL[usize::from(shape)].strides().is_none();
    let has_share = level <= TRIANGLE || kept.levels(Primitive::Shape).iter().any(is_triangle);
    let has_keep =
        |block: u16| primitive != Primitive::KeptShare || has_share && keep(level, block).is_some();
    samplings.iter().any(|&sampling| {
        let sampling = Sampling::ALL[usize::from(sampling)];
        let fits = |block: u16| {
            Format::new(sampling, block, 1, 1).is_ok()
                && feasibility(Family::new(sampling, block), size).is_ok()
        };
        blocks.iter().any(|&block| fits(block) && has_keep(block))
    })
}

/// The keep that corresponds to a kept share at this block size, if it is a whole number.
fn keep(share: u16, block: u16) -> Option<u16> {
    let keep = (1..=2 * block).find(|&keep| self::share(keep, block) == share)?;
    Some(keep.min(2 * block - 1))
}

/// The range from the first kept level to the last. If an outermost level is kept, the range is unbounded on that side.
fn range(all: &[u16], kept: &[u16]) -> std::ops::RangeInclusive<u16> {
    let (first, last) = (kept[0], kept[kept.len() - 1]);
    let low = if all.first() == Some(&first) { 0 } else { first };
    let high = if all.last() == Some(&last) { u16::MAX } else { last };
    low..=high
}

/// The keeps for the remaining and the added shares.
fn keeps(before: &Keeps, blocks: &[u16], all: &[u16], (kept, added): (&[u16], Vec<u16>)) -> Keeps {
    let range = range(all, kept);
    if range == (0..=u16::MAX) && added.is_empty() {
        return before.clone();
    }
    let percent = |share: u16| 100.0 * f64::from(share) / f64::from(TRIANGLE);
    let most = match before {
        Keeps::List(list) => {
            let is_inside = |keep: &u16| blocks.iter().any(|&block| range.contains(&share(*keep, block)));
            let new = added
                .iter()
                .flat_map(|&share| blocks.iter().filter_map(move |&block| keep(share, block)));
            let mut list: Vec<u16> = list.iter().copied().filter(is_inside).chain(new).collect();
            list.sort_unstable();
            list.dedup();
            return Keeps::List(list);
        }
        Keeps::Triangle => 100,
        Keeps::Whole => 200,
        Keeps::Percent([_, to]) => *to,
    };
    let least = match before {
        Keeps::Percent([from, _]) => *from,
        Keeps::Triangle | Keeps::Whole | Keeps::List(_) => 0,
    };
    let low = added.iter().copied().filter(|share| *share < kept[0]).min();
    let high = added.iter().copied().filter(|share| *share > kept[0]).max();
    let from = low.or(Some(*range.start()).filter(|start| *start > 0));
    let to = high.or(Some(*range.end()).filter(|end| *end < u16::MAX));
    Keeps::Percent([
        from.map_or(least, |share| percent(share).floor() as u16),
        to.map_or(most, |share| {
            // A share is rounded down, so its keeps can be slightly above it.
            let of_block = |&block: &u16| Some((100 * keep(share, block)?).div_ceil(block));
            let largest = blocks.iter().filter_map(of_block).max().unwrap_or(0);
            largest.max(percent(share).ceil() as u16)
        }),
    ])
}

impl Recommended {
    /// The changes to a primitive in a few words, one phrase for each reason.
    fn reasons(&self, primitive: Primitive) -> Vec<String> {
        let reasons = [Why::Inaccurate, Why::Replaced, Why::Accurate, Why::Cheap];
        let words = reasons.into_iter().filter_map(|why| {
            let changes = self.changes.iter();
            let of = changes.filter(|change| (change.primitive, change.why) == (primitive, why));
            let levels: Vec<&str> = of.map(|change| change.level.as_str()).collect();
            let levels = levels.join(", ");
            let named = match primitive {
                Primitive::KeptShare => format!("a kept share of {levels}"),
                Primitive::Sampling
                | Primitive::BlockSize
                | Primitive::Quantisation
                | Primitive::Shape
                | Primitive::Channels
                | Primitive::Growth
                | Primitive::DeadZone => levels.clone(),
            };
            (!levels.is_empty()).then(|| why.words(&named))
        });
        words.collect()
    }

    /// The space as a table for a spec, with the reason for each change.
    pub fn toml(&self) -> String {
        let space = &self.space;
        let fields = [
            (
                "samplings",
                Some(Primitive::Sampling),
                Value::try_from(&space.samplings),
            ),
            (
                "blocks",
                Some(Primitive::BlockSize),
                Value::try_from(&space.blocks),
            ),
            ("keeps", Some(Primitive::KeptShare), Value::try_from(&space.keeps)),
            (
                "quants",
                Some(Primitive::Quantisation),
                Value::try_from(&space.quants),
            ),
            ("shapes", Some(Primitive::Shape), Value::try_from(&space.shapes)),
            (
                "channel_keeps",
                Some(Primitive::Channels),
                Value::try_from(&space.channel_keeps),
            ),
            ("channel_quants", None, Value::try_from(&space.channel_quants)),
            (
                "growths",
                Some(Primitive::Growth),
                Value::try_from(&space.growths),
            ),
            (
                "dead_zones",
                Some(Primitive::DeadZone),
                Value::try_from(&space.dead_zones),
            ),
        ];
        // A space can always be written as a table. Fields that the published space does not vary are absent while
        // they have its value.
        let table = toml::Table::try_from(space).unwrap_or_default();
        let lines = fields.into_iter().filter_map(|(field, primitive, value)| {
            let changes = primitive.map_or(Vec::new(), |primitive| self.reasons(primitive));
            let value = value
                .ok()
                .filter(|_| table.contains_key(field) || !changes.is_empty())?;
            let line = format!("{field} = {value}");
            Some(match changes.is_empty() {
                true => line,
                false => format!("{line} # {}", changes.join("; ")),
            })
        });
        // Without the preset, the absent fields would take other values in a spec for a pretrained net.
        std::iter::once("[space]\npreset = \"sigmod24\"".to_string())
            .chain(lines)
            .collect::<Vec<_>>()
            .join("\n")
    }
}

impl Why {
    fn words(self, levels: &str) -> String {
        match self {
            Why::Inaccurate => format!("without {levels}: too inaccurate"),
            Why::Replaced => format!("without {levels}: other formats are as good"),
            Why::Accurate => format!("with {levels}: accuracy is still rising"),
            Why::Cheap => format!("with {levels}: still cheaper without losing accuracy"),
        }
    }
}
