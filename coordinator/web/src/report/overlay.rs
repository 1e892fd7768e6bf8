//! Learning curves in one plot: of trials, of nets, or of whatever trainings the page lists.

use super::plot::{Area, Axis, Plot};
use super::scale::Scale;
use super::text::{number, percent, trimmed};
use imgcalc_shared::task::EpochPoint;

const HEIGHT: f64 = 320.0;
const AREA: Area = Area {
    left: 56.0,
    right: 744.0,
    top: 28.0,
    bottom: 270.0,
};

/// How a curve is drawn.
#[derive(Clone, Copy, Debug, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Look {
    Best,
    Other,
    /// One of the finished trainings that a table tells apart, counted from 0.
    Series(u8),
    /// The same for running trainings.
    Live(u8),
}

#[derive(Debug, serde::Deserialize)]
pub(crate) struct Curve {
    pub(crate) look: Look,
    /// Tooltip of its end.
    pub(crate) title: String,
    /// Epoch and validation accuracy.
    pub(crate) points: Vec<(u32, f64)>,
}

impl Curve {
    /// A curve of the report, which stresses only the best one.
    pub(super) fn new(is_best: bool, title: String, curve: &[EpochPoint]) -> Curve {
        Curve {
            look: if is_best { Look::Best } else { Look::Other },
            title,
            points: curve.iter().map(|point| (point.epoch, point.accuracy)).collect(),
        }
    }
}

/// Draws the curves, the last on top, with a vertical line at each rung. The axis covers at least `epochs`. `what`
/// describes the plot to screen readers.
pub(crate) fn drawing(what: &str, curves: &[Curve], epochs: u32, rungs: &[u32]) -> String {
    let points = || curves.iter().flat_map(|curve| &curve.points);
    let last = points().fold(epochs.max(2), |last, (epoch, _)| last.max(*epoch));
    let x = Scale::linear([1.0, f64::from(last)], AREA.left, AREA.right);
    let y = Scale::share(points().map(|(_, accuracy)| *accuracy), AREA.bottom, AREA.top);
    let mut plot = Plot::new(HEIGHT, what);
    let epochs = Axis {
        scale: &x,
        title: "epoch",
        text: number,
        // With more, they would fall between whole epochs.
        ticks: (last as usize).min(8),
    };
    let accuracies = Axis {
        scale: &y,
        title: "validation accuracy",
        text: |share| trimmed(&percent(share)),
        ticks: 6,
    };
    plot.axes(AREA, epochs, accuracies);
    for at in rungs.iter().filter_map(|&rung| x.at(f64::from(rung))) {
        plot.line("jpegline", (at, AREA.top), (at, AREA.bottom));
    }
    for curve in curves {
        let (line, end) = match curve.look {
            Look::Best => ("best".into(), "fm"),
            Look::Other => ("o".into(), "m"),
            Look::Series(number) => (format!("series-{number}"), "m"),
            Look::Live(number) => (format!("live-{number}"), "fm"),
        };
        let place = |&(epoch, accuracy): &(u32, f64)| x.at(f64::from(epoch)).zip(y.at(accuracy));
        let places: Vec<(f64, f64)> = curve.points.iter().filter_map(place).collect();
        plot.lines(&line, &places);
        if let Some(&last) = places.last() {
            plot.dot(end, last, 2.8, &curve.title);
        }
    }
    plot.finish()
}
