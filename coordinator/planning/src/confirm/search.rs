//! Finds the cheapest candidates that are accurate enough on the validation images, with few equal trainings.
//!
//! Each round trains the two candidates that leave the fewest open, whatever their results are. One that qualifies closes
//! all that cost more; one that does not closes all that are below it. A round is chosen only when the one before has
//! ended, so the search does not depend on the order of the results.

use super::FINALISTS_MAX;
use super::field::{Field, Set};
use imgcalc_shared::task::Storage;
use serde::{Deserialize, Serialize};

/// The least that a training takes from the budget, however small its images are.
pub(super) const WORK_MIN: f64 = 0.25;

/// A finished training of a search.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tried {
    pub name: Storage,
    /// Accuracy on the images of the search, 0 to 1; `None` if the training failed.
    pub accuracy: Option<f64>,
    /// Whether that is close enough to the reference's.
    pub qualifies: bool,
}

/// A search, as far as its results allow.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Searched {
    /// In the order of the rounds.
    pub tried: Vec<Tried>,
    /// The safest first; `None` until the search has ended. Empty if every training failed.
    pub finalists: Option<Vec<Storage>>,
    /// What is left of the budget, in trainings on images of full size.
    pub left: f64,
    /// While it runs: a candidate like those that it will still train, and about how many those are.
    pub ahead: Option<(Storage, f64)>,
}

struct Search<'a, F> {
    field: &'a Field,
    train: F,
    /// With their places in the field.
    tried: Vec<(usize, Tried)>,
    ahead: Option<(Storage, f64)>,
    left: f64,
}

/// Searches a field. `train` plans the training of a candidate, and returns its result once that is known. The trainings of
/// `free` happen anyway, so they come first and cost nothing.
pub fn search(
    field: &Field,
    trainings: u16,
    free: &[Storage],
    train: impl FnMut(Storage) -> Option<Tried>,
) -> Searched {
    let mut search = Search {
        field,
        train,
        tried: Vec::new(),
        ahead: None,
        left: trainings.into(),
    };
    let finalists = search.run(free).map(|()| search.finalists());
    Searched {
        tried: search.tried.iter().map(|(_, tried)| *tried).collect(),
        left: if finalists.is_some() { 0.0 } else { search.left },
        finalists,
        ahead: search.ahead,
    }
}

impl<F: FnMut(Storage) -> Option<Tried>> Search<'_, F> {
    /// `None` while trainings are running.
    fn run(&mut self, free: &[Storage]) -> Option<()> {
        let mut first: Vec<usize> = self.places(Set::MAX).collect();
        first.retain(|&at| free.contains(&self.field.candidates[at].storage));
        self.round(&first)?;
        while let Some(round) = self.next_round() {
            self.left -= round.iter().map(|&at| self.work(at)).sum::<f64>();
            self.round(&round)?;
        }
        let safer = Vec::from_iter(self.safer());
        self.left = 0.0;
        self.round(&safer)
    }

    fn round(&mut self, places: &[usize]) -> Option<()> {
        self.ahead = places
            .first()
            .map(|&at| (self.field.candidates[at].storage, self.left / self.work(at)));
        let mut train = |&at: &usize| Some((at, (self.train)(self.field.candidates[at].storage)?));
        // All are planned, even if the first one has no result yet.
        let results: Vec<_> = places.iter().map(&mut train).collect();
        self.tried
            .extend(results.into_iter().collect::<Option<Vec<_>>>()?);
        Some(())
    }

    fn places(&self, set: Set) -> impl Iterator<Item = usize> + use<F> {
        (0..self.field.candidates.len()).filter(move |at| set >> at & 1 == 1)
    }

    fn work(&self, at: usize) -> f64 {
        self.field.candidates[at].area.clamp(WORK_MIN, 1.0)
    }

    /// The candidates that stay open after this result.
    fn after(&self, open: Set, at: usize, qualifies: bool) -> Set {
        open & if qualifies {
            (1 << at) - 1
        } else {
            !self.field.below[at]
        }
    }

    /// One or two open candidates that the budget allows. One training is kept back for [`Search::safer`].
    fn next_round(&self) -> Option<Vec<usize>> {
        let all = self.places(Set::MAX).fold(0, |all, at| all | 1 << at);
        let open = self
            .tried
            .iter()
            .fold(all, |open, (at, tried)| self.after(open, *at, tried.qualifies));
        let pairs = self
            .places(open)
            .flat_map(|a| self.places(open).map(move |b| (a, b)));
        let work = |&(a, b): &(usize, usize)| self.work(a) + if a == b { 0.0 } else { self.work(b) };
        let outcomes = |&(a, b): &(usize, usize)| {
            let left = |(one, other)| self.after(self.after(open, a, one), b, other).count_ones();
            let left = [(true, true), (true, false), (false, true), (false, false)].map(left);
            (left.into_iter().max(), a == b, left.into_iter().sum::<u32>())
        };
        let affordable = pairs.filter(|pair| pair.0 <= pair.1 && work(pair) <= self.left - 1.0);
        let (a, b) = affordable.min_by_key(outcomes)?;
        Some(if a == b { vec![a] } else { vec![a, b] })
    }

    /// A last candidate to fall back on, unless there is one already.
    fn safer(&self) -> Option<usize> {
        let below = &self.field.below;
        let untried = self.places(!self.tried.iter().fold(0, |set, (at, _)| set | 1 << at));
        match self.qualifying()[..] {
            [] => untried.max_by_key(|&at| below[at].count_ones()),
            [(only, _)] => {
                let above = Vec::from_iter(untried.filter(|&at| at > only && below[at] >> only & 1 == 1));
                above.get(above.len() / 3).copied()
            }
            _ => None,
        }
    }

    /// The cheapest that qualifies, and those that are each safer than the one before: at least as accurate, or above it in
    /// the field. Merely costing more makes nothing safer. Each comes as its place and its accuracy.
    fn qualifying(&self) -> Vec<(usize, f64)> {
        let qualifying = self.tried.iter().filter(|(_, tried)| tried.qualifies);
        let mut found = Vec::from_iter(qualifying.filter_map(|(at, tried)| Some((*at, tried.accuracy?))));
        found.sort_by_key(|(at, _)| *at);
        found.dedup_by(|next, last| next.1 < last.1 && self.field.below[next.0] >> last.0 & 1 == 0);
        found
    }

    /// The cheapest that qualify, behind the most accurate of the rest. If none qualifies, the most accurate of all.
    fn finalists(&self) -> Vec<Storage> {
        let mut cheapest = self.qualifying();
        let rest = if cheapest.is_empty() {
            Vec::from_iter(
                self.tried
                    .iter()
                    .filter_map(|(at, tried)| Some((*at, tried.accuracy?))),
            )
        } else {
            cheapest.split_off(cheapest.len().min(FINALISTS_MAX - 1))
        };
        let safest = rest
            .into_iter()
            .max_by(|a, b| a.1.total_cmp(&b.1).then(a.0.cmp(&b.0)));
        let all = safest.into_iter().chain(cheapest.into_iter().rev());
        all.map(|(at, _)| self.field.candidates[at].storage).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::confirm::Goal;
    use crate::confirm::field::{Candidate, Ranking, ordinary_files};
    use imgcalc_shared::task::{Codec, Encoding};

    /// Made-up files. WebP of quality q keeps as much as JPEG of the same quality, in fewer bytes.
    fn files(goal: Goal, access_matters: bool) -> Field {
        let candidate = |encoding: Encoding| {
            let (header, factor) = if let Codec::Webp(_) = encoding.codec {
                (40.0, 12.0)
            } else {
                (300.0, 18.0)
            };
            Candidate::of_files(
                encoding,
                header + factor * (quality(encoding) + 10.0) * encoding.area_share(),
            )
        };
        let ranking = Ranking { goal, access_matters };
        Field::of_files(
            ordinary_files().into_iter().flatten().map(candidate).collect(),
            ranking,
        )
    }

    fn quality(encoding: Encoding) -> f64 {
        let (Codec::Webp(quality) | Codec::Jpeg(quality)) = encoding.codec else {
            panic!("{encoding}");
        };
        quality.into()
    }

    /// Files qualify if their area and quality reach these values.
    fn run(field: &Field, trainings: u16, (area, least): (f64, f64)) -> Searched {
        search(field, trainings, &[], |name| {
            let encoding: Encoding = name.to_string().parse().unwrap();
            Some(Tried {
                name,
                accuracy: Some(encoding.area_share() * quality(encoding) / 100.0),
                qualifies: encoding.area_share() >= area && quality(encoding) >= least,
            })
        })
    }

    #[test]
    fn the_cheapest_files_that_qualify_are_the_last_finalist() {
        for (goal, access_matters, needed, expected) in [
            (Goal::Bytes, false, (0.25, 35.0), "webp-35/2"),
            (Goal::Bytes, false, (1.0, 50.0), "webp-50"),
            (Goal::Time, false, (0.09, 20.0), "webp-20x5/16"),
            (Goal::Time, true, (0.09, 20.0), "jpeg-25x5/16"),
        ] {
            let finalists = run(&files(goal, access_matters), 16, needed).finalists.unwrap();
            assert_eq!(finalists.last().unwrap().to_string(), expected);
            assert!((2..=FINALISTS_MAX).contains(&finalists.len()), "{finalists:?}");
        }
    }

    #[test]
    fn the_default_budget_comes_close_to_the_smallest_files_and_is_kept() {
        let field = files(Goal::Bytes, false);
        let of = |name: Storage| field.candidates.iter().find(|one| one.storage == name).unwrap();
        let mut ratios = Vec::new();
        for area in [0.03, 0.06, 0.14, 0.25, 0.39, 0.56, 1.0] {
            for least in [0.0, 10.0, 20.0, 35.0, 50.0, 75.0] {
                let bytes = |searched: Searched| of(*searched.finalists.unwrap().last().unwrap()).bytes;
                let searched = run(&field, 6, (area, least));
                let work: f64 = searched.tried.iter().map(|tried| of(tried.name).area).sum();
                assert!(work <= 6.0, "{work}");
                ratios.push(bytes(searched) / bytes(run(&field, 64, (area, least))));
            }
        }
        let mean = ratios.iter().sum::<f64>() / ratios.len() as f64;
        assert!(mean < 1.1, "{mean} {ratios:.2?}");
    }

    #[test]
    fn files_that_cost_more_but_promise_less_are_no_finalists() {
        let tried = [
            ("jpeg-75/2", 0.868),
            ("jpeg-95x3/8", 0.87),
            ("webp-95x5/16", 0.87),
        ];
        let free = tried.map(|(name, _)| Storage::Files(name.parse().unwrap()));
        let result = |name: Storage| {
            let (_, accuracy) = tried.into_iter().find(|(one, _)| *one == name.to_string())?;
            Some(Tried {
                name,
                accuracy: Some(accuracy),
                qualifies: true,
            })
        };
        let searched = search(&files(Goal::Time, false), 1, &free, result);
        assert_eq!(searched.finalists.unwrap(), free[1..]);
    }

    #[test]
    fn if_nothing_qualifies_the_most_accurate_is_the_only_finalist() {
        let finalists = run(&files(Goal::Bytes, false), 3, (2.0, 0.0)).finalists.unwrap();
        assert!(
            finalists.len() == 1 && finalists[0].to_string().ends_with("-95"),
            "{finalists:?}"
        );
    }
}
