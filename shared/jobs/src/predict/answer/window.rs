//! Decides how large a batch is, and how far the feeder may run ahead of the saved rows.

use crate::predict::draw::LESSON_IMAGES;
use imgcalc_shared::predict::Stage;
use imgcalc_shared::task::Failure;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The most images in a batch, and the seconds that it should take at most. A lesson is better for being whole.
const BATCH: (usize, f64) = (256, 2.0);
const LESSON: (usize, f64) = (LESSON_IMAGES, 20.0);
/// A small task has smaller batches, down to this size, so that all lanes get some.
const SHARED_BATCH_MIN: usize = 8;
/// The same as [`BATCH`] for a GPU. Cheap images get large batches, so that those which a student leaves fill the model's.
const GPU_BATCH: (usize, f64) = (2048, 1.0);
/// A batch ends once its files have this many bytes.
const BATCH_BYTES: u64 = 16 << 20;
/// The same for a GPU: once it has whole batches for the net, and in any case.
const GPU_BATCH_BYTES: [u64; 2] = [64 << 20, 256 << 20];
/// Beyond one batch for each lane and one more, or two for each lane of a GPU, the window holds at most this many images and bytes.
const AHEAD_IMAGES: usize = 4096;
const AHEAD_BYTES: u64 = 192 << 20;
/// Nor does it hold more than is answered in this time. On a slow line, further requests would only delay the first answers.
const AHEAD_SECONDS: f64 = 10.0;

pub(super) struct Window {
    lanes: usize,
    batch: (usize, f64),
    /// See [`super::Lane::gpu_batch`].
    gpu_batch: Option<usize>,
    opened_at: Instant,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    batches: usize,
    images: usize,
    bytes: u64,
    bytes_done: u64,
    image_seconds: f64,
    /// When the feeder last got room that it had waited for.
    resumed_at: Option<Instant>,
    is_closed: bool,
}

impl Window {
    /// `task_images` is the number of the task's images, if that is known.
    pub(super) fn new(
        lanes: usize,
        task_images: Option<usize>,
        image_seconds: f64,
        gpu_batch: Option<usize>,
        stage: Option<&Stage>,
    ) -> Window {
        let (most, seconds) = gpu_batch.map_or(BATCH, |_| GPU_BATCH);
        let most = task_images.map_or(most, |images| (images / lanes).clamp(SHARED_BATCH_MIN, most));
        Window {
            lanes,
            batch: if matches!(stage, Some(Stage::Teach { .. })) {
                LESSON
            } else {
                (most, seconds)
            },
            gpu_batch,
            opened_at: Instant::now(),
            state: Mutex::new(State {
                image_seconds,
                ..State::default()
            }),
            changed: Condvar::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A power of two, times the batch of a GPU, so that a net gets the same batches however long they take.
    pub(super) fn batch_images(&self) -> usize {
        let (most, seconds) = self.batch;
        let images = ((seconds / self.state().image_seconds) as usize).min(most);
        let step = self.gpu_batch.unwrap_or(1);
        step << (images / step).max(1).ilog2()
    }

    /// Whether a batch must end with these images, because their files have so many bytes.
    pub(super) fn is_too_heavy(&self, images: usize, bytes: u64) -> bool {
        let [whole, any] = GPU_BATCH_BYTES;
        self.gpu_batch.map_or(bytes >= BATCH_BYTES, |step| {
            bytes >= any || bytes >= whole && images.is_multiple_of(step)
        })
    }

    /// How long a lane that has been idle since then has waited for the source, and not for room in this window.
    pub(super) fn starved_for(&self, idle_since: Instant) -> Duration {
        let resumed_at = self.state().resumed_at;
        resumed_at
            .map_or(idle_since, |time| time.max(idle_since))
            .elapsed()
    }

    /// The number of images that lanes may have at one moment.
    pub(super) fn images_in_lanes(&self) -> usize {
        self.lanes * self.batch_images()
    }

    pub(super) fn note_time(&self, images: usize, seconds: f64) {
        let mut state = self.state();
        state.image_seconds += (seconds / images as f64 - state.image_seconds) / 4.0;
    }

    /// Waits until a batch has room.
    pub(super) fn enter(&self, images: usize, bytes: u64) -> Result<(), Failure> {
        let batches_max = self.gpu_batch.map_or(self.lanes + 1, |_| 2 * self.lanes);
        let has_room = |state: &State| {
            let pace = state.bytes_done as f64 / self.opened_at.elapsed().as_secs_f64();
            let bytes_max = ((pace * AHEAD_SECONDS) as u64).clamp(BATCH_BYTES, AHEAD_BYTES);
            let seconds = state.images as f64 * state.image_seconds / self.lanes as f64;
            state.batches < batches_max
                || state.images < AHEAD_IMAGES && state.bytes < bytes_max && seconds < AHEAD_SECONDS
        };
        let must_wait = !has_room(&self.state());
        let mut state = self.wait_until(has_room)?;
        if must_wait {
            state.resumed_at = Some(Instant::now());
        }
        state.batches += 1;
        state.images += images;
        state.bytes += bytes;
        Ok(())
    }

    pub(super) fn wait_until_empty(&self) -> Result<(), Failure> {
        self.wait_until(|state| state.batches == 0).map(drop)
    }

    fn wait_until(&self, holds: impl Fn(&State) -> bool) -> Result<MutexGuard<'_, State>, Failure> {
        let state = self
            .changed
            .wait_while(self.state(), |state| !state.is_closed && !holds(state));
        let state = state.unwrap_or_else(PoisonError::into_inner);
        if state.is_closed {
            Err(super::stopped())
        } else {
            Ok(state)
        }
    }

    pub(super) fn leave(&self, images: usize, bytes: u64) {
        let mut state = self.state();
        state.batches -= 1;
        state.images -= images;
        state.bytes -= bytes;
        state.bytes_done += bytes;
        self.changed.notify_all();
    }

    pub(super) fn close(&self) {
        self.state().is_closed = true;
        self.changed.notify_all();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state().is_closed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gpu_gets_whole_batches_however_slow_few_or_large_the_images_are() {
        for (task_images, seconds, gpu_batch, expected) in [
            (10_000, 0.08, None, 16),
            (10_000, 0.08, Some(32), 32),
            (100, 0.001, Some(32), 32),
            (10_000, 0.005, Some(24), 192),
            (10_000, 0.0001, Some(32), 512),
            (1_000_000, 0.0, Some(32), 2048),
        ] {
            let window = Window::new(16, Some(task_images), seconds, gpu_batch, None);
            assert_eq!(window.batch_images(), expected);
        }
        let images = |gpu_batch, mib: u64| {
            let window = Window::new(16, None, 0.0, gpu_batch, None);
            (1..1000).find(|&images| window.is_too_heavy(images, (images as u64 * mib) << 20))
        };
        assert_eq!(
            [images(None, 5), images(Some(32), 5), images(Some(32), 64)],
            [4, 32, 4].map(Some)
        );
    }
}
