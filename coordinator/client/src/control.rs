//! Changes the state or the priority of a build, and retries its abandoned tasks.

use crate::offline::open_alone;
use crate::source::Source;
use crate::target::Target;
use imgcalc_coordinator::ledger::Wanted;
use imgcalc_planning::build::BuildId;
use imgcalc_program::note;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::{self, DirectRequest, RetryRequest};

/// Explains why a runnable build is not making progress, and what to do about it.
pub const NOT_RUNNING: &str =
    "no coordinator is running; to continue the build, repeat the command that started it";

/// Retries one task, or the tasks that the build has given up on. Returns the build's id and the number of tasks.
pub async fn retry_tasks(
    build: &str,
    task: Option<String>,
    target: &Target,
) -> anyhow::Result<(BuildId, u64)> {
    let mut source = target.source().await?;
    let id = source.find_any(Some(build)).await?.id;
    let tasks = match source {
        Source::Running(group) => {
            let request = RetryRequest {
                build: id.to_string(),
                task,
            };
            group.call(BuildsClient::retry, request).await?.tasks
        }
        Source::Offline(_) => {
            let _lock = target.data_dir.lock("imgcalc retry")?;
            let peer = open_alone(&target.data_dir).await?;
            let tasks = peer.retry(id.clone(), task).await?;
            peer.close().await;
            note!("{NOT_RUNNING}");
            tasks as u64
        }
    };
    Ok((id, tasks))
}

/// Changes the state or the priority of a build. Returns its id.
pub async fn direct(
    build: &str,
    wanted: Option<Wanted>,
    priority: Option<i32>,
    target: &Target,
) -> anyhow::Result<BuildId> {
    let mut source = target.source().await?;
    let id = source.find_any(Some(build)).await?.id;
    match source {
        Source::Running(group) => {
            let request = DirectRequest {
                build: id.to_string(),
                wanted: wanted.map(|wanted| v1::Wanted::from(wanted).into()),
                priority,
            };
            group.call(BuildsClient::direct, request).await?;
        }
        // No coordinator is running, so open the ledger for this one entry.
        Source::Offline(_) => {
            let _lock = target.data_dir.lock("imgcalc")?;
            let peer = open_alone(&target.data_dir).await?;
            peer.direct(id.clone(), wanted, priority).await?;
            peer.close().await;
            if wanted == Some(Wanted::Run) {
                note!("{NOT_RUNNING}");
            }
        }
    }
    Ok(id)
}
