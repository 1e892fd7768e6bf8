//! Gives a JPEG file the Huffman tables that suit its own symbols, as `jpegtran -optimize` does. The encoder has such an
//! option, but it then writes one scan per channel, which is unusual and slower to decode.

use super::{Bits, Parsed, parse};
use imgcalc_shared::format::Size;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Longest code that JPEG allows, in bits.
const LENGTH_MAX: usize = 16;

/// A symbol of a scan. Its lower four bits are the length of the number that follows it.
struct Coded {
    table: usize,
    symbol: u8,
    number: u16,
}

/// The same coefficients with other tables; `None` if the file cannot be read.
pub(in crate::files::baseline) fn optimised(file: &[u8], size: Size, channels: u16) -> Option<Vec<u8>> {
    let parsed = parse(file, size, channels)?;
    let symbols = symbols(&parsed, size)?;
    let mut frequencies = [[0; 256]; 8];
    for coded in &symbols {
        frequencies[coded.table][usize::from(coded.symbol)] += 1;
    }
    let (mut tables, mut codes) = (Vec::new(), [[(0, 0); 256]; 8]);
    for (table, frequencies) in frequencies.iter().enumerate() {
        if frequencies.iter().any(|&frequency| frequency > 0) {
            tables.push((table / 4 * 16 + table % 4) as u8);
            codes[table] = write_table(frequencies, &mut tables);
        }
    }

    let (start, mut headers) = file[..file.len() - parsed.data.len()].split_at(2);
    let mut written = Vec::with_capacity(file.len());
    written.extend(start);
    while let &[_, kind, high, low, ..] = headers {
        let (segment, rest) = headers.split_at_checked(2 + usize::from(u16::from_be_bytes([high, low])))?;
        if kind == 0xDA {
            written.extend([0xFF, 0xC4]);
            written.extend((2 + tables.len() as u16).to_be_bytes());
            written.append(&mut tables);
        }
        // The encoder writes quantisation factors for chroma even if the image is grey. libjpeg does not.
        let is_unused = channels == 1 && matches!(segment, [_, 0xDB, 0, 67, 1, ..]);
        if kind != 0xC4 && !is_unused {
            written.extend(segment);
        }
        headers = rest;
    }

    let (mut pending, mut held) = (0_u64, 0);
    let mut put = |bits: u32, length: u8| {
        (pending, held) = (pending << length | u64::from(bits), held + length);
        while held >= 8 {
            held -= 8;
            let byte = (pending >> held) as u8;
            written.push(byte);
            // A zero tells this byte from the start of a marker.
            if byte == 0xFF {
                written.push(0);
            }
        }
    };
    for coded in &symbols {
        let (code, length) = codes[coded.table][usize::from(coded.symbol)];
        let digits = coded.symbol & 15;
        put(
            u32::from(code) << digits | u32::from(coded.number),
            length + digits,
        );
    }
    // Fills the last byte with ones.
    put(0x7F, 7);
    written.extend([0xFF, 0xD9]);
    Some(written)
}

fn symbols(parsed: &Parsed, size: Size) -> Option<Vec<Coded>> {
    let components = &parsed.components;
    // The blocks of a single channel are not grouped.
    let blocks = |at: usize| match components.len() {
        1 => [1, 1],
        _ => components[at].blocks,
    };
    let groups = |pixels: u32, axis: usize| {
        let most = (0..components.len()).map(|at| blocks(at)[axis]).max()?;
        Some((pixels as usize).div_ceil(8 * most))
    };
    let groups = groups(size.height, 0)? * groups(size.width, 1)?;
    let group = (0..components.len())
        .flat_map(|at| std::iter::repeat_n(components[at].tables, blocks(at)[0] * blocks(at)[1]));
    let mut bits = Bits::new(parsed.data);
    let mut symbols = Vec::with_capacity(2 * parsed.data.len());
    for [dc, ac] in group.collect::<Vec<_>>().repeat(groups) {
        let mut at = 0;
        while at < 64 {
            let table = if at == 0 { dc } else { ac };
            let symbol = bits.symbol(parsed.tables.get(table)?.as_ref()?)?;
            let length = u32::from(symbol & 15);
            let number = bits.take(length) as u16;
            symbols.push(Coded {
                table,
                symbol,
                number,
            });
            if at > 0 && symbol == 0 {
                break;
            }
            at += 1 + symbol / 16;
        }
    }
    bits.are_complete().then_some(symbols)
}

/// Appends a table for symbols with these frequencies, and returns the code and its length for each symbol (ITU-T T.81,
/// annex K.2).
fn write_table(frequencies: &[u64; 256], tables: &mut Vec<u8>) -> [(u16, u8); 256] {
    let mut symbols: Vec<u8> = (0..=255)
        .filter(|&symbol: &u8| frequencies[usize::from(symbol)] > 0)
        .collect();
    symbols.sort_by_key(|&symbol| Reverse(frequencies[usize::from(symbol)]));
    // No code may consist of ones only, so the last code goes to a leaf that never occurs.
    let weights = symbols
        .iter()
        .map(|&symbol| frequencies[usize::from(symbol)])
        .chain([0]);
    let mut trees: BinaryHeap<_> = weights.map(|weight| Reverse((weight, vec![0_u8]))).collect();
    let mut counts = [0_usize; 257];
    while let Some(Reverse((weight, mut depths))) = trees.pop() {
        match trees.pop() {
            Some(Reverse((other, more))) => {
                depths.extend(more);
                // Weights of 64 bits allow fewer than 100 levels.
                depths.iter_mut().for_each(|depth| *depth += 1);
                trees.push(Reverse((weight + other, depths)));
            }
            None => depths.iter().for_each(|&depth| counts[usize::from(depth)] += 1),
        }
    }
    // Of two sibling leaves that are too deep, one replaces their parent, and the other joins a shallower leaf.
    for length in (LENGTH_MAX + 1..counts.len()).rev() {
        while counts[length] > 0 {
            let shallower = (1..length - 1).rfind(|&shallower| counts[shallower] > 0);
            let shallower = shallower.expect("257 leaves cannot all be 16 or more levels deep");
            counts[length] -= 2;
            counts[length - 1] += 1;
            counts[shallower] -= 1;
            counts[shallower + 1] += 2;
        }
    }
    if let Some(longest) = counts.iter_mut().rfind(|count| **count > 0) {
        *longest -= 1;
    }

    let counts = &counts[1..=LENGTH_MAX];
    tables.extend(counts.iter().map(|&count| count as u8));
    tables.extend(&symbols);
    let (mut codes, mut code, mut symbols) = ([(0, 0); 256], 0_u32, symbols.into_iter());
    for (length, &count) in (1..).zip(counts) {
        for symbol in symbols.by_ref().take(count) {
            codes[usize::from(symbol)] = (code as u16, length);
            code += 1;
        }
        code <<= 1;
    }
    codes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_limited_in_length_and_leave_only_the_code_of_all_ones_unused() {
        // Without a limit, the rarest of these symbols would get 40 bits.
        let frequencies = std::array::from_fn(|symbol| if symbol < 40 { 1 << symbol } else { 0 });
        let codes = write_table(&frequencies, &mut Vec::new());
        let covered: u32 = codes[..40].iter().map(|(_, length)| 1 << (16 - length)).sum();
        assert_eq!((covered, codes[39], codes[0]), (0xFFFF, (0, 1), (0xFFFE, 16)));
    }
}
