//! Errors about invalid fields, as users see them when a spec or a command is rejected.

use crate::envelope::shortened;
use std::fmt::Display;
use std::ops::RangeInclusive;

/// Upper limit for all settings given in seconds: one day.
pub const SECONDS_MAX: f64 = 86_400.0;

/// A field has an invalid value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} = {value}: {allowed}")]
pub struct FieldError {
    /// Path of the field, for example `training.epochs`.
    pub field: String,
    /// The rejected value.
    pub value: String,
    /// Describes the allowed values, or what to do instead.
    pub allowed: String,
}

impl FieldError {
    /// Creates an error about a field. A long value is shortened.
    pub fn new(field: impl Into<String>, value: impl Display, allowed: impl Into<String>) -> FieldError {
        FieldError {
            field: field.into(),
            value: shortened(value.to_string()),
            allowed: allowed.into(),
        }
    }

    /// Prefixes the path with a parent: `epochs` under `training` becomes `training.epochs`.
    pub fn of(self, parent: &str) -> FieldError {
        let field = format!("{parent}.{}", self.field);
        FieldError { field, ..self }
    }
}

/// Returns an error about the field unless `holds` is true.
pub fn ensure(
    holds: bool,
    field: impl Into<String>,
    value: impl Display,
    allowed: impl Into<String>,
) -> Result<(), FieldError> {
    if holds {
        return Ok(());
    }
    Err(FieldError::new(field, value, allowed))
}

/// Returns an error about the field if the value is outside the range.
pub fn within<T: PartialOrd + Display>(
    field: impl Into<String>,
    value: T,
    range: RangeInclusive<T>,
) -> Result<(), FieldError> {
    let allowed = format!("must be from {} to {}", range.start(), range.end());
    ensure(range.contains(&value), field, value, allowed)
}
