//! Writes rows as CSV or as JSON Lines.

use super::cells::{Cells, Column, cell};
use serde_json::Value;
use std::borrow::Cow;
use std::io::{self, Write};

/// Excel reads a CSV file as UTF-8 only if it starts with this.
const BYTE_ORDER_MARK: &str = "\u{feff}";

pub fn json_lines(
    out: &mut dyn Write,
    columns: &[Column],
    rows: &mut dyn Iterator<Item = anyhow::Result<Cells>>,
) -> anyhow::Result<()> {
    let keys = Vec::from_iter(
        columns
            .iter()
            .map(|(name, _)| format!("{}:", Value::from(name.as_str()))),
    );
    for cells in rows {
        let cells = cells?;
        for (position, (name, _)) in columns.iter().enumerate() {
            out.write_all(if position == 0 { b"{" } else { b"," })?;
            out.write_all(keys[position].as_bytes())?;
            serde_json::to_writer(&mut *out, &cell(&cells, name))?;
        }
        out.write_all(b"}\n")?;
    }
    Ok(())
}

/// Lists are written as JSON.
pub fn csv(
    out: &mut dyn Write,
    columns: &[Column],
    is_ascii: bool,
    rows: &mut dyn Iterator<Item = anyhow::Result<Cells>>,
) -> anyhow::Result<()> {
    if !is_ascii {
        out.write_all(BYTE_ORDER_MARK.as_bytes())?;
    }
    let names: Vec<&str> = columns.iter().map(|(name, _)| name.as_str()).collect();
    for (position, name) in names.iter().enumerate() {
        write_field(out, name.as_bytes())?;
        out.write_all(if position + 1 < names.len() { b"," } else { b"\n" })?;
    }
    let mut json = Vec::new();
    for cells in rows {
        let cells = cells?;
        for (position, &name) in names.iter().enumerate() {
            if position > 0 {
                out.write_all(b",")?;
            }
            match cell(&cells, name) {
                None | Some(Value::Null) => {}
                Some(Value::String(text)) => write_field(out, inert(text, name == "file").as_bytes())?,
                Some(other) => {
                    json.clear();
                    serde_json::to_writer(&mut json, other)?;
                    write_field(out, &json)?;
                }
            }
        }
        out.write_all(b"\n")?;
    }
    Ok(())
}

/// Quotes a field with any usual separator, because a spreadsheet may split lines at another one than the comma.
fn write_field(out: &mut dyn Write, field: &[u8]) -> io::Result<()> {
    let is_special = |byte: &u8| matches!(byte, b',' | b';' | b'\t' | b'|' | b'"' | b'\r' | b'\n');
    if !field.iter().any(is_special) {
        return out.write_all(field);
    }
    // Quoting each piece also doubles the quotes between them.
    for piece in field.split(|byte| *byte == b'"') {
        out.write_all(b"\"")?;
        out.write_all(piece)?;
        out.write_all(b"\"")?;
    }
    Ok(())
}

/// Text that a spreadsheet does not take for a formula. A path stays a valid one, and is not taken for a number or a date either.
fn inert(text: &str, is_path: bool) -> Cow<'_, str> {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']);
    let has_extension = text
        .rsplit_once('.')
        .is_some_and(|(_, end)| end.starts_with(char::is_alphabetic));
    if is_path && (is_formula || !has_extension) {
        format!("./{text}").into()
    } else if is_formula && text.parse::<f64>().is_err() {
        format!("'{text}").into()
    } else {
        text.into()
    }
}
