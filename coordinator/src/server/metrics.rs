//! Metrics for Prometheus at `/metrics`, read from the leader's state on every request.
//!
//! Every coordinator responds. Only the leader knows about builds and workers, so the others report just
//! `imgcalc_leads`. Names and units follow Prometheus conventions.

use crate::leader::LeaderError;
use crate::ledger::BuildPhase;
use crate::peer::Peer;
use crate::view::{Metrics, Overview, PoolView, Waiting};
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use tonic::codegen::http::{HeaderName, StatusCode, header};

/// Path of the page.
pub(super) const PATH: &str = "/metrics";
const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

type Labels = Vec<(&'static str, String)>;
type Answer = (StatusCode, [(HeaderName, &'static str); 1], String);

/// Answers a request for the page.
pub(super) async fn answer(peer: Peer) -> Answer {
    let (status, text) = match peer.metrics().await {
        Ok(metrics) => (StatusCode::OK, page(Some(&metrics))),
        Err(LeaderError::NotLeader { .. }) => (StatusCode::OK, page(None)),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    };
    (status, [(header::CONTENT_TYPE, CONTENT_TYPE)], text)
}

/// A coordinator's metrics page. Only the leader has `metrics`.
fn page(metrics: Option<&Metrics>) -> String {
    let mut page = Page(Registry::with_prefix("imgcalc"));
    let leads = f64::from(u8::from(metrics.is_some()));
    page.gauge(
        "leads",
        "Whether this coordinator leads its group",
        [(Vec::new(), leads)],
    );
    if let Some(metrics) = metrics {
        page.builds(metrics);
        page.workers(&metrics.overview);
        page.pools(&metrics.overview.pools);
    }
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = encode(&mut text, &page.0);
    text
}

struct Page(Registry);

impl Page {
    fn gauge(&mut self, name: &str, help: &str, values: impl IntoIterator<Item = (Labels, f64)>) {
        let family = Family::<Labels, Gauge<f64, AtomicU64>>::default();
        for (labels, value) in values {
            family.get_or_create(&labels).inc_by(value);
        }
        self.0.register(name, help, family);
    }

    fn counter(&mut self, name: &str, help: &str, values: impl IntoIterator<Item = (Labels, f64)>) {
        let family = Family::<Labels, Counter<f64, AtomicU64>>::default();
        for (labels, value) in values {
            family.get_or_create(&labels).inc_by(value);
        }
        self.0.register(name, help, family);
    }

    fn builds(&mut self, metrics: &Metrics) {
        let overview = &metrics.overview;
        let of_phase = overview
            .builds
            .iter()
            .map(|build| (vec![("state", build.state())], 1.0));
        self.gauge("builds", "Builds by state", of_phase);
        let running = || {
            let builds = overview.builds.iter();
            builds.filter(|build| build.phase == BuildPhase::Running)
        };
        let label = |build: &crate::view::BuildSummary| vec![("build", build.id.to_string())];
        let done = running().map(|build| (label(build), build.done as f64));
        self.gauge(
            "build_tasks_done",
            "Number of finished tasks in a running build",
            done,
        );
        let expected = running().map(|build| (label(build), build.expected as f64));
        self.gauge(
            "build_tasks_expected",
            "Expected number of tasks in a running build",
            expected,
        );
        let of_waiting = |count: fn(&Waiting) -> usize| {
            metrics.waiting.iter().map(move |waiting| {
                let hardware = waiting.hardware.clone().unwrap_or_else(|| "any".into());
                let labels = vec![("hardware", hardware), ("base", waiting.base.clone())];
                (labels, count(waiting) as f64)
            })
        };
        self.gauge(
            "tasks_waiting",
            "Tasks that could start now if there were workers, by required hardware class and base",
            of_waiting(|waiting| waiting.tasks),
        );
        self.gauge(
            "workers_needed",
            "Workers that the waiting tasks need in addition to the busy ones, by required hardware class and base",
            of_waiting(|waiting| waiting.workers),
        );
        let failures = metrics.failures.iter();
        self.counter(
            "attempts_failed",
            "Failed task attempts by failure class",
            failures.map(|(class, count)| (vec![("class", class.to_string())], *count as f64)),
        );
    }

    fn workers(&mut self, overview: &Overview) {
        let mut workers: BTreeMap<(String, &str), f64> = BTreeMap::new();
        for worker in &overview.workers {
            let state = match &worker.task {
                _ if worker.draining => "draining",
                Some(_) => "busy",
                None => "idle",
            };
            let hardware = worker.hardware.clone().unwrap_or_else(|| "unknown".into());
            *workers.entry((hardware, state)).or_default() += 1.0;
        }
        let workers = workers.into_iter().map(|((hardware, state), count)| {
            let labels = vec![("hardware", hardware), ("state", state.to_string())];
            (labels, count)
        });
        self.gauge("workers", "Workers by hardware class and state", workers);
    }

    fn pools(&mut self, pools: &[PoolView]) {
        let label = |pool: &PoolView| vec![("pool", pool.name.clone())];
        let states = pools.iter().flat_map(|pool| {
            let seen = &pool.seen;
            let states = [
                ("busy", seen.busy),
                ("idle", seen.idle),
                ("starting", seen.starting),
                ("queued", seen.queued),
            ];
            let labels = move |state: &str| [label(pool), vec![("state", state.to_string())]].concat();
            states.map(|(state, count)| (labels(state), count as f64))
        });
        self.gauge("pool_workers", "Workers in a pool by state", states);
        let wanted = pools.iter().map(|pool| (label(pool), pool.wanted() as f64));
        self.gauge(
            "pool_workers_wanted",
            "Workers in a pool that are busy or are needed for waiting tasks",
            wanted,
        );
        let paused = pools.iter().map(|pool| {
            let paused = f64::from(u8::from(pool.paused.is_some()));
            (label(pool), paused)
        });
        self.gauge(
            "pool_paused",
            "Whether a pool has stopped starting workers; `imgcalc pools` shows why",
            paused,
        );
        let failed = pools.iter().map(|pool| (label(pool), pool.failed as f64));
        self.counter(
            "pool_workers_failed",
            "Workers of a pool that were refused, or ended before they reached a coordinator",
            failed,
        );
        let used = pools.iter().map(|pool| (label(pool), 3600.0 * pool.hours));
        self.counter(
            "pool_used_seconds",
            "GPU time that a pool's workers have spent on tasks",
            used,
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::{BuildSummary, WorkerView};
    use imgcalc_planning::build::BuildId;
    use imgcalc_shared::task::FailureClass;

    #[test]
    fn the_dashboard_asks_for_metrics_that_exist() {
        let dashboard = include_str!("../../../cluster/chart/grafana.json");
        let pool = PoolView {
            name: "a".into(),
            place: "slurm".into(),
            hours: 0.5,
            obstacle: Some("queued: Priority".into()),
            ..PoolView::default()
        };
        let waiting = Waiting {
            suits_any_base: false,
            hardware: None,
            base: "file:///a \"b\"".into(),
            tasks: 3,
            workers: 2,
        };
        let build = BuildSummary {
            id: BuildId("b-1".into()),
            dataset: "d".into(),
            phase: BuildPhase::Running,
            faster: false,
            job: None,
            state: String::new(),
            submitted_at_ms: 0,
            priority: 0,
            done: 1,
            expected: 2,
        };
        let overview = Overview {
            builds: vec![build],
            workers: vec![WorkerView::idle("a-1")],
            pools: vec![pool],
            term: 1,
        };
        let metrics = Metrics {
            overview,
            waiting: vec![waiting],
            failures: [(FailureClass::Preempted, 2)].into(),
        };
        let text = page(Some(&metrics));
        assert!(
            text.contains("imgcalc_pool_used_seconds_total{pool=\"a\"} 1800"),
            "{text}"
        );
        assert!(text.contains("base=\"file:///a \\\"b\\\"\"} 3"), "{text}");
        assert!(text.contains("imgcalc_pool_paused{pool=\"a\"} 0"), "{text}");
        let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let mut queried = 0;
        for (at, _) in dashboard.match_indices("imgcalc_") {
            let name: String = dashboard[at..].chars().take_while(|c| is_part(*c)).collect();
            let family = name.trim_end_matches("_total");
            assert!(text.contains(&format!("# TYPE {family} ")), "no metric {name}");
            queried += 1;
        }
        assert!(queried > 5, "the dashboard queries only {queried} metrics");
        assert!(page(None).contains("imgcalc_leads 0"));
    }
}
