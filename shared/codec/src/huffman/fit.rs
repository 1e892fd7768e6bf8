//! Groups the contexts whose symbols are alike, and gives each group a table. All sums are integers, so every machine finds the same.

use super::encode::Tokeniser;
use super::scan;
use super::symbols::{END, ESCAPE, can_have_code, weight};
use super::{CODE_BITS, Model, Ranks, SLOTS, TABLES_MAX};
use crate::{CodecError, Layout};

/// The sample has about this many blocks.
const SAMPLE_BLOCKS: usize = 16_000;
/// A table pays for itself on about this many symbols.
const TABLE_SYMBOLS: u64 = 6_000;
const ROUNDS: usize = 5;
/// A rarer symbol is cheaper after an escape.
const RARE: u64 = 1_500;

/// A context that has occurred, with the number of each of its symbols.
struct Counted {
    context: usize,
    symbols: Vec<(u8, u64)>,
    total: u64,
}

/// Starts with the longest codes, and always shortens the one that saves most for its slots.
fn ranks_for<'a>(contexts: impl Iterator<Item = &'a Counted>) -> Ranks {
    let mut counts = [0; 256];
    for &(symbol, count) in contexts.flat_map(|counted| &counted.symbols) {
        counts[usize::from(symbol)] += count;
    }
    let total: u64 = counts.iter().sum();
    let rare = (0..=u8::MAX)
        .zip(&mut counts)
        .filter(|(symbol, count)| **count * RARE < total || !can_have_code(*symbol));
    counts[usize::from(ESCAPE)] = 1 + rare.map(|(_, count)| std::mem::take(count)).sum::<u64>();
    let mut ranks = counts.map(|count| u8::from(count > 0));
    let used = Vec::from_iter((0..256).filter(|&symbol| counts[symbol] > 0));
    let mut free = SLOTS - used.len();
    loop {
        let affordable = used.iter().filter(|&&symbol| 1 << (ranks[symbol] - 1) <= free);
        let Some(&best) = affordable.max_by_key(|&&symbol| (counts[symbol] << 16) >> ranks[symbol]) else {
            return ranks;
        };
        free -= 1 << (ranks[best] - 1);
        ranks[best] += 1;
    }
}

/// Those of the codes alone.
fn bits(counted: &Counted, ranks: &Ranks) -> u64 {
    let length = |symbol: u8| u64::from(CODE_BITS) + 1 - u64::from(ranks[usize::from(symbol)]);
    let each = counted.symbols.iter().map(|&(symbol, count)| {
        count
            * if ranks[usize::from(symbol)] > 0 {
                length(symbol)
            } else {
                length(ESCAPE) + 8
            }
    });
    each.sum()
}

impl Model {
    /// `image` gives the values of one of so many images, without their multipliers.
    pub(crate) fn fit(
        layout: Layout,
        keep: u16,
        images: usize,
        image: impl Fn(usize) -> Result<Vec<i16>, CodecError>,
    ) -> Result<Model, CodecError> {
        let count = scan::context_count(layout, keep);
        let mut context_of = vec![0; 1 << 16];
        scan::contexts(layout, keep).for_each(|(context, cursors)| context_of[cursors].fill(context as u16));
        let sampled = SAMPLE_BLOCKS.div_ceil(layout.blocks()).min(images);
        let mut counts = vec![[0_u32; 256]; count];
        let mut tokeniser = Tokeniser::new(layout, keep);
        for nth in 0..sampled {
            tokeniser.each(&image(nth * images / sampled)?, |placed| {
                let context = context_of[usize::from(placed.cursor as u16)];
                counts[usize::from(context)][usize::from(placed.token.symbol())] += 1;
            });
        }
        let counted = counts.iter().enumerate().map(|(context, counts)| {
            let used = (0..=u8::MAX).zip(counts).filter(|(_, count)| **count > 0);
            let symbols = Vec::from_iter(used.map(|(symbol, &count)| (symbol, u64::from(count))));
            Counted {
                context,
                total: symbols.iter().map(|(_, count)| count).sum(),
                symbols,
            }
        });
        let mut contexts = Vec::from_iter(counted.filter(|counted| counted.total > 0));
        let total: u64 = contexts.iter().map(|counted| counted.total).sum();
        let tables =
            (total * images as u64 / sampled as u64 / TABLE_SYMBOLS).clamp(1, TABLES_MAX as u64) as usize;

        // At first, the groups are equally large, and run from the emptiest blocks to the busiest.
        contexts.sort_by_cached_key(|counted| {
            let weight = |symbol: u8| {
                if symbol == END {
                    0
                } else {
                    16 + u64::from(weight(symbol))
                }
            };
            let each = counted
                .symbols
                .iter()
                .map(|&(symbol, count)| count * weight(symbol));
            (each.sum::<u64>() << 8) / counted.total
        });
        let mut groups = Vec::from_iter((0..contexts.len()).map(|nth| nth * tables / contexts.len()));
        let mut ranks = Vec::new();
        for _ in 0..ROUNDS {
            let members = |table: usize| {
                contexts
                    .iter()
                    .zip(&groups)
                    .filter(move |(_, group)| **group == table)
            };
            ranks = Vec::from_iter(
                (0..tables).map(|table| ranks_for(members(table).map(|(counted, _)| counted))),
            );
            let best = |counted: &Counted| (0..tables).min_by_key(|&table| bits(counted, &ranks[table]));
            groups = contexts.iter().filter_map(best).collect();
        }
        let mut chosen = vec![None; count];
        for (counted, group) in contexts.iter().zip(groups) {
            chosen[counted.context] = Some(group as u8);
        }
        // A context that the sample lacks gets the table of the one before it.
        let choices = chosen.into_iter().scan(0, |last, table| {
            *last = table.unwrap_or(*last);
            Some(*last)
        });
        Ok(Model::new(layout, keep, ranks, choices.collect()))
    }
}
