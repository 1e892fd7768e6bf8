//! A plot with two axes, marks, lines and labels. It knows nothing about formats.

use super::scale::Scale;
use super::text::escape;
use std::fmt::Write;

/// Width of a full-size plot in its own units. The page scales the plot to the available width.
pub(super) const WIDTH: f64 = 760.0;

/// A rectangle in a plot. `top` is less than `bottom`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Area {
    pub(super) left: f64,
    pub(super) right: f64,
    pub(super) top: f64,
    pub(super) bottom: f64,
}

/// A plot under construction.
pub(super) struct Plot {
    out: String,
    taken: Vec<Area>,
}

/// The side of a mark on which its label is placed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Side {
    Left,
    Right,
    Middle,
}

/// The scale, title and tick labels of one axis.
pub(super) struct Axis<'a> {
    pub(super) scale: &'a Scale,
    pub(super) title: &'a str,
    pub(super) text: fn(f64) -> String,
    pub(super) ticks: usize,
}

impl Plot {
    /// An empty plot of [`WIDTH`] × `height`. `what` describes it to screen readers.
    pub(super) fn new(height: f64, what: &str) -> Plot {
        Plot::sized(WIDTH, height, what)
    }

    /// An empty plot of any size.
    pub(super) fn sized(width: f64, height: f64, what: &str) -> Plot {
        let what = escape(what);
        Plot {
            out: format!(
                "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" role=\"img\" aria-label=\"{what}\">\n"
            ),
            taken: Vec::new(),
        }
    }

    /// Defines the arrowhead for paths of class `head`. Call this only once per page, because its id must be unique.
    pub(super) fn arrow_head(&mut self) {
        self.out.push_str(
            "<defs><marker id=\"head\" viewBox=\"0 0 8 8\" refX=\"7\" refY=\"4\" markerWidth=\"6\" markerHeight=\"6\" \
             orient=\"auto\"><path class=\"tip\" d=\"M0 0L8 4L0 8Z\"/></marker></defs>\n",
        );
    }

    /// Draws both axes of an area: grid lines, tick labels and titles.
    pub(super) fn axes(&mut self, area: Area, x: Axis, y: Axis) {
        self.y_axis(area, y);
        for tick in x.scale.ticks(x.ticks) {
            let Some(place) = x.scale.at(tick) else { continue };
            let text = (x.text)(tick);
            self.line("grid", (place, area.top), (place, area.bottom));
            self.text("tick mid", (place, area.bottom + 17.0), &text);
        }
        self.line("axis", (area.left, area.bottom), (area.right, area.bottom));
        let middle = (area.left + area.right) / 2.0;
        self.text("title mid", (middle, area.bottom + 37.0), x.title);
    }

    /// Draws only the vertical axis.
    pub(super) fn y_axis(&mut self, area: Area, y: Axis) {
        for tick in y.scale.ticks(y.ticks) {
            let Some(place) = y.scale.at(tick) else { continue };
            self.line("grid", (area.left, place), (area.right, place));
            self.text("tick end", (area.left - 7.0, place + 4.0), &(y.text)(tick));
        }
        self.text("title", (8.0, area.top - 10.0), y.title);
    }

    pub(super) fn line(&mut self, class: &str, from: (f64, f64), to: (f64, f64)) {
        let _ = writeln!(
            self.out,
            "<path class=\"{class}\" d=\"M{:.1} {:.1}L{:.1} {:.1}\"/>",
            from.0, from.1, to.0, to.1
        );
    }

    /// Draws an SVG path. All numbers in `d` must be finite.
    pub(super) fn path(&mut self, class: &str, d: &str) {
        let _ = writeln!(self.out, "<path class=\"{class}\" d=\"{d}\"/>");
    }

    /// Draws straight lines through these points; nothing if there are fewer than two.
    pub(super) fn lines(&mut self, class: &str, points: &[(f64, f64)]) {
        if points.len() > 1 {
            let points: Vec<String> = points.iter().map(|(x, y)| format!("{x:.1} {y:.1}")).collect();
            self.path(class, &format!("M{}", points.join("L")));
        }
    }

    /// Draws the best value so far: a step line through these points, extended to `right`. Labels avoid the line.
    pub(super) fn steps(&mut self, points: &[(f64, f64)], right: f64) {
        let Some((&first, rest)) = points.split_first() else {
            return;
        };
        let mut d = format!("M{:.1} {:.1}", first.0, first.1);
        let mut last = first;
        for &(x, y) in rest {
            self.keep_clear(last, (x, last.1), 2.0);
            self.keep_clear((x, last.1), (x, y), 2.0);
            let _ = write!(d, "H{x:.1}V{y:.1}");
            last = (x, y);
        }
        self.keep_clear(last, (right, last.1), 2.0);
        let _ = write!(d, "H{right:.1}");
        self.path("best", &d);
    }

    /// Draws a dot with a tooltip.
    pub(super) fn dot(&mut self, class: &str, at: (f64, f64), radius: f64, title: &str) {
        let title = escape(title);
        let _ = writeln!(
            self.out,
            "<circle class=\"{class}\" cx=\"{:.1}\" cy=\"{:.1}\" r=\"{radius}\"><title>{title}</title></circle>",
            at.0, at.1
        );
    }

    /// Draws a diamond with a tooltip.
    pub(super) fn diamond(&mut self, class: &str, at: (f64, f64), radius: f64, title: &str) {
        let (title, (x, y)) = (escape(title), at);
        let _ = writeln!(
            self.out,
            "<path class=\"{class}\" d=\"M{x:.1} {:.1}L{:.1} {y:.1}L{x:.1} {:.1}L{:.1} {y:.1}Z\"><title>{title}</title></path>",
            y - radius,
            x + radius,
            y + radius,
            x - radius
        );
    }

    /// Draws a rectangle with a tooltip.
    pub(super) fn bar(&mut self, class: &str, area: Area, title: &str) {
        let title = escape(title);
        let (width, height) = (
            (area.right - area.left).max(0.0),
            (area.bottom - area.top).max(0.0),
        );
        let _ = writeln!(
            self.out,
            "<rect class=\"{class}\" x=\"{:.1}\" y=\"{:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"><title>{title}</title></rect>",
            area.left, area.top
        );
    }

    /// Draws a string with its anchor at a point.
    pub(super) fn text(&mut self, class: &str, at: (f64, f64), text: &str) {
        let text = escape(text);
        let _ = writeln!(
            self.out,
            "<text class=\"{class}\" x=\"{:.1}\" y=\"{:.1}\">{text}</text>",
            at.0, at.1
        );
    }

    /// Draws a slanted string that ends at a point.
    pub(super) fn slanted(&mut self, at: (f64, f64), text: &str) {
        let text = escape(text);
        let _ = writeln!(
            self.out,
            "<text class=\"tick end\" transform=\"translate({:.1} {:.1}) rotate(-40)\">{text}</text>",
            at.0, at.1
        );
    }

    /// Keeps labels at least `padding` away from a straight line, or from a point if both ends are the same.
    pub(super) fn keep_clear(&mut self, from: (f64, f64), to: (f64, f64), padding: f64) {
        self.taken.push(Area {
            left: from.0.min(to.0) - padding,
            right: from.0.max(to.0) + padding,
            top: from.1.min(to.1) - padding,
            bottom: from.1.max(to.1) + padding,
        });
    }

    pub(super) fn ring(&mut self, class: &str, at: (f64, f64), radius: f64) {
        let _ = writeln!(
            self.out,
            "<circle class=\"{class}\" cx=\"{:.1}\" cy=\"{:.1}\" r=\"{radius}\"/>",
            at.0, at.1
        );
    }

    /// Labels the mark at `at`: beside it if there is room, otherwise farther away with a line to the mark.
    /// The label is left out if there is no room within the area. `sides` are tried in order.
    pub(super) fn label(&mut self, class: &str, sides: &[Side], within: Area, at: (f64, f64), text: &str) {
        let width = 7.7 * text.chars().count() as f64;
        let place = |side: Side, rise: f64| {
            // A label above or below the mark may be closer to it horizontally.
            let aside = if rise == 0.0 { 10.0 } else { 5.0 };
            let left = match side {
                Side::Right => at.0 + aside,
                Side::Left => at.0 - aside - width,
                Side::Middle => at.0 - width / 2.0,
            };
            Area {
                left,
                right: left + width,
                top: at.1 + rise - 8.0,
                bottom: at.1 + rise + 8.0,
            }
        };
        let rises = [
            0.0, -16.0, 16.0, -32.0, 32.0, -48.0, 48.0, -66.0, 66.0, -90.0, 90.0, 120.0, 150.0, 180.0,
        ];
        let free = |area: &Area| {
            within.left <= area.left
                && area.right <= within.right
                && within.top <= area.top
                && area.bottom <= within.bottom
                && !self.taken.iter().any(|taken| overlap(taken, area))
        };
        let places = rises
            .iter()
            .flat_map(|&rise| sides.iter().map(move |&side| (side, rise)));
        let mut free_places = places.filter(|&(side, rise)| free(&place(side, rise)));
        let Some((side, rise)) = free_places.next() else {
            return;
        };
        let area = place(side, rise);
        self.taken.push(area);
        if rise.abs() > 20.0 {
            let end = if rise < 0.0 { area.bottom } else { area.top };
            self.line("leader", at, (at.0.clamp(area.left, area.right), end));
        }
        let (anchor, x) = match side {
            Side::Right => ("", area.left),
            Side::Left => (" end", area.right),
            Side::Middle => (" mid", at.0),
        };
        self.text(&format!("label {class}{anchor}"), (x, area.bottom - 4.0), text);
    }

    /// Returns the finished SVG element.
    pub(super) fn finish(mut self) -> String {
        self.out.push_str("</svg>\n");
        self.out
    }
}

fn overlap(a: &Area, b: &Area) -> bool {
    a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom
}

/// A section with a heading and a [`chart`].
pub(super) fn figure(heading: &str, legend: &[(&str, Mark, &str)], drawing: &str, caption: &str) -> String {
    section(heading, &chart(legend, drawing, caption))
}

pub(super) fn section(heading: &str, content: &str) -> String {
    format!("<section><h2>{heading}</h2>\n{content}</section>\n")
}

/// A legend of (class, shape, text), a plot that scrolls if it is too wide, and a caption.
pub(crate) fn chart(legend: &[(&str, Mark, &str)], drawing: &str, caption: &str) -> String {
    let entry = |(class, mark, words): &(&str, Mark, &str)| {
        let shape = match mark {
            Mark::Dot => format!("<circle class=\"{class}\" cx=\"10\" cy=\"7\" r=\"4.5\"/>"),
            Mark::Diamond => format!("<path class=\"{class}\" d=\"M10 1L16 7L10 13L4 7Z\"/>"),
            Mark::Line => format!("<path class=\"{class}\" d=\"M1 7L19 7\"/>"),
            Mark::Upright => format!("<path class=\"{class}\" d=\"M10 1L10 13\"/>"),
            Mark::Square => format!("<rect class=\"{class}\" x=\"4\" y=\"1\" width=\"12\" height=\"12\"/>"),
        };
        format!(
            "<li><svg viewBox=\"0 0 20 14\" aria-hidden=\"true\">{shape}</svg>{}</li>",
            escape(words)
        )
    };
    let entries: String = legend.iter().map(entry).collect();
    let legend = if entries.is_empty() {
        entries
    } else {
        format!("<ul class=\"legend\">{entries}</ul>\n")
    };
    format!(
        "{legend}<div class=\"drawing\" role=\"group\" aria-label=\"Plot\" tabindex=\"0\">\n{drawing}</div>\n<p class=\"quiet\">{caption}</p>"
    )
}

/// A section that says why it has no plot.
pub(super) fn nothing(heading: &str, why: &str) -> String {
    section(heading, &format!("<p class=\"quiet\">{why}</p>"))
}

/// Shape of a mark in a legend.
#[derive(Clone, Copy)]
pub(crate) enum Mark {
    Dot,
    Diamond,
    Line,
    Upright,
    Square,
}
