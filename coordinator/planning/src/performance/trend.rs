//! What is expected of a format before its neighbours are consulted. Accuracy rises steeply with the size of the planes and then
//! levels off, and a process with one length scale would overshoot or sag there.

use std::collections::BTreeMap;

use imgcalc_shared::format::Format;

use crate::bucket::{level, log_area};

/// The accuracy that each doubling of the factor is assumed to cost, until trainings show otherwise.
const PER_DOUBLING: f64 = 0.005;

/// Straight lines between the means of the levels: logarithms of areas, rising, with the accuracies at a factor of 1.
#[derive(Clone, Debug)]
pub(super) struct Trend(Vec<(f64, f64)>);

impl Trend {
    /// `observed` must not be empty. The trend is relative to `mean`.
    pub(super) fn of(observed: &[(Format, f64)], mean: f64) -> Trend {
        let mut levels: BTreeMap<i32, [f64; 3]> = BTreeMap::new();
        for &(format, accuracy) in observed {
            let [count, areas, accuracies] = levels.entry(-level(format)).or_default();
            *count += 1.0;
            *areas += log_area(format);
            *accuracies += accuracy - mean + rounding_loss(format);
        }
        Trend(
            levels
                .values()
                .map(|[count, areas, accuracies]| (areas / count, accuracies / count))
                .collect(),
        )
    }

    pub(super) fn at(&self, format: Format) -> f64 {
        let area = log_area(format);
        let above = self.0.partition_point(|(own, _)| *own < area);
        let (left, low) = self.0[above.saturating_sub(1)];
        let (right, high) = self.0[above.min(self.0.len() - 1)];
        let share = if left < right {
            (area - left) / (right - left)
        } else {
            0.0
        };
        low + share * (high - low) - rounding_loss(format)
    }
}

fn rounding_loss(format: Format) -> f64 {
    PER_DOUBLING * f64::from(format.quant().factor()).log2()
}
