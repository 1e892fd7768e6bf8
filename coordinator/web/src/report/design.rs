//! What a design found: accuracy against bytes for each kind of storage, and the steps of a learned table.

use super::choice::Choice;
use super::plot::{Area, Axis, Mark, Plot, chart, section};
use super::scale::Scale;
use super::text::{bytes, escape, number, percent, trimmed};
use imgcalc_planning::explore::{Answer, Query};
use imgcalc_planning::methods::design::{DesignFacts, Estimate, Series};
use imgcalc_shared::format::{Format, Positions, Size};
use imgcalc_shared::task::Storage;

const HEIGHT: f64 = 400.0;
const AREA: Area = Area {
    left: 64.0,
    right: 740.0,
    top: 30.0,
    bottom: 350.0,
};
/// Candidates that are this much less accurate than the best one are left out, so that the others can be told apart.
const SHOWN_BELOW: f64 = 0.15;
const LINES: [&str; Series::ALL.len()] = ["l0", "l1", "l2", "l3", "l4"];
const DOTS: [&str; Series::ALL.len()] = ["p0", "p1", "p2", "p3", "p4"];

/// A candidate on a curve.
pub(super) struct Point {
    pub(super) name: Storage,
    pub(super) bytes: f64,
    pub(super) share: f64,
}

/// Both figures; empty if the build is not a design.
pub(super) fn figures(answer: &Answer) -> String {
    let confirmed = answer
        .confirmation
        .as_ref()
        .and_then(|found| found.format.name.format());
    let best = answer.within(Query::default()).into_iter().map(|one| one.format);
    let shown = confirmed
        .into_iter()
        .chain(best)
        .find(|format| format.has_table());
    let table = shown.map(|format| section("What the task needs", &table(format, &format.to_string())));
    let curves = Some(curves(answer)).filter(|curves| !curves.is_empty());
    let curves = curves.map(|curves| section("Formats and ordinary files", &curves));
    curves.into_iter().chain(table).collect()
}

/// Empty until the shared net has scored something.
pub(crate) fn curves(answer: &Answer) -> String {
    if let Some(model) = answer
        .confirmation
        .as_ref()
        .and_then(|found| found.model.as_ref())
    {
        return super::model::curves(answer, model);
    }
    answer
        .design
        .as_ref()
        .filter(|facts| !facts.scored.is_empty())
        .map_or(String::new(), |facts| curves_of(answer, facts))
}

fn curves_of(answer: &Answer, facts: &DesignFacts) -> String {
    let all = || facts.scored.iter().map(|one| one.scores);
    let least = all().map(|scores| scores.accuracy).fold(0.0, f64::max) - SHOWN_BELOW;
    let point = |one: &Estimate| Point {
        name: one.name,
        bytes: one.scores.bytes,
        share: one.scores.accuracy,
    };
    let lines = Series::ALL.map(|series| {
        facts
            .front(series)
            .iter()
            .map(point)
            .filter(|one| one.share >= least)
            .collect()
    });
    let caption = "All were scored on the same images without a training of their own, so these are estimates. Each line has the best picture size for its bytes.";
    let choice = Choice::of(answer, |name| {
        let own = facts.scored.iter().find(|one| one.name == name)?;
        Some((own.scores.bytes, own.scores.accuracy))
    });
    by_bytes(
        &lines,
        choice,
        Scale::share,
        [
            "scored accuracy against bytes",
            "bytes per image in a dataset",
            "scored validation accuracy",
        ],
        caption,
    )
}

/// One line for each of [`Series::ALL`]. The titles are those of the plot and of its axes.
pub(super) fn by_bytes(
    lines: &[Vec<Point>; 5],
    choice: Option<Choice>,
    scale: fn(Vec<f64>, f64, f64) -> Scale,
    [title, across, up]: [&str; 3],
    caption: &str,
) -> String {
    let sizes = lines.iter().flatten().map(|one| one.bytes);
    let shares = lines.iter().flatten().map(|one| one.share);
    let x = Scale::log_bytes(
        sizes.chain(choice.as_ref().map(|own| own.bytes)),
        AREA.left,
        AREA.right,
    );
    let y = scale(
        shares.chain(choice.as_ref().and_then(|own| own.share)).collect(),
        AREA.bottom,
        AREA.top,
    );
    let mut plot = Plot::new(HEIGHT, title);
    let share_text = |share: f64| trimmed(&format!("{:.2} %", share * 100.0));
    plot.axes(
        AREA,
        Axis {
            scale: &x,
            title: across,
            text: bytes,
            ticks: 8,
        },
        Axis {
            scale: &y,
            title: up,
            text: share_text,
            ticks: 6,
        },
    );
    let mut legend = Vec::new();
    for (((series, line), dot), front) in Series::ALL.into_iter().zip(LINES).zip(DOTS).zip(lines) {
        let front = Vec::from_iter(
            front
                .iter()
                .filter_map(|one| Some((one, x.at(one.bytes).zip(y.at(one.share))?))),
        );
        plot.lines(line, &Vec::from_iter(front.iter().map(|(_, at)| *at)));
        for (one, at) in &front {
            let title = format!("{}: {}, {}", one.name, percent(one.share), bytes(one.bytes));
            plot.dot(dot, *at, 3.5, &title);
            plot.keep_clear(*at, *at, 3.5);
        }
        legend.extend((!front.is_empty()).then_some((line, Mark::Line, series.words())));
    }
    if let Some(choice) = choice {
        let height = choice.share.and_then(|share| y.at(share));
        choice.mark(&mut plot, AREA, x.at(choice.bytes), height);
    }
    chart(&legend, &plot.finish(), caption)
}

/// A sentence about the factors for positions, if there are any.
fn positions(format: Format) -> String {
    if !format.has_positions() {
        return String::new();
    }
    let side = Positions::SIDE as u32;
    let multipliers = format.quant().table.positions().multipliers(Size::square(side));
    let rows = multipliers
        .chunks(Positions::SIDE)
        .map(|row| Vec::from_iter(row.iter().map(u8::to_string)).join(" "));
    format!(
        " All steps but the first are multiplied by a factor for the position in the image. Row by row from the top, these are {}.",
        Vec::from_iter(rows).join(" / ")
    )
}

/// The step of each channel by frequency; empty for a format without a table. `called` names it in the caption.
pub(crate) fn table(format: Format, called: &str) -> String {
    if !format.has_table() {
        return String::new();
    }
    let (quant, side) = (format.quant(), format.side());
    let names: &[&str] = if quant.is_by_channel() {
        &[
            "Y, brightness",
            "Cb, blue against yellow",
            "Cr, red against green",
        ]
    } else {
        &["all channels"]
    };
    let steps = |channel: usize| {
        (0..side).map(move |j| {
            (
                f64::from(j),
                f64::from(quant.step(format.family(), channel, (0, j)).factor),
            )
        })
    };
    let x = Scale::linear([0.0, f64::from(side - 1)], AREA.left, AREA.right);
    let y = Scale::log(
        (0..names.len()).flat_map(steps).map(|(_, step)| step),
        AREA.bottom,
        AREA.top,
    );
    let mut plot = Plot::new(HEIGHT, "quantisation steps by frequency");
    plot.axes(
        AREA,
        Axis {
            scale: &x,
            title: "frequency, in half waves per block",
            text: number,
            ticks: 8,
        },
        Axis {
            scale: &y,
            title: "quantisation step",
            text: number,
            ticks: 6,
        },
    );
    let mut legend = Vec::new();
    for (channel, name) in names.iter().enumerate() {
        let points =
            Vec::from_iter(steps(channel).filter_map(|(j, step)| Some((j, step, x.at(j).zip(y.at(step))?))));
        plot.lines(LINES[channel], &Vec::from_iter(points.iter().map(|(.., at)| *at)));
        for (j, step, at) in points {
            plot.dot(
                DOTS[channel],
                at,
                3.5,
                &format!("{name}, frequency {j}: step {step}"),
            );
        }
        legend.push((LINES[channel], Mark::Line, *name));
    }
    let caption = format!(
        "The table of {}. The lower a line is, the more precisely the net needs that colour at that level of detail. \
         It is the same in every direction.{}",
        escape(called),
        positions(format)
    );
    chart(&legend, &plot.finish(), &caption)
}
