//! Facts about a column object.

use super::report::{Parts, Report};
use imgcalc_codec::column::{ColumnError, Footer, Header};
use serde_json::json;

pub(super) fn report(name: &str, object: &[u8]) -> Result<Report, ColumnError> {
    let footer = Footer::read(object.len() as u64, object)?;
    if let Some(fault) = footer.faults(object).into_iter().next() {
        return Err(fault);
    }
    let Header {
        family,
        quant,
        size,
        channels,
        keep,
        first_image,
        images,
    } = *footer.header();
    let mut report = Report::new(name, "columns", object.len());
    let format = footer.layout().format(keep, quant)?;
    if !quant.is_plain() {
        report.fact("format", format);
    }
    report
        .fact("family", family)
        .fact("keep", keep)
        .fact("quantisation factor", quant.factor())
        .fact("size", format!("{}x{}", size.height, size.width))
        .fact("channels", channels)
        .fact("images", images)
        .fact("first image", first_image)
        .fact("bytes/image", object.len() as f64 / f64::from(images))
        .fact("intact", true);
    let mut rows = Vec::new();
    let mut before = 0;
    for diagonal in 0..keep {
        let end = footer.prefix(diagonal + 1)?.end;
        rows.push(vec![
            json!(diagonal + 1),
            json!(family.ring_length(diagonal)),
            json!(end - before),
            json!(end),
            json!(end as f64 / f64::from(images)),
        ]);
        before = end;
    }
    report.parts = Some(Parts {
        name: "anti-diagonals",
        head: &[
            "keep",
            "coefficients",
            "bytes",
            "prefix bytes",
            "prefix bytes/image",
        ],
        rows,
    });
    Ok(report)
}
