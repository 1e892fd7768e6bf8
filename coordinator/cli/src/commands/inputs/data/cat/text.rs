//! Prints values as lines of tab-separated text.

use imgcalc_data::values::Values;
use std::io::{self, Write};

/// Prints a heading, then one line per value in memory order.
pub(super) fn print(values: &Values, out: &mut dyn Write) -> io::Result<()> {
    match values.planes {
        true => planes(values, out),
        false => coefficients(values, out),
    }
}

fn coefficients(values: &Values, out: &mut dyn Write) -> io::Result<()> {
    let Values { layout, keep, .. } = *values;
    let columns = layout.grid().width as usize;
    writeln!(out, "image\tchannel\ti\tj\tblock row\tblock column\tvalue")?;
    for (image, of_image) in (values.first..).zip(values.values.chunks_exact(layout.values(keep))) {
        let mut rest = of_image.chunks_exact(layout.blocks());
        for (diagonal, channel) in layout.runs(keep) {
            for (cell, blocks) in layout.family().cells(diagonal).zip(&mut rest) {
                let (i, j) = layout.family().frequencies(cell);
                for (block, value) in blocks.iter().enumerate() {
                    let (row, column) = (block / columns, block % columns);
                    writeln!(out, "{image}\t{channel}\t{i}\t{j}\t{row}\t{column}\t{value}")?;
                }
            }
        }
    }
    Ok(())
}

fn planes(values: &Values, out: &mut dyn Write) -> io::Result<()> {
    let Values { layout, keep, .. } = *values;
    let plane = layout.plane(keep);
    let plane_values = plane.height as usize * plane.width as usize;
    writeln!(out, "image\tchannel\trow\tcolumn\tvalue")?;
    for (image, of_image) in (values.first..).zip(values.values.chunks_exact(layout.plane_values(keep))) {
        for (channel, of_channel) in of_image.chunks_exact(plane_values).enumerate() {
            for (row, line) in of_channel.chunks_exact(plane.width as usize).enumerate() {
                for (column, value) in line.iter().enumerate() {
                    writeln!(out, "{image}\t{channel}\t{row}\t{column}\t{value}")?;
                }
            }
        }
    }
    Ok(())
}
