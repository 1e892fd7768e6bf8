//! Made-up outcomes for tests and benchmarks that do no real work. Each outcome depends
//! only on its task.

use crate::dataset::ObjectRef;
use crate::task::{Guess, Outcome, Task};

/// Returns an outcome that the task accepts.
///
/// # Panics
/// Never: a task's id is hexadecimal.
pub fn outcome(task: &Task) -> Outcome {
    let id = task.id();
    let number = u32::from_str_radix(&id.to_string()[..8], 16).expect("a task's id is hexadecimal");
    let share = f64::from(number) / f64::from(u32::MAX);
    task.guess(&Guess {
        accuracy: 0.5 + 0.4 * share,
        time_us: &|_| 1.0 + share,
        bytes: &|_| 10.0 + share,
        object: ObjectRef {
            key: id.to_string(),
            bytes: 1,
            digest: id.0,
        },
    })
}
