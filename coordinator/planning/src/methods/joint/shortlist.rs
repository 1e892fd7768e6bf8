//! Which pairs of a net and a picture size are worth a training.
//!
//! A space that suits every budget has few nets that suit a given one. A good pair nearly uses up the tighter of the two budgets, and
//! has a width in proportion to its pictures. Its costs are predicted from one timed pair of the same kind of net.

use crate::build::Build;
use crate::methods::nets::settings::NetSearch;
use crate::search::{NetName, Point};
use imgcalc_shared::format::Format;
use imgcalc_shared::net::facts;
use imgcalc_shared::training::{InputShape, Net};
use std::collections::BTreeMap;

/// Time grows with this power of the operations per pixel, because wider layers use a processor better.
const OPERATIONS_POWER: f64 = 0.65;
/// The usual side of the pictures for each channel of a first stage. A detector needs larger ones for its small objects.
const SIDE_PER_CHANNEL: f64 = 2.0;
const DETECTOR_SIDE_PER_CHANNEL: f64 = 12.0;
/// A factor of four from that proportion is as bad as a factor of two from the aim.
const PROPORTION_WEIGHT: f64 = 0.5;
/// The width that is timed first.
const FIRST_WIDTH: f64 = 12.0;
/// What each better pair of the same kind and size adds to a pair's distance, so that a short list has variety.
const REPEAT_DISTANCE: f64 = 0.7;

#[derive(Clone, Copy, Debug)]
pub(in crate::methods) struct Costs {
    /// Inference time per image.
    pub(in crate::methods) time_us: f64,
    /// Training time per image.
    pub(in crate::methods) pass_seconds: f64,
}

/// Places among the nets and among the sizes.
#[derive(Clone, Copy, Debug)]
pub(in crate::methods) struct Pair {
    net: usize,
    pub(in crate::methods) size: usize,
}

impl Pair {
    pub(in crate::methods) fn at_size(self, size: usize) -> Pair {
        Pair { size, ..self }
    }
}

struct DrawnNet {
    point: Point,
    net: Net,
    kind: NetName,
    width: f64,
    /// In proportion to its time on pictures of a given size.
    effort: f64,
}

pub(in crate::methods) struct Shortlist {
    nets: Vec<DrawnNet>,
    shapes: Vec<InputShape>,
    pairs: Vec<Pair>,
    aim: Costs,
    timed: BTreeMap<NetName, (Pair, Costs)>,
}

impl Shortlist {
    pub(in crate::methods) fn new(
        build: &Build,
        search: &NetSearch,
        sizes: &[Format],
        aim: Costs,
    ) -> Shortlist {
        let space = &search.space;
        let points = match space.count().filter(|&count| count <= search.candidates.into()) {
            Some(count) => (0..count).filter_map(|index| space.nth(index)).collect(),
            None => search.draw_candidates(),
        };
        let shapes: Vec<InputShape> = sizes.iter().map(|&format| build.shape(format)).collect();
        let mut nets = Vec::new();
        let mut pairs = Vec::new();
        for point in points {
            if let Some(net) = space.net_like(&point, &build.net)
                && let Some((kind, width)) = space.name_and_width(&point)
                && let Ok(counted) = facts(&net, build.pixel_shape(), 2)
            {
                let taken = (0..shapes.len())
                    .filter(|&size| shapes[size].height.min(shapes[size].width) >= counted.side_min);
                pairs.extend(taken.map(|size| Pair {
                    net: nets.len(),
                    size,
                }));
                nets.push(DrawnNet {
                    point,
                    net,
                    kind,
                    width: width.into(),
                    effort: (counted.flops as f64).powf(OPERATIONS_POWER),
                });
            }
        }
        Shortlist {
            nets,
            shapes,
            pairs,
            aim,
            timed: BTreeMap::new(),
        }
    }

    pub(in crate::methods) fn net(&self, pair: Pair) -> &Net {
        &self.nets[pair.net].net
    }

    pub(in crate::methods) fn point(&self, pair: Pair) -> &Point {
        &self.nets[pair.net].point
    }

    /// Records the timing of a pair. A kind of net that has never been timed with success is dropped.
    pub(in crate::methods) fn calibrate(&mut self, pair: Pair, measured: Option<Costs>) {
        let kind = self.nets[pair.net].kind;
        self.timed.extend(measured.map(|costs| (kind, (pair, costs))));
        if !self.timed.contains_key(&kind) {
            self.pairs.retain(|other| self.nets[other.net].kind != kind);
        }
    }

    /// Its kind must have been calibrated.
    pub(in crate::methods) fn predicted(&self, pair: Pair) -> Costs {
        let (timed, costs) = self.timed[&self.nets[pair.net].kind];
        let factor = self.work(pair) / self.work(timed);
        Costs {
            time_us: factor * costs.time_us,
            pass_seconds: factor * costs.pass_seconds,
        }
    }

    pub(in crate::methods) fn typical_pass_seconds(&self) -> f64 {
        self.best(1)
            .first()
            .map_or(f64::INFINITY, |&pair| self.predicted(pair).pass_seconds)
    }

    /// The most promising pairs, the best first.
    pub(in crate::methods) fn best(&self, count: usize) -> Vec<Pair> {
        let mut ranked = self.ranked(|pair| self.distance(pair));
        let mut repeats = BTreeMap::new();
        for (distance, pair) in &mut ranked {
            let before = repeats
                .entry((self.nets[pair.net].kind, pair.size))
                .or_insert(0.0_f64);
            *distance += REPEAT_DISTANCE * before.sqrt().sqrt();
            *before += 1.0;
        }
        ranked.sort_by(|a, b| a.0.total_cmp(&b.0));
        ranked.into_iter().map(|(_, pair)| pair).take(count).collect()
    }

    pub(in crate::methods) fn best_of_each_kind(&self) -> Vec<Pair> {
        self.least_of_each_kind(|pair| self.distance(pair))
    }

    /// The fastest pair of each kind.
    pub(in crate::methods) fn fastest(&self) -> Vec<Pair> {
        self.least_of_each_kind(|pair| self.work(pair))
    }

    fn least_of_each_kind(&self, key: impl Fn(Pair) -> f64) -> Vec<Pair> {
        let mut least = BTreeMap::new();
        for (_, pair) in self.ranked(key) {
            least.entry(self.nets[pair.net].kind).or_insert(pair);
        }
        least.into_values().collect()
    }

    fn ranked(&self, key: impl Fn(Pair) -> f64) -> Vec<(f64, Pair)> {
        let mut ranked: Vec<_> = self.pairs.iter().map(|&pair| (key(pair), pair)).collect();
        ranked.sort_by(|a, b| a.0.total_cmp(&b.0));
        ranked
    }

    fn work(&self, pair: Pair) -> f64 {
        self.nets[pair.net].effort * self.shapes[pair.size].values() as f64
    }

    /// How far a pair is from the ideal one, as the logarithm of a factor.
    fn distance(&self, pair: Pair) -> f64 {
        let drawn = &self.nets[pair.net];
        let shape = self.shapes[pair.size];
        let side = (f64::from(shape.height) * f64::from(shape.width)).sqrt();
        let usual = if drawn.net.detector().is_some() {
            DETECTOR_SIDE_PER_CHANNEL
        } else {
            SIDE_PER_CHANNEL
        };
        let share_of_aim = if self.timed.contains_key(&drawn.kind) {
            let costs = self.predicted(pair);
            (costs.time_us / self.aim.time_us).max(costs.pass_seconds / self.aim.pass_seconds)
        } else {
            drawn.width / FIRST_WIDTH
        };
        share_of_aim.ln().abs() + PROPORTION_WEIGHT * (side / drawn.width / usual).ln().abs()
    }
}
