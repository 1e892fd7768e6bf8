//! Reports how an attempt ended, however long it takes to reach a coordinator.

use super::link::{CALL_LIMIT, Link};
use imgcalc_proto::client::CallError;
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::workers_client::WorkersClient;
use imgcalc_proto::v1::{CompleteRequest, FailRequest};
use imgcalc_shared::attempt::{Reads, Verdict};
use imgcalc_shared::task::{Failure, Outcome, Task};
use tonic::Status;

/// Longer failure messages are truncated, because the ledger keeps them.
const MESSAGE_CHARS_MAX: usize = 4096;

/// Returns once a coordinator has answered, or fails when the worker gives up waiting for one. True means
/// that the task is committed, so its checkpoints are no longer needed.
pub(super) async fn run(
    link: &Link,
    task: &Task,
    token: u64,
    result: Result<Outcome, Failure>,
    reads: Reads,
) -> Result<bool, CallError> {
    let failure = match result {
        Ok(outcome) => match complete(link, task, token, &outcome, reads).await {
            // The coordinator responded, but refused this request. The attempt must not stay open.
            Err(CallError::Refused(status)) => {
                let why = status.message();
                Failure::application(format!("the coordinator refused the outcome: {why}"))
            }
            done => return done,
        },
        Err(failure) => failure,
    };
    fail(link, &task.id().to_string(), token, failure, reads).await?;
    Ok(false)
}

/// Reports an attempt that failed or is being handed back.
pub(super) async fn fail(
    link: &Link,
    task: &str,
    token: u64,
    mut failure: Failure,
    reads: Reads,
) -> Result<(), CallError> {
    tracing::warn!(task, token, "failed: {failure}");
    failure.message = failure.message.chars().take(MESSAGE_CHARS_MAX).collect();
    let request = FailRequest {
        worker: String::new(),
        task: task.to_string(),
        token,
        failure: Some(failure.into()),
        reads: Some(reads.into()),
    };
    let call = link.call(CALL_LIMIT, WorkersClient::fail, |worker| FailRequest {
        worker,
        ..request.clone()
    });
    match call.await {
        Err(CallError::Refused(status)) => {
            tracing::warn!("the coordinator refused the failure report: {}", status.message());
            Ok(())
        }
        done => done.map(|_| ()),
    }
}

async fn complete(
    link: &Link,
    task: &Task,
    token: u64,
    outcome: &Outcome,
    reads: Reads,
) -> Result<bool, CallError> {
    let id = task.id();
    let request = CompleteRequest {
        worker: String::new(),
        task: id.to_string(),
        token,
        outcome_json: to_wire(outcome),
        reads: Some(reads.into()),
    };
    let call = link.call(CALL_LIMIT, WorkersClient::complete, |worker| CompleteRequest {
        worker,
        ..request.clone()
    });
    let verdict = Verdict::try_from(call.await?).map_err(|bad| CallError::refused(Status::from(bad)))?;
    let task_id = id.0.short();
    match verdict {
        Verdict::Refused(reason) => {
            tracing::warn!(task = task_id, token, "the outcome was refused: {reason}");
            Ok(false)
        }
        Verdict::Committed | Verdict::AlreadyCommitted => {
            tracing::info!(task = task_id, token, ?verdict, "done: {task}");
            Ok(true)
        }
    }
}
