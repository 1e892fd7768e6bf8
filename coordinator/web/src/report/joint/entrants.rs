//! The trained nets of a tournament: accuracy against time.

use crate::report::plot::{self, Area, Axis, Mark, Plot, Side, WIDTH};
use crate::report::scale::Scale;
use crate::report::text::{escape, percent, time, trimmed};
use imgcalc_client::table::tournament::{self, ABOUT_ENTRANTS};
use imgcalc_planning::confirm::result::Winner;
use imgcalc_planning::confirm::standings::Standings;
use imgcalc_planning::explore::Answer;

const HEADING: &str = "What would a faster or a slower net give?";
const HEIGHT: f64 = 340.0;
const AREA: Area = Area {
    left: 56.0,
    right: WIDTH - 24.0,
    top: 30.0,
    bottom: HEIGHT - 46.0,
};

pub(super) fn section(standings: &Standings, answer: &Answer) -> String {
    let found = answer.confirmation.as_ref();
    let limit_us = found.and_then(|found| found.joint.as_ref()?.time_us_max);
    let Some(limit_us) = limit_us.or(answer.best_so_far.as_ref().map(|best| best.time_us_max)) else {
        return String::new();
    };
    let numbered = (1..).zip(&standings.entrants);
    let nets =
        Vec::from_iter(numbered.filter_map(|(number, own)| Some((number, own, own.deployable?.accuracy))));
    let tested = found
        .filter(|found| found.winner != Winner::Reference)
        .map(|found| found.used());
    let teacher = standings.teacher.as_ref();
    let times = nets.iter().map(|(_, own, _)| own.time_us);
    let x = Scale::from_zero(
        times.chain([limit_us]).chain(tested.map(|own| own.speed.time_us)),
        AREA.left,
        AREA.right,
    );
    let accuracies = nets.iter().map(|(.., accuracy)| *accuracy);
    let others = teacher
        .map(|own| own.accuracy)
        .into_iter()
        .chain(tested.map(|own| own.accuracy));
    let y = Scale::share(accuracies.chain(others), AREA.bottom, AREA.top);

    let mut plot = Plot::new(
        HEIGHT,
        "The accuracy of each trained net against its inference time",
    );
    let horizontal = Axis {
        scale: &x,
        title: "inference time per image",
        text: |us| trimmed(&time(us)),
        ticks: 6,
    };
    let vertical = Axis {
        scale: &y,
        title: answer.measure(),
        text: |share| trimmed(&percent(share)),
        ticks: 6,
    };
    plot.axes(AREA, horizontal, vertical);
    let mut legend = vec![
        ("fm", Mark::Dot, "the winner"),
        ("m", Mark::Dot, "other trained nets"),
        ("jpegline", Mark::Upright, "the time limit"),
    ];
    if let Some(at) = x.at(limit_us) {
        plot.line("jpegline", (at, AREA.top), (at, AREA.bottom));
    }
    if let Some(at) = teacher.and_then(|own| y.at(own.accuracy)) {
        plot.line("l2", (AREA.left, at), (AREA.right, at));
        legend.push(("l2", Mark::Line, "a large frozen net, without a time limit"));
    }
    if let Some(own) = tested
        && let Some(at) = x.at(own.speed.time_us).zip(y.at(own.accuracy))
    {
        plot.diamond(
            "jpeg",
            at,
            7.0,
            &format!("the answer in its test: {}", percent(own.accuracy)),
        );
        plot.keep_clear(at, at, 7.0);
        legend.push(("jpeg", Mark::Diamond, "the winner in its final test"));
    }
    let mut labels = Vec::new();
    for (number, own, accuracy) in nets {
        let Some(at) = x.at(own.time_us).zip(y.at(accuracy)) else {
            continue;
        };
        let title = format!(
            "net {number}, {}: {} in {}",
            own.net.title(),
            percent(accuracy),
            time(own.time_us)
        );
        plot.dot(if number == 1 { "fm" } else { "m" }, at, 5.0, &title);
        plot.keep_clear(at, at, 5.0);
        labels.push((at, number.to_string()));
    }
    for (at, number) in labels {
        plot.label("", &[Side::Right, Side::Left], AREA, at, &number);
    }
    let caption = format!(
        "{ABOUT_ENTRANTS} <code>imgcalc deploy {} --net N</code> tests and packages any of them. For slower nets, search with a larger \
         <code>--time</code>.",
        escape(&answer.build.0)
    );
    let chart = plot::chart(&legend, &plot.finish(), &caption);
    plot::section(
        HEADING,
        &(chart + &super::grid(&tournament::deployable(standings))),
    )
}
