//! A cache for a value that is slow to read.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::timeout;

/// Minimum time between two reads, however many pages show the value.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// A value is never considered current for longer than this.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Pause between two reads, as a multiple of the time that a read takes. An open page therefore costs the leader at most
/// one per cent of a core, as long as a read takes less than 0.3 s.
const PAUSE: u32 = 100;
/// A request that accepts an old value waits this long for a new one.
const PATIENCE: Duration = Duration::from_millis(30);
/// A value that has been out of date for longer than this is not accepted.
const OLD_MAX: Duration = Duration::from_secs(60);

pub(super) struct Latest<T> {
    seen: Mutex<Option<Seen<T>>>,
    /// Held by the one request that is reading.
    reading: AsyncMutex<()>,
}

struct Seen<T> {
    value: Arc<T>,
    current_until: Instant,
}

impl<T> Seen<T> {
    fn is_recent(&self) -> bool {
        self.current_until.elapsed() < OLD_MAX
    }
}

impl<T> Default for Latest<T> {
    fn default() -> Latest<T> {
        Latest {
            seen: Mutex::default(),
            reading: AsyncMutex::default(),
        }
    }
}

impl<T: Send + Sync + 'static> Latest<T> {
    /// Returns the value. If it is out of date, `read` receives the previous value and returns a new one. With
    /// `old_will_do`, the caller gets the previous value if the read is slow.
    pub(super) async fn get<F>(
        self: &Arc<Self>,
        old_will_do: bool,
        read: impl FnOnce(Option<Arc<T>>) -> F + Send + 'static,
    ) -> anyhow::Result<Arc<T>>
    where
        F: Future<Output = anyhow::Result<Arc<T>>> + Send + 'static,
    {
        if let Some(value) = self.current() {
            return Ok(value);
        }
        let old = self.last(|seen| old_will_do && seen.is_recent());
        if let Some(old) = &old
            && timeout(PATIENCE, self.reading.lock()).await.is_err()
        {
            // Another request is still reading. If it fails, starting more reads now would only delay the error.
            return Ok(old.clone());
        }
        // Runs as a separate task, so that the read continues even if this request stops waiting.
        let reading = tokio::spawn(self.clone().read(read));
        match old {
            None => reading.await?,
            Some(old) => match timeout(PATIENCE, reading).await {
                Ok(read) => read?,
                Err(_) => Ok(old),
            },
        }
    }

    /// Whether a value was read and may still be returned.
    pub(super) fn is_recent(&self) -> bool {
        self.last(Seen::is_recent).is_some()
    }

    async fn read<F>(self: Arc<Self>, read: impl FnOnce(Option<Arc<T>>) -> F + Send) -> anyhow::Result<Arc<T>>
    where
        F: Future<Output = anyhow::Result<Arc<T>>> + Send + 'static,
    {
        let _reading = self.reading.lock().await;
        // Another request may have read it in the meantime.
        if let Some(value) = self.current() {
            return Ok(value);
        }
        let start = Instant::now();
        let value = read(self.last(|_| true)).await?;
        let pause = (start.elapsed() * PAUSE).clamp(PAUSE_MIN, PAUSE_MAX);
        let seen = Seen {
            value: value.clone(),
            current_until: Instant::now() + pause,
        };
        // Freeing a large build takes a while, so it must not happen under the lock.
        let _previous = self
            .seen
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .replace(seen);
        Ok(value)
    }

    fn current(&self) -> Option<Arc<T>> {
        self.last(|seen| Instant::now() < seen.current_until)
    }

    fn last(&self, suits: impl Fn(&Seen<T>) -> bool) -> Option<Arc<T>> {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let seen = seen.as_ref().filter(|seen| suits(seen));
        seen.map(|seen| seen.value.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    fn keep_current_for(latest: &Latest<u32>, time: Duration) {
        latest.seen.lock().unwrap().as_mut().unwrap().current_until = Instant::now() + time;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_slow_read_is_not_waited_for_if_an_old_value_will_do() {
        let latest = Arc::new(Latest::default());
        let read = |old_will_do: bool, value: u32| {
            latest.get(old_will_do, move |_| async move { Ok(Arc::new(value)) })
        };
        let start = Instant::now();
        assert_eq!(*read(true, 1).await.unwrap(), 1);
        assert!(
            latest
                .last(|seen| seen.current_until >= start + PAUSE_MIN)
                .is_some()
        );
        keep_current_for(&latest, Duration::from_secs(3600));
        assert_eq!(*read(true, 2).await.unwrap(), 1);

        keep_current_for(&latest, Duration::ZERO);
        let (begin, has_begun) = oneshot::channel();
        let (end, may_end) = oneshot::channel();
        let slow = latest.get(true, |_| async {
            begin.send(()).unwrap();
            may_end.await?;
            Ok(Arc::new(3))
        });
        assert_eq!(*slow.await.unwrap(), 1);
        has_begun.await.unwrap();
        // Only one request reads, and no other waits for it, so 4 is never seen.
        assert_eq!(*read(true, 4).await.unwrap(), 1);
        assert!(Arc::strong_count(&latest) <= 2);
        end.send(()).unwrap();
        assert_eq!(*read(false, 5).await.unwrap(), 3);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_error_is_returned_and_the_next_request_reads_again() {
        let latest: Arc<Latest<u32>> = Arc::default();
        let failed = latest.get(true, |_| async { anyhow::bail!("no answer") });
        assert!(failed.await.is_err() && !latest.is_recent());
        let read = latest.get(true, |_| async { Ok(Arc::new(1)) });
        assert_eq!(*read.await.unwrap(), 1);
    }
}
