//! Decides which requests join the queue of a net, so that overload costs only the excess.
//!
//! A request that would be late is refused before its images are decoded. But reading and refusing it takes about as long as a
//! small net does, and a refused client sends its next request at once. So while the net has work, refusals leave at a limited
//! rate. A connection whose refusal waits sends nothing more, which is back-pressure.

use imgcalc_shared::task::BatchTimes;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::task::yield_now;
use tokio::time::{sleep_until, timeout};

/// The time between two refusals while the net has work, after a burst that uses up the pauses of `REFUSAL_BURST`.
const REFUSAL_PAUSE: Duration = Duration::from_millis(2);
const REFUSAL_BURST: Duration = Duration::from_millis(32);
/// No refusal waits longer, however many connections there are.
const REFUSAL_WAIT_MAX: Duration = Duration::from_secs(1);
/// The share of its spare time that a request may spend waiting. The rest is for the way back, and for errors in the estimate.
const WAITING_SHARE: f64 = 0.9;
/// The same while refusals wait. The queue is then always full, so a longer one would answer no more requests.
const WAITING_SHARE_OVERLOADED: f64 = 0.5;
/// Number of recent images that the pace is averaged over.
const PACE_IMAGES: f64 = 128.0;

/// The time that a client allows.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    pub arrived: Instant,
    /// After this, the answer is no longer needed.
    pub due: Instant,
}

/// Why an image has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServingError {
    /// The request has more images than the queue can hold; the value is the queue's capacity.
    TooMany(usize),
    /// Too many images are already waiting.
    Busy,
    /// The image could not be answered in time.
    Late,
    /// The net failed.
    Failed(String),
}

#[derive(Debug)]
pub struct Admission {
    /// Maximum number of waiting images.
    capacity: usize,
    /// One permit per waiting image, held from when its request is admitted until it is answered.
    places: Arc<Semaphore>,
    /// The times of a net that pads its batches. The next two are then for an image in a full batch.
    padding: Option<BatchTimes>,
    /// The net's shortest time per image in any batch.
    fastest_ns: AtomicU64,
    /// The recent time per image while any were waiting, including decoding and the work on connections.
    pace_ns: AtomicU64,
    /// When the next refusal may leave. Refusals queue for this lock.
    next_refusal: Mutex<Instant>,
    /// Number of refused requests.
    pub refused: AtomicU64,
}

/// The places of an admitted request's images. Dropping it frees them.
#[derive(Debug)]
pub struct Ticket {
    pub admitted: Instant,
    pub due: Option<Instant>,
    _places: OwnedSemaphorePermit,
}

impl Admission {
    /// `times` are those of the net's warm-up.
    pub fn new(capacity: usize, times: BatchTimes) -> Admission {
        let each_us = if times.is_padded {
            times.image_us()
        } else {
            times.us(1)
        };
        let each_ns = (1e3 * each_us) as u64;
        Admission {
            padding: times.is_padded.then_some(times),
            capacity,
            places: Arc::new(Semaphore::new(capacity)),
            fastest_ns: each_ns.into(),
            pace_ns: each_ns.into(),
            next_refusal: Mutex::new(Instant::now()),
            refused: AtomicU64::default(),
        }
    }

    /// Reserves places for images, unless there are too few or the answer would probably be late.
    pub async fn admit(&self, images: usize, deadline: Option<Deadline>) -> Result<Ticket, ServingError> {
        let decided = self.decide(images, deadline, Instant::now());
        if let Err(ServingError::Busy | ServingError::Late) = decided {
            self.turn_to_refuse().await;
        }
        decided
    }

    fn decide(
        &self,
        images: usize,
        deadline: Option<Deadline>,
        now: Instant,
    ) -> Result<Ticket, ServingError> {
        if images > self.capacity {
            return Err(ServingError::TooMany(self.capacity));
        }
        if let Some(Deadline { arrived, due }) = deadline {
            // The pace is not used for the request's own images: after a stall, it would refuse every request and never be corrected.
            let spare = (due - arrived).saturating_sub(self.fastest(images));
            let is_overloaded = self.next_refusal.try_lock().is_err();
            let share = if is_overloaded {
                WAITING_SHARE_OVERLOADED
            } else {
                WAITING_SHARE
            };
            if now - arrived + self.pace(self.waiting()) >= spare.mul_f64(share) {
                return Err(ServingError::Late);
            }
        }
        let places = Arc::clone(&self.places).try_acquire_many_owned(images as u32);
        Ok(Ticket {
            admitted: now,
            due: deadline.map(|deadline| deadline.due),
            _places: places.map_err(|_| ServingError::Busy)?,
        })
    }

    /// Waits until a refusal may be sent.
    pub async fn turn_to_refuse(&self) {
        self.refused.fetch_add(1, Relaxed);
        let turn = async {
            let mut next = self.next_refusal.lock().await;
            if *next > Instant::now() {
                // Requests that have arrived meanwhile come first.
                yield_now().await;
                if self.waiting() == 0 {
                    return;
                }
                sleep_until((*next).into()).await;
            }
            let now = Instant::now();
            *next = now - (now - *next).min(REFUSAL_BURST) + REFUSAL_PAUSE;
        };
        let _ = timeout(REFUSAL_WAIT_MAX, turn).await;
    }

    /// Learns from a batch: how long the net took, and how long the host worked on it in all.
    pub fn record(&self, images: usize, net: Duration, all: Duration) {
        let load = self.load(images);
        self.fastest_ns.fetch_min((ns(net) / load) as u64, Relaxed);
        let earlier_ns = self.pace_ns.load(Relaxed) as f64 * PACE_IMAGES;
        self.pace_ns
            .store(((earlier_ns + ns(all)) / (PACE_IMAGES + load)) as u64, Relaxed);
    }

    /// Number of images that have been admitted but not answered.
    pub fn waiting(&self) -> usize {
        self.capacity - self.places.available_permits()
    }

    /// The least time that the net needs for so many images.
    pub fn fastest(&self, images: usize) -> Duration {
        Duration::from_nanos(self.fastest_ns.load(Relaxed)).mul_f64(self.load(images))
    }

    /// The time that the host has recently needed for so many.
    pub fn pace(&self, images: usize) -> Duration {
        Duration::from_nanos(self.pace_ns.load(Relaxed)).mul_f64(self.load(images))
    }

    /// As how many images of a full batch these count.
    fn load(&self, images: usize) -> f64 {
        let padding = self.padding.as_ref().filter(|times| times.image_us() > 0.0);
        padding.map_or(images as f64, |times| times.us(images) / times.image_us())
    }
}

fn ns(time: Duration) -> f64 {
    time.as_nanos() as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::poll;
    use std::pin::pin;

    const MS: Duration = Duration::from_millis(1);

    /// How many requests of this age are admitted at once, if they allow 21 ms.
    fn admitted(admission: &Admission, age: Duration) -> usize {
        let arrived = Instant::now();
        let deadline = Some(Deadline {
            arrived,
            due: arrived + 21 * MS,
        });
        Vec::from_iter((0..100).filter_map(|_| admission.decide(1, deadline, arrived + age).ok())).len()
    }

    #[test]
    fn the_queue_takes_what_can_be_answered_in_the_time_that_is_left() {
        let admission = Admission::new(64, BatchTimes::each(1000.0));
        assert_eq!([0, 10, 21].map(|age| admitted(&admission, age * MS)), [18, 8, 0]);
        let refusal = admission.next_refusal.try_lock();
        assert_eq!(admitted(&admission, Duration::ZERO), 10);
        drop(refusal);
        // After a stall, one request still gets through and corrects the pace.
        admission.record(1, MS, 60_000 * MS);
        assert_eq!(admitted(&admission, Duration::ZERO), 1);
    }

    #[test]
    fn a_net_with_a_fixed_batch_is_estimated_by_its_batches() {
        let times = BatchTimes {
            rows: vec![(32, 8000.0)],
            is_padded: true,
        };
        let admission = Admission::new(1024, times);
        admission.record(1, 8 * MS, 8 * MS);
        assert_eq!(
            [1, 32, 33].map(|images| admission.pace(images)),
            [8 * MS, 8 * MS, 16 * MS]
        );
        let arrived = Instant::now();
        let is_admitted = |allowed: u32| {
            let due = arrived + allowed * MS;
            admission
                .decide(32, Some(Deadline { arrived, due }), arrived)
                .is_ok()
        };
        assert_eq!([7, 9].map(is_admitted), [false, true]);
    }

    #[tokio::test]
    async fn a_refusal_waits_for_its_turn_only_while_the_net_has_work() {
        let admission = Admission::new(1, BatchTimes::each(1000.0));
        let ticket = admission.admit(1, None).await;
        assert!(poll!(pin!(admission.admit(1, None))).is_ready());
        *admission.next_refusal.lock().await += 3_600_000 * MS;
        let leaves = async || {
            let mut turn = pin!(admission.turn_to_refuse());
            poll!(&mut turn).is_ready() || poll!(&mut turn).is_ready()
        };
        assert!(!leaves().await);
        drop(ticket);
        assert!(leaves().await);
    }
}
