//! Finds out by trial and error which images a script accepts.

use anyhow::bail;
use imgcalc_engine::{EngineError, ScriptCheck};
use imgcalc_shared::net::Sides;
use imgcalc_shared::training::InputShape;
use std::io::Write;
use std::time::{Duration, Instant};

/// Channel counts to try, in this order.
const CHANNELS: [u16; 2] = [3, 1];
/// Interval between progress messages.
const REPORT_EVERY: Duration = Duration::from_secs(5);
/// A net from the Hub that takes this many sides in a row is likely to take all larger ones, as none has a larger stride.
const RUN: u16 = 64;

/// The images that a script accepts, and its number of classes.
pub(super) struct Found {
    pub(super) channels: u16,
    pub(super) classes: u16,
    pub(super) sides: Vec<Sides>,
    /// The largest side that was tried before time ran out.
    pub(super) tried: u16,
}

/// Tries square images of every side length up to `side_max`, smallest first, until the time budget is used up. The
/// first accepted image determines the channels and classes. After [`RUN`] sides of a net from the Hub, only the largest is tried.
pub(super) fn find(
    script: &ScriptCheck,
    channels: Option<u16>,
    side_max: u16,
    budget: Duration,
) -> anyhow::Result<Found> {
    let begin = Instant::now();
    let candidates: Vec<u16> = channels.map_or(CHANNELS.to_vec(), |channels| vec![channels]);
    let mut reported = begin;
    let mut found: Option<Found> = None;
    let (mut refusal, mut tried) = (None, 0);
    for side in 1..=side_max {
        if side > 1 && begin.elapsed() >= budget {
            break;
        }
        let candidates = match &found {
            Some(found) => vec![found.channels],
            None => candidates.clone(),
        };
        for channels in candidates {
            match script.classes(square(channels, side)) {
                Ok(classes) => {
                    let found = found.get_or_insert(Found {
                        channels,
                        classes,
                        sides: Vec::new(),
                        tried,
                    });
                    if found.classes == classes {
                        add(&mut found.sides, side);
                    }
                    break;
                }
                Err(EngineError::BadData(reason)) => refusal = Some(reason),
                Err(error) => return Err(error.into()),
            }
        }
        tried = side;
        if let Some(Found { channels, sides, .. }) = &mut found
            && let Some(run) = sides.last_mut()
            && (run.last, run.last - run.first + 1) == (side, RUN)
            && script.adapts()
            && script.classes(square(*channels, side_max)).is_ok()
        {
            (run.last, tried) = (side_max, side_max);
            break;
        }
        if reported.elapsed() >= REPORT_EVERY {
            reported = Instant::now();
            let _ = writeln!(
                std::io::stderr(),
                "checking which image sizes the net takes: {side} of {side_max}"
            );
        }
    }
    match found {
        Some(found) => Ok(Found { tried, ..found }),
        None => bail!(
            "it accepts no square images with sides of 1 to {tried} pixels (numbers of channels tried: {candidates:?}); the last error was: {}",
            refusal.unwrap_or_default()
        ),
    }
}

pub(super) fn square(channels: u16, side: u16) -> InputShape {
    InputShape {
        channels,
        height: side,
        width: side,
    }
}

/// Extends the last range or starts a new one. Sides must come in ascending order.
fn add(sides: &mut Vec<Sides>, side: u16) {
    match sides.last_mut() {
        Some(last) if last.last + 1 == side => last.last = side,
        _ => sides.push(Sides {
            first: side,
            last: side,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_sides_form_one_range() {
        let mut sides = Vec::new();
        for side in [1, 4, 5, 6, 8] {
            add(&mut sides, side);
        }
        let runs: Vec<(u16, u16)> = sides.iter().map(|run| (run.first, run.last)).collect();
        assert_eq!(runs, [(1, 1), (4, 6), (8, 8)]);
    }
}
