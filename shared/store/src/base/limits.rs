//! Timeouts, retries and request sizes for remote stores. `put_if_absent` has the same size limit in every base.

use object_store::{BackoffConfig, ClientOptions, RetryConfig};
use std::time::Duration;

const MEBI: u64 = 1 << 20;

/// Time limit for asking a metadata or token service for credentials. Without this limit, a missing service
/// would delay the error by minutes.
pub(super) const CREDENTIALS_TOTAL_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub struct Limits {
    /// Time limit for establishing a connection.
    pub connect_max: Duration,
    /// Time limit for one request, including its body. No request transfers more than
    /// [`Limits::request_bytes_max`], so one timeout fits all.
    pub request_max: Duration,
    /// Transient errors are retried until this much time has passed since the first try. Must stay below 5
    /// minutes, because retried requests are not signed again.
    pub retries_total_max: Duration,
    pub retries_max: usize,
    /// Like [`Limits::retries_total_max`], but applies until the first request succeeds. Before that, the settings may be
    /// wrong.
    pub first_contact_max: Duration,
    /// After this long without a response, a warning is logged.
    pub silence_max: Duration,
    /// Backoff before the first retry. Each subsequent backoff is up to twice as long, with jitter. A `Retry-After`
    /// from the store is ignored: the growing backoff soon gives the store enough time.
    pub backoff_first: Duration,
    /// Longest backoff between two tries.
    pub backoff_max: Duration,
    /// Larger objects and ranges are transferred in pieces.
    pub request_bytes_max: u64,
    /// S3 requires at least 5 MiB per piece and at most 10,000 pieces: 78 GiB in pieces of 8 MiB.
    pub piece_bytes: u64,
    /// Number of pieces of one object that are transferred in parallel.
    pub pieces_at_once: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connect_max: Duration::from_secs(5),
            request_max: Duration::from_secs(120),
            retries_total_max: Duration::from_secs(180),
            retries_max: 40,
            first_contact_max: Duration::from_secs(30),
            silence_max: Duration::from_secs(5),
            backoff_first: Duration::from_millis(200),
            backoff_max: Duration::from_secs(15),
            request_bytes_max: 32 * MEBI,
            piece_bytes: 8 * MEBI,
            pieces_at_once: 4,
        }
    }
}

impl Limits {
    pub(super) fn client(&self) -> ClientOptions {
        ClientOptions::new()
            .with_connect_timeout(self.connect_max)
            .with_timeout(self.request_max)
    }

    pub(super) fn retry(&self) -> RetryConfig {
        RetryConfig {
            backoff: BackoffConfig {
                init_backoff: self.backoff_first,
                max_backoff: self.backoff_max,
                base: 2.0,
            },
            max_retries: self.retries_max,
            retry_timeout: self.retries_total_max,
        }
    }

    pub(super) fn retry_of_credentials(&self) -> RetryConfig {
        RetryConfig {
            retry_timeout: self.retries_total_max.min(CREDENTIALS_TOTAL_MAX),
            ..self.retry()
        }
    }
}
