//! Writes masks as COCO's run lengths: the counts of uncovered and covered pixels in turn, column by column.

use imgcalc_shared::detection::Edges;
use imgcalc_shared::format::Size;

/// The packed counts for an image, in which a grid of cells is stretched over `extent`. `covers` takes a cell's row and column.
pub fn stretched_mask(
    image: Size,
    extent: Edges,
    grid: Size,
    covers: impl Fn(usize, usize) -> bool,
) -> String {
    // For each border between cells, the first pixel whose centre lies beyond it.
    let borders = |axis: usize, cells: u32, pixels: u32| -> Vec<i64> {
        let border = |cell: u32| {
            let share = extent.0[axis] + extent.sides()[axis].max(0.0) * cell as f32 / cells as f32;
            ((share * pixels as f32 - 0.5).ceil() as i64).clamp(0, pixels.into())
        };
        (0..=cells).map(border).collect()
    };
    let columns = borders(0, grid.width, image.width);
    let rows = borders(1, grid.height, image.height);
    let height = i64::from(image.height);
    let mut counts = Vec::new();
    let mut end = 0;
    for column in 0..grid.width as usize {
        let covered: Vec<usize> = (0..grid.height as usize)
            .filter(|&row| rows[row] < rows[row + 1] && covers(row, column))
            .collect();
        for x in columns[column]..columns[column + 1] {
            for &row in &covered {
                let start = x * height + rows[row];
                let length = rows[row + 1] - rows[row];
                match counts.last_mut() {
                    Some(last) if start == end => *last += length,
                    Some(_) | None => counts.extend([start - end, length]),
                }
                end = start + length;
            }
        }
    }
    let rest = i64::from(image.width) * height - end;
    if rest > 0 {
        counts.push(rest);
    }
    pack(&counts)
}

/// The counts as text, five bits to a character.
pub(super) fn pack(counts: &[i64]) -> String {
    let mut text = String::new();
    for (at, count) in counts.iter().enumerate() {
        let mut number = count - if at > 2 { counts[at - 2] } else { 0 };
        while !(-16..16).contains(&number) {
            text.push(char::from(b'0' + 32 + (number & 31) as u8));
            number >>= 5;
        }
        text.push(char::from(b'0' + (number & 31) as u8));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mask_is_stretched_over_its_extent_and_cut_to_the_image() {
        let image = Size { height: 4, width: 8 };
        let diagonal =
            |extent| stretched_mask(image, Edges(extent), Size::square(2), |row, column| row == column);
        assert_eq!(
            diagonal([0.25, 0.25, 0.75, 0.75]),
            pack(&[9, 1, 3, 1, 4, 1, 3, 1, 9])
        );
        assert_eq!(diagonal([0.0, -1.0, 1.0, 1.0]), pack(&[16, 16]));
        assert_eq!(diagonal([0.0, 0.0, 2.0, 2.0]), pack(&[0, 32]));
    }
}
