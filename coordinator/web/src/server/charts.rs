//! The charts of the page. The report's code draws them; the page only makes them react.

use super::gateway::{Found, Gateway};
use super::reply::{Answer, json};
use crate::report::overlay::{self, Curve};
use crate::report::scatter::{self, CostAxis};
use crate::report::{design, joint, plot};
use axum::extract::Query;
use axum::routing::{get, post};
use axum::{Json, Router};
use imgcalc_shared::format::Format;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

pub(super) fn router() -> Router<Arc<Gateway>> {
    Router::new()
        .route("/builds/{build}/charts/accuracy", get(accuracy))
        .route("/builds/{build}/charts/design", get(design))
        .route("/builds/{build}/charts/answer", get(answer))
        .route("/charts/table", get(table))
        .route("/charts/curves", post(curves))
}

#[derive(Serialize)]
struct Chart {
    /// Legend, SVG and caption, with all text escaped.
    html: String,
}

#[derive(Deserialize)]
struct Axes {
    over: CostAxis,
}

async fn accuracy(Found(seen): Found, Query(Axes { over }): Query<Axes>) -> Answer {
    let html = scatter::chart(&seen.answer, &seen.answer.front(), &[], over);
    json(Chart { html })
}

async fn design(Found(seen): Found) -> Answer {
    json(Chart {
        html: design::curves(&seen.answer),
    })
}

/// The sections of a search within a time.
async fn answer(Found(seen): Found) -> Answer {
    let html = joint::sections(&seen.view, &seen.plan, &seen.answer).unwrap_or_default();
    json(Chart { html })
}

#[derive(Deserialize)]
struct OfFormat {
    format: Format,
}

async fn table(Query(OfFormat { format }): Query<OfFormat>) -> Answer {
    json(Chart {
        html: design::table(format, "the selected format"),
    })
}

/// The page sends the curves, because it filters the trainings itself.
async fn curves(Json(curves): Json<Vec<Curve>>) -> Answer {
    let drawing = overlay::drawing("learning curves", &curves, 0, &[]);
    let html = plot::chart(&[], &drawing, "Validation accuracy of each training by epoch.");
    json(Chart { html })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[tokio::test]
    async fn curves_keep_their_looks_and_their_titles_stay_text() {
        let sent = json!([
            { "look": { "series": 5 }, "title": "<img src=x>", "points": [[1, 0.5], [2, 0.6]] },
            { "look": { "live": 0 }, "title": "one point", "points": [[u32::MAX, 1e300]] },
            { "look": { "live": 1 }, "title": "none", "points": [] },
        ]);
        let response = curves(Json(serde_json::from_value(sent).unwrap())).await.unwrap();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
        let chart: Value = serde_json::from_slice(&body.unwrap()).unwrap();
        let html = chart["html"].as_str().unwrap();
        assert_eq!(html.matches("<circle").count(), 2, "{html}");
        assert!(
            html.contains("<path class=\"series-5\"") && html.contains("&lt;img src=x&gt;"),
            "{html}"
        );
        assert!(!html.contains("<img") && !html.contains("NaN"), "{html}");
    }
}
