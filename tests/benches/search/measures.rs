//! Measures how well a method orders and chooses items. The tests are in `tests/src/measures.rs`.

use imgcalc_tests::dice::Dice;

/// Number of time budgets; the chain has the same number of buckets.
pub const BUDGETS: usize = 12;
/// Differences in accuracy up to this many percentage points count as noise.
const BAND: f64 = 2.0;
/// Number of bootstrap resamples.
const RESAMPLES: usize = 2000;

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

/// Kendall's tau-a (Kendall, "A new measure of rank correlation", 1938) over the pairs that `counts` accepts, averaged
/// over runs, with its 95 % interval from a bootstrap over items. An item is never paired with itself.
pub fn tau(runs: &[Run], counts: impl Fn(usize, usize) -> bool) -> [f64; 3] {
    let items = runs.first().map_or(0, |run| run.truth.len());
    // First and second item, the sum of agreements, and the number of runs with scores for both.
    let mut pairs = Vec::new();
    for a in 0..items {
        for b in (a + 1..items).filter(|&b| counts(a, b)) {
            let agreements = runs.iter().filter_map(|run| {
                let scores = (run.scores[a]?, run.scores[b]?);
                Some(agreement((run.truth[a], scores.0), (run.truth[b], scores.1)))
            });
            let (sum, all) = agreements.fold((0, 0), |(sum, all), one| (sum + one, all + 1));
            pairs.push((a, b, f64::from(sum), f64::from(all)));
        }
    }
    let weighted = |weights: &[f64]| {
        let (mut sum, mut all) = (0.0, 0.0);
        for (a, b, agreements, runs) in &pairs {
            let weight = weights[*a] * weights[*b];
            sum += weight * agreements;
            all += weight * runs;
        }
        if all > 0.0 { sum / all } else { 0.0 }
    };
    let mut dice = Dice::new(11);
    let resampled = (0..RESAMPLES).map(|_| {
        let mut weights = vec![0.0; items];
        (0..items).for_each(|_| weights[dice.below(items as u64) as usize] += 1.0);
        weighted(&weights)
    });
    let resampled: Vec<f64> = resampled.collect();
    let [low, high] = [0.025, 0.975].map(|share| imgcalc_bench::quantile(&resampled, share));
    [weighted(&vec![1.0; items]), low, high]
}

/// 1 if the first values of two pairs are in the same order as the second values, -1 if in the opposite order,
/// 0 if two of them are equal.
fn agreement(a: (f64, f64), b: (f64, f64)) -> i32 {
    let product = (a.0 - b.0) * (a.1 - b.1);
    i32::from(product > 0.0) - i32::from(product < 0.0)
}
