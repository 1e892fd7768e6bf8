//! The values that describe a build's budget. [`crate::budget`] has its rules.

use crate::time_budget::number_and_unit;
use serde::{Deserialize, Serialize};
use std::fmt;

const EXAMPLES: &str = "give worker time, such as 30min or 400h, or money, such as 50USD";
/// The largest budget, in seconds or in money.
const AMOUNT_MAX: f64 = 1e12;
/// The names of each unit of time, and its seconds.
const UNITS: [(&[&str], f64); 4] = [
    (&["s", "sec", "secs", "second", "seconds"], 1.0),
    (&["m", "min", "mins", "minute", "minutes"], 60.0),
    (&["h", "hr", "hrs", "hour", "hours"], 3600.0),
    (&["d", "day", "days"], 86_400.0),
];
const SIGNS: [(&str, &str); 3] = [("$", "USD"), ("€", "EUR"), ("£", "GBP")];
/// These look like the code of a currency, but someone who writes them means something else.
const NO_CURRENCIES: [&str; 9] = ["CPU", "GPU", "TPU", "MIB", "GIB", "TIB", "WKS", "MOS", "YRS"];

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

/// Reads numbers with units of time, as in `1h 30min`.
fn seconds(mut text: &str) -> Option<f64> {
    let mut sum = 0.0;
    loop {
        let (number, rest) = number_and_unit(text)?;
        text = rest.trim_start_matches(char::is_alphabetic);
        let unit = rest[..rest.len() - text.len()].to_lowercase();
        let (_, factor) = UNITS.iter().find(|(names, _)| names.contains(&unit.as_str()))?;
        sum += number * factor;
        if text.is_empty() {
            return Some(sum);
        }
    }
}

/// Reads a number with a currency before or after it.
fn money(text: &str) -> Option<Limit> {
    let (before, rest) = text.split_at(text.find(|c: char| c.is_ascii_digit() || c == '.')?);
    let (amount, after) = number_and_unit(rest)?;
    let (("", name) | (name, "")) = (before.trim_end(), after) else {
        return None;
    };
    let known = SIGNS
        .iter()
        .find(|(sign, code)| name == *sign || name.eq_ignore_ascii_case(code));
    let code: [u8; 3] = known.map_or(name, |(_, code)| code).as_bytes().try_into().ok()?;
    let is_currency = code.iter().all(u8::is_ascii_uppercase) && !NO_CURRENCIES.contains(&name);
    is_currency.then_some(Limit {
        amount,
        currency: Some(code),
    })
}

impl std::str::FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Limit, String> {
        let text = text.trim();
        match seconds(text).map(Limit::of_seconds).or_else(|| money(text)) {
            Some(limit) if limit.amount > AMOUNT_MAX => Err(format!(
                "{text:?} is above {AMOUNT_MAX:e} seconds or units of money; leave the budget out to have no limit"
            )),
            Some(limit) if limit.amount > 0.0 => Ok(limit),
            Some(_) => Err(format!("{text:?} must be above 0; {EXAMPLES}")),
            None if text.parse::<f64>().is_ok() => Err(format!("{text} has no unit; {EXAMPLES}")),
            None => Err(format!("{text:?} is not a budget; {EXAMPLES}")),
        }
    }
}

impl TryFrom<Written> for Limit {
    type Error = String;

    fn try_from(written: Written) -> Result<Limit, String> {
        match written {
            Written::Number(number) => number.to_string().parse(),
            Written::Text(text) => text.parse(),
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
        ] {
            let limit: Limit = text.parse().unwrap();
            assert_eq!(limit.to_string(), written);
            assert_eq!(written.parse(), Ok(limit));
        }
    }

    #[test]
    fn anything_else_is_refused() {
        for (texts, why) in [
            (&["30", "nan"][..], "has no unit"),
            (&["0h", "$0"], "must be above 0"),
            (&["99999999999h"], "is above"),
            (
                &[
                    "", "h", "-1h", "1,5h", "30ms", "1h30", "30mni", "$5h", "$1,000", "2GPU",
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
