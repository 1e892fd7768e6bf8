//! Reads the TOML of a spec, and words the parser's errors.

use super::{Spec, SpecError, check, preset};
use imgcalc_shared::envelope::{shortened, unknown_name};
use imgcalc_shared::field::FieldError;
use toml::Value;
use toml::de::Error;

/// Maximum length in bytes of a message that quotes the line with the error.
const MESSAGE_BYTES_MAX: usize = 2000;

/// The integer types of fields, with their largest values. TOML has no larger integers than those of `i64`.
const INTEGERS: [(&str, i64); 4] = [
    ("u8", u8::MAX as i64),
    ("u16", u16::MAX as i64),
    ("u32", u32::MAX as i64),
    ("u64", i64::MAX),
];

/// The spec in a text. Its values are not checked yet.
pub(super) fn read(text: &str) -> Result<Spec, SpecError> {
    let refused = |error: Error| match out_of_range(text, &error) {
        Some(error) => SpecError::Field(error),
        None => SpecError::Syntax(toml_error(text, &error)),
    };
    let mut value = toml::from_str::<Value>(text).map_err(refused)?;
    // Errors from the text show the line, but only reading a value notices a list that is longer than its field allows.
    toml::from_str::<Spec>(text).map_err(refused)?;
    let overrides = value.as_table_mut().map(preset::overrides).transpose()?;
    let mut spec: Spec = value.try_into().map_err(refused)?;
    spec.overrides = overrides.flatten();
    Ok(spec)
}

/// The message for an error in a TOML file. It is short, however long the line with the error is.
pub fn toml_error(text: &str, error: &Error) -> String {
    let mut words = error.to_string().trim().to_string();
    if words.len() > MESSAGE_BYTES_MAX {
        words = shortened(error.message().to_string());
        if let Some(before) = error.span().and_then(|span| text.get(..span.start)) {
            words = format!("TOML parse error at line {}: {words}", before.split('\n').count());
        }
    }
    for (name, most) in INTEGERS {
        words = words.replace(
            &format!(", expected {name}"),
            &format!(", expected an integer from 0 to {most}"),
        );
    }
    let line = error.span().and_then(|span| {
        text[text.get(..span.start)?.rfind('\n').map_or(0, |end| end + 1)..]
            .lines()
            .next()
    });
    if line.is_some_and(|line| {
        line.chars()
            .any(|letter| letter.is_whitespace() && !letter.is_ascii())
    }) {
        words += "\nthat line has a no-break space or the like; replace it with an ordinary one";
    }
    if unknown_name(error.message()).is_some() {
        words += "\ncheck the spelling; if the file was written for a newer release, upgrade this program, and if for an older one, see its change log";
    }
    words
}

/// If an integer does not fit the type of its field: the error that the nearest one that fits would get. It has the range
/// of the field, which is usually much narrower than that of the type.
fn out_of_range(text: &str, error: &Error) -> Option<FieldError> {
    let rest = error.message().strip_prefix("invalid value: integer `")?;
    let (given, expected) = rest.split_once("`, expected ")?;
    let (_, most) = INTEGERS.into_iter().find(|(name, _)| *name == expected.trim())?;
    let given: i64 = given.parse().ok()?;
    let (mut value, mut fields) = (toml::from_str(text).ok()?, Vec::new());
    replace(&mut value, "", (given, given.clamp(0, most)), &mut fields);
    let error = check::check(&value.try_into().ok()?).err()?;
    let is_replaced = fields.contains(&error.field);
    is_replaced.then(|| FieldError::new(error.field, given, error.allowed))
}

/// Replaces an integer wherever it occurs in the value of the field `path`, and adds the fields concerned to `fields`.
fn replace(value: &mut Value, path: &str, (from, to): (i64, i64), fields: &mut Vec<String>) {
    match value {
        Value::Integer(number) if *number == from => {
            *number = to;
            if fields.last().is_none_or(|last| last != path) {
                fields.push(path.into());
            }
        }
        Value::Array(values) => {
            for value in values {
                replace(value, path, (from, to), fields);
            }
        }
        Value::Table(table) => {
            for (key, value) in table {
                let path = format!("{path}.{}", shortened(key.clone()));
                replace(value, path.trim_start_matches('.'), (from, to), fields);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_short_and_say_what_is_allowed() {
        let long = "x".repeat(100_000);
        let small = "[net]\nname = \"small_resnet\"";
        for (extra, expected) in [
            ("[buckets]\ncount\u{a0}= 4".into(), "a no-break space"),
            (
                "[buckets]\ncount = 1000000000".into(),
                "buckets.count = 1000000000: must be from 1 to 4096",
            ),
            (
                "[workers]\nthreads = -1".into(),
                "workers.threads = -1: must be from 1 to 256",
            ),
            (
                format!("{small}\nwidth = 70000\nblocks = [1]"),
                "net.width = 70000: must be from 1 to 512",
            ),
            (
                "[buckets]\nformats_per_bucket = 70000".into(),
                "an integer from 0 to 65535",
            ),
            (
                format!("{small}\nwidth = 512\nblocks = [32, 32, 32, 32, 32]"),
                "more than 1073741824",
            ),
            (format!("x = {}", "[".repeat(100_000)), "at line 4"),
            (format!("{long} = 1"), "at line 4"),
            (format!("[profile]\nhardware = \"{long}\""), "profile.hardware = "),
            ("colour = 1".into(), "newer release"),
            ("method = \"other\"".into(), "newer release"),
        ] {
            let text = format!("name = \"n\"\nbase = \"b\"\ndataset = \"d\"\n{extra}");
            let error = Spec::parse(&text).unwrap_err().to_string();
            assert!(
                error.len() < 1000 && error.contains(expected),
                "{expected}: {error:.1000}"
            );
        }
    }
}
