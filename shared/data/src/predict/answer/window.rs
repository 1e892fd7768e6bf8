//! Decides how large a batch is, and how far the feeder may run ahead of the saved rows.

use crate::predict::draw::LESSON_IMAGES;
use imgcalc_shared::predict::Stage;
use imgcalc_shared::task::Failure;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// The most images in a batch, and the seconds that it should take at most. A lesson is better for being whole.
const BATCH: (usize, f64) = (256, 2.0);
const LESSON: (usize, f64) = (LESSON_IMAGES, 20.0);
/// A small task has smaller batches, down to this size, so that all lanes get some.
const SHARED_BATCH_MIN: usize = 8;
/// A batch ends once its files have this many bytes.
pub(super) const BATCH_BYTES: u64 = 16 << 20;
/// Beyond one batch for each lane and one more, the window holds at most this many images and bytes.
const AHEAD_IMAGES: usize = 4096;
const AHEAD_BYTES: u64 = 192 << 20;
/// Nor does it hold more than is answered in this time. On a slow line, further requests would only delay the first answers.
const AHEAD_SECONDS: f64 = 10.0;

pub(super) struct Window {
    lanes: usize,
    batch: (usize, f64),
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
    is_closed: bool,
}

impl Window {
    /// `task_images` is the number of the task's images, if that is known.
    pub(super) fn new(
        lanes: usize,
        task_images: Option<usize>,
        image_seconds: f64,
        stage: Option<&Stage>,
    ) -> Window {
        let most = task_images.map_or(BATCH.0, |images| {
            (images / lanes).clamp(SHARED_BATCH_MIN, BATCH.0)
        });
        Window {
            lanes,
            batch: if matches!(stage, Some(Stage::Teach { .. })) {
                LESSON
            } else {
                (most, BATCH.1)
            },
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

    /// A power of two, so that a net gets the same batches however long they take.
    pub(super) fn batch_images(&self) -> usize {
        let (most, seconds) = self.batch;
        1 << ((seconds / self.state().image_seconds) as usize)
            .clamp(1, most)
            .ilog2()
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
        let mut state = self.wait_until(|state| {
            let pace = state.bytes_done as f64 / self.opened_at.elapsed().as_secs_f64();
            let bytes_max = ((pace * AHEAD_SECONDS) as u64).clamp(BATCH_BYTES, AHEAD_BYTES);
            let seconds = state.images as f64 * state.image_seconds / self.lanes as f64;
            state.batches <= self.lanes
                || state.images < AHEAD_IMAGES && state.bytes < bytes_max && seconds < AHEAD_SECONDS
        })?;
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
