//! Lets two actors take turns at their requests to a store, as a seed decides, and kills them there.

use imgcalc_store::Base;
use imgcalc_store::base::Scheduler;
use imgcalc_store::base::lease::LEASES;
use imgcalc_store::loader::dice::Dice;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::ThreadId;

#[derive(Debug)]
pub(super) struct Turns {
    bases: [Base; 2],
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    dice: Dice,
    running: usize,
    has_ended: [bool; 2],
    /// The mean number of requests in a turn of each actor.
    stamina: [u32; 2],
    /// The number of requests until each actor is killed.
    life: [u32; 2],
}

#[derive(Debug)]
struct Actor {
    turns: Arc<Turns>,
    number: usize,
    /// The threads that it starts run freely.
    thread: ThreadId,
}

/// Ends an actor's part, also if it panics.
struct End<'a>(&'a Actor);

impl Turns {
    pub(super) fn new(bases: &[Base; 2], dice: &mut Dice) -> Arc<Turns> {
        let state = State {
            dice: Dice::new(&[dice.below(u32::MAX).into()]),
            running: 0,
            has_ended: [false; 2],
            stamina: [(); 2].map(|()| [2, 10, 30, 300][dice.below(4) as usize]),
            life: [(); 2].map(|()| {
                if dice.below(3) == 0 {
                    dice.below(100)
                } else {
                    u32::MAX
                }
            }),
        };
        Arc::new(Turns {
            bases: bases.clone(),
            state: Mutex::new(state),
            changed: Condvar::new(),
        })
    }

    /// Runs one actor on this thread, with its own handles.
    pub(super) fn act(self: &Arc<Self>, number: usize, work: impl FnOnce(&[Base; 2])) {
        let actor = Arc::new(Actor {
            turns: self.clone(),
            number,
            thread: std::thread::current().id(),
        });
        let mut bases = self.bases.clone();
        bases
            .iter_mut()
            .for_each(|base| base.scheduler = Some(actor.clone()));
        drop(
            self.changed
                .wait_while(self.state.lock().unwrap(), |state| state.running != number),
        );
        let _end = End(&actor);
        work(&bases);
    }

    pub(super) fn is_killed(&self, number: usize) -> bool {
        self.state.lock().unwrap().life[number] == 0
    }

    /// What time does to the leases of killed actors.
    pub(super) fn expire_leases(&self) {
        for base in &self.bases {
            base.list(LEASES)
                .unwrap()
                .iter()
                .for_each(|(key, _)| base.delete(key).unwrap());
        }
    }
}

impl Actor {
    /// Returns false if the other actor has ended.
    fn give_way(&self, mut state: MutexGuard<'_, State>) -> bool {
        if state.has_ended[1 - self.number] {
            return false;
        }
        state.running = 1 - self.number;
        self.turns.changed.notify_all();
        drop(
            self.turns
                .changed
                .wait_while(state, |state| state.running != self.number),
        );
        true
    }
}

impl Scheduler for Actor {
    fn before_request(&self) -> object_store::Result<()> {
        let mut state = self.turns.state.lock().unwrap();
        if state.life[self.number] == 0 {
            return Err(object_store::Error::Generic {
                store: "test",
                source: "killed".into(),
            });
        }
        if std::thread::current().id() == self.thread {
            state.life[self.number] -= 1;
            let stamina = state.stamina[self.number];
            if state.dice.below(stamina) == 0 {
                self.give_way(state);
            }
        }
        Ok(())
    }

    fn pause(&self) {
        if !self.give_way(self.turns.state.lock().unwrap()) {
            self.turns.expire_leases();
        }
    }
}

impl Drop for End<'_> {
    fn drop(&mut self) {
        let Actor { turns, number, .. } = self.0;
        let mut state = turns.state.lock().unwrap();
        state.has_ended[*number] = true;
        state.running = 1 - number;
        turns.changed.notify_all();
    }
}
