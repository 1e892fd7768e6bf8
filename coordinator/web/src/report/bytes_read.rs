//! What trainings read, compared with what they would have read without columns.

use super::text::{bytes, count, ratio};
use super::{files_name, tables};
use imgcalc_planning::explore::{BytesRead, TrainingBytes};

const HEADING: &str = "Bytes read";

/// One row for all trainings together, then one per training; empty if there are none.
pub(super) fn tables(read: &BytesRead) -> String {
    if read.trainings.is_empty() {
        return String::new();
    }
    let jpeg = read
        .reference
        .map_or("as JPEG".to_string(), |files| format!("as {}", files_name(files)));
    let known = |value: Option<f64>| value.map_or("–".to_string(), bytes);
    let beside = |value: Option<f64>, times: Option<f64>| match (value, times) {
        (Some(value), Some(times)) => format!("{} ({})", bytes(value), ratio(times)),
        (value, _) => known(value),
    };
    let all = vec![
        format!("all {}", count(read.trainings.len() as u64)),
        bytes(read.read as f64),
        beside(read.own_files, read.own_files_ratio()),
        beside(read.jpeg, read.jpeg_ratio()),
    ];
    let each = |training: &TrainingBytes| {
        vec![
            format!("<code>{}</code>", training.format),
            bytes(training.read as f64),
            known(training.own_files),
            known(training.jpeg),
        ]
    };
    let rows = std::iter::once(all).chain(read.trainings.iter().map(each));
    let heads = ["training", "columns read", "as files of the format", &jpeg];
    let note = "Bytes read from the base by trainings on formats, excluding what a worker already had. For comparison: \
                the size of the same images as separate files of each format, and as JPEG, counted once per training, as \
                if workers cached those too. In brackets: the ratio to the bytes actually read.";
    tables::table(HEADING, &heads, 1, rows, note)
}
