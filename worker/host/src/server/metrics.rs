//! Metrics for Prometheus. Names and units follow its conventions.

use crate::engine::Served;
use crate::nets::Nets;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

type Labels = [(&'static str, String); 1];

pub(super) async fn answer(State(nets): State<Arc<Nets>>) -> impl IntoResponse {
    let nets = nets.all();
    let mut registry = Registry::with_prefix("imgcalc_host");
    let mut counter = |name: &str, help: &str, value: fn(&Served) -> f64| {
        let family = Family::<Labels, Counter<f64, AtomicU64>>::default();
        for served in &nets {
            family
                .get_or_create(&[("model", served.package.name.clone())])
                .inc_by(value(served));
        }
        registry.register(name, help, family);
    };
    counter("images", "Images that the net has classified", |served| {
        served.counts.images.load(Ordering::Relaxed) as f64
    });
    counter("batches", "Batches that the net has run", |served| {
        served.counts.batches.load(Ordering::Relaxed) as f64
    });
    counter("busy_seconds", "Time that the net has spent running", |served| {
        served.counts.busy_ns.load(Ordering::Relaxed) as f64 / 1e9
    });
    counter(
        "refused",
        "Requests that were refused because the queue was full or too slow",
        |served| served.admission.refused.load(Ordering::Relaxed) as f64,
    );
    let waiting = Family::<Labels, Gauge>::default();
    for served in &nets {
        let images = served.admission.waiting() as i64;
        let labels = [("model", served.package.name.clone())];
        waiting.get_or_create(&labels).set(images);
    }
    registry.register("images_waiting", "Images waiting for the net", waiting);
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = encode(&mut text, &registry);
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, kind)], text)
}
