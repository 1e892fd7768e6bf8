//! The trials of a search over hyper-parameters.

use super::{Table, percent};
use imgcalc_planning::explore::TrialFacts;

/// These trials, in this order.
pub fn list<'a>(trials: impl Iterator<Item = &'a TrialFacts>) -> Table {
    let heads = [
        "trial",
        "state",
        ">epochs",
        ">accuracy",
        "curve",
        "hyper-parameters",
    ];
    let rows = trials.map(|trial| {
        [
            trial.trial.to_string(),
            trial.status.to_string(),
            format!("{}/{}", trial.epochs, trial.until),
            percent(trial.accuracy),
            sparkline(trial),
            trial.point.to_string(),
        ]
    });
    Table::new(heads, rows)
}

/// A learning curve in a few characters, scaled from its lowest to its highest accuracy.
pub fn sparkline(trial: &TrialFacts) -> String {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    const WIDTH: usize = 12;
    let curve: Vec<f64> = trial.curve.iter().map(|point| point.accuracy).collect();
    let every = curve.len().div_ceil(WIDTH).max(1);
    let shown: Vec<f64> = curve
        .chunks(every)
        .filter_map(|chunk| chunk.last().copied())
        .collect();
    let low = shown.iter().copied().fold(f64::INFINITY, f64::min);
    let high = shown.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    let bar = |value: f64| {
        if high > low {
            BARS[((value - low) / (high - low) * 7.0).round() as usize]
        } else {
            BARS[0]
        }
    };
    shown.into_iter().map(bar).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::explore::TrialStatus;
    use imgcalc_planning::search::{Point, TrialId};
    use imgcalc_shared::task::EpochPoint;

    #[test]
    fn a_curve_is_scaled_to_its_range() {
        let curve = |accuracies: &[f64]| TrialFacts {
            trial: TrialId(0),
            point: Point(Default::default()),
            bracket: None,
            status: TrialStatus::Done,
            epochs: 0,
            until: 0,
            accuracy: None,
            copied: Vec::new(),
            curve: (1..)
                .zip(accuracies)
                .map(|(epoch, &accuracy)| EpochPoint {
                    epoch,
                    loss: 1.0,
                    accuracy,
                })
                .collect(),
            tasks: Vec::new(),
        };
        assert_eq!(sparkline(&curve(&[])), "");
        assert_eq!(sparkline(&curve(&[0.5])), "▁");
        assert_eq!(sparkline(&curve(&[0.1, 0.8, 0.5])), "▁█▅");
        let many: Vec<f64> = (0..240).map(f64::from).collect();
        assert_eq!(sparkline(&curve(&many)).chars().count(), 12);
    }
}
