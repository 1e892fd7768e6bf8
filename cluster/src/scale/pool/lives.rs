//! From when until when the machines of a pool were billed, as far as the provider's lists show. The leader makes the bill.

use crate::scale::{Census, MachineLife};
use crate::{Listed, WorkerState};
use std::collections::BTreeMap;

/// What is last known about an allocation that has no machine yet, with the time in milliseconds since 1970.
#[derive(Clone, Copy)]
enum Waiting {
    Asked(u64),
    Queued(u64),
}

#[derive(Default)]
pub(super) struct Lives {
    /// `None` before the first list.
    listed_at_ms: Option<u64>,
    waiting: BTreeMap<String, Waiting>,
    machines: BTreeMap<String, MachineLife>,
}

impl Lives {
    pub(super) fn asked(&mut self, name: String, at_ms: u64) {
        self.waiting.insert(name, Waiting::Asked(at_ms));
    }

    /// Whether another list could show anything that costs money.
    pub(super) fn are_open(&self) -> bool {
        !self.waiting.is_empty() || self.machines.values().any(|life| !life.has_ended)
    }

    /// Learns from a list that was made at this time.
    pub(super) fn observe(&mut self, listed: &[Listed], at_ms: u64) {
        self.listed_at_ms = Some(at_ms);
        for one in listed {
            let since_ms = one.since_ms.map(|since_ms| since_ms.min(at_ms));
            let has_ended = one.state.has_ended();
            if matches!(one.state, WorkerState::Queued(_)) && !self.machines.contains_key(&one.name) {
                self.waiting.insert(one.name.clone(), Waiting::Queued(at_ms));
                continue;
            }
            let guessed_ms = match self.waiting.remove(&one.name) {
                Some(Waiting::Asked(asked_ms)) => asked_ms.min(at_ms),
                Some(Waiting::Queued(queued_ms)) => queued_ms.midpoint(at_ms),
                None => at_ms,
            };
            let until_ms = if has_ended { since_ms.unwrap_or(0) } else { at_ms };
            let from_ms = if has_ended {
                until_ms
            } else {
                since_ms.unwrap_or(guessed_ms)
            };
            let life = self.machines.entry(one.name.clone()).or_insert(MachineLife {
                from_ms,
                until_ms,
                has_ended,
            });
            life.until_ms = life.until_ms.max(until_ms);
            life.has_ended = has_ended;
        }
    }

    pub(super) fn census(&self) -> Option<Census> {
        Some(Census {
            listed_at_ms: self.listed_at_ms?,
            machines: self.machines.clone(),
        })
    }

    /// Forgets what has ended or is no longer listed, once the leader has the census. `is_awaited` says whether a new allocation
    /// may still appear.
    pub(super) fn forget_past(&mut self, is_awaited: impl Fn(&str) -> bool) {
        let listed_at_ms = self.listed_at_ms.unwrap_or(0);
        self.machines
            .retain(|_, life| !life.has_ended && life.until_ms >= listed_at_ms);
        self.waiting.retain(|name, waiting| match waiting {
            Waiting::Asked(_) => is_awaited(name),
            Waiting::Queued(at_ms) => *at_ms >= listed_at_ms,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The life of an allocation that was asked for at 100 ms, after lists at 200, 300 ms and so on.
    fn life_after(lists: &[Option<(WorkerState, Option<u64>)>]) -> Option<(u64, u64, bool)> {
        let mut lives = Lives::default();
        lives.asked("a".into(), 100);
        for (list, at_ms) in lists.iter().cloned().zip((200..).step_by(100)) {
            let listed = list.map(|(state, since_ms)| Listed {
                name: "a".into(),
                state,
                since_ms,
            });
            lives.observe(listed.as_slice(), at_ms);
        }
        let life = lives.census()?.machines.remove("a")?;
        Some((life.from_ms, life.until_ms, life.has_ended))
    }

    #[test]
    fn a_machine_lives_from_its_set_up_until_it_was_last_listed_unless_the_provider_knows_the_times() {
        let queued = || Some((WorkerState::Queued(String::new()), None));
        let setting_up = || Some((WorkerState::SettingUp(String::new()), None));
        let running = |since_ms| Some((WorkerState::Running, since_ms));
        let ended = |since_ms| Some((WorkerState::Preempted, since_ms));
        for (lists, expected) in [
            (vec![queued(), queued()], None),
            (vec![None, running(None)], Some((100, 300, false))),
            (
                vec![queued(), setting_up(), running(None)],
                Some((250, 400, false)),
            ),
            (vec![running(None), None], Some((100, 200, false))),
            (vec![running(None), queued()], Some((100, 300, false))),
            (vec![running(None), ended(None)], Some((100, 200, true))),
            (vec![running(Some(170)), ended(Some(290))], Some((170, 290, true))),
            (vec![queued(), ended(Some(290))], Some((290, 290, true))),
        ] {
            assert_eq!(life_after(&lists), expected, "{lists:?}");
        }
    }
}
