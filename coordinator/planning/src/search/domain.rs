//! The range of values of one hyper-parameter in a search.

use imgcalc_shared::field::{FieldError, ensure};
use serde::{Deserialize, Serialize};

/// Significant digits of a real value. This is fewer than a float holds, so values are easy to read and do not
/// depend on the last bit of a machine's logarithm.
const DIGITS: usize = 6;
/// Integers up to this value are exact as floats.
const INTEGER_MAX: i64 = 1 << 53;
const CHOICES_MAX: usize = 256;

/// The values that a parameter can take.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Domain {
    /// Real, uniform in the logarithm: `{ log = [1e-4, 1.0] }`.
    Log([f64; 2]),
    /// Real, uniform: `{ linear = [0.8, 0.99] }`.
    Linear([f64; 2]),
    /// Integer, uniform, including both ends: `{ integer = [1, 5] }`.
    Integer([i64; 2]),
    /// Integer, uniform in the logarithm, including both ends: `{ log_integer = [16, 256] }`.
    LogInteger([i64; 2]),
    /// One of these values, which have no order: `{ choice = ["sgd", "adamw"] }`.
    Choice(Vec<Value>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a number, a string, true or false")]
pub enum Value {
    Switch(bool),
    Integer(i64),
    Real(f64),
    Text(String),
}

impl Domain {
    /// Checks that the domain is valid and not empty. An error says what to change.
    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        let require = |holds: bool, value: &str, allowed: &str| ensure(holds, field, value, allowed);
        let empty = "the first number must be below the second; for a single value use choice = [value]";
        match self {
            Domain::Log([low, high]) | Domain::Linear([low, high]) => {
                let value = format!("[{low}, {high}]");
                let finite = low.is_finite() && high.is_finite() && (high - low).is_finite();
                require(finite, &value, "both ends must be finite numbers")?;
                let allowed = "a logarithmic range must be above 0; raise its lower end, for example to 1e-5, or use \
                               `linear`";
                require(matches!(self, Domain::Linear(_)) || *low > 0.0, &value, allowed)?;
                require(low < high, &value, empty)
            }
            Domain::Integer([low, high]) | Domain::LogInteger([low, high]) => {
                let value = format!("[{low}, {high}]");
                let exact = low.unsigned_abs().max(high.unsigned_abs()) < INTEGER_MAX as u64;
                require(exact, &value, "both ends must be within ±2^53")?;
                let allowed =
                    "a logarithmic range must be above 0; raise its lower end to 1 or use `integer`";
                require(matches!(self, Domain::Integer(_)) || *low >= 1, &value, allowed)?;
                require(low < high, &value, empty)
            }
            Domain::Choice(values) => {
                let count = values.len();
                let allowed = format!("give 1 to {CHOICES_MAX} values, for example choice = [32, 64]");
                require(
                    (1..=CHOICES_MAX).contains(&count),
                    &format!("{count} values"),
                    &allowed,
                )?;
                for (at, value) in values.iter().enumerate() {
                    let finite = !matches!(value, Value::Real(real) if !real.is_finite());
                    require(finite, &value.to_string(), "must be a finite number")?;
                    let twice = values[..at].contains(value);
                    require(!twice, &value.to_string(), "is named twice; list each value once")?;
                }
                Ok(())
            }
        }
    }

    /// Number of values; `None` for real values.
    pub fn count(&self) -> Option<u64> {
        match self {
            Domain::Log(_) | Domain::Linear(_) => None,
            Domain::Integer([low, high]) | Domain::LogInteger([low, high]) => Some(low.abs_diff(*high) + 1),
            Domain::Choice(values) => Some(values.len() as u64),
        }
    }

    /// Number of values if they have no order, otherwise `None`.
    pub fn categories(&self) -> Option<usize> {
        match self {
            Domain::Choice(values) => Some(values.len()),
            _ => None,
        }
    }

    /// Maps a position in the unit interval to a value.
    pub fn decode(&self, position: f64) -> Value {
        let position = position.clamp(0.0, 1.0);
        let cell = |count: usize| ((position * count as f64) as usize).min(count - 1);
        match self {
            Domain::Linear([low, high]) => Value::Real(rounded(low + position * (high - low), *low, *high)),
            Domain::Log([low, high]) => {
                let logarithm = low.ln() + position * (high.ln() - low.ln());
                Value::Real(rounded(logarithm.exp(), *low, *high))
            }
            Domain::Integer([low, high]) => {
                let count = (high - low + 1) as f64;
                Value::Integer((low + (position * count) as i64).min(*high))
            }
            Domain::LogInteger([low, high]) => {
                let [first, last] = cells(*low, *high);
                let drawn = (first + position * (last - first)).exp().round() as i64;
                Value::Integer(drawn.clamp(*low, *high))
            }
            Domain::Choice(values) => values[cell(values.len())].clone(),
        }
    }

    /// Maps a value to its position in the unit interval; `None` if the value is not in this domain. Integers
    /// and choices map to the middle of their cell.
    pub fn encode(&self, value: &Value) -> Option<f64> {
        match (self, value) {
            (Domain::Linear([low, high]), Value::Real(real)) if (*low..=*high).contains(real) => {
                Some((real - low) / (high - low))
            }
            (Domain::Log([low, high]), Value::Real(real)) if (*low..=*high).contains(real) => {
                Some(((real.ln() - low.ln()) / (high.ln() - low.ln())).clamp(0.0, 1.0))
            }
            (Domain::Integer([low, high]), Value::Integer(whole)) if (*low..=*high).contains(whole) => {
                Some(((whole - low) as f64 + 0.5) / (high - low + 1) as f64)
            }
            (Domain::LogInteger([low, high]), Value::Integer(whole)) if (*low..=*high).contains(whole) => {
                let [first, last] = cells(*low, *high);
                let [start, end] = cells(*whole, *whole);
                Some((f64::midpoint(start, end) - first) / (last - first))
            }
            (Domain::Choice(values), value) => {
                let at = values.iter().position(|other| other == value)?;
                Some((at as f64 + 0.5) / values.len() as f64)
            }
            _ => None,
        }
    }

    /// At most `steps` evenly spaced values, including both ends; for a choice, all values. A single step
    /// gives the middle.
    pub fn grid(&self, steps: u32) -> Vec<Value> {
        let all = self
            .count()
            .filter(|&count| self.categories().is_some() || count <= u64::from(steps));
        let count = all.unwrap_or(u64::from(steps));
        let position = |at: u64| match all {
            Some(count) => match self {
                // The cells of a logarithmic range have different widths.
                Domain::LogInteger([low, _]) => self.encode(&Value::Integer(low + at as i64)).unwrap_or(0.5),
                _ => (at as f64 + 0.5) / count as f64,
            },
            None if count == 1 => 0.5,
            None => at as f64 / (count - 1) as f64,
        };
        let mut values: Vec<Value> = (0..count).map(|at| self.decode(position(at))).collect();
        values.dedup();
        values
    }
}

/// Logarithms of the ends of an integer range. The range is widened by 0.5 on each side, so the end values get full
/// cells, like the other values.
fn cells(low: i64, high: i64) -> [f64; 2] {
    [(low as f64 - 0.5).ln(), (high as f64 + 0.5).ln()]
}

fn rounded(value: f64, low: f64, high: f64) -> f64 {
    let text = format!("{value:.*e}", DIGITS - 1);
    text.parse().unwrap_or(value).clamp(low, high)
}

impl std::fmt::Display for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Value::Switch(yes) => yes.fmt(f),
            Value::Integer(whole) => whole.fmt(f),
            // Scientific notation is easier to read than many zeros.
            Value::Real(real) if *real != 0.0 && real.abs() < 1e-3 => write!(f, "{real:e}"),
            Value::Real(real) => real.fmt(f),
            Value::Text(text) => f.pad(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn choice(names: &[&str]) -> Domain {
        Domain::Choice(names.iter().map(|name| Value::Text((*name).into())).collect())
    }

    #[test]
    fn ends_and_middles_are_where_they_belong() {
        assert_eq!(Domain::Log([1e-4, 1.0]).decode(0.5), Value::Real(0.01));
        assert_eq!(Domain::Linear([0.8, 1.0]).decode(0.5), Value::Real(0.9));
        assert_eq!(Domain::Integer([1, 5]).decode(1.0), Value::Integer(5));
        assert_eq!(Domain::LogInteger([16, 256]).decode(0.5), Value::Integer(63));
        assert_eq!(choice(&["a", "b"]).decode(0.49), Value::Text("a".into()));
    }

    #[test]
    fn a_grid_has_both_ends_and_every_choice_and_no_value_twice() {
        let reals = Domain::Log([0.001, 0.1]).grid(3);
        assert_eq!(reals, [0.001, 0.01, 0.1].map(Value::Real));
        assert_eq!(Domain::Integer([1, 3]).grid(5), [1, 2, 3].map(Value::Integer));
        assert_eq!(
            Domain::Integer([0, 100]).grid(3),
            [0, 50, 100].map(Value::Integer)
        );
        assert_eq!(
            Domain::LogInteger([1, 4]).grid(4),
            [1, 2, 3, 4].map(Value::Integer)
        );
        assert_eq!(choice(&["a", "b", "c"]).grid(1).len(), 3);
        assert_eq!(Domain::Linear([0.0, 1.0]).grid(1), [Value::Real(0.5)]);
    }

    #[test]
    fn a_value_outside_a_domain_has_no_position() {
        assert_eq!(Domain::Linear([0.0, 1.0]).encode(&Value::Real(1.5)), None);
        assert_eq!(Domain::Linear([0.0, 1.0]).encode(&Value::Integer(1)), None);
        assert_eq!(choice(&["a"]).encode(&Value::Text("b".into())), None);
    }

    proptest! {
        #[test]
        fn a_value_is_recovered_from_its_position(position in 0.0..=1.0f64, low in 1..50i64, wide in 1..200i64) {
            let real = [low as f64 / 7.0, (low + wide) as f64 / 7.0];
            let whole = [low, low + wide];
            let domains = [
                Domain::Log(real),
                Domain::Linear(real),
                Domain::Integer(whole),
                Domain::LogInteger(whole),
                choice(&["a", "b", "c"]),
            ];
            for domain in domains {
                prop_assert!(domain.check("x").is_ok());
                let value = domain.decode(position);
                let again = domain.encode(&value).unwrap();
                prop_assert!((0.0..=1.0).contains(&again));
                let close = match (domain.decode(again), &value) {
                    (Value::Real(a), Value::Real(b)) => (a - b).abs() <= 2e-5 * b.abs(),
                    (a, b) => a == *b,
                };
                prop_assert!(close, "{:?} {:?}", domain, value);
                let json = serde_json::to_string(&value).unwrap();
                prop_assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), value);
            }
        }
    }
}
