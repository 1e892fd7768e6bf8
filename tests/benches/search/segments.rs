//! How much accuracy it costs to cut a chain into segments: the same formats are trained in one sequence and
//! in several.
//!
//! With evenly spaced buckets, all formats belong to one round, so every segment starts from the densest
//! format, however distant. Only the format that a link starts from differs, so formats are compared one by one.

use crate::SEEDS;
use crate::builds;
use imgcalc_bench::{Bench, Table, short};
use imgcalc_planning::chain::links_in_sequence;
use imgcalc_shared::format::Format;
use imgcalc_tests::builds::Builds;
use std::collections::BTreeMap;

/// Epochs per link; a training from scratch has 8.
const EPOCHS: u32 = 4;

pub fn run(bench: &Bench, builds: &mut Builds) -> anyhow::Result<Vec<Table>> {
    let seeds = bench.quick_or(&SEEDS[..1], &SEEDS);
    let title = format!(
        "The links of {} chains; ± is the standard error of the mean",
        seeds.len()
    );
    let head = [
        "trainings in sequence",
        "mean accuracy, %",
        "difference from one segment, points",
        "worst link, points",
    ];
    let mut table = Table::new(title, head);
    let mut whole: BTreeMap<(u64, Format), f64> = BTreeMap::new();
    for segments in [1, 2, 4] {
        let mut links = BTreeMap::new();
        for &seed in seeds {
            let found = builds::chain(builds, seed, "uniform", EPOCHS, segments)?;
            // The first training is the same in all cases.
            let trained = found.trained.iter().skip(1);
            links.extend(trained.map(|link| ((seed, link.format), 100.0 * link.test_accuracy)));
        }
        if segments == 1 {
            whole = links.clone();
        }
        let sequence = links_in_sequence(links.len() / seeds.len() + 1, usize::from(segments), true);
        let (mean, _) = mean(links.values().copied());
        let mut cells = vec![sequence.to_string(), short(mean)];
        if segments > 1 {
            let both = links
                .iter()
                .filter_map(|(link, accuracy)| Some(accuracy - whole.get(link)?));
            let worst = both.clone().fold(f64::INFINITY, f64::min);
            let (mean, error) = self::mean(both);
            cells.extend([format!("{mean:+.2} ± {error:.2}"), format!("{worst:+.2}")]);
        }
        table.row(format!("segments: {segments}"), cells);
    }
    Ok(vec![table])
}

/// The mean and its standard error.
fn mean(values: impl Iterator<Item = f64>) -> (f64, f64) {
    let values: Vec<f64> = values.collect();
    let count = values.len() as f64;
    let mean = values.iter().sum::<f64>() / count;
    let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
    (mean, (squares / (count - 1.0) / count).sqrt())
}
