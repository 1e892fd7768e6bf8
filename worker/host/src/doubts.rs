//! Images about which the first net was unsure. Their values are kept for a short time, so that clients need to send
//! only the missing components. If the values have been discarded, clients send everything.

use imgcalc_proto::security::Token;
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A client needs about one round trip to send the rest.
const LIFE: Duration = Duration::from_secs(30);
const BATCHES_MAX: usize = 1024;
const BYTES_MAX: usize = 64 << 20;

/// The oldest entries are evicted first.
#[derive(Debug, Default)]
pub struct Doubts(Mutex<VecDeque<Doubt>>);

#[derive(Debug)]
struct Doubt {
    /// Other clients must not be able to guess it.
    id: String,
    since: Instant,
    values: Vec<i16>,
}

impl Doubts {
    /// Keeps the values of some images. Returns an id that can be used once to retrieve them.
    pub fn keep(&self, values: Vec<i16>, now: Instant) -> String {
        let id = Token::random().expose().to_string();
        let mut doubts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        doubts.push_back(Doubt {
            id: id.clone(),
            since: now,
            values,
        });
        let mut bytes: usize = doubts.iter().map(Doubt::bytes).sum();
        while let Some(oldest) = doubts.front() {
            if doubts.len() <= BATCHES_MAX && bytes <= BYTES_MAX && oldest.is_known(now) {
                break;
            }
            bytes -= oldest.bytes();
            doubts.pop_front();
        }
        id
    }

    /// Returns the values with this id, unless they have expired or been evicted.
    pub fn take(&self, id: &str, now: Instant) -> Option<Vec<i16>> {
        let mut doubts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let at = doubts.iter().position(|doubt| doubt.id == id)?;
        let doubt = doubts.remove(at)?;
        doubt.is_known(now).then_some(doubt.values)
    }
}

impl Doubt {
    fn bytes(&self) -> usize {
        size_of_val(&self.values[..])
    }

    fn is_known(&self, now: Instant) -> bool {
        now.duration_since(self.since) < LIFE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_returned_once_and_not_after_their_time() {
        let (doubts, now) = (Doubts::default(), Instant::now());
        let id = doubts.keep(vec![1, 2], now);
        assert_eq!(doubts.take("another", now), None);
        assert_eq!(doubts.take(&id, now), Some(vec![1, 2]));
        assert_eq!(doubts.take(&id, now), None);
        let id = doubts.keep(vec![3], now);
        assert_eq!(doubts.take(&id, now + LIFE), None);
    }

    #[test]
    fn neither_many_batches_nor_large_ones_fill_the_memory() {
        let (doubts, now) = (Doubts::default(), Instant::now());
        let ids: Vec<String> = (0..BATCHES_MAX + 1).map(|_| doubts.keep(vec![0], now)).collect();
        assert_eq!(doubts.take(&ids[0], now), None);
        assert!(doubts.take(&ids[1], now).is_some());
        let half = BYTES_MAX / 4;
        let [_, second, third] = [0; 3].map(|_| doubts.keep(vec![0; half], now));
        assert_eq!(doubts.take(&ids[2], now), None);
        assert!(doubts.take(&second, now).is_some() && doubts.take(&third, now).is_some());
        // Expired entries are also freed when new ones arrive.
        doubts.keep(vec![0], now);
        doubts.keep(vec![0], now + LIFE);
        assert_eq!(doubts.0.lock().unwrap().len(), 1);
    }
}
