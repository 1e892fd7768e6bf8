//! Metrics for Prometheus. Names and units follow its conventions.

use crate::engine::{Served, Students};
use crate::nets::Nets;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use imgcalc_infer::audit::Tally;
use imgcalc_infer::steps::Step;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

type Labels = [(&'static str, String); 1];

pub(super) async fn answer(State(nets): State<Arc<Nets>>) -> impl IntoResponse {
    let all = nets.all();
    let cascades: Vec<(&Served, &Students)> = all
        .iter()
        .filter_map(|last| Some((&**last, last.students.as_ref()?)))
        .collect();
    let students = cascades.iter().flat_map(|(_, students)| &students.nets);
    let nets: Vec<&Served> = all.iter().map(Arc::as_ref).chain(students).collect();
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
    if !cascades.is_empty() {
        register_answers(&mut registry, &cascades);
        register_audits(registry.sub_registry_with_prefix("audit"), &cascades);
        register_classes(registry.sub_registry_with_prefix("audit_class"), &cascades);
    }
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = encode(&mut text, &registry);
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, kind)], text)
}

fn register_answers(registry: &mut Registry, cascades: &[(&Served, &Students)]) {
    let family = Family::<[(&'static str, String); 2], Counter>::default();
    for &(last, students) in cascades {
        let students = students
            .nets
            .iter()
            .map(|own| (Step::Early(own.package.format.keep()), own));
        for (step, net) in students.chain([(Step::Last, last)]) {
            let labels = [("model", last.package.name.clone()), ("step", step.to_string())];
            family
                .get_or_create(&labels)
                .inc_by(net.counts.answers.load(Ordering::Relaxed));
        }
    }
    registry.register("answers", "Final answers of a student or its model", family);
}

fn register_audits(registry: &mut Registry, cascades: &[(&Served, &Students)]) {
    let tallies: Vec<(Labels, Tally)> = cascades
        .iter()
        .map(|(last, students)| ([("model", last.package.name.clone())], students.audit.tally()))
        .collect();
    let mut counter = |name: &str, help: &str, value: fn(&Tally) -> u64| {
        let family = Family::<Labels, Counter>::default();
        for (labels, tally) in &tallies {
            family.get_or_create(labels).inc_by(value(tally));
        }
        registry.register(name, help, family);
    };
    counter("images", "Audited images", |own| own.evidence.images);
    counter(
        "changes",
        "Audited images whose answer a student changed",
        |own| own.evidence.changes,
    );
    counter("abandoned", "Drawn images that never reached the model", |own| {
        own.abandoned
    });
    let mut gauge = |name: &str, help: &str, value: fn(&Tally) -> f64| {
        let family = Family::<Labels, Gauge<f64, AtomicU64>>::default();
        for (labels, tally) in &tallies {
            family.get_or_create(labels).set(value(tally));
        }
        registry.register(name, help, family);
    };
    gauge("rate", "Share of changed answers", |own| own.evidence.rate());
    gauge("rate_low", "Lower end of the rate's 95 % interval", |own| {
        own.evidence.interval()[0]
    });
    gauge("rate_high", "Upper end of the rate's 95 % interval", |own| {
        own.evidence.interval()[1]
    });
    gauge("limit", "Highest allowed rate", |own| own.evidence.limit);
    gauge("alarm", "1 if the model answers every image", |own| {
        own.is_alarmed.into()
    });
}

fn register_classes(registry: &mut Registry, cascades: &[(&Served, &Students)]) {
    let images = Family::<_, Counter>::default();
    let changes = Family::<_, Counter>::default();
    let limits = Family::<_, Gauge<f64, AtomicU64>>::default();
    for (last, students) in cascades {
        for class in students.audit.classes() {
            let labels = [("model", last.package.name.clone()), ("class", class.name)];
            images.get_or_create(&labels).inc_by(class.images);
            changes.get_or_create(&labels).inc_by(class.changes);
            if let Some(evidence) = class.evidence {
                limits.get_or_create(&labels).set(evidence.limit);
            }
        }
    }
    registry.register("images", "Audited images by the model's class", images);
    registry.register("changes", "Audited images that lost that class", changes);
    registry.register("limit", "Highest allowed rate for a protected class", limits);
}
