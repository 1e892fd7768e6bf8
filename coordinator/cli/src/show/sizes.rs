//! Sizes of columns as a table.

use crate::show::output;
use imgcalc_client::units;
use imgcalc_data::sizes::{ColumnsSizes, KeepSize};

/// One row per keep; empty if there are no columns.
pub(crate) fn table(columns: &[ColumnsSizes]) -> String {
    if columns.is_empty() {
        return String::new();
    }
    let row = |columns: &ColumnsSizes, keep: &KeepSize| {
        [
            columns.stored.to_string(),
            keep.keep.to_string(),
            units::bytes(keep.bytes as f64),
            format!("{:.1}", keep.bytes_per_image),
            units::percent(Some(keep.of_source)),
        ]
    };
    let rows = columns
        .iter()
        .flat_map(|columns| columns.keeps.iter().map(|keep| row(columns, keep)));
    output::table("columns | >keep | >bytes | >bytes/image | >of source", rows).trim_fmt()
}
