//! Requests that change builds and workers. They make the same calls to the coordinators as the other commands.

use super::gateway::Gateway;
use super::reply::{Answer, Problem, json};
use super::spec::{self, problem};
use axum::extract::{Path, Query, Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::post;
use axum::{Json, Router};
use imgcalc_client::control::{direct, retry_tasks};
use imgcalc_client::refinement::{ChoiceArgs, Formats, refinement};
use imgcalc_client::source::Source;
use imgcalc_client::submit::submit;
use imgcalc_coordinator::ledger::Wanted;
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_planning::spec::ConfirmSpec;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::{AmendRequest, DrainRequest};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::sync::Arc;

pub(super) fn router(gateway: Arc<Gateway>) -> Router<Arc<Gateway>> {
    Router::new()
        .route("/builds", post(start))
        .route("/builds/{build}/priority/{priority}", post(priority))
        .route("/builds/{build}/refine", post(refine))
        .route("/builds/{build}/confirm", post(confirm))
        .route("/builds/{build}/amend", post(amend))
        .route("/builds/{build}/retry", post(retry))
        .route("/builds/{build}/{wanted}", post(control))
        .route("/workers/{worker}/drain", post(drain))
        .layer(from_fn_with_state(gateway, then_forget))
}

/// Cached builds are out of date after any change.
async fn then_forget(State(gateway): State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    let answer = next.run(request).await;
    gateway.forget();
    answer
}

/// The running coordinators.
async fn group(gateway: &Gateway) -> Result<LeaderClient, Problem> {
    let target = &gateway.target;
    if target.is_local() && target.data_dir.holder()?.is_none() {
        let why = "no coordinator is running; stop `imgcalc web` and run `imgcalc web --workers 1`, which can run builds";
        return Err(Problem::new(StatusCode::CONFLICT, why));
    }
    Ok(target.group().await?)
}

#[derive(Deserialize)]
struct Start {
    #[serde(default)]
    priority: i32,
    /// Hardware class to profile on.
    hardware: Option<String>,
    /// Folder that paths in the spec are relative to.
    folder: Option<PathBuf>,
}

#[derive(Serialize)]
struct Submitted {
    build: BuildId,
    /// Whether it had been submitted before.
    known: bool,
}

/// Submits a build. The text of its spec is the body of the request.
async fn start(State(gateway): State<Arc<Gateway>>, Query(how): Query<Start>, text: String) -> Answer {
    let Start {
        priority,
        hardware,
        folder,
    } = how;
    let file = spec::parse(&text, folder).map_err(|error| problem(error, &text))?;
    let group = group(&gateway).await?;
    let submission =
        async move { submit(&file, hardware, None, None, priority, &group, &gateway.target).await };
    // Runs as a separate task, because it may wait hours for a worker and the page may be closed in the meantime.
    let submitted = tokio::spawn(submission).await?;
    let (build, known) = submitted.map_err(|error| problem(error, &text))?;
    json(Submitted { build, known })
}

#[derive(Serialize)]
struct Directed {
    build: BuildId,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<i32>,
}

async fn control(
    State(gateway): State<Arc<Gateway>>,
    Path((build, wanted)): Path<(String, String)>,
) -> Answer {
    let wanted = match wanted.as_str() {
        "pause" => Wanted::Pause,
        "resume" => Wanted::Run,
        "cancel" => Wanted::Cancel,
        other => {
            let why = format!("{other:?} is not an action on builds; it must be pause, resume or cancel");
            return Err(Problem::new(StatusCode::NOT_FOUND, why));
        }
    };
    let build = direct(&build, Some(wanted), None, &gateway.target).await?;
    json(Directed {
        build,
        priority: None,
    })
}

async fn priority(
    State(gateway): State<Arc<Gateway>>,
    Path((build, priority)): Path<(String, i32)>,
) -> Answer {
    let build = direct(&build, None, Some(priority), &gateway.target).await?;
    json(Directed {
        build,
        priority: Some(priority),
    })
}

#[derive(Deserialize)]
struct Refine {
    /// If absent, the bucket where measurements can improve the answer most.
    bucket: Option<u16>,
}

async fn refine(
    State(gateway): State<Arc<Gateway>>,
    Path(build): Path<String>,
    Json(Refine { bucket }): Json<Refine>,
) -> Answer {
    let seen = gateway.build(&build, false).await?;
    let choice = ChoiceArgs {
        bucket,
        // Once the previous refinement is complete, the next one trains further formats.
        formats: seen.plan.chain_complete().then_some(Formats::More),
        ..ChoiceArgs::default()
    };
    let (bucket, formats) = refinement(&seen.view, &choice)?;
    request(&gateway, &build, &Amendment::Refine { bucket, formats }).await
}

/// Confirms a build. The body has the fields of `[confirm]`.
async fn confirm(
    State(gateway): State<Arc<Gateway>>,
    Path(build): Path<String>,
    Json(asked): Json<ConfirmSpec>,
) -> Answer {
    let seen = gateway.build(&build, false).await?;
    let mut source = Source::Running(group(&gateway).await?);
    let asked = imgcalc_client::confirm::request(&seen.view, &asked, &mut source).await?;
    request(&gateway, &build, &Amendment::Confirm(asked)).await
}

/// Extends a build in any way that it allows. The body is the amendment.
async fn amend(
    State(gateway): State<Arc<Gateway>>,
    Path(build): Path<String>,
    Json(amendment): Json<Amendment>,
) -> Answer {
    request(&gateway, &build, &amendment).await
}

#[derive(Serialize)]
struct Amended<'a> {
    build: BuildId,
    amendment: &'a Amendment,
    /// Whether the build already had this amendment.
    known: bool,
}

async fn request(gateway: &Gateway, build: &str, amendment: &Amendment) -> Answer {
    let build = gateway.source().await?.find_any(Some(build)).await?.id;
    let request = AmendRequest {
        build: build.to_string(),
        amendment_json: to_wire(amendment),
    };
    let known = group(gateway)
        .await?
        .call(BuildsClient::amend, request)
        .await?
        .known;
    json(Amended {
        build,
        amendment,
        known,
    })
}

#[derive(Deserialize)]
struct Retry {
    /// If absent, all tasks that the build has given up on.
    task: Option<String>,
}

#[derive(Serialize)]
struct Retried {
    build: BuildId,
    tasks: u64,
}

async fn retry(
    State(gateway): State<Arc<Gateway>>,
    Path(build): Path<String>,
    Json(Retry { task }): Json<Retry>,
) -> Answer {
    let (build, tasks) = retry_tasks(&build, task, &gateway.target).await?;
    json(Retried { build, tasks })
}

#[derive(Deserialize)]
struct Drain {
    /// Withdraw an earlier request.
    #[serde(default)]
    cancel: bool,
}

#[derive(Serialize)]
struct Drained {
    worker: String,
    draining: bool,
}

async fn drain(
    State(gateway): State<Arc<Gateway>>,
    Path(worker): Path<String>,
    Json(Drain { cancel }): Json<Drain>,
) -> Answer {
    let request = DrainRequest {
        worker: worker.clone(),
        cancel,
    };
    let known = group(&gateway)
        .await?
        .call(BuildsClient::drain, request)
        .await?
        .known;
    match known {
        true => json(Drained {
            worker,
            draining: !cancel,
        }),
        false => {
            let why = format!("there is no worker {worker:?}");
            Err(Problem::new(StatusCode::NOT_FOUND, why))
        }
    }
}
