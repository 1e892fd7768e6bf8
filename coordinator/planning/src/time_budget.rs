//! Budgets for inference time: a time, or a multiple of a time that the build itself measures.
//!
//! A multiple means the same on every machine. It becomes a time once the profile is complete, so the plan
//! stays a pure function of the results.

use crate::amount::{self, Doubt, split_number};
use serde::{Deserialize, Serialize};

/// The longest inference time that a user allows, per image.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "String")]
pub enum TimeBudget {
    /// A time in µs.
    Micros(f64),
    /// A multiple of a measured time.
    Times(f64, Reference),
}

/// A measured time that a budget can refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reference {
    /// The user's JPEG files with the spec's net, or without any, the fastest full-size JPEG files.
    Jpeg,
    /// The fastest format in the space, with the spec's net.
    Fastest,
}

/// The measured times of all references in µs; `None` if nothing was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct References {
    pub jpeg_us: Option<f64>,
    pub fastest_us: Option<f64>,
}

const EXAMPLES: &str = "use a value such as 200us, 0.5ms, 1000fps, \"0.5x jpeg\" (half the time of JPEG) or \"2x fastest\" \
                        (twice the time of the fastest format)";

/// The names of each unit of time in lower case, and what makes µs of a number in it.
type Unit = (&'static [&'static str], fn(f64) -> f64);
const UNITS: [Unit; 4] = [
    (&["ns", "nsec", "nanosecond", "nanoseconds"], |ns| ns / 1e3),
    (
        &["us", "µs", "\u{3bc}s", "usec", "microsecond", "microseconds"],
        |us| us,
    ),
    (&["ms", "msec", "millisecond", "milliseconds"], |ms| ms * 1e3),
    (SECOND, |seconds| seconds * 1e6),
];
const SECOND: &[&str] = &["s", "sec", "secs", "second", "seconds"];
const IMAGE: &[&str] = &["image", "images", "img", "imgs", "im", "frame", "frames"];

/// A budget in a spec.
#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "expected a time; use a value such as \"200us\", \"0.5ms\", \"0.5x jpeg\" or \"2x fastest\""
)]
enum Written {
    Number(f64),
    Text(String),
}

/// Splits a string into a non-negative number, if it starts with one, and the unit after it.
pub fn number_and_unit(text: &str) -> Option<(f64, &str)> {
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, unit) = text.split_at(digits.unwrap_or(text.len()));
    Some((number.parse().ok()?, unit.trim_start()))
}

impl Reference {
    const ALL: [Reference; 2] = [Reference::Jpeg, Reference::Fastest];

    fn name(self) -> &'static str {
        match self {
            Reference::Jpeg => "jpeg",
            Reference::Fastest => "fastest",
        }
    }

    fn named(name: &str) -> Option<Reference> {
        Reference::ALL
            .into_iter()
            .find(|reference| reference.name().eq_ignore_ascii_case(name))
    }
}

impl References {
    /// Picks the references from the measured times (in µs) of formats and of full-size JPEG files.
    pub fn among(formats: impl Iterator<Item = f64>, jpegs: impl Iterator<Item = f64>) -> References {
        References {
            jpeg_us: jpegs.min_by(f64::total_cmp),
            fastest_us: formats.min_by(f64::total_cmp),
        }
    }

    fn of(&self, reference: Reference) -> Option<f64> {
        match reference {
            Reference::Jpeg => self.jpeg_us,
            Reference::Fastest => self.fastest_us,
        }
    }
}

impl TimeBudget {
    /// The budget in µs; `None` if its reference was not measured.
    pub fn us(self, references: &References) -> Option<f64> {
        match self {
            TimeBudget::Micros(us) => Some(us),
            TimeBudget::Times(factor, reference) => Some(factor * references.of(reference)?),
        }
    }

    pub fn is_relative(self) -> bool {
        matches!(self, TimeBudget::Times(..))
    }

    /// Whether it needs a JPEG baseline.
    pub fn needs_jpeg(self) -> bool {
        matches!(self, TimeBudget::Times(_, Reference::Jpeg))
    }

    /// The budget, with its time in µs if it is a multiple, for example `0.5x jpeg (156.3 µs)`.
    pub fn with_us(self, us: f64) -> String {
        match self {
            TimeBudget::Micros(_) => self.to_string(),
            TimeBudget::Times(..) => format!("{self} ({us:.1} µs)"),
        }
    }
}

/// The two sides of a unit such as `images/s` or `ms per image`.
fn ratio(unit: &str) -> Option<(&str, &str)> {
    let (above, below) = ["/", "per ", " a ", " an "]
        .iter()
        .find_map(|word| unit.split_once(word))?;
    Some((above.trim(), below.trim()))
}

/// Whether a unit in lower case is one of images a second.
fn is_rate(unit: &str) -> bool {
    let is_ratio = |(above, below): (&str, &str)| IMAGE.contains(&above) && SECOND.contains(&below);
    ["fps", "hz"].contains(&unit) || ratio(unit).is_some_and(is_ratio)
}

impl std::str::FromStr for TimeBudget {
    type Err = String;

    fn from_str(text: &str) -> Result<TimeBudget, String> {
        let text = &*amount::with_plain_spaces(text);
        if let Some(reference) = Reference::named(text) {
            return Ok(TimeBudget::Times(1.0, reference));
        }
        let unknown = || format!("{text:?} is not a time; {EXAMPLES}");
        let (number, unit) = split_number(text);
        let unit = &*unit.to_lowercase();
        let value = |power: u8| amount::value(text, number, power, Doubt::IfRound)?.ok_or_else(unknown);
        let reference = Reference::named(unit.strip_prefix(['x', '×']).unwrap_or(unit).trim_start());
        let per_image = ratio(unit).filter(|(_, below)| IMAGE.contains(below));
        let time_unit = per_image.map_or(unit, |(above, _)| above);
        let (power, rate_unit) = unit
            .strip_prefix('k')
            .map_or((0, unit), |unit| (3, unit.trim_start()));
        let budget = if let Some(reference) = reference {
            // Nobody means thousands here, so a point is always a decimal one.
            TimeBudget::Times(number.parse::<f64>().or_else(|_| value(0))?, reference)
        } else if let Some((_, to_us)) = UNITS.iter().find(|(names, _)| names.contains(&time_unit)) {
            TimeBudget::Micros(to_us(value(0)?))
        } else if is_rate(rate_unit) {
            TimeBudget::Micros(1e6 / value(power)?)
        } else if unit.is_empty() {
            return Err(without_unit(value(0)?));
        } else {
            return Err(unknown());
        };
        let (TimeBudget::Micros(number) | TimeBudget::Times(number, _)) = budget;
        if !number.is_finite() || number <= 0.0 {
            return Err(format!("{text}: a time budget must be above 0"));
        }
        Ok(budget)
    }
}

fn without_unit(number: f64) -> String {
    format!("{number} has no unit; {EXAMPLES}")
}

impl TryFrom<Written> for TimeBudget {
    type Error = String;

    fn try_from(written: Written) -> Result<TimeBudget, String> {
        match written {
            Written::Number(number) => Err(without_unit(number)),
            Written::Text(text) => text.parse(),
        }
    }
}

impl From<TimeBudget> for String {
    fn from(budget: TimeBudget) -> String {
        budget.to_string()
    }
}

impl std::fmt::Display for TimeBudget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            TimeBudget::Micros(us) => write!(f, "{us}us"),
            TimeBudget::Times(factor, reference) => write!(f, "{factor}x {}", reference.name()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEASURED: References = References {
        jpeg_us: Some(300.0),
        fastest_us: Some(8.0),
    };

    #[test]
    fn a_budget_is_a_time_or_a_multiple_of_a_measured_one() {
        for (text, us, written) in [
            ("200us", 200.0, "200us"),
            ("0.5ms", 500.0, "500us"),
            (" 7 µs ", 7.0, "7us"),
            ("250 ns", 0.25, "0.25us"),
            ("1s", 1e6, "1000000us"),
            ("0.5x jpeg", 150.0, "0.5x jpeg"),
            ("0.5x JPEG", 150.0, "0.5x jpeg"),
            ("0.5jpeg", 150.0, "0.5x jpeg"),
            ("0.5 × jpeg", 150.0, "0.5x jpeg"),
            ("jpeg", 300.0, "1x jpeg"),
            ("2xfastest", 16.0, "2x fastest"),
            ("0,5x jpeg", 150.0, "0.5x jpeg"),
            ("1.500x jpeg", 450.0, "1.5x jpeg"),
            ("200\u{a0}µs", 200.0, "200us"),
            ("1\u{2009}500\u{202f}\u{3bc}s", 1500.0, "1500us"),
            ("1,500 microseconds", 1500.0, "1500us"),
            ("156.250us", 156.25, "156.25us"),
            ("2 MS/image", 2000.0, "2000us"),
            ("2 ms per frame", 2000.0, "2000us"),
            ("1000fps", 1000.0, "1000us"),
            ("5,000 FPS", 200.0, "200us"),
            ("1000 images/s", 1000.0, "1000us"),
            ("250 images per second", 4000.0, "4000us"),
            ("250 frames a second", 4000.0, "4000us"),
            ("2k img/sec", 500.0, "500us"),
            ("50 Hz", 20_000.0, "20000us"),
        ] {
            let budget: TimeBudget = text.parse().unwrap();
            assert_eq!(budget.us(&MEASURED), Some(us), "{text}");
            assert_eq!(budget.to_string(), written);
            let json = serde_json::to_string(&budget).unwrap();
            assert_eq!(serde_json::from_str::<TimeBudget>(&json).unwrap(), budget);
        }
        assert_eq!(
            "2x jpeg"
                .parse::<TimeBudget>()
                .unwrap()
                .us(&References::default()),
            None
        );
    }

    #[test]
    fn an_ambiguous_time_is_refused_with_both_ways_to_write_it() {
        for (text, one, other) in [
            ("1.000 fps", "1 fps", "1000 fps"),
            ("1.500 µs", "1.5 µs", "1500 µs"),
            ("1,5 ms", "1.5 ms", "15 ms"),
        ] {
            let why = text.parse::<TimeBudget>().unwrap_err();
            assert!(why.contains(&format!("write {one:?} or {other:?}")), "{why}");
        }
    }

    #[test]
    fn other_strings_and_numbers_are_refused() {
        for text in [
            "",
            "us",
            "-1us",
            "1 parsec",
            "1e5us",
            "..us",
            "x jpeg",
            "2x",
            "2x png",
            "jpeg/2",
            "50% jpeg",
            "5m",
            "1000 images",
            "60 images/min",
            "2 ms/batch",
        ] {
            let error = text.parse::<TimeBudget>().unwrap_err();
            assert!(
                error.contains("is not a time; use a value such as 200us"),
                "{error}"
            );
        }
        for text in ["0us", "0fps", "0x jpeg", "0.0x fastest"] {
            let error = text.parse::<TimeBudget>().unwrap_err();
            assert!(error.contains("above 0"), "{error}");
        }
        for refused in [
            "200".parse::<TimeBudget>().unwrap_err(),
            serde_json::from_str::<TimeBudget>("200").unwrap_err().to_string(),
        ] {
            assert!(
                refused.contains("200 has no unit; use a value such as 200us"),
                "{refused}"
            );
        }
        for json in ["-1", "0", "[1]", "true", "\"soon\""] {
            assert!(serde_json::from_str::<TimeBudget>(json).is_err(), "{json}");
        }
    }
}
