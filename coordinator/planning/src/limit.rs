//! The values that describe a build's budget. [`crate::budget`] has its rules.

use crate::amount::{self, Doubt, split_number};
use serde::{Deserialize, Serialize};
use std::fmt;

const EXAMPLES: &str = "give worker time, such as 30min or 400h, or money, such as 50USD";
/// The largest budget, in seconds or in money.
const AMOUNT_MAX: f64 = 1e12;
/// The names of each unit of time, and its seconds.
const UNITS: [(&[&str], f64); 5] = [
    (&["s", "sec", "secs", "second", "seconds"], 1.0),
    (&["m", "min", "mins", "minute", "minutes"], 60.0),
    (&["h", "hr", "hrs", "hour", "hours"], 3600.0),
    (&["d", "day", "days"], 86_400.0),
    (&["w", "wk", "wks", "week", "weeks"], 604_800.0),
];
/// What may stand before a unit of time, as in `GPU-hours`. Cores and nodes may not, because a worker has another number of those.
const WORKERS: [&str; 2] = ["gpu", "worker"];
/// The codes of currencies, each with its names in lower case.
const CURRENCIES: [(&str, &[&str]); 3] = [
    ("USD", &["usd", "$", "us$", "dollar", "dollars", "us dollars"]),
    ("EUR", &["eur", "€", "euro", "euros"]),
    ("GBP", &["gbp", "£", "pound", "pounds"]),
];
/// What may follow a number of money, and its power of ten.
const SCALES: [(&str, u8); 7] = [
    ("", 0),
    ("k", 3),
    ("K", 3),
    ("thousand", 3),
    ("M", 6),
    ("million", 6),
    ("m", 6),
];
/// These look like the code of a currency, but someone who writes them means something else.
const NO_CURRENCIES: [&str; 8] = ["CPU", "GPU", "TPU", "MIB", "GIB", "TIB", "MOS", "YRS"];

/// The most that a build may spend.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "String")]
pub struct Limit {
    /// Worker seconds, or money.
    pub amount: f64,
    /// Three capital letters; `None` for worker time. It is only a label, and prices are never converted.
    currency: Option<[u8; 3]>,
}

/// The first budget of a build, or a raise. The leader fills it in, and it never changes afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    /// For the whole build, including what it has spent.
    pub limit: Limit,
    /// The worker seconds that were then left. With money, 0 until a price is known.
    pub seconds: f64,
    /// The order of the last result before it.
    pub after: u64,
    /// What a second of work was expected to take from the limit.
    pub cost_of_second: f64,
    /// Whether it repeats a confirmation that had ended.
    pub is_new_look: bool,
}

/// The leader's decision that the budget pays for no more of some work.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cutoff {
    pub scope: CutScope,
    /// The order of the last result that this work still uses.
    pub after: u64,
    /// The worker seconds that were then left.
    pub seconds_left: f64,
    /// With [`CutScope::Everything`], the least budget that would do, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub least: Option<Limit>,
}

/// What a cutoff ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CutScope {
    /// The searches before the confirmation.
    Searches,
    /// Those, and the confirmation's choice of finalists. Only their test remains.
    Choices,
    /// The build, which is refused until its budget is raised.
    Everything,
}

/// A budget in a spec.
#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "expected worker time, such as \"30min\" or \"400h\", or money, such as \"50USD\""
)]
enum Written {
    Number(f64),
    Text(String),
}

impl Limit {
    pub fn of_seconds(seconds: f64) -> Limit {
        Limit {
            amount: seconds,
            currency: None,
        }
    }

    pub fn is_money(self) -> bool {
        self.currency.is_some()
    }

    pub fn has_unit_of(self, other: Limit) -> bool {
        self.currency == other.currency
    }

    /// Another amount in the same unit.
    pub fn with_amount(self, amount: f64) -> Limit {
        Limit { amount, ..self }
    }

    /// Rounded up to a number that a user would type.
    pub fn rounded_up(self) -> Limit {
        let amount = self.amount.min(AMOUNT_MAX / 2.0);
        let step = match amount {
            _ if self.is_money() => return self.with_amount((amount * 100.0).ceil().max(1.0) / 100.0),
            ..600.0 => 1.0,
            ..36_000.0 => 60.0,
            _ => 3600.0,
        };
        self.with_amount((amount / step).ceil().max(1.0) * step)
    }
}

impl From<Limit> for Grant {
    fn from(limit: Limit) -> Grant {
        Grant {
            limit,
            seconds: if limit.is_money() { 0.0 } else { limit.amount },
            after: 0,
            cost_of_second: 1.0,
            is_new_look: false,
        }
    }
}

/// Reads hours, minutes and seconds with colons between them, as for Slurm.
fn clock(text: &str) -> Result<Option<f64>, String> {
    let parts: Result<Vec<u32>, _> = text.split(':').map(str::parse).collect();
    match parts.unwrap_or_default()[..] {
        [hours, minutes @ ..60, seconds @ ..60] => Ok(Some(
            f64::from(hours) * 3600.0 + f64::from(minutes * 60 + seconds),
        )),
        [first, second @ ..60] => {
            let readings = [format!("{first}h{second}min"), format!("{first}min{second}s")];
            Err(amount::ambiguous(text, readings))
        }
        _ => Ok(None),
    }
}

/// The seconds in a unit such as `min` or `gpu-hours`, which is in lower case.
fn unit_seconds(unit: &str) -> Option<f64> {
    let after_worker = WORKERS.iter().find_map(|worker| unit.strip_prefix(worker));
    let name = match after_worker {
        // `8 GPUs` is no time.
        Some("s") => return None,
        Some(name) => name.trim_start_matches([' ', '-', '–', '‑', '·', '_']),
        None => unit,
    };
    let (_, seconds) = UNITS.iter().find(|(names, _)| names.contains(&name))?;
    Some(*seconds)
}

fn starts_number(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

/// Reads numbers with units of time, as in `1h30m`, `1 hour and 30 minutes` or `2k GPU-hours`.
fn seconds(text: &str) -> Result<Option<f64>, String> {
    let mut sum = 0.0;
    let mut rest = text;
    loop {
        let (number, after) = split_number(rest);
        let (words, next) = after.split_at(after.find(starts_number).unwrap_or(after.len()));
        let words = words.to_lowercase();
        let unit = words.trim_end_matches(" and ").trim_end_matches([',', ' ']);
        // Without the space, `KHR` would be no currency.
        let (power, unit) = unit.strip_prefix("k ").map_or((0, unit), |unit| (3, unit));
        let Some(factor) = unit_seconds(unit) else {
            return Ok(None);
        };
        let Some(count) = amount::value(text, number, power, Doubt::IfRound)? else {
            return Ok(None);
        };
        sum += count * factor;
        if next.is_empty() {
            return Ok(Some(sum));
        }
        rest = next;
    }
}

fn currency(name: &str) -> Option<[u8; 3]> {
    let lower_case = name.to_lowercase();
    let known = CURRENCIES.iter().find(|(_, names)| names.contains(&&*lower_case));
    let code: [u8; 3] = known.map_or(name, |(code, _)| code).as_bytes().try_into().ok()?;
    (code.iter().all(u8::is_ascii_uppercase) && !NO_CURRENCIES.contains(&name)).then_some(code)
}

/// Reads a number with a currency before it, after it, or both.
fn money(text: &str) -> Result<Option<Limit>, String> {
    let (before, rest) = text.split_at(text.find(starts_number).unwrap_or(text.len()));
    let (number, after) = split_number(rest);
    let found = SCALES.into_iter().find_map(|(scale, power)| {
        let code = match (before.trim_end(), after.strip_prefix(scale)?.trim_start()) {
            ("", name) | (name, "") => currency(name)?,
            (one, other) => currency(one).filter(|&code| Some(code) == currency(other))?,
        };
        Some((scale, power, code))
    });
    let Some((scale, power, code)) = found else {
        return Ok(None);
    };
    let limit = amount::value(text, number, power, Doubt::Always)?.map(|amount| Limit {
        amount,
        currency: Some(code),
    });
    if let Some(millions) = limit.filter(|_| scale == "m") {
        let readings = [format!("{number}min"), millions.to_string()];
        return Err(amount::ambiguous(text, readings));
    }
    Ok(limit)
}

/// Money exactly as it is stored. With three decimals, it would be refused as ambiguous if a person wrote it.
fn stored_money(text: &str) -> Option<Limit> {
    let (number, code) = split_number(text);
    let limit = Limit {
        amount: number.parse().ok()?,
        currency: Some(currency(code)?),
    };
    (limit.to_string() == text && limit.amount > 0.0 && limit.amount <= AMOUNT_MAX).then_some(limit)
}

fn is_bare_number(text: &str) -> Result<bool, String> {
    let (number, unit) = split_number(text);
    Ok(unit.is_empty() && amount::value(text, number, 0, Doubt::IfRound)?.is_some())
}

impl std::str::FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Limit, String> {
        let text = &*amount::with_plain_spaces(text);
        let limit = match clock(text)?.or(seconds(text)?) {
            Some(seconds) => Some(Limit::of_seconds(seconds)),
            None => money(text)?,
        };
        match limit {
            Some(limit) if limit.amount > AMOUNT_MAX => Err(format!(
                "{text:?} is above {AMOUNT_MAX:e} seconds or units of money; leave the budget out to have no limit"
            )),
            Some(limit) if limit.amount > 0.0 => Ok(limit),
            Some(_) => Err(format!("{text:?} must be above 0; {EXAMPLES}")),
            None if text.parse::<f64>().is_ok() || is_bare_number(text)? => {
                Err(format!("{text} has no unit; {EXAMPLES}"))
            }
            None => Err(format!("{text:?} is not a budget; {EXAMPLES}")),
        }
    }
}

impl TryFrom<Written> for Limit {
    type Error = String;

    fn try_from(written: Written) -> Result<Limit, String> {
        match written {
            Written::Number(number) => number.to_string().parse(),
            Written::Text(text) => text.parse().or_else(|why| stored_money(&text).ok_or(why)),
        }
    }
}

impl From<Limit> for String {
    fn from(limit: Limit) -> String {
        limit.to_string()
    }
}

/// Exact, and one word for a shell.
impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let amount = self.amount;
        match self.currency {
            Some(code) => write!(f, "{amount}{}", String::from_utf8_lossy(&code)),
            None if amount % 3600.0 == 0.0 => write!(f, "{}h", amount / 3600.0),
            None if amount % 60.0 == 0.0 => write!(f, "{}min", amount / 60.0),
            None => write!(f, "{amount}s"),
        }
    }
}

/// The refusal of a raise whose unit differs from that of the present budget.
pub(crate) fn other_unit(id: &impl std::fmt::Display, present: Limit, raised: Limit) -> Option<String> {
    (!present.has_unit_of(raised)).then(|| {
        format!("budget = {raised}: build {id} has a budget of {present}; raise it in the same unit")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_time_or_money_and_is_written_as_it_is_read() {
        for (text, written) in [
            ("30min", "30min"),
            (" 1.5 h ", "90min"),
            ("1h 30m 0.5s", "5400.5s"),
            ("2 days", "48h"),
            ("30MIN", "30min"),
            ("$12.50", "12.5USD"),
            ("50 €", "50EUR"),
            ("50usd", "50USD"),
            ("CHF 7", "7CHF"),
            ("5m", "5min"),
            ("1h30m", "90min"),
            ("1 hour and 30 minutes", "90min"),
            ("1h, 30min", "90min"),
            ("08:30:00", "510min"),
            ("1.5 days", "36h"),
            ("1 week", "168h"),
            ("0,5 h", "30min"),
            ("1.125s", "1.125s"),
            ("0.500h", "30min"),
            ("1,000h", "1000h"),
            ("400 GPU-hours", "400h"),
            ("400 gpu hours", "400h"),
            ("400GPUh", "400h"),
            ("90\u{a0}worker\u{a0}minutes", "90min"),
            ("2k GPU-hours", "2000h"),
            ("$1,000", "1000USD"),
            ("1,000.50 USD", "1000.5USD"),
            ("1.000,50 €", "1000.5EUR"),
            ("1\u{202f}000,50\u{a0}€", "1000.5EUR"),
            ("10\u{2009}000 euros", "10000EUR"),
            ("1.000.000 JPY", "1000000JPY"),
            ("CHF 1'000", "1000CHF"),
            ("INR 1,00,000", "100000INR"),
            ("US$ 50", "50USD"),
            ("$50 USD", "50USD"),
            ("50 Dollars", "50USD"),
            ("$0.125", "0.125USD"),
            ("$2k", "2000USD"),
            ("1.1K EUR", "1100EUR"),
            ("$1.5M", "1500000USD"),
            ("2KHR", "2KHR"),
            ("5MXN", "5MXN"),
        ] {
            let limit: Limit = text.parse().unwrap();
            assert_eq!(limit.to_string(), written);
            assert_eq!(written.parse(), Ok(limit));
        }
    }

    #[test]
    fn an_ambiguous_budget_is_refused_with_both_ways_to_write_it() {
        for (text, one, other) in [
            ("1.000 EUR", "1 EUR", "1000 EUR"),
            ("€2.250", "€2.25", "€2250"),
            ("1.234EUR", "1.2340EUR", "1234EUR"),
            ("1,50 €", "1.5 €", "150 €"),
            ("1234,567 €", "1234.567 €", "1234567 €"),
            ("1,5h", "1.5h", "15h"),
            ("2.500 GPU-hours", "2.5 GPU-hours", "2500 GPU-hours"),
            ("$5m", "5min", "5000000USD"),
            ("1:30", "1h30min", "1min30s"),
        ] {
            let why = text.parse::<Limit>().unwrap_err();
            assert!(why.contains(&format!("write {one:?} or {other:?}")), "{why}");
            assert_ne!(one.parse::<Limit>().unwrap(), other.parse::<Limit>().unwrap());
        }
        assert!("1,50".parse::<Limit>().unwrap_err().contains("two ways"));
    }

    #[test]
    fn stored_money_opens_with_any_number_of_decimals() {
        let read = |text: &str| serde_json::from_value::<Limit>(text.into()).map(|limit| limit.amount);
        assert_eq!(read("1.234EUR").unwrap(), 1.234);
        for typed in ["1.234 EUR", "1.000EUR", "0EUR"] {
            assert!(read(typed).is_err(), "{typed}");
        }
    }

    #[test]
    fn anything_else_is_refused() {
        for (texts, why) in [
            (&["30", "1,000", "nan"][..], "has no unit"),
            (&["0h", "$0"], "must be above 0"),
            (&["99999999999h"], "is above"),
            (
                &[
                    "",
                    "h",
                    "-1h",
                    "-$5",
                    "30ms",
                    "1h30",
                    "30mni",
                    "$5h",
                    "$5/h",
                    "$5 EUR",
                    "2k",
                    "2GPU",
                    "8 GPUs",
                    "8 workers",
                    "400 CPU-hours",
                    "3 node hours",
                    "$1,00,0",
                    "$1.000.5",
                    "1 5h",
                    "1:90:00",
                ],
                "is not a budget",
            ),
        ] {
            for text in texts {
                assert!(text.parse::<Limit>().unwrap_err().contains(why), "{text}");
            }
        }
    }
}
