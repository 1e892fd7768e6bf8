//! Formats numbers with units, and escapes external text for the page. Numbers that are not finite become a dash.

use imgcalc_client::units::NONE;
pub(crate) use imgcalc_client::units::{bytes, duration, grouped as count, interval, time};

/// Escapes text for an element or a quoted attribute. Line breaks and tabs become spaces. Other control
/// characters, which XML forbids, become U+FFFD.
pub(super) fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            '\n' | '\t' => out.push(' '),
            c if c.is_control() || matches!(c, '\u{FFFE}' | '\u{FFFF}') => out.push('\u{FFFD}'),
            c => out.push(c),
        }
    }
    out
}

/// Formats a share as a percentage with one decimal place.
pub(super) fn percent(share: f64) -> String {
    if share.is_finite() {
        format!("{:.1} %", share * 100.0)
    } else {
        NONE.to_string()
    }
}

/// Formats a ratio, for example `12.3×`.
pub(super) fn ratio(times: f64) -> String {
    if times.is_finite() {
        format!("{}×", significant(times))
    } else {
        NONE.to_string()
    }
}

/// Formats a number without a unit: up to three significant digits below 100, otherwise an integer with commas.
pub(super) fn number(value: f64) -> String {
    if !value.is_finite() {
        NONE.to_string()
    } else if value >= 100.0 {
        count(value.round() as u64)
    } else {
        trimmed(&significant(value))
    }
}

/// Removes trailing zeros, which only tables need: `20.0 µs` becomes `20 µs`.
pub(super) fn trimmed(text: &str) -> String {
    let (digits, unit) = text.split_once(' ').unwrap_or((text, ""));
    let digits = match digits.contains('.') {
        true => digits.trim_end_matches('0').trim_end_matches('.'),
        false => digits,
    };
    if unit.is_empty() {
        digits.to_string()
    } else {
        format!("{digits} {unit}")
    }
}

/// About three significant digits, without an exponent.
fn significant(value: f64) -> String {
    let decimals = match value.abs() {
        v if v >= 99.95 => 0,
        v if v >= 9.995 => 1,
        v if v >= 0.01 || v == 0.0 => 2,
        _ => 4,
    };
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_few_digits_and_a_suitable_unit() {
        assert_eq!(
            [0.0, 299.6, 1536.0, 1_234_567.0].map(bytes),
            ["0 B", "300 B", "1.5 KiB", "1.2 MiB"]
        );
        assert_eq!(trimmed(&bytes(2048.0)), "2 KiB");
        assert_eq!(trimmed(&time(20.0)), "20 µs");
        assert_eq!(trimmed("100 µs"), "100 µs");
        assert_eq!(percent(0.9126), "91.3 %");
        assert_eq!(count(3_744), "3,744");
        assert_eq!(number(1e4), "10,000");
        assert_eq!(ratio(12.34), "12.3×");
    }

    #[test]
    fn values_that_are_not_finite_become_a_dash() {
        for bad in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
            let texts = [time(bad), bytes(bad), percent(bad), ratio(bad), number(bad)];
            assert_eq!(texts, [NONE; 5]);
        }
        assert_eq!(interval(Some(0.5), Some(f64::NAN)), NONE);
    }

    #[test]
    fn external_text_is_escaped() {
        assert_eq!(
            escape("<a b='c'>\"&\u{1}"),
            "&lt;a b=&#39;c&#39;&gt;&quot;&amp;\u{FFFD}"
        );
    }
}
