//! A second layer of retries. The store's client already retries individual requests. This layer repeats a whole
//! operation where the client cannot know that a retry is safe: a truncated response, a conditional write whose
//! response was lost, or an upload that could not be completed.

use super::limits::Limits;
use super::reason::Reason;
use backon::{ExponentialBuilder, Retryable};
use std::time::Instant;

/// Retries until the operation succeeds, the error is permanent, or a limit is reached. A try that fails
/// after `retries_total_max` is the last one, but its own requests may be retried for that long again.
pub(super) async fn persist<T, F: Future<Output = object_store::Result<T>>>(
    limits: &Limits,
    operation: impl FnMut() -> F,
) -> object_store::Result<T> {
    let start = Instant::now();
    // Jitter lengthens each delay by up to 100 %, so that clients hit by one fault do not all retry at the same
    // moment.
    let backoff = ExponentialBuilder::new()
        .with_min_delay(limits.backoff_first / 2)
        .with_max_delay(limits.backoff_max / 2)
        .with_max_times(limits.retries_max)
        .with_jitter();
    operation
        .retry(backoff)
        .when(|error| Reason::of(error).is_transient() && start.elapsed() < limits.retries_total_max)
        .notify(|error, pause| {
            let reason = Reason::of(error);
            tracing::info!(%reason, delay_ms = pause.as_millis() as u64, "retrying an operation on the base");
        })
        .await
}
