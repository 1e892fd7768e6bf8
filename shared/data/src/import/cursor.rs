//! The position of an import in its plan.

use super::plan::Plan;
use crate::sources::source::{Part, Source};
use imgcalc_shared::dataset::Splits;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Candidates are processed split by split. After each split, its unusable candidates are replaced, if the
/// plan has spare ones of the same class.
#[derive(Clone)]
pub(super) struct PlanCursor<'a> {
    source: &'a Source,
    plan: &'a Plan,
    /// Candidates of each split. Once all have been passed, their replacements take their place.
    orders: [Arc<Vec<u32>>; 3],
    /// Number of the current split; 3 at the end.
    split: usize,
    /// Position in the order of that split.
    at: usize,
    /// Number of candidates passed in all splits.
    passed: u64,
    good: [u32; 3],
    /// Labels of the usable candidates of the current split.
    seen: BTreeSet<u16>,
    /// Labels of the candidates that were left out and have not been replaced yet.
    missing: Vec<u16>,
    /// Number of spare candidates used so far, by part and label.
    spare_used: BTreeMap<(Part, u16), usize>,
}

impl<'a> PlanCursor<'a> {
    pub(super) fn new(source: &'a Source, plan: &'a Plan) -> PlanCursor<'a> {
        let mut cursor = PlanCursor {
            source,
            plan,
            orders: plan.splits.clone().map(Arc::new),
            split: 0,
            at: 0,
            passed: 0,
            good: [0; 3],
            seen: BTreeSet::new(),
            missing: Vec::new(),
            spare_used: BTreeMap::new(),
        };
        cursor.settle();
        cursor
    }

    /// The next candidate. Does not move past it.
    pub(super) fn next(&self) -> Option<(Part, u32)> {
        let (part, rest) = self.rest()?;
        Some((part, *rest.first()?))
    }

    /// The upcoming candidates, all from the same part.
    pub(super) fn rest(&self) -> Option<(Part, &[u32])> {
        let part = *self.plan.parts.get(self.split)?;
        Some((part, &self.orders[self.split][self.at..]))
    }

    /// How many more candidates are wanted from a part; 0 if it is not the current one.
    pub(super) fn wanted(&self, part: Part) -> usize {
        self.rest()
            .filter(|(now, _)| *now == part)
            .map_or(0, |(_, rest)| rest.len())
    }

    /// Moves past the next candidate, which was used or left out.
    pub(super) fn pass(&mut self, good: bool) {
        let Some((part, index)) = self.next() else {
            return;
        };
        let label = self.source.candidate(part, index).label;
        if good {
            self.good[self.split] += 1;
            self.seen.insert(label);
        } else {
            self.missing.push(label);
        }
        self.at += 1;
        self.passed += 1;
        self.settle();
    }

    /// Number of usable images in each split so far.
    pub(super) fn splits(&self) -> Splits {
        let [train, validation, test] = self.good;
        Splits {
            train,
            validation,
            test,
        }
    }

    /// Number of candidates passed so far, and the total number, including the replacements found so far.
    pub(super) fn progress(&self) -> (u64, u64) {
        let orders = self.orders[self.split..].iter();
        let left = orders.map(|order| order.len()).sum::<usize>() - self.at;
        (self.passed, self.passed + left as u64)
    }

    /// Moves on if the current split is exhausted.
    fn settle(&mut self) {
        while self.split < 3 && self.at == self.orders[self.split].len() {
            self.at = 0;
            let replacements = self.replacements();
            if replacements.is_empty() {
                self.split += 1;
                self.seen.clear();
            } else {
                self.orders[self.split] = Arc::new(replacements);
            }
        }
    }

    /// Replacements for the candidates of the current split that were left out: spare ones of the same class or,
    /// if the split would lack that class, one from a later split.
    fn replacements(&mut self) -> Vec<u32> {
        let part = self.plan.parts[self.split];
        let (mut found, mut replaced) = (Vec::new(), BTreeSet::new());
        for label in std::mem::take(&mut self.missing) {
            let used = self.spare_used.entry((part, label)).or_default();
            let spare = self
                .plan
                .spare
                .get(&(part, label))
                .and_then(|spare| spare.get(*used));
            if let Some(&spare) = spare {
                *used += 1;
                found.push(spare);
            } else if !self.plan.has_groups && !self.seen.contains(&label) && replaced.insert(label) {
                found.extend(self.take_from_later(part, label));
            }
        }
        found
    }

    fn take_from_later(&mut self, part: Part, label: u16) -> Option<u32> {
        let is_ours = |index: &u32| self.source.candidate(part, *index).label == label;
        let later = self.split + 1..3;
        let mut later = later.filter(|&split| self.plan.parts[split] == part);
        let (split, at) =
            later.find_map(|split| Some((split, self.orders[split].iter().position(is_ours)?)))?;
        Some(Arc::make_mut(&mut self.orders[split]).remove(at))
    }
}
