//! Marks what a confirmation recommends, or else its best guess.

use super::plot::{Area, Plot, Side};
use imgcalc_client::names::Names;
use imgcalc_planning::confirm::result::Winner;
use imgcalc_planning::explore::Answer;
use imgcalc_shared::task::Storage;

pub(super) struct Choice {
    pub(super) name: Storage,
    pub(super) bytes: f64,
    /// Its value on the vertical axis, if it was measured in the same way as the chart's other points.
    pub(super) share: Option<f64>,
    label: String,
}

impl Choice {
    /// `estimate` gives the bytes and the share that the chart has for a storage.
    pub(super) fn of(answer: &Answer, estimate: impl Fn(Storage) -> Option<(f64, f64)>) -> Option<Choice> {
        let found = answer.confirmation.as_ref()?;
        let role = if found.winner == Winner::Reference {
            found.best_guess.map(|_| "best guess")?
        } else {
            "the choice"
        };
        let own = found.featured();
        let known = estimate(own.name);
        let short = Names::of(answer).quoted().shorten(&own.name.to_string());
        Some(Choice {
            name: own.name,
            bytes: known.map_or(own.bytes, |(bytes, _)| bytes),
            share: known.map(|(_, share)| share),
            label: format!("{role}: {short}"),
        })
    }

    /// Draws a ring, or without `y` a vertical line.
    pub(super) fn mark(&self, plot: &mut Plot, area: Area, x: Option<f64>, y: Option<f64>) {
        let Some(x) = x else {
            return;
        };
        let place = (x, y.unwrap_or(area.bottom - 20.0));
        if y.is_some() {
            plot.ring("pick used", place, 8.0);
        } else {
            plot.line("pick", (x, area.top), (x, area.bottom));
        }
        plot.keep_clear(place, place, 8.0);
        plot.label(
            "",
            &[Side::Right, Side::Left, Side::Middle],
            area,
            place,
            &self.label,
        );
    }
}
