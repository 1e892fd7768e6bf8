//! Search spaces of nets. A net consists of stages, and a search chooses their number, widths, depths,
//! kernels and expansions.
//!
//! A point contains only the values that its net uses: with two stages there is no third width, and a
//! `resnet_like` has no expansion. Different points are therefore different nets, and no net is trained
//! twice.

use super::draw::Draws;
use super::{Domain, Parameters, Point, TrialId, Value};
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::net;
use imgcalc_shared::training::{Backbone, MobileStage, Net, ResnetStage};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};
use std::ops::RangeInclusive;

/// Six stages reduce a plane of 32 × 32 to 1 × 1.
const STAGES_MAX: u16 = 6;
const VALUES_MAX: usize = 16;
const WIDTH_MAX: u16 = 4096;
const DEPTH_MAX: u16 = 32;
const KERNEL_MAX: u16 = 15;
const EXPANSION_MAX: u16 = 16;
/// Maximum number of draws per candidate. If all fail, the space is assumed to be almost exhausted.
const DRAWS_MAX: u32 = 16;
/// Maximum size of a space that is searched exhaustively for the remaining nets.
const COUNTED_MAX: u64 = 4096;

/// The nets from which a search chooses: `[search.nets.space]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetSpace {
    /// The kinds of nets, named as in `[net]`.
    pub names: Vec<NetName>,
    /// Channels of the first convolution, the same in all nets.
    #[serde(default = "stem")]
    pub stem: u16,
    /// Allowed numbers of stages.
    pub stages: Vec<u16>,
    /// Allowed numbers of channels in a stage.
    pub widths: Vec<u16>,
    /// Allowed numbers of blocks in a stage.
    pub depths: Vec<u16>,
    /// Allowed kernel sizes in a stage. They must be odd.
    #[serde(default)]
    pub kernels: Vec<u16>,
    /// Allowed factors by which a `mobile_like` block expands its channels internally.
    #[serde(default)]
    pub expansions: Vec<u16>,
}

/// A kind of net that consists of stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NetName {
    /// [`Net::ResnetLike`].
    ResnetLike,
    /// [`Net::MobileLike`].
    MobileLike,
    /// [`Net::SmallResnet`], whose first width decides the others. It can be the backbone of a detector.
    SmallResnet,
    /// [`Net::Plain`], which has only a width.
    Plain,
}

/// The values that are chosen for every stage, in the order of the features.
const WIDTH: &str = "width";
const DEPTH: &str = "depth";
const KERNEL: &str = "kernel";
const EXPANSION: &str = "expansion";

impl NetSpace {
    /// Checks the space. An error names the field and says what to do.
    pub fn check(&self) -> Result<(), FieldError> {
        let names: Vec<&str> = self.names.iter().map(|name| name.text()).collect();
        let once = !names.is_empty() && names.iter().collect::<HashSet<_>>().len() == names.len();
        let allowed = "list one or more of resnet_like, mobile_like, small_resnet and plain, each once";
        ensure(once, "names", format!("{names:?}"), allowed)?;
        let stem = std::slice::from_ref(&self.stem);
        all_within("stem", stem, 1..=WIDTH_MAX)?;
        all_within("stages", &self.stages, 1..=STAGES_MAX)?;
        all_within("widths", &self.widths, 1..=WIDTH_MAX)?;
        all_within("depths", &self.depths, 1..=DEPTH_MAX)?;
        if self.names.iter().any(|name| name.has(KERNEL, 1)) {
            all_within("kernels", &self.kernels, 1..=KERNEL_MAX)?;
        } else {
            let allowed = "only resnet_like and mobile_like have a choice of kernels; leave them out";
            ensure(
                self.kernels.is_empty(),
                "kernels",
                format!("{:?}", self.kernels),
                allowed,
            )?;
        }
        for side in &self.kernels {
            ensure(
                side % 2 == 1,
                "kernels",
                side,
                "a kernel must be odd, for example 3 or 5",
            )?;
        }
        if self.names.contains(&NetName::MobileLike) {
            all_within("expansions", &self.expansions, 1..=EXPANSION_MAX)?;
        }
        let holds = self.expansions.is_empty() || self.names.contains(&NetName::MobileLike);
        let allowed = "only a mobile_like has expansions; leave them out or add mobile_like to names";
        ensure(holds, "expansions", format!("{:?}", self.expansions), allowed)?;
        for &name in &self.names {
            if let Err(error) = net::parameters(&self.largest(name), 3, 1) {
                let allowed = format!("the largest net in the space is invalid: {error}");
                return Err(FieldError::new("widths", format!("{:?}", self.widths), allowed));
            }
        }
        Ok(())
    }

    /// Whether every net is a subnet of the [largest](NetSpace::largest) of its kind.
    pub fn can_share_weights(&self) -> bool {
        self.names
            .iter()
            .all(|name| matches!(name, NetName::ResnetLike | NetName::MobileLike))
    }

    /// Number of nets in the space; `None` if it does not fit into 64 bits.
    pub fn count(&self) -> Option<u64> {
        self.groups()
            .into_iter()
            .try_fold(0_u64, |sum, (.., count)| sum.checked_add(count?))
    }

    /// The net with number `index`, which must be below [`NetSpace::count`]. The numbering depends only on
    /// the space.
    pub fn nth(&self, index: u64) -> Option<Point> {
        let mut rest = index;
        for (name, stages, count) in self.groups() {
            let count = count?;
            if rest >= count {
                rest -= count;
                continue;
            }
            let mut point = head(name, stages);
            for (parameter, values) in self.parts(name, stages) {
                let side = values.len() as u64;
                point.insert(parameter, whole(values[(rest % side) as usize]));
                rest /= side;
            }
            return Some(Point(point));
        }
        None
    }

    /// The net of a point; `None` if the point is not in this space or contains values that its net does not use.
    pub fn net(&self, point: &Point) -> Option<Net> {
        let (name, count) = self.group(point)?;
        if *point != self.only(name, count, point)? {
            return None;
        }
        let number = |part: &str, stage: u16| number(point, &format!("{part}{stage}"));
        let stages = 1..=count;
        Some(match name {
            NetName::Plain => Net::Plain {
                width: number(WIDTH, 1)?,
            },
            NetName::SmallResnet => Net::SmallResnet {
                width: number(WIDTH, 1)?,
                blocks: stages.map(|stage| number(DEPTH, stage)).collect::<Option<_>>()?,
            },
            NetName::ResnetLike => Net::ResnetLike {
                stem: self.stem,
                stages: stages
                    .map(|stage| {
                        Some(ResnetStage {
                            width: number(WIDTH, stage)?,
                            depth: number(DEPTH, stage)?,
                            kernel: number(KERNEL, stage)?,
                        })
                    })
                    .collect::<Option<_>>()?,
            },
            NetName::MobileLike => Net::MobileLike {
                stem: self.stem,
                stages: stages
                    .map(|stage| {
                        Some(MobileStage {
                            width: number(WIDTH, stage)?,
                            depth: number(DEPTH, stage)?,
                            kernel: number(KERNEL, stage)?,
                            expansion: number(EXPANSION, stage)?,
                        })
                    })
                    .collect::<Option<_>>()?,
            },
        })
    }

    /// The same for the task of the spec's net: for a detector, the point gives the backbone.
    pub fn net_like(&self, point: &Point, of_spec: &Net) -> Option<Net> {
        let found = self.net(point)?;
        let mut whole = of_spec.clone();
        let (Net::FasterRcnn(detector) | Net::MaskRcnn(detector)) = &mut whole else {
            return Some(found);
        };
        let Net::SmallResnet { width, blocks } = found else {
            return None;
        };
        detector.backbone = Backbone::SmallResnet { width, blocks };
        Some(whole)
    }

    /// The kind of a point's net, and the channels of its first stage.
    pub fn name_and_width(&self, point: &Point) -> Option<(NetName, u16)> {
        Some((self.group(point)?.0, number(point, &format!("{WIDTH}1"))?))
    }

    /// The net with the most stages and the largest value in each.
    pub fn largest(&self, name: NetName) -> Net {
        let most = |values: &[u16]| values.iter().copied().max().unwrap_or(1);
        let (width, depth, kernel) = (most(&self.widths), most(&self.depths), most(&self.kernels));
        let (stem, count) = (self.stem, usize::from(most(&self.stages)));
        match name {
            NetName::Plain => Net::Plain { width },
            NetName::SmallResnet => Net::SmallResnet {
                width,
                blocks: vec![depth; count],
            },
            NetName::ResnetLike => {
                let stage = ResnetStage { width, depth, kernel };
                Net::ResnetLike {
                    stem,
                    stages: vec![stage; count],
                }
            }
            NetName::MobileLike => {
                let expansion = most(&self.expansions);
                let stage = MobileStage {
                    width,
                    depth,
                    kernel,
                    expansion,
                };
                Net::MobileLike {
                    stem,
                    stages: vec![stage; count],
                }
            }
        }
    }

    /// All values that can be chosen for some net, as parameters of a search. A point drawn from these parameters
    /// contains more values than most nets use; [`NetSpace::trimmed`] removes the rest.
    pub fn parameters(&self) -> Parameters {
        let names = self.names.iter().map(|name| Value::Text(name.text().into()));
        let stages = self.stages.iter().map(|&count| whole(count));
        let mut all = BTreeMap::from([
            ("name".to_string(), Domain::Choice(names.collect())),
            ("stages".to_string(), Domain::Choice(stages.collect())),
        ]);
        let most = self.stages.iter().copied().max().unwrap_or(0);
        for &name in &self.names {
            for (parameter, values) in self.parts(name, most) {
                let values = values.iter().map(|&value| whole(value)).collect();
                all.insert(parameter, Domain::Choice(values));
            }
        }
        Parameters(all)
    }

    /// Removes the values that a point's net does not use. Returns `None` if the point is not in this
    /// space.
    pub fn trimmed(&self, point: &Point) -> Option<Point> {
        let (name, stages) = self.group(point)?;
        self.only(name, stages, point)
    }

    /// Draws a random net. The kind and the number of stages are drawn uniformly, then all other values.
    /// `parameters` are those of this space.
    ///
    /// # Panics
    /// Never, if [`NetSpace::check`] accepts the space: points drawn from its parameters are in the space.
    pub fn draw(&self, parameters: &Parameters, seed: u64, trial: TrialId, redraw: u32) -> Point {
        let mut draws = Draws::of("net", seed, trial, redraw);
        let positions: Vec<f64> = parameters.0.iter().map(|_| draws.unit()).collect();
        self.trimmed(&parameters.decode(&positions))
            .expect("points drawn from the parameters are in the space")
    }

    /// Draws `count` different nets, or all nets if the space has fewer.
    pub(crate) fn candidates(&self, count: u32, seed: u64) -> Vec<Point> {
        let parameters = self.parameters();
        // A point's string form contains all its values, so different nets have different strings.
        let mut known = HashSet::new();
        let mut found: Vec<Point> = Vec::new();
        for trial in (0..count).map(TrialId) {
            let mut drawn = (0..DRAWS_MAX).map(|redraw| self.draw(&parameters, seed, trial, redraw));
            found.extend(drawn.find(|point| known.insert(point.to_string())));
        }
        if let Some(all) = self.count().filter(|&all| all <= COUNTED_MAX) {
            let missing = count as usize - found.len();
            let nets = (0..all).filter_map(|index| self.nth(index));
            found.extend(nets.filter(|net| known.insert(net.to_string())).take(missing));
        }
        found
    }

    /// Describes a net by a fixed-length vector of numbers in [0, 1]: its kind, its number of stages, and for each
    /// stage the relative position of each value in its list, or 0 if the net does not have it. Returns `None` if the point is not
    /// in this space.
    pub fn features(&self, point: &Point) -> Option<Vec<f64>> {
        self.net(point)?;
        let (name, stages) = self.group(point)?;
        let most = self.stages.iter().copied().max().unwrap_or(0);
        let mut features = vec![
            match name {
                NetName::ResnetLike => 0.0,
                NetName::SmallResnet => 0.25,
                NetName::Plain => 0.5,
                NetName::MobileLike => 1.0,
            },
            f64::from(stages) / f64::from(most),
        ];
        for stage in 1..=most {
            for (part, values) in self.lists() {
                let chosen = number(point, &format!("{part}{stage}"));
                let position = chosen.map(|chosen| values.iter().filter(|&&value| value <= chosen).count());
                features.push(position.map_or(0.0, |position| position as f64 / values.len() as f64));
            }
        }
        Some(features)
    }

    fn lists(&self) -> [(&'static str, &[u16]); 4] {
        [
            (WIDTH, &self.widths),
            (DEPTH, &self.depths),
            (KERNEL, &self.kernels),
            (EXPANSION, &self.expansions),
        ]
    }

    /// The names of all values chosen for the stages of a net, each with its allowed values.
    fn parts(&self, name: NetName, stages: u16) -> impl Iterator<Item = (String, &[u16])> {
        (1..=stages).flat_map(move |stage| {
            let of_name = move |(part, _): &(&str, &[u16])| name.has(part, stage);
            let lists = self.lists().into_iter().filter(of_name);
            lists.map(move |(part, values)| (format!("{part}{stage}"), values))
        })
    }

    /// Every combination of a kind and a number of stages, with its number of nets.
    fn groups(&self) -> Vec<(NetName, u16, Option<u64>)> {
        let group = |name: NetName, stages: u16| {
            let mut sides = self.parts(name, stages).map(|(_, values)| values.len() as u64);
            (name, stages, sides.try_fold(1_u64, u64::checked_mul))
        };
        let of_name = |&name: &NetName| {
            let choices = if name == NetName::Plain {
                1
            } else {
                self.stages.len()
            };
            self.stages
                .iter()
                .take(choices)
                .map(move |&stages| group(name, stages))
        };
        self.names.iter().flat_map(of_name).collect()
    }

    fn group(&self, point: &Point) -> Option<(NetName, u16)> {
        let Value::Text(text) = point.0.get("name")? else {
            return None;
        };
        let name = self.names.iter().find(|name| name.text() == text)?;
        let stages = number(point, "stages").filter(|stages| self.stages.contains(stages))?;
        // A plain net has no choice of stages, and must have only one point.
        Some((
            *name,
            if *name == NetName::Plain {
                self.stages[0]
            } else {
                stages
            },
        ))
    }

    /// Keeps only the values that are used by a net of this kind with this many stages. Returns `None` if a value is
    /// missing or not allowed.
    fn only(&self, name: NetName, stages: u16, point: &Point) -> Option<Point> {
        let mut kept = head(name, stages);
        for (parameter, values) in self.parts(name, stages) {
            let value = number(point, &parameter).filter(|value| values.contains(value))?;
            kept.insert(parameter, whole(value));
        }
        Some(Point(kept))
    }
}

impl NetName {
    fn text(self) -> &'static str {
        match self {
            NetName::ResnetLike => "resnet_like",
            NetName::MobileLike => "mobile_like",
            NetName::SmallResnet => "small_resnet",
            NetName::Plain => "plain",
        }
    }

    /// Whether this value is chosen for a stage, which is counted from 1.
    fn has(self, part: &str, stage: u16) -> bool {
        match self {
            NetName::ResnetLike => part != EXPANSION,
            NetName::MobileLike => true,
            NetName::SmallResnet => part == DEPTH || (part, stage) == (WIDTH, 1),
            NetName::Plain => (part, stage) == (WIDTH, 1),
        }
    }
}

fn head(name: NetName, stages: u16) -> BTreeMap<String, Value> {
    BTreeMap::from([
        ("name".into(), Value::Text(name.text().into())),
        ("stages".into(), whole(stages)),
    ])
}

fn number(point: &Point, parameter: &str) -> Option<u16> {
    match point.0.get(parameter)? {
        Value::Integer(value) => u16::try_from(*value).ok(),
        _ => None,
    }
}

fn whole(value: u16) -> Value {
    Value::Integer(value.into())
}

fn stem() -> u16 {
    16
}

fn all_within(field: &str, values: &[u16], range: RangeInclusive<u16>) -> Result<(), FieldError> {
    let count = values.len();
    let allowed = format!("give 1 to {VALUES_MAX} of them");
    ensure(
        (1..=VALUES_MAX).contains(&count),
        field,
        format!("{count} values"),
        allowed,
    )?;
    for (at, value) in values.iter().enumerate() {
        within(field, *value, range.clone())?;
        let twice = values[..at].contains(value);
        ensure(!twice, field, value, "is named twice; list each value once")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
