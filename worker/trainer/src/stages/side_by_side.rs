//! Trainings that share a GPU, each on a thread and a stream of its own.

use super::{Attempt, Context, Observer, caught, run_alone, run_once, stop_if_asked};
use imgcalc_engine::OwnStream;
use imgcalc_shared::task::{Failure, FailureClass, Outcome, Task};
use std::sync::{PoisonError, RwLock, TryLockError};
use std::time::Duration;

/// Trainings read it, and one that needs all the memory writes it.
static MEMORY: RwLock<()> = RwLock::new(());
/// How often a waiting training checks whether it should stop.
const POLL: Duration = Duration::from_millis(20);

/// If memory runs out, the task waits until the others have ended, and continues from its checkpoint. Only then may its batch be halved,
/// so its result does not depend on its neighbours.
pub(super) fn run(
    task: &Task,
    attempt: Attempt,
    context: &mut Context,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let _stream = OwnStream::enter()?;
    context.images.is_contended = true;
    let result = {
        let _shared = MEMORY.read().unwrap_or_else(PoisonError::into_inner);
        caught(|| run_once(task, attempt, context, observer))
    };
    context.images.is_contended = false;
    if !result
        .as_ref()
        .is_err_and(|failure| failure.class == FailureClass::OutOfMemory)
    {
        return result;
    }
    tracing::info!("the GPU is out of memory, so this training waits until it has the GPU to itself: {task}");
    loop {
        stop_if_asked(observer)?;
        match MEMORY.try_write() {
            Err(TryLockError::WouldBlock) => std::thread::sleep(POLL),
            _alone => return run_alone(task, attempt, context, observer),
        }
    }
}
