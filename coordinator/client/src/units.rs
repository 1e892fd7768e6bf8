//! Parses and formats times, sizes and shares.

use bytesize::{ByteSize, Unit};
use imgcalc_planning::time_budget::{TimeBudget, number_and_unit};
use imgcalc_shared::dataset::SIDE_MAX;
use imgcalc_shared::format::Size;
use std::time::{Duration, UNIX_EPOCH};

/// Stands for a number that is not finite.
pub const NONE: &str = "–";

/// Parses a size, for example `300B` or `1.5KiB`, and returns bytes. Fractions are allowed, because a mean image size need
/// not be a whole number.
pub fn parse_bytes(text: &str) -> Result<f64, String> {
    let unit = |unit: &str| {
        if unit.is_empty() {
            Ok(Unit::Byte)
        } else {
            unit.parse()
        }
    };
    match number_and_unit(text).map(|(number, name)| (number, unit(name))) {
        Some((number, Ok(unit))) => Ok(number * unit),
        _ => Err(format!(
            "{text:?} is not a size; use a value such as 300B, 2KiB or 1.5MB"
        )),
    }
}

/// Parses an energy value, for example `300uJ` or `2mJ`, and returns µJ.
pub fn parse_energy(text: &str) -> Result<f64, String> {
    let scale = |unit: &str| match unit {
        "uJ" | "µJ" => Some(1.0),
        "mJ" => Some(1e3),
        "J" => Some(1e6),
        _ => None,
    };
    let energy = number_and_unit(text).and_then(|(number, unit)| Some(number * scale(unit)?));
    energy.ok_or_else(|| format!("{text:?} is not an energy value; use a value such as 300uJ or 2mJ"))
}

/// Parses a share, written as `0.85` or `85%`.
pub fn parse_share(text: &str) -> Result<f64, String> {
    match number_and_unit(text) {
        Some((share, "")) if share <= 1.0 => Ok(share),
        Some((percent, "%")) if percent <= 100.0 => Ok(percent / 100.0),
        _ => Err(format!(
            "{text:?} is not a share from 0 to 1; use a value such as 0.005 or 0.5%"
        )),
    }
}

/// Parses the size of an image in pixels, `HEIGHTxWIDTH` or one number for both.
pub fn parse_size(text: &str) -> Result<Size, String> {
    let (height, width) = text.split_once('x').unwrap_or((text, text));
    let side = |text: &str| text.parse().ok().filter(|side| (1..=SIDE_MAX).contains(side));
    match (side(height), side(width)) {
        (Some(height), Some(width)) => Ok(Size { height, width }),
        _ => Err(format!(
            "{text:?} is not a size; write HEIGHTxWIDTH with sides of 1 to {SIDE_MAX} pixels, for example 256x256"
        )),
    }
}

/// Parses a time budget. A number without a unit is in µs.
pub fn parse_time(text: &str) -> Result<TimeBudget, String> {
    match number_and_unit(text) {
        Some((us, "")) => format!("{us}us").parse(),
        _ => text.parse(),
    }
}

/// Formats a time in µs.
pub fn time(us: f64) -> String {
    let (value, decimals, unit) = match us {
        us if !us.is_finite() => return NONE.to_string(),
        0.0 => (0.0, 0, "s"),
        us if us < 10.0 => (us, 2, "µs"),
        us if us < 1e3 => (us, 1, "µs"),
        us if us < 1e6 => (us / 1e3, 2, "ms"),
        us if us < 90e6 => (us / 1e6, 0, "s"),
        us if us < 5400e6 => (us / 60e6, 0, "min"),
        us => (us / 3600e6, 1, "h"),
    };
    format!("{value:.decimals$} {unit}")
}

/// Formats a measured time. A question mark indicates that other work probably interfered with the measurement.
pub fn measured(us: f64, doubtful: bool) -> String {
    let mark = if doubtful { "?" } else { "" };
    time(us) + mark
}

/// Formats an energy that is given in µJ.
pub fn energy(uj: f64) -> String {
    match uj {
        uj if uj < 1e3 => format!("{uj:.1} µJ"),
        uj if uj < 1e6 => format!("{:.2} mJ", uj / 1e3),
        uj => format!("{:.2} J", uj / 1e6),
    }
}

/// Formats a time in seconds.
pub fn duration(seconds: f64) -> String {
    time(seconds * 1e6)
}

/// Formats a number of bytes, which may be a mean.
pub fn bytes(bytes: f64) -> String {
    if bytes.is_finite() {
        ByteSize(bytes.round() as u64).to_string()
    } else {
        NONE.to_string()
    }
}

/// Formats a time budget in µs, followed by what the user wrote if that was a multiple of a measured time.
pub fn budget(us: f64, written: Option<TimeBudget>) -> String {
    match written.filter(|written| written.is_relative()) {
        Some(written) => format!("{} ({written})", time(us)),
        None => time(us),
    }
}

/// Formats an estimate of the time left, given in seconds. Fractions of a second are rounded up.
pub fn time_left(seconds: f64) -> String {
    duration(seconds.max(1.0))
}

/// Formats a large integer with few digits, for example `1.23 M`.
pub fn count(value: u64) -> String {
    match value as f64 {
        value if value < 1e4 => format!("{value:.0}"),
        value if value < 1e6 => format!("{:.1} k", value / 1e3),
        value if value < 1e9 => format!("{:.2} M", value / 1e6),
        value => format!("{:.2} G", value / 1e9),
    }
}

/// Formats an integer with commas.
pub fn grouped(value: u64) -> String {
    let digits = value.to_string();
    let mut out = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats a share as a percentage, or a dash for `None`.
pub fn percent(share: Option<f64>) -> String {
    share
        .filter(|share| share.is_finite())
        .map_or("-".into(), |share| format!("{:.1} %", 100.0 * share))
}

/// Formats a share that the user has set as a percentage, with all its digits.
pub fn limit(share: f64) -> String {
    format!("{} %", (1e9 * share).round() / 1e7)
}

/// Formats an interval of shares as percentages.
pub fn interval(low: Option<f64>, high: Option<f64>) -> String {
    match (low, high) {
        (Some(low), Some(high)) if low.is_finite() && high.is_finite() => {
            format!("{:.1}–{:.1} %", low * 100.0, high * 100.0)
        }
        _ => NONE.to_string(),
    }
}

/// Formats a time in milliseconds since 1970.
pub fn date(at_ms: u64) -> String {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(at_ms)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_shares_have_units() {
        assert_eq!(parse_bytes("2KiB"), Ok(2048.0));
        assert_eq!(parse_bytes("1.5 kB"), Ok(1500.0));
        assert_eq!(parse_bytes("123.25"), Ok(123.25));
        assert_eq!(parse_share("85%"), Ok(0.85));
        assert_eq!(["300uJ", "0.5 mJ"].map(parse_energy), [Ok(300.0), Ok(500.0)]);
        assert!(parse_energy("300").is_err());
        assert_eq!(
            parse_size("32x64"),
            Ok(Size {
                height: 32,
                width: 64
            })
        );
        for bad in ["", "0", "x", "32x", "4097", "-1", "1x2x3"] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
        assert!(parse_share("1.2").is_err() && parse_bytes("2 miles").is_err());
    }

    #[test]
    fn values_are_shown_in_a_suitable_unit() {
        assert_eq!(
            [0.5, 45.6, 1234.0, 42e6, 720e6].map(time),
            ["0.50 µs", "45.6 µs", "1.23 ms", "42 s", "12 min"]
        );
        assert_eq!(
            [measured(45.6, false), measured(45.6, true)],
            ["45.6 µs", "45.6 µs?"]
        );
        let budgets = ["156us", "0.5x jpeg"].map(|written| budget(156.0, Some(written.parse().unwrap())));
        assert_eq!(budgets, ["156.0 µs", "156.0 µs (0.5x jpeg)"]);
        assert_eq!(
            [45.67, 1234.0, 2.5e6].map(energy),
            ["45.7 µJ", "1.23 mJ", "2.50 J"]
        );
        assert_eq!([12.4, 7320.0].map(duration), ["12 s", "2.0 h"]);
        assert_eq!([0.92033, 12.4].map(time_left), ["1 s", "12 s"]);
        assert_eq!(
            [0, 9_999, 12_345, 3_456_789].map(count),
            ["0", "9999", "12.3 k", "3.46 M"]
        );
    }
}
