//! Where a net errs, for a terminal.

use super::output;
use imgcalc_client::net_errors::NetErrors;
use imgcalc_client::table::Table;
use imgcalc_client::units::grouped;

/// At most `rows_max` rows of each table.
pub(crate) fn text(errors: &NetErrors, rows_max: usize) -> String {
    let shortened = |mut table: Table| {
        let more = table.rows.len().saturating_sub(rows_max);
        table.rows.truncate(rows_max);
        let rows = output::render(&table).trim_fmt();
        match more {
            _ if table.rows.is_empty() => String::new(),
            0 => rows,
            more => format!("{rows}\nand {} more", grouped(more as u64)),
        }
    };
    let tables = [
        errors.class_table(),
        errors.confusion_table(),
        errors.image_table(),
    ];
    output::sections([errors.overview()].into_iter().chain(tables.map(shortened)))
}
