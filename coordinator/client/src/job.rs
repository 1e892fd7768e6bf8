//! Submits predictions and conversions, and finds those that are under way.

use crate::source::Source;
use imgcalc_coordinator::view::JobView;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::job::Job;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::SubmitJobRequest;
use imgcalc_proto::v1::builds_client::BuildsClient;

/// Returns the id of the job's build, and whether it has joined an unfinished run. That run keeps its priority unless one is given.
pub async fn submit(
    job: &Job,
    priority: Option<i32>,
    group: &LeaderClient,
) -> anyhow::Result<(BuildId, bool)> {
    let request = SubmitJobRequest {
        job_json: to_wire(job),
        priority,
    };
    let reply = group.call(BuildsClient::submit_job, request).await?;
    Ok((BuildId(reply.build), reply.known))
}

/// The jobs that are running or paused.
pub async fn unfinished(source: &mut Source) -> anyhow::Result<Vec<JobView>> {
    let mut views = Vec::new();
    for build in source.builds().await? {
        if build.job.is_some() && build.is_unfinished {
            views.push(source.job_view(&build.id, false).await?);
        }
    }
    Ok(views)
}
