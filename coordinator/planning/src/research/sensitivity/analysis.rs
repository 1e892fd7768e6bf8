//! Effects and interactions, with 95 % intervals.

use super::grid::{Grid, Primitive};
use super::model::{Fit, Model, Pair};
use super::recommended::{Evidence, Recommended};
use super::{Cost, Design, RISK, Sensitivity};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::space::Space;
use serde::{Deserialize, Serialize};

/// The results of a sensitivity analysis so far.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SensitivityFacts {
    pub design: Design,
    /// Number of finished trainings.
    pub trainings: usize,
    /// Number of trainings in the design.
    pub planned: usize,
    /// Every primitive with more than one level, sorted by effect on accuracy, largest first. Empty
    /// until there are enough trainings.
    pub primitives: Vec<PrimitiveFacts>,
    /// Sorted by effect on accuracy, largest first. Empty if there are too few trainings to estimate interactions.
    pub interactions: Vec<InteractionFacts>,
    /// Largest difference in accuracy that is considered negligible, 0 to 1.
    pub difference: f64,
    /// Smallest effect on accuracy that these trainings can distinguish from noise, 0 to 1.
    pub resolution: Option<f64>,
    /// Number of trainings needed to distinguish the smallest relevant difference from noise; `None` if there are
    /// already enough, or if `resolution` is unknown.
    pub trainings_needed: Option<usize>,
    /// The design space for the next build.
    pub recommended: Option<Recommended>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrimitiveFacts {
    pub primitive: Primitive,
    /// Difference in accuracy between the best and the worst level, 0 to 1.
    pub accuracy: Effect,
    /// How many times longer inference takes at the worst level than at the best.
    pub time: Effect,
    /// How many times more bytes the worst level takes than the best.
    pub bytes: Effect,
    pub levels: Vec<LevelFacts>,
}

/// The largest difference between two levels of a primitive, averaged over the levels of the others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Effect {
    pub size: Estimate,
    pub best: String,
    pub worst: String,
}

/// The results for a level, averaged over all levels of the other primitives.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LevelFacts {
    pub level: String,
    pub accuracy: Estimate,
    /// Geometric mean.
    pub time_us: f64,
    /// Geometric mean.
    pub bytes: f64,
}

/// The joint effect of two primitives beyond their separate effects, from the densest to the sparsest levels of both
/// that existing formats combine. A larger block size counts as sparser. Times and bytes are factors.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InteractionFacts {
    pub between: [Primitive; 2],
    pub accuracy: Estimate,
    pub time: Estimate,
    pub bytes: Estimate,
}

/// An estimate with its 95 % interval, which is absent if there are no spare trainings to estimate the noise from.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Estimate {
    pub value: f64,
    pub low: Option<f64>,
    pub high: Option<f64>,
}

impl Estimate {
    fn around(value: f64, half: Option<f64>) -> Estimate {
        Estimate {
            value,
            low: half.map(|half| value - half),
            high: half.map(|half| value + half),
        }
    }

    /// Converts a difference of logarithms to a factor.
    fn exp2(self) -> Estimate {
        Estimate {
            value: self.value.exp2(),
            low: self.low.map(f64::exp2),
            high: self.high.map(f64::exp2),
        }
    }
}

impl SensitivityFacts {
    /// The design and its progress in words.
    pub fn progress(&self) -> String {
        format!(
            "{}, {} of {} trainings",
            self.design.words(),
            self.trainings,
            self.planned
        )
    }

    /// Describes what can and cannot be concluded from the trainings so far.
    pub fn certainty(&self) -> String {
        let percent = |share: f64| format!("{:.1} %", 100.0 * share);
        match (self.resolution, self.trainings_needed) {
            _ if self.primitives.is_empty() => "too few trainings have finished to compare the levels".into(),
            (None, _) if self.trainings < self.planned => {
                "intervals will be shown when more trainings have finished".into()
            }
            (None, _) => "no training was repeated, so effects cannot be distinguished from noise: raise \
                          `sensitivity.trainings`"
                .into(),
            (Some(found), needed) => {
                let is_unclear =
                    |facts: &&PrimitiveFacts| facts.accuracy.size.low.is_none_or(|low| low <= 0.0);
                let unclear = self.primitives.iter().filter(is_unclear);
                let unclear: Vec<&str> = unclear.map(|facts| facts.primitive.words()).collect();
                let found = format!(
                    "{} trainings can detect effects of at least {}",
                    self.trainings,
                    percent(found)
                );
                let more = needed.map_or(String::new(), |needed| {
                    format!(
                        "; about {needed} could detect effects of {}",
                        percent(self.difference)
                    )
                });
                match unclear.is_empty() {
                    true => found + &more,
                    false => format!("too few trainings to judge {}: {found}{more}", unclear.join(", ")),
                }
            }
        }
    }
}

/// Analyses the accuracies of the design's formats. `costs` are those of all feasible formats whose profile
/// is known: times and sizes are measured without any training, so their effects are averages over the whole
/// grid.
pub fn analyse(
    sensitivity: &Sensitivity,
    (space, size): (&Space, Size),
    trained: &[(Format, f64)],
    costs: &[Cost],
) -> SensitivityFacts {
    let planned = sensitivity.formats.len();
    let mut facts = SensitivityFacts {
        design: sensitivity.design,
        trainings: trained.len(),
        planned,
        primitives: Vec::new(),
        interactions: Vec::new(),
        difference: sensitivity.difference,
        resolution: None,
        trainings_needed: None,
        recommended: None,
    };
    let grid = Grid::of(&sensitivity.formats);
    let (mut formats, _) = space.split(size);
    formats.retain(|format| grid.holds(*format));
    let model = Model::of(&formats);
    let costs: Vec<Cost> = costs
        .iter()
        .copied()
        .filter(|cost| grid.holds(cost.format))
        .collect();
    let log_costs = |of: fn(&Cost) -> f64| -> Option<Fit> {
        let logs: Vec<(Format, f64)> = costs.iter().map(|cost| (cost.format, of(cost).log2())).collect();
        let is_finite = logs.iter().all(|(_, log)| log.is_finite());
        let fit = model.clone().fit(&logs);
        fit.or_else(|| model.without_interactions().fit(&logs))
            .filter(|_| is_finite)
    };
    let accuracy = accuracy(sensitivity.design, &model, trained);
    let fits = accuracy
        .zip(log_costs(|cost| cost.time_us))
        .zip(log_costs(|cost| cost.bytes));
    let Some(((accuracy, time), bytes)) = fits else {
        return facts;
    };

    let varied = Primitive::ALL
        .into_iter()
        .filter(|primitive| grid.levels(*primitive).len() > 1);
    facts.primitives = varied
        .map(|primitive| of_primitive(primitive, &accuracy, &time, &bytes))
        .collect();
    facts
        .primitives
        .sort_by(|a, b| b.accuracy.size.value.total_cmp(&a.accuracy.size.value));
    let interaction = |pair: &Pair| InteractionFacts {
        between: pair.primitives,
        accuracy: interaction(&accuracy, pair),
        time: interaction(&time, pair).exp2(),
        bytes: interaction(&bytes, pair).exp2(),
    };
    facts.interactions = accuracy.model.pairs.iter().map(interaction).collect();
    let strength = |facts: &InteractionFacts| facts.accuracy.value.abs();
    facts
        .interactions
        .sort_by(|a, b| strength(b).total_cmp(&strength(a)));
    let half = |facts: &PrimitiveFacts| Some(facts.accuracy.size.high? - facts.accuracy.size.value);
    facts.resolution = facts.primitives.iter().filter_map(half).max_by(f64::total_cmp);
    // The width of an interval is inversely proportional to the square root of the number of trainings.
    let more = facts
        .resolution
        .map(|resolution| (resolution / sensitivity.difference).powi(2));
    let more = more.filter(|more| *more > 1.0);
    facts.trainings_needed = more.map(|more| (more * trained.len() as f64).ceil() as usize);
    let evidence = Evidence {
        sensitivity,
        accuracy: &accuracy,
        logs: [&time, &bytes],
        costs: &costs,
    };
    facts.recommended = (accuracy.freedom > 0).then(|| evidence.recommend(space, size));
    facts
}

/// The model of accuracy. A one-at-a-time design cannot reveal interactions.
fn accuracy(design: Design, model: &Model, trained: &[(Format, f64)]) -> Option<Fit> {
    let whole = match design {
        Design::Factorial => model.for_trainings(trained.len()).fit(trained),
        Design::OneAtATime => None,
    };
    whole.or_else(|| model.without_interactions().fit(trained))
}

fn of_primitive(primitive: Primitive, accuracy: &Fit, time: &Fit, bytes: &Fit) -> PrimitiveFacts {
    let grid = &accuracy.model.grid;
    let levels = grid.levels(primitive);
    let means = |fit: &Fit| -> Vec<Estimate> {
        let rows = fit.model.means(primitive, levels, grid);
        rows.iter()
            .map(|row| Estimate::around(fit.value(row), fit.half(row, RISK)))
            .collect()
    };
    let [of_accuracy, of_time, of_bytes] = [accuracy, time, bytes].map(means);
    let level = |(at, &level): (usize, &u16)| LevelFacts {
        level: primitive.text(level),
        accuracy: of_accuracy[at],
        time_us: of_time[at].value.exp2(),
        bytes: of_bytes[at].value.exp2(),
    };
    let factor = |fit: &Fit| {
        let (size, low, high) = largest(primitive, fit);
        Effect {
            size: size.exp2(),
            best: low,
            worst: high,
        }
    };
    let (size, low, high) = largest(primitive, accuracy);
    PrimitiveFacts {
        primitive,
        accuracy: Effect {
            size,
            best: high,
            worst: low,
        },
        time: factor(time),
        bytes: factor(bytes),
        levels: levels.iter().enumerate().map(level).collect(),
    }
}

/// The largest difference between two levels, and the levels with the lower and the higher response. It is the
/// maximum over all pairs of levels, so the interval is adjusted for that many comparisons (Bonferroni correction).
fn largest(primitive: Primitive, fit: &Fit) -> (Estimate, String, String) {
    let levels = fit.model.grid.levels(primitive);
    let rows = fit.model.means(primitive, levels, &fit.model.grid);
    let mut order: Vec<usize> = (0..levels.len()).collect();
    order.sort_by(|&a, &b| fit.value(&rows[a]).total_cmp(&fit.value(&rows[b])));
    let (low, high) = (order[0], order[order.len() - 1]);
    let difference = &rows[high] - &rows[low];
    let pairs = levels.len() * (levels.len() - 1) / 2;
    let half = fit.half(&difference, RISK / pairs.max(1) as f64);
    let size = Estimate::around(fit.value(&difference), half);
    (size, primitive.text(levels[low]), primitive.text(levels[high]))
}

fn interaction(fit: &Fit, pair: &Pair) -> Estimate {
    let model = &fit.model;
    let at = |of_a: usize, of_b: usize| {
        // Interactions are between two primitives only, so the levels of the others cancel out.
        let mut levels = model.grid.0.each_ref().map(|levels| levels[0]);
        levels[pair.primitives[0] as usize] = pair.ends[0][of_a];
        levels[pair.primitives[1] as usize] = pair.ends[1][of_b];
        model.row(&levels)
    };
    let row = at(0, 0) + at(1, 1) - at(0, 1) - at(1, 0);
    Estimate::around(fit.value(&row), fit.half(&row, RISK))
}
