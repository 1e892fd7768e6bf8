//! Measures how well a method orders and chooses items. The tests are in `tests/src/measures.rs`.

/// Number of time budgets; the chain has the same number of buckets.
pub const BUDGETS: usize = 12;
/// Differences in accuracy up to this many percentage points count as noise.
const BAND: f64 = 2.0;

/// The regret of a choice at each time budget. Items are in order of time. Within the budget, the item with
/// the highest value is chosen, or the fastest one if none has a value.
pub fn regrets(truth: &[f64], values: &[Option<f64>]) -> [f64; BUDGETS] {
    std::array::from_fn(|budget| {
        let within = 0..(budget + 1) * truth.len() / BUDGETS;
        let value = |at: usize| values[at].unwrap_or(f64::NEG_INFINITY);
        // `max_by` returns the last of equal values. In reverse order, that is the fastest.
        let taken = within
            .clone()
            .rev()
            .max_by(|&a, &b| value(a).total_cmp(&value(b)));
        let best = truth[within].iter().copied().fold(f64::MIN, f64::max);
        best - taken.map_or(f64::NAN, |at| truth[at])
    })
}

/// The share of pairs in the right order, among those that differ by more than noise.
pub fn ordered(pairs: &[(f64, f64)]) -> f64 {
    let (mut right, mut all) = (0.0, 0.0);
    for (nth, a) in pairs.iter().enumerate() {
        for b in pairs[nth + 1..].iter().filter(|b| (a.0 - b.0).abs() > BAND) {
            all += 1.0;
            right += f64::from(agreement(*a, *b).max(0));
        }
    }
    right / all
}

/// Scores that a method gives to items, and their true values.
pub struct Run {
    /// Higher is better; `None` if an item has no score.
    pub scores: Vec<Option<f64>>,
    pub truth: Vec<f64>,
}

/// Kendall's tau-a (Kendall, "A new measure of rank correlation", 1938) over the pairs with scores in all runs together.
pub fn tau(runs: &[Run]) -> f64 {
    let mut agreements = Vec::new();
    for run in runs {
        let scored = Vec::from_iter(
            run.truth
                .iter()
                .zip(&run.scores)
                .filter_map(|(truth, score)| Some((*truth, (*score)?))),
        );
        for (nth, a) in scored.iter().enumerate() {
            agreements.extend(scored[nth + 1..].iter().map(|b| agreement(*a, *b)));
        }
    }
    f64::from(agreements.iter().sum::<i32>()) / agreements.len().max(1) as f64
}

/// 1 if the first values of two pairs are in the same order as the second values, -1 if in the opposite order,
/// 0 if two of them are equal.
fn agreement(a: (f64, f64), b: (f64, f64)) -> i32 {
    let product = (a.0 - b.0) * (a.1 - b.1);
    i32::from(product > 0.0) - i32::from(product < 0.0)
}
