//! Turns an image into symbols, and those into bits. Its values must be without their multipliers.

use super::activity::{Activity, LEVELS};
use super::alphabet::{self, GOING_ON, MEANS, SLOT_BITS, STATES};
use super::decode::{Item, QUADS, covering};
use super::plan::{QUAD, Step};
use super::{Model, Predictor, means};
use crate::bits::BitWriter;
use crate::coding::zigzag;
use multiversion::multiversion;

/// In place of an alphabet, for plain bits alone.
pub(super) const PLAIN: u8 = u8::MAX;

/// A symbol, and the bits that follow it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token {
    pub(super) alphabet: u8,
    pub(super) symbol: u8,
    count: u16,
    bits: u32,
}

/// Gets the number of a step, the blocks that it codes, and the activity. Its sums are those that the step should predict.
pub(super) type Observer<'a> = &'a mut dyn FnMut(usize, &[u32], &Activity);

/// Buffers for encoding.
#[derive(Debug, Default)]
pub(crate) struct Encoder {
    pub(super) tokens: Vec<Token>,
    /// Where the tokens of each ring and channel end.
    ends: Vec<usize>,
    activity: Activity,
    /// One for each block.
    symbols: Vec<u8>,
    items: Vec<u32>,
}

impl Token {
    #[inline(always)]
    fn symbol(alphabet: usize, symbol: u8) -> Token {
        Token {
            alphabet: alphabet as u8,
            symbol,
            count: 0,
            bits: 0,
        }
    }

    #[inline(always)]
    fn number(alphabet: usize, number: u16) -> Token {
        let (symbol, count) = alphabet::symbol_of(number.into());
        Token {
            count: count as u16,
            bits: u32::from(number) & ((1 << count) - 1),
            ..Token::symbol(alphabet, symbol)
        }
    }
}

impl Encoder {
    /// Appends each ring to its own writer, or all to a single one. Returns the number of bits of each ring and channel.
    pub(crate) fn write(&mut self, model: &Model, values: &[i16], writers: &mut [BitWriter]) -> Vec<usize> {
        tokenise(self, &model.predictor, values, None);
        let codes = model.alphabets.codes();
        let mut states = [0; STATES];
        for token in self
            .tokens
            .iter_mut()
            .rev()
            .filter(|token| token.alphabet != PLAIN)
        {
            let [first, second, third, mut last] = states;
            let (bits, count) = codes[usize::from(token.alphabet)].put(&mut last, token.symbol);
            states = [last, first, second, third];
            token.bits = token.bits << count | bits;
            token.count += count as u16;
        }
        let channels = usize::from(model.predictor.plan.layout.channels());
        let mut lengths = Vec::new();
        let mut start = 0;
        for (run, &end) in self.ends.iter().enumerate() {
            let place = &mut writers[run / channels % writers.len()];
            let mut writer = std::mem::take(place);
            let before = writer.length();
            if run == 0 {
                states.into_iter().for_each(|state| writer.put(state, SLOT_BITS));
            }
            for token in &self.tokens[start..end] {
                writer.put(token.bits, token.count.into());
            }
            lengths.push(writer.length() - before);
            *place = writer;
            start = end;
        }
        lengths
    }

    /// Sets the symbols and the sums of all blocks for these cells.
    #[inline(always)]
    fn measure(&mut self, cells: &[i16]) {
        self.symbols.fill(0);
        for plane in cells.rchunks_exact(self.symbols.len()) {
            for ((symbol, sum), value) in self.symbols.iter_mut().zip(&mut self.activity.sums).zip(plane) {
                let magnitude = value.unsigned_abs().min(255) as u8;
                *symbol = *symbol << 2 | magnitude.min(3);
                *sum = sum.saturating_add(magnitude);
            }
        }
    }

    #[inline(always)]
    fn quad(&mut self, step: &Step, blocks: &[u32], values: &[i16]) {
        let values = &values[step.start..][..step.cells * self.symbols.len()];
        self.measure(values);
        let symbols = &self.symbols[..];
        let levels = &self.activity.levels[..];
        let items = &mut self.items[..];
        let value = |item: u32| values[Item(item).offset(symbols.len()) as usize];
        self.tokens.extend(blocks.iter().map(|&block| {
            Token::symbol(
                step.cells * LEVELS + usize::from(levels[block as usize]),
                symbols[block as usize],
            )
        }));
        let mut count = 0;
        for &block in blocks {
            let quad = &QUADS[usize::from(symbols[block as usize])];
            items[count..count + QUAD].copy_from_slice(&quad.items.map(|item| item | block));
            count += quad.count as usize;
        }
        for items in items[..count].chunks(32) {
            let bits = items
                .iter()
                .rfold(0, |bits, &item| bits << 1 | u32::from(value(item) < 0));
            self.tokens.push(Token {
                alphabet: PLAIN,
                symbol: 0,
                count: items.len() as u16,
                bits,
            });
        }
        let large = keep_only(&mut items[..count], |item| Item(item).is_large());
        let rest = |&item: &u32| {
            Token::number(
                Item(item).alphabet(levels[Item(item).block()]),
                value(item).unsigned_abs() - 3,
            )
        };
        self.tokens.extend(items[..large].iter().map(rest));
    }
}

/// Moves the wanted items to the front without a branch, and returns their number.
#[inline(always)]
fn keep_only(items: &mut [u32], is_wanted: impl Fn(u32) -> bool) -> usize {
    (0..items.len()).fold(0, |count, nth| {
        let item = items[nth];
        items[count] = item;
        count + usize::from(is_wanted(item))
    })
}

/// Replaces the tokens with those of an image.
#[multiversion(targets("x86_64+avx2+bmi1+bmi2+lzcnt"))]
pub(super) fn tokenise(
    encoder: &mut Encoder,
    predictor: &Predictor,
    values: &[i16],
    observer: Option<Observer<'_>>,
) {
    let mut observer = observer;
    let plan = &predictor.plan;
    let layout = plan.layout;
    let of_run = |ring: usize, channel: usize| {
        &values[layout.run_start(ring as u16, channel as u16)..][..layout.run_values(ring as u16)]
    };
    encoder.tokens.clear();
    encoder.ends.clear();
    encoder.symbols.resize(plan.blocks, 0);
    encoder.items.resize(QUAD * plan.blocks, 0);
    means::walk(
        plan,
        &predictor.of_means,
        &mut encoder.activity,
        &mut vec![0; layout.values(1)],
        |guess| {
            let error = values[guess.position].wrapping_sub(guess.value);
            encoder
                .tokens
                .push(Token::number(MEANS + usize::from(guess.level), zigzag(error)));
            error
        },
    );
    let mut channels = Vec::new();
    for channel in 0..layout.channels().into() {
        // For each block, its last ring with a value.
        let mut lasts = vec![0_u16; plan.blocks];
        for ring in 1..plan.rings() {
            for plane in of_run(ring, channel).chunks_exact(plan.blocks) {
                for (last, &value) in lasts.iter_mut().zip(plane) {
                    *last = (*last).max(if value == 0 { 0 } else { ring as u16 });
                }
            }
        }
        channels.push((lasts, Vec::from_iter(0..plan.blocks as u32)));
        encoder.ends.push(channels.len() * plan.blocks);
    }
    for ring in 1..plan.rings() {
        for (channel, (run, (lasts, blocks))) in plan.ring(ring).iter().zip(&mut channels).enumerate() {
            let first = run.steps.start;
            encoder.activity.begin_run(run);
            if let Some(groups) = covering(blocks) {
                if let Some(observe) = &mut observer {
                    encoder.measure(of_run(ring, channel));
                    observe(first, blocks, &encoder.activity);
                    encoder.activity.sums.fill(0);
                }
                encoder.activity.predict_going_on(
                    ring,
                    &plan.steps[first],
                    &predictor.of_steps[first],
                    groups,
                );
                let goes_on = |block: u32| usize::from(lasts[block as usize]) >= ring;
                let token = |&block: &u32| {
                    Token::symbol(
                        GOING_ON + usize::from(encoder.activity.levels[block as usize]),
                        goes_on(block).into(),
                    )
                };
                encoder.tokens.extend(blocks.iter().map(token));
                let count = keep_only(blocks, goes_on);
                blocks.truncate(count);
            }
            if let Some(groups) = covering(blocks) {
                for nth in first + 1..run.steps.end {
                    let step = &plan.steps[nth];
                    encoder
                        .activity
                        .predict(step, &predictor.of_steps[nth], groups.clone());
                    encoder.quad(step, blocks, values);
                    if let Some(observe) = &mut observer {
                        observe(nth, blocks, &encoder.activity);
                    }
                    encoder.activity.end_quad(plan, run, step.plane, groups.clone());
                }
                encoder.activity.blur(plan, run.planes.start, groups);
            }
            encoder.ends.push(encoder.tokens.len());
        }
    }
}
