//! A second layer of retries. The store's client already retries individual requests. This layer repeats a whole
//! operation where the client cannot know that a retry is safe: a truncated response, a conditional write whose
//! response was lost, an upload that could not be completed, or credentials that have expired.

use super::credentials::Renew;
use super::limits::Limits;
use super::reason::{Kind, Reason};
use backon::{BackoffBuilder, ExponentialBuilder};
use std::time::Instant;

/// How often one operation is repeated with other credentials. Some sources give new ones every time, and those do not
/// help if a permission is missing.
const RENEWALS_MAX: u32 = 3;

/// Retries until the operation succeeds, the error is permanent, or a limit is reached. A try that fails
/// after `retries_total_max` is the last one, but its own requests may be retried for that long again.
pub(super) async fn persist<T, F: Future<Output = object_store::Result<T>>>(
    limits: &Limits,
    credentials: &dyn Renew,
    mut operation: impl FnMut() -> F,
) -> object_store::Result<T> {
    let start = Instant::now();
    // Jitter lengthens each delay by up to 100 %, so that clients hit by one fault do not all retry at the same
    // moment.
    let mut pauses = ExponentialBuilder::new()
        .with_min_delay(limits.backoff_first / 2)
        .with_max_delay(limits.backoff_max / 2)
        .with_max_times(limits.retries_max)
        .with_jitter()
        .build();
    let mut renewals = 0;
    loop {
        let generation = credentials.generation();
        let mut error = match operation().await {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        let reason = Reason::of(&error);
        // Stores differ in how they report expired credentials, and give no reason in answer to a HEAD request.
        if (reason.kind == Kind::Refused || reason.unexplained) && renewals < RENEWALS_MAX {
            match credentials.renew(generation).await {
                Ok(true) => {
                    renewals += 1;
                    continue;
                }
                Ok(false) => {}
                Err(not_renewed) => error = not_renewed,
            }
        }
        let reason = Reason::of(&error);
        let may_retry = reason.is_transient() && start.elapsed() < limits.retries_total_max;
        let Some(pause) = pauses.next().filter(|_| may_retry) else {
            return Err(error);
        };
        tracing::info!(%reason, delay_ms = pause.as_millis() as u64, "retrying an operation on the base");
        tokio::time::sleep(pause).await;
    }
}
