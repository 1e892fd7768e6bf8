//! Made-up datasets and outcomes for tests and benchmarks that do no real work. Each outcome depends
//! only on its task.

use crate::dataset::{Manifest, ObjectRef, Splits};
use crate::digest::Digest;
use crate::format::Size;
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

/// An object that is stored nowhere.
pub fn object(text: &str, bytes: u64) -> ObjectRef {
    ObjectRef {
        key: text.into(),
        bytes,
        digest: Digest::of(text.as_bytes()),
    }
}

/// A dataset of eleven small images.
pub fn manifest() -> Manifest {
    let mut manifest = Manifest {
        name: "tiny".into(),
        digest: Digest::of(b""),
        classes: vec!["cat".into(), "dog".into()],
        size: Size::square(32),
        channels: 1,
        splits: Splits {
            train: 8,
            validation: 2,
            test: 1,
        },
        row_group: 4,
        images: vec![object("a", 1), object("b", 1), object("c", 1)],
        labels: object("labels", 22),
        annotations: None,
        originals: Vec::new(),
        jpeg_files: None,
        names: None,
        groups: None,
        source_size: None,
        fit: Default::default(),
        skipped: vec![],
        skipped_count: 0,
        notes: vec![],
        source_bytes: 0,
    };
    manifest.digest = manifest.computed_digest();
    manifest
}
