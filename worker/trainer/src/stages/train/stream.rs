//! Images that do not fit into memory: a thread reads and decodes the next window while the net trains on
//! the current one.

use imgcalc_data::Base;
use imgcalc_engine::{Stream, Window};
use imgcalc_shared::task::Failure;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

/// Reads runs of images and returns their values, one run after the other.
pub(super) type Reader = Arc<dyn Fn(&[Range<u32>]) -> Result<Window, Failure> + Send + Sync>;

/// What the readers of a training's images report back.
#[derive(Debug, Default)]
pub(in crate::stages) struct Shared {
    bytes_read: AtomicU64,
    failure: Mutex<Option<Failure>>,
}

impl Shared {
    /// Bytes read from the base so far.
    pub(in crate::stages) fn bytes_read(&self) -> u64 {
        self.bytes_read.load(Ordering::Relaxed)
    }

    /// Why images could not be read, if that ended the training. Returned only once.
    pub(in crate::stages) fn failure(&self) -> Option<Failure> {
        let mut failure = self.failure.lock().unwrap_or_else(PoisonError::into_inner);
        failure.take()
    }

    /// Runs `read` and counts the bytes that it reads from the base.
    pub(super) fn counted<T>(&self, base: &Base, read: impl FnOnce() -> T) -> T {
        let before = base.bytes_read();
        let result = read();
        let bytes = base.bytes_read() - before;
        self.bytes_read.fetch_add(bytes, Ordering::Relaxed);
        result
    }
}

/// The row groups of one split.
pub(super) struct RowGroups {
    base: Base,
    reader: Reader,
    groups: Vec<Range<u32>>,
    shared: Arc<Shared>,
    ahead: Option<Ahead>,
}

/// The thread that reads ahead. At most one window is waiting to be consumed.
struct Ahead {
    windows: Option<Receiver<Result<Window, Failure>>>,
    thread: Option<JoinHandle<()>>,
}

impl RowGroups {
    pub(super) fn new(base: Base, reader: Reader, groups: Vec<Range<u32>>, shared: Arc<Shared>) -> Self {
        RowGroups {
            base,
            reader,
            groups,
            shared,
            ahead: None,
        }
    }
}

impl Stream for RowGroups {
    fn begin(&mut self, windows: Vec<Vec<u32>>) {
        // The previous reader exits before the next one starts: two concurrent readers would need twice the memory.
        self.ahead = None;
        let (base, reader, shared) = (self.base.clone(), self.reader.clone(), self.shared.clone());
        let groups = self.groups.clone();
        // Nothing is buffered: the waiting window is the one that the thread holds.
        let (sender, receiver) = mpsc::sync_channel(0);
        let thread = std::thread::spawn(move || {
            for window in windows {
                let runs: Vec<Range<u32>> = window
                    .iter()
                    .map(|&group| groups[group as usize].clone())
                    .collect();
                let result = shared.counted(&base, || reader(&runs));
                let failed = result.is_err();
                if sender.send(result).is_err() || failed {
                    return;
                }
            }
        });
        self.ahead = Some(Ahead {
            windows: Some(receiver),
            thread: Some(thread),
        });
    }

    fn next(&mut self) -> Result<Window, String> {
        let windows = self.ahead.as_ref().and_then(|ahead| ahead.windows.as_ref());
        match windows.map(Receiver::recv) {
            Some(Ok(Ok(values))) => Ok(values),
            Some(Ok(Err(failure))) => {
                let message = failure.message.clone();
                let mut slot = self.shared.failure.lock().unwrap_or_else(PoisonError::into_inner);
                *slot = Some(failure);
                Err(message)
            }
            Some(Err(_)) | None => Err("there are no more windows".into()),
        }
    }
}

impl Drop for Ahead {
    fn drop(&mut self) {
        // Without a receiver, the thread exits after its current window.
        self.windows = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row_groups(reader: Reader) -> (RowGroups, Arc<Shared>) {
        let shared = Arc::new(Shared::default());
        let base = Base::open("memory://").unwrap();
        let groups = vec![0..3, 3..6, 6..7];
        (RowGroups::new(base, reader, groups, shared.clone()), shared)
    }

    #[test]
    fn windows_come_in_the_requested_order_and_a_new_request_replaces_the_previous_one() {
        let reader: Reader = Arc::new(|runs| {
            let values = Vec::from_iter(runs.iter().flat_map(|run| run.start as i16..run.end as i16));
            let mut window = Window::zeros(values.len())?;
            window.values().copy_from_slice(&values);
            Ok(window)
        });
        let (mut stream, _) = row_groups(reader);
        assert!(stream.next().is_err());
        stream.begin(vec![vec![0, 2], vec![1]]);
        assert_eq!(stream.next().unwrap().values(), [0, 1, 2, 6]);
        stream.begin(vec![vec![1], vec![0]]);
        assert_eq!(stream.next().unwrap().values(), [3, 4, 5]);
        assert_eq!(stream.next().unwrap().values(), [0, 1, 2]);
        assert!(stream.next().is_err());
    }

    #[test]
    fn a_read_error_keeps_its_failure_class() {
        let (mut stream, shared) = row_groups(Arc::new(|_| Err(Failure::storage("the base is gone"))));
        stream.begin(vec![vec![0], vec![1]]);
        assert_eq!(stream.next().unwrap_err(), "the base is gone");
        let failure = shared.failure().unwrap();
        assert_eq!(failure.class, imgcalc_shared::task::FailureClass::Storage);
        assert!(shared.failure().is_none());
    }
}
