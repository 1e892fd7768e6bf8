//! Images about which an early step was unsure. Their values are kept for a short time, so that clients need to send
//! only the missing components. If the values have been discarded, clients send everything.

use imgcalc_infer::audit::Sample;
use imgcalc_infer::cascade::Progress;
use imgcalc_proto::security::Token;
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::timeout_at;

/// A client needs about one round trip to send the rest.
const LIFE: Duration = Duration::from_secs(30);
const BATCHES_MAX: usize = 1024;
const BYTES_MAX: usize = 64 << 20;

/// The oldest entries are evicted first.
#[derive(Debug, Default)]
pub struct Doubts {
    kept: Mutex<VecDeque<Doubt>>,
    added: Notify,
}

/// What a step leaves for the next.
#[derive(Debug, Default)]
pub struct Remainder {
    /// For each image that it has seen.
    pub sure: Vec<bool>,
    /// Of the others, one after the other.
    pub values: Vec<i16>,
    /// For each of those, if the steps are students.
    pub progress: Vec<Progress<Sample>>,
}

#[derive(Debug)]
struct Doubt {
    /// Other clients must not be able to guess it.
    id: String,
    since: Instant,
    remainder: Remainder,
}

impl Doubts {
    /// Keeps the values of some images. Returns the id, with which they can be retrieved once.
    pub fn keep(&self, id: Option<String>, remainder: Remainder, now: Instant) -> String {
        let id = id.unwrap_or_else(|| Token::random().expose().to_string());
        let mut doubts = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        doubts.push_back(Doubt {
            id: id.clone(),
            since: now,
            remainder,
        });
        let mut bytes: usize = doubts.iter().map(Doubt::bytes).sum();
        while let Some(oldest) = doubts.front() {
            if doubts.len() <= BATCHES_MAX && bytes <= BYTES_MAX && oldest.is_known(now) {
                break;
            }
            bytes -= oldest.bytes();
            doubts.pop_front();
        }
        self.added.notify_waiters();
        id
    }

    /// Like [`Doubts::take`], for a step that may not have ended, or even arrived.
    pub async fn await_step(&self, id: &str, due: Option<Instant>) -> Option<Remainder> {
        let latest = Instant::now() + LIFE;
        loop {
            let added = self.added.notified();
            if let Some(remainder) = self.take(id, Instant::now()) {
                return Some(remainder);
            }
            timeout_at(due.map_or(latest, |due| due.min(latest)).into(), added)
                .await
                .ok()?;
        }
    }

    /// Returns the values with this id, unless they have expired or been evicted.
    pub fn take(&self, id: &str, now: Instant) -> Option<Remainder> {
        let mut doubts = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let at = doubts.iter().position(|doubt| doubt.id == id)?;
        let doubt = doubts.remove(at)?;
        doubt.is_known(now).then_some(doubt.remainder)
    }
}

impl Doubt {
    fn bytes(&self) -> usize {
        let Remainder { values, progress, .. } = &self.remainder;
        let each = progress.first().map_or(0, |own| {
            size_of_val(own) + own.latest().map_or(0, |(_, answer)| answer.memory())
        });
        size_of_val(&values[..]) + progress.len() * each
    }

    fn is_known(&self, now: Instant) -> bool {
        now.duration_since(self.since) < LIFE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: Vec<i16>) -> Remainder {
        Remainder {
            values,
            ..Remainder::default()
        }
    }

    #[test]
    fn values_are_returned_once_and_not_after_their_time() {
        let (doubts, now) = (Doubts::default(), Instant::now());
        let id = doubts.keep(None, of(vec![1, 2]), now);
        assert!(doubts.take("another", now).is_none());
        assert_eq!(doubts.take(&id, now).unwrap().values, [1, 2]);
        assert!(doubts.take(&id, now).is_none());
        let id = doubts.keep(None, of(vec![3]), now);
        assert!(doubts.take(&id, now + LIFE).is_none());
    }

    #[test]
    fn neither_many_batches_nor_large_ones_fill_the_memory() {
        let (doubts, now) = (Doubts::default(), Instant::now());
        let ids: Vec<String> = (0..BATCHES_MAX + 1)
            .map(|_| doubts.keep(None, of(vec![0]), now))
            .collect();
        assert!(doubts.take(&ids[0], now).is_none());
        assert!(doubts.take(&ids[1], now).is_some());
        let half = BYTES_MAX / 4;
        let [_, second, third] = [0; 3].map(|_| doubts.keep(None, of(vec![0; half]), now));
        assert!(doubts.take(&ids[2], now).is_none());
        assert!(doubts.take(&second, now).is_some() && doubts.take(&third, now).is_some());
        // Expired entries are also freed when new ones arrive.
        doubts.keep(None, of(vec![0]), now);
        doubts.keep(None, of(vec![0]), now + LIFE);
        assert_eq!(doubts.kept.lock().unwrap().len(), 1);
    }
}
