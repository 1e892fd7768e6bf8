//! Tests that a search can be derived from its results, and that more results only make its story longer.

use super::*;
use proptest::prelude::*;
use std::collections::BTreeMap;

/// A leg of a trial: the trial and the epoch at which it pauses.
type LegKey = (TrialId, u32);

/// The result of a made-up training, computed from the trial, its last epoch and a salt. One in eleven fails.
fn result(salt: u64, decision: &Decision) -> Option<Vec<Report>> {
    let (trial, until) = (decision.trial().0, decision.until()?);
    let mixed = (u64::from(trial) * 31 + u64::from(until) + salt).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
    (!mixed.is_multiple_of(11)).then(|| {
        let score = (mixed % 17) as f64;
        vec![Report { at: until, score }]
    })
}

fn running(unfolded: &Unfolded) -> Vec<LegKey> {
    let running = unfolded.history.trials().filter(|(_, trial)| trial.is_running());
    running.map(|(id, trial)| (id, trial.until())).collect()
}

/// Runs a search on workers that finish in random order. Returns the known results and the story at every
/// step.
fn driven(search: &Search, slots: usize, salt: u64, dice: &[u8]) -> Vec<(BTreeMap<LegKey, u64>, Unfolded)> {
    let mut known: BTreeMap<LegKey, u64> = BTreeMap::new();
    let mut steps = Vec::new();
    for (order, roll) in (1..).zip(dice) {
        let unfolded = unfold(search, slots, salt, &known);
        let running = running(&unfolded);
        steps.push((known.clone(), unfolded));
        if running.is_empty() {
            break;
        }
        known.insert(running[usize::from(*roll) % running.len()], order);
    }
    steps
}

fn limited(search: Search) -> Search {
    let budget = Budget {
        trainings: Some(17),
        ..Budget::default()
    };
    Search { budget, ..search }
}

/// Budgets that limit trainings, epochs, wall-clock hours and GPU hours.
fn limits() -> [Budget; 4] {
    let none = Budget::default();
    let minutes = |minutes: f64| Some(Hours::new(minutes / 60.0).unwrap());
    [
        limited(all().remove(0)).budget,
        Budget {
            epochs: Some(40),
            ..none
        },
        Budget {
            wall_hours: minutes(20.0),
            ..none
        },
        Budget {
            gpu_hours: minutes(45.0),
            ..none
        },
    ]
}

fn unfold(search: &Search, slots: usize, salt: u64, known: &BTreeMap<LegKey, u64>) -> Unfolded {
    unfold_in(search, &slots.into(), salt, known)
}

fn unfold_in(search: &Search, slots: &Slots, salt: u64, known: &BTreeMap<LegKey, u64>) -> Unfolded {
    search.unfold(slots, |decision| {
        let order = *known.get(&(decision.trial(), decision.until()?))?;
        let reports = result(salt, decision);
        // Results arrive one minute apart, and each took three minutes.
        let took = MachineTime {
            spans: vec![(60_000 * order.saturating_sub(3), 60_000 * order)],
            lent_ms: 0,
            shared_ms: 0,
        };
        Some(Ended {
            order,
            took: Some(took),
            reports,
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn every_prefix_of_the_results_gives_a_prefix_of_the_story(
        limit in 0..4usize,
        slots in 1..5usize,
        salt in any::<u64>(),
        dice in prop::collection::vec(any::<u8>(), 1..60),
    ) {
        for search in all() {
            let search = Search { budget: limits()[limit], ..search };
            let steps = driven(&search, slots, salt, &dice);
            let (_, last) = steps.last().unwrap();
            for (known, unfolded) in &steps {
                prop_assert!(last.story.starts_with(&unfolded.story), "{} results", known.len());
                prop_assert!(unfolded.history.running() <= slots);
            }
        }
    }

    #[test]
    fn additional_slots_do_not_change_earlier_decisions(
        slots in 1..5usize,
        changes in prop::collection::vec((0u64..40, 1..9usize), 1..4),
        salt in any::<u64>(),
        dice in prop::collection::vec(any::<u8>(), 1..60),
    ) {
        for search in all() {
            let mut changes = changes.clone();
            changes.sort_unstable();
            let (mut slots, mut changes) = (Slots::new(slots), changes.into_iter().peekable());
            let (mut known, mut story) = (BTreeMap::new(), Vec::new());
            for (order, roll) in (1..).zip(&dice) {
                let before = unfold_in(&search, &slots, salt, &known);
                prop_assert!(before.story.starts_with(&story));
                // The change is made between two results: running trials continue, and free slots are used immediately.
                let mut is_raised = false;
                while let Some((after, now)) = changes.next_if(|(after, _)| *after < order) {
                    slots.raise(order - 1, now);
                    is_raised = true;
                    prop_assert!(after < order && slots.now() >= now);
                }
                let running_max = slots.now().max(before.history.running());
                let unfolded = if is_raised {
                    let unfolded = unfold_in(&search, &slots, salt, &known);
                    prop_assert!(unfolded.story.starts_with(&before.story));
                    unfolded
                } else {
                    before
                };
                let running = running(&unfolded);
                prop_assert!(running.len() <= running_max);
                story = unfolded.story;
                if running.is_empty() {
                    break;
                }
                known.insert(running[usize::from(*roll) % running.len()], order);
            }
        }
    }

    #[test]
    fn results_from_before_the_search_are_used_in_their_order(
        salt in any::<u64>(),
        dice in prop::collection::vec(any::<u8>(), 1..60),
    ) {
        // Another build ran the same search with a larger budget. This build reuses those results as far as its own
        // budget allows.
        for search in all() {
            let small = limited(search.clone());
            let steps = driven(&search, 1, salt, &dice);
            let (known, live) = steps.last().unwrap();
            let read = unfold(&small, 1, salt, known);
            prop_assert!(live.story.starts_with(&read.story));
        }
    }
}

#[test]
fn a_search_that_has_used_up_its_hours_counts_running_trials_and_continues_with_more() {
    let [_, _, wall, gpu] = limits();
    for (budget, stopped) in [(wall, 20), (gpu, 16)] {
        let search = search(
            "learning_rate = { linear = [0.0, 1.0] }",
            Algorithm::Random {},
            1,
            9,
        );
        let little = Search {
            budget,
            ..search.clone()
        };
        let dice = [0; 100];
        let steps = driven(&little, 2, 1, &dice);
        let (known, last) = steps.last().unwrap();
        // Two trials run in parallel, so one more result arrives after the budget is used up.
        assert_eq!(known.len(), stopped + 1, "{budget}");
        assert!(last.is_over);
        let more = Search {
            budget: budget.raised(Budget {
                wall_hours: Some(Hours::new(1.0).unwrap()),
                gpu_hours: Some(Hours::new(2.0).unwrap()),
                ..Budget::default()
            }),
            ..search
        };
        let continued = unfold(&more, 2, 1, known);
        assert!(!continued.is_over);
        assert!(continued.history.started() > last.history.started());
    }
}
