//! Fields of release 87673cb that have since been renamed. They keep their meaning.

use imgcalc_shared::field::{FieldError, ensure};
use toml::{Table, Value};

/// Tables, with the earlier name of a time budget in µs and today's name.
const TIMES: [(&str, &str, &str); 3] = [
    ("answer", "times_us", "times"),
    ("search.nets", "time_us", "time"),
    ("search.hyper", "time_us", "time"),
];

/// Rewrites the time budgets of a spec with today's names.
pub(super) fn rename_times(spec: &mut Value) -> Result<(), FieldError> {
    for (path, earlier, name) in TIMES {
        let Some(table) = table(spec, path) else {
            continue;
        };
        let Some(us) = table.remove(earlier) else {
            continue;
        };
        let field = format!("{path}.{earlier}");
        let allowed = format!("is an earlier name of {path}.{name}; leave one of them out");
        ensure(!table.contains_key(name), &field, &us, allowed)?;
        table.insert(name.into(), with_unit(&field, &us)?);
    }
    Ok(())
}

/// Removes `profile.jpeg_qualities` from a spec and returns it.
pub(super) fn take_qualities(spec: &mut Value) -> Result<Option<Vec<u8>>, FieldError> {
    let Some(written) = table(spec, "profile").and_then(|profile| profile.remove("jpeg_qualities")) else {
        return Ok(None);
    };
    let field = "profile.jpeg_qualities";
    let allowed = "has been replaced by [baselines]; leave one of them out";
    ensure(spec.get("baselines").is_none(), field, &written, allowed)?;
    let qualities = written.clone().try_into::<Vec<u8>>().ok();
    let qualities = qualities.filter(|all| all.iter().all(|quality| (1..=100).contains(quality)));
    let refused = || FieldError::new(field, &written, "must be a list of qualities from 1 to 100");
    qualities.map(Some).ok_or_else(refused)
}

fn table<'a>(spec: &'a mut Value, path: &str) -> Option<&'a mut Table> {
    path.split('.')
        .try_fold(spec, |value, name| value.get_mut(name))?
        .as_table_mut()
}

fn with_unit(field: &str, us: &Value) -> Result<Value, FieldError> {
    let number = match us {
        Value::Array(all) => {
            let all = all.iter().map(|us| with_unit(field, us));
            return all.collect::<Result<_, _>>().map(Value::Array);
        }
        Value::Integer(us) => *us as f64,
        Value::Float(us) => *us,
        _ => f64::NAN,
    };
    ensure(
        number.is_finite() && number > 0.0,
        field,
        us,
        "must be a number of µs above 0",
    )?;
    Ok(Value::String(format!("{number}us")))
}

#[cfg(test)]
mod tests {
    use crate::spec::SpecError;
    use crate::spec::testing::parse;
    use crate::spec::testing::surroundings;
    use imgcalc_shared::task::{Files, Input};

    #[test]
    fn times_in_microseconds_mean_what_they_did() {
        let search = "[search.hyper]\nalgorithm = { name = 'random' }\nbudget = { trainings = 2 }\n\
                      parameters = { momentum = { linear = [0.1, 0.9] } }";
        let earlier = parse(&format!(
            "[answer]\ntimes_us = [200, 0.5]\n{search}\ntime_us = 120.5"
        ));
        let today = parse(&format!(
            "[answer]\ntimes = ['200us', '0.5us']\n{search}\ntime = '120.5us'"
        ));
        assert_eq!(earlier, Ok(today.unwrap()));
    }

    #[test]
    fn jpeg_qualities_apply_only_to_datasets_without_jpeg_files() {
        let spec = parse("[profile]\njpeg_qualities = [96, 75]").unwrap();
        let mut surroundings = surroundings(32);
        let build = spec.resolve(&surroundings).unwrap();
        let files = ["jpeg-96", "jpeg-75"].map(|files| files.parse::<Files>().unwrap());
        assert_eq!(build.baselines, files);
        assert_eq!(build.baseline_inputs(), [Input::Pixels]);
        surroundings.dataset.has_jpeg_files = true;
        assert_eq!(spec.resolve(&surroundings).unwrap().baselines, [Files::Source]);
    }

    #[test]
    fn bad_values_and_both_names_at_once_are_refused_under_the_earlier_name() {
        for (tables, field) in [
            ("[answer]\ntimes_us = [0]", "answer.times_us"),
            ("[answer]\ntimes_us = ['1us']", "answer.times_us"),
            ("[answer]\ntimes_us = [1]\ntimes = ['1us']", "answer.times_us"),
            ("[profile]\njpeg_qualities = [101]", "profile.jpeg_qualities"),
            (
                "[profile]\njpeg_qualities = [75]\n[baselines]",
                "profile.jpeg_qualities",
            ),
        ] {
            let refused = parse(tables);
            let is_named = matches!(&refused, Err(SpecError::Field(error)) if error.field == field);
            assert!(is_named, "{tables}: {refused:?}");
        }
    }
}
