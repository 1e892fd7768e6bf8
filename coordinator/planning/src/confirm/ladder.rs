//! A ladder has the most promising candidate for every cost, the cheapest first. Bisection finds the cheapest rung that is accurate
//! enough on the validation images, so that the rung just below is known not to be.

use super::Goal;
use super::curve::filled;
use super::field::{Candidate, Ranking};
use super::search::{Searched, Tried, WORK_MIN};
use imgcalc_shared::task::Storage;
use std::collections::BTreeMap;
use std::ops::Range;

/// Neighbouring rungs differ by about this factor in bytes.
const RUNG_STEP: f64 = 1.15;
/// How many rungs above the cheapest finalist the safer ones are: at least, preferably, and at most.
const SAFER: [[usize; 3]; 2] = [[1, 2, 3], [4, 6, 9]];

/// The rungs, from candidates with their estimates. Those more than `slack` below the best estimate do not begin a ladder.
pub fn rungs(measured: Vec<(Candidate, f64)>, goal: Goal, slack: f64) -> Vec<Candidate> {
    let mut all = filled(measured);
    // Among pictures of one size, measured times differ mostly by chance, and otherwise follow the bytes.
    let ranking = Ranking {
        goal,
        access_matters: false,
    };
    all.sort_by(|a, b| ranking.order(&a.0, &b.0));
    let best = all.iter().map(|(_, estimate)| *estimate).fold(0.0, f64::max);
    let cost = |one: &Candidate| {
        (
            (goal == Goal::Time).then_some(one.area),
            one.bytes.log(RUNG_STEP).floor(),
        )
    };
    let mut rungs: Vec<Candidate> = Vec::new();
    let mut reached = best - slack;
    for equal in all.chunk_by(|a, b| cost(&a.0) == cost(&b.0)) {
        // Estimates level off, and are then only noise. More bytes for a picture that is no smaller are still safer.
        let trusts_bytes = goal == Goal::Bytes || reached >= best;
        let is_safer = |one: &Candidate| {
            rungs
                .last()
                .is_some_and(|last| one.area >= last.area && one.bytes > last.bytes)
        };
        let useful = equal
            .iter()
            .filter(|(one, estimate)| *estimate > reached || trusts_bytes && is_safer(one));
        if let Some(&(rung, estimate)) =
            useful.max_by(|a, b| a.1.total_cmp(&b.1).then(a.0.area.total_cmp(&b.0.area)))
        {
            rungs.push(rung);
            reached = reached.max(estimate);
        }
    }
    rungs
}

struct Bisection<'a, F> {
    rungs: &'a [Candidate],
    train: F,
    lookahead: u32,
    /// By rung.
    tried: BTreeMap<usize, Tried>,
    /// What is left of the budget, in trainings on images of full size.
    left: f64,
    /// See [`Searched::ahead`].
    ahead: Option<(Storage, f64)>,
}

/// Searches a ladder, given the results that are `known`. `train` plans a training, and returns its result once there is one.
/// With a `lookahead` above 1, that many steps run at once, for every outcome. This changes neither the path nor the finalists.
pub fn bisect(
    rungs: &[Candidate],
    trainings: u16,
    lookahead: u32,
    known: &[Tried],
    train: impl FnMut(Storage) -> Option<Tried>,
) -> Searched {
    let placed = |tried: &Tried| Some((rungs.iter().position(|rung| rung.storage == tried.name)?, *tried));
    let mut search = Bisection {
        rungs,
        train,
        lookahead,
        tried: known.iter().filter_map(placed).collect(),
        left: trainings.into(),
        ahead: None,
    };
    let finalists = search.close_gap().and_then(|()| search.finalists());
    let new = search.tried.values().filter(|tried| !known.contains(tried));
    Searched {
        tried: known.iter().chain(new).copied().collect(),
        left: if finalists.is_some() { 0.0 } else { search.left },
        ahead: search.ahead,
        finalists,
    }
}

impl<F: FnMut(Storage) -> Option<Tried>> Bisection<'_, F> {
    fn work(&self, at: usize) -> f64 {
        self.rungs[at].area.clamp(WORK_MIN, 1.0)
    }

    fn cheapest_qualifying(&self) -> Option<usize> {
        self.tried
            .iter()
            .find(|(_, tried)| tried.qualifies)
            .map(|(at, _)| *at)
    }

    /// `None` while the training runs. About `more` will follow it.
    fn try_rung(&mut self, at: usize, more: u32) -> Option<()> {
        let storage = self.rungs[at].storage;
        self.left -= self.work(at);
        self.ahead = Some((storage, (self.left / self.work(at)).floor().min(more.into())));
        self.tried.insert(at, (self.train)(storage)?);
        Some(())
    }

    /// Plans every rung that so many steps in a gap can reach within the budget. Returns whether all have results.
    fn explore(&mut self, gap: Range<usize>, steps: u32, budget: f64) -> bool {
        let middle = gap.start.midpoint(gap.end);
        if steps == 0 || gap.is_empty() || self.work(middle) > budget {
            return true;
        }
        let left = budget - self.work(middle);
        (self.train)(self.rungs[middle].storage).is_some()
            & self.explore(gap.start..middle, steps - 1, left)
            & self.explore(middle + 1..gap.end, steps - 1, left)
    }

    fn close_gap(&mut self) -> Option<()> {
        let mut steps = 0_u32;
        loop {
            let qualifying = self.cheapest_qualifying();
            let end = qualifying.unwrap_or(self.rungs.len());
            let start = self.tried.range(..end).next_back().map_or(0, |(at, _)| at + 1);
            if start == end {
                return Some(());
            }
            let middle = (start + end) / 2;
            // A budget that runs out must leave something to fall back on.
            let is_last_chance = qualifying.is_none() && self.left < self.work(middle) + self.work(end - 1);
            let at = if is_last_chance { end - 1 } else { middle };
            if self.work(at) > self.left {
                return Some(());
            }
            let explores = self.lookahead > 1 && !is_last_chance && steps.is_multiple_of(self.lookahead);
            if explores && !self.explore(start..end, self.lookahead, self.left) {
                return None;
            }
            steps += 1;
            self.try_rung(at, (end - start).ilog2())?;
        }
    }

    /// The safest first. The cheapest may have qualified by luck, so the next one is only a little more expensive.
    fn finalists(&mut self) -> Option<Vec<Storage>> {
        let Some(cheapest) = self.cheapest_qualifying() else {
            let trained = self
                .tried
                .values()
                .filter_map(|tried| Some((tried.name, tried.accuracy?)));
            return Some(Vec::from_iter(
                trained.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(name, _)| name),
            ));
        };
        let mut places = vec![cheapest];
        for distances in SAFER {
            let [least, preferred, most] =
                distances.map(|distance| (cheapest + distance).min(self.rungs.len() - 1));
            if self.tried.range(least..=most).next().is_none() && self.work(preferred) <= self.left {
                self.try_rung(preferred, 0)?;
            }
            // One that does not qualify would probably stop the tests before the cheaper ones.
            let safer = self.tried.range(least..).filter(|(_, tried)| tried.qualifies);
            places.extend(safer.map(|(at, _)| *at).min_by_key(|at| at.abs_diff(preferred)));
        }
        places.dedup();
        Some(places.iter().rev().map(|&at| self.rungs[at].storage).collect())
    }
}

/// The order in which formats and files are tested together, as places in `estimates`. The first `formats` of those belong
/// to formats. Each side keeps its own order, and the one whose next finalist seems more accurate goes first.
pub fn order_of_tests(estimates: &[f64], formats: usize) -> Vec<usize> {
    let doubts = |side: &[f64]| super::curve::rising(side.iter().map(|estimate| -estimate));
    let doubts = [doubts(&estimates[..formats]), doubts(&estimates[formats..])].concat();
    let mut order = Vec::from_iter(0..estimates.len());
    let depth = |at: usize| at.checked_sub(formats).unwrap_or(at);
    order.sort_by(|&a, &b| doubts[a].total_cmp(&doubts[b]).then(depth(a).cmp(&depth(b))));
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wherever_the_limit_lies_in_a_gap_of_the_grid_the_search_ends_next_to_it() {
        for names in [
            ["avif444-10", "avif444-50", "avif444-90"],
            ["1x1-b8-k8-q200", "1x1-b8-k8-q40", "1x1-b8-k8-q8"],
        ] {
            let point = |(name, bytes): (&str, f64)| {
                let storage = serde_json::from_value(name.into()).unwrap();
                (
                    Candidate {
                        storage,
                        area: 1.0,
                        bytes,
                        time_us: None,
                    },
                    0.9,
                )
            };
            let rungs = rungs(
                names
                    .into_iter()
                    .zip([378.0, 1733.0, 8000.0])
                    .map(point)
                    .collect(),
                Goal::Bytes,
                0.1,
            );
            let bytes = |name| rungs.iter().find(|rung| rung.storage == name).unwrap().bytes;
            for limit in (400..5000).step_by(97).map(f64::from) {
                let train = |name| {
                    Some(Tried {
                        name,
                        accuracy: Some(0.9),
                        qualifies: bytes(name) >= limit,
                    })
                };
                let searched = bisect(&rungs, 6, 1, &[], train);
                let mut first_round = 0;
                bisect(&rungs, 6, 3, &[], |_| {
                    first_round += 1;
                    None
                });
                assert_eq!(first_round, 7);
                assert_eq!(bisect(&rungs, 6, 3, &[], train).finalists, searched.finalists);
                let found = Vec::from_iter(searched.finalists.unwrap().into_iter().rev().map(bytes));
                assert!(searched.tried.len() <= 6);
                assert!(
                    (limit..1.25 * limit).contains(&found[0]) && found[1] < 1.65 * found[0],
                    "{limit}: {found:?}"
                );
            }
        }
    }

    #[test]
    fn both_sides_keep_their_order_in_the_sequence() {
        assert_eq!(
            order_of_tests(&[0.96, 0.98, 0.90, 1.0, 0.95, 0.89], 3),
            [3, 0, 1, 4, 2, 5]
        );
    }
}
