//! Read-only requests: builds and their formats, tasks, images and logs. Field names are the same as with `--json`.

use super::gateway::{AnySeen, Found, Gateway, Seen};
use super::reply::{Answer, fields, json};
use super::{brief, ranked, tasks, trainings, work};
use anyhow::anyhow;
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderName, header};
use axum::response::Html;
use axum::routing::get;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use imgcalc_client::limits::{self, LimitArgs};
use imgcalc_client::status::Status;
use imgcalc_client::{candidate, units};
use imgcalc_coordinator::view::{BuildSummary, PoolView, WorkerView};
use imgcalc_data::show::Stored;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::explore::{Baseline, BucketFacts};
use imgcalc_shared::task::Files;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::block_in_place;

/// Maximum number of versions of an image in one response.
const SHOWN_MAX: usize = 16;

/// The report contains a script and styles. A sandbox isolates them from the rest of the site.
const REPORT_POLICY: &str = "sandbox allow-scripts; default-src 'none'; img-src data:; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

pub(super) fn router() -> Router<Arc<Gateway>> {
    Router::new()
        .route("/overview", get(overview))
        .route("/builds/{build}", get(build))
        .route("/builds/{build}/brief", get(brief::get))
        .route("/builds/{build}/workers", get(work::get))
        .route("/builds/{build}/formats", get(formats))
        .route("/builds/{build}/ranked", get(ranked::get))
        .route("/builds/{build}/explore", get(explore))
        .route("/builds/{build}/tasks", get(tasks::get))
        .route("/builds/{build}/trainings", get(trainings::get))
        .route("/builds/{build}/log", get(log))
        .route("/builds/{build}/report", get(report))
        .route("/builds/{build}/images/{image}", get(image))
}

#[derive(Serialize)]
struct Overview<'a> {
    /// Whether a coordinator is running.
    coordinator: bool,
    place: String,
    builds: &'a [BuildSummary],
    workers: &'a [WorkerView],
    pools: &'a [PoolView],
}

async fn overview(State(gateway): State<Arc<Gateway>>) -> Answer {
    let ledger = gateway.overview().await?;
    json(Overview {
        coordinator: ledger.coordinator,
        place: gateway.target.place(),
        builds: &ledger.overview.builds,
        workers: &ledger.overview.workers,
        pools: &ledger.overview.pools,
    })
}

/// Progress and results of a build. Its tasks and formats are separate, because there can be many.
async fn build(seen: AnySeen) -> Answer {
    let seen = match seen {
        AnySeen::Search(seen) => seen,
        AnySeen::Job(status) => return json(&*status),
    };
    let Seen {
        view, plan, answer, ..
    } = &*seen;
    let mut status = Status::new(view, plan, answer, seen.waits.as_deref(), seen.coordinator);
    status.attempts = None;
    status.group_warning = seen.group_warning.as_deref();
    json(status)
}

#[derive(Serialize)]
struct Formats<'a> {
    build: &'a BuildId,
    hardware: &'a str,
    batch: u32,
    /// One list for each field of [`candidate::CandidateRow`].
    formats: BTreeMap<String, Vec<Value>>,
    baselines: &'a [Baseline],
    reference: Option<Files>,
    buckets: &'a [BucketFacts],
}

/// Every feasible format, densest first; with the baselines and buckets.
async fn formats(Found(seen): Found) -> Answer {
    let answer = &seen.answer;
    let mut formats: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for candidate in &answer.candidates {
        for (field, value) in fields(candidate::value(candidate)) {
            formats.entry(field).or_default().push(value);
        }
    }
    json(Formats {
        build: &answer.build,
        hardware: &answer.hardware,
        batch: answer.batch,
        formats,
        baselines: &answer.baselines,
        reference: answer.reference().map(|reference| reference.files),
        buckets: &answer.buckets,
    })
}

/// Budgets as written for `imgcalc explore`.
#[derive(Deserialize)]
struct Budgets {
    time: Option<String>,
    space: Option<String>,
    energy: Option<String>,
    min_accuracy: Option<String>,
}

/// The formats within the budgets, best first. Fails with the reason if there are none.
async fn explore(Found(seen): Found, Query(budgets): Query<Budgets>) -> Answer {
    let limits = LimitArgs {
        time: parsed(budgets.time, str::parse)?,
        space: parsed(budgets.space, units::parse_bytes)?,
        energy: parsed(budgets.energy, units::parse_energy)?,
        min_accuracy: parsed(budgets.min_accuracy, str::parse)?,
    };
    let query = limits.query(&seen.answer)?;
    let found = seen.answer.within(query);
    if found.is_empty() {
        return Err(anyhow!(limits::why_none_fits(&seen.answer, query)).into());
    }
    json(Vec::from_iter(found.into_iter().map(candidate::value)))
}

fn parsed<T>(text: Option<String>, parse: fn(&str) -> Result<T, String>) -> anyhow::Result<Option<T>> {
    text.map(|text| parse(&text))
        .transpose()
        .map_err(anyhow::Error::msg)
}

#[derive(Deserialize)]
struct Lines {
    /// Only lines that contain this text.
    #[serde(default)]
    text: String,
    /// Return at most this many lines from the end; all lines if absent.
    last: Option<usize>,
}

#[derive(Serialize)]
struct Log<'a> {
    total: usize,
    lines: &'a [&'a String],
}

async fn log(State(gateway): State<Arc<Gateway>>, seen: AnySeen, Query(wanted): Query<Lines>) -> Answer {
    let lines = gateway.log(seen.id()).await?;
    let text = wanted.text.to_lowercase();
    let suits = |line: &&String| text.is_empty() || line.to_lowercase().contains(&text);
    let found: Vec<&String> = lines.iter().filter(suits).collect();
    let before = wanted.last.map_or(0, |last| found.len().saturating_sub(last));
    json(Log {
        total: found.len(),
        lines: &found[before..],
    })
}

async fn report(Found(seen): Found) -> ([(HeaderName, &'static str); 1], Html<String>) {
    let page = crate::report(&seen.view, &seen.plan, &seen.answer);
    ([(header::CONTENT_SECURITY_POLICY, REPORT_POLICY)], Html(page))
}

#[derive(Deserialize)]
struct Ways {
    /// Ways to store the image, separated by commas: `pixels`, formats, or files such as `jpeg-75`.
    stored: String,
    /// Whether to count from the first image whose source file is known, instead of from the dataset's first.
    #[serde(default)]
    sources_first: bool,
}

#[derive(Serialize)]
struct Images<'a> {
    /// Number of images in the dataset.
    images: u32,
    class: Option<&'a str>,
    shown: Vec<StoredImage<'a>>,
    /// The size of the image's file in the source, and the mean of all those files, as far as they are known.
    source_bytes: Option<usize>,
    source_bytes_mean: Option<f64>,
}

#[derive(Serialize)]
struct StoredImage<'a> {
    stored: &'a str,
    bytes: usize,
    /// In Base64.
    png: String,
}

/// An image from the build's dataset as it looks after being stored in each of the given ways.
async fn image(
    State(gateway): State<Arc<Gateway>>,
    Found(seen): Found,
    Path((_, image)): Path<(String, u32)>,
    Query(Ways {
        stored,
        sources_first,
    }): Query<Ways>,
) -> Answer {
    let ways: Vec<&str> = stored.split(',').collect();
    let count = ways.len();
    if count > SHOWN_MAX {
        return Err(anyhow!("{count} ways to store an image: at most {SHOWN_MAX} at a time").into());
    }
    let stored: Vec<Stored> = ways.iter().map(|way| way.parse()).collect::<Result<_, _>>()?;
    // Access to a base blocks while it waits for the object store.
    let (gallery, image, shown) = block_in_place(|| {
        let gallery = gateway.gallery(&seen)?;
        let image = if sources_first {
            gallery.counted_from_sources(image)
        } else {
            image
        };
        let shown = gallery.show(image, &stored)?;
        anyhow::Ok((gallery, image, shown))
    })?;
    let shown = ways.into_iter().zip(shown).map(|(stored, shown)| StoredImage {
        stored,
        bytes: shown.bytes,
        png: BASE64_STANDARD.encode(&shown.png),
    });
    json(Images {
        images: gallery.images(),
        class: gallery.class(image),
        shown: shown.collect(),
        source_bytes: block_in_place(|| gallery.source_bytes(image)),
        source_bytes_mean: gallery.source_bytes_mean(),
    })
}
