//! What all responses have in common: errors as JSON, compression, and headers that limit what a browser does with them.

use axum::Json;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use imgcalc_proto::client::CallError;
use serde::Serialize;
use serde_json::{Map, Value};
use std::io::Write;
use twox_hash::XxHash3_64;

/// Responses smaller than this are not compressed.
const COMPRESSED_BYTES_MIN: usize = 1000;

/// Maximum size of the body of a request, in bytes.
pub(super) const REQUEST_BYTES_MAX: usize = 2 << 20;

/// The page uses only its own files. Dataset images arrive as Base64 inside JSON.
const POLICY: &str =
    "default-src 'self'; img-src 'self' data:; frame-ancestors 'self'; form-action 'none'; base-uri 'none'";

pub(super) type Answer = Result<Response, Problem>;

/// A successful response in JSON. The value may borrow from the request's data.
pub(super) fn json(value: impl Serialize) -> Answer {
    Ok(Json(value).into_response())
}

/// The fields of a struct, by name.
pub(super) fn fields(row: impl Serialize) -> Map<String, Value> {
    match serde_json::to_value(row) {
        Ok(Value::Object(fields)) => fields,
        _ => unreachable!("a struct becomes an object"),
    }
}

/// Why a request failed.
#[derive(Debug, Serialize)]
pub(super) struct Problem {
    #[serde(skip)]
    status: StatusCode,
    #[serde(rename = "error")]
    why: String,
    /// The line of the submitted spec that contains the error, starting at 1, if known.
    line: Option<usize>,
}

impl Problem {
    pub(super) fn new(status: StatusCode, why: impl Into<String>) -> Problem {
        Problem {
            status,
            why: why.into(),
            line: None,
        }
    }

    pub(super) fn at_line(self, line: Option<usize>) -> Problem {
        Problem { line, ..self }
    }
}

impl<E: Into<anyhow::Error>> From<E> for Problem {
    fn from(error: E) -> Problem {
        let error = error.into();
        let status = match error.downcast_ref::<CallError>() {
            Some(CallError::Silent { .. }) => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::UNPROCESSABLE_ENTITY,
        };
        Problem::new(status, format!("{error:#}"))
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        (self.status, Json(self)).into_response()
    }
}

/// Finalises a response. If the browser already has it, it is not sent again.
pub(super) async fn finish(request: Request, next: Next) -> Response {
    let request_headers = request.headers().clone();
    let mut response = next.run(request).await;
    if response.status() == StatusCode::PAYLOAD_TOO_LARGE {
        let why =
            format!("the request is longer than the {REQUEST_BYTES_MAX} bytes allowed; send a shorter spec");
        response = Problem::new(response.status(), why).into_response();
    }
    let (mut parts, body) = response.into_parts();
    let Ok(mut bytes) = to_bytes(body, usize::MAX).await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let set = |headers: &mut HeaderMap, name: HeaderName, value: &str| {
        if let Ok(value) = HeaderValue::from_str(value) {
            headers.entry(name).or_insert(value);
        }
    };
    let headers = &mut parts.headers;
    set(headers, header::CONTENT_SECURITY_POLICY, POLICY);
    set(headers, header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    set(headers, header::REFERRER_POLICY, "no-referrer");
    // The browser caches the response, but asks each time whether it is still current.
    set(headers, header::CACHE_CONTROL, "private, no-cache");
    if parts.status == StatusCode::OK {
        let tag = format!("\"{:016x}\"", XxHash3_64::oneshot(&bytes));
        set(headers, header::ETAG, &tag);
        if request_headers
            .get(header::IF_NONE_MATCH)
            .is_some_and(|known| known.as_bytes() == tag.as_bytes())
        {
            parts.status = StatusCode::NOT_MODIFIED;
            headers.remove(header::CONTENT_LENGTH);
            return Response::from_parts(parts, Body::empty());
        }
    }
    let accepted = request_headers
        .get(header::ACCEPT_ENCODING)
        .and_then(|value| value.to_str().ok());
    if bytes.len() >= COMPRESSED_BYTES_MIN
        && accepted.is_some_and(|accepted| accepted.contains("gzip"))
        && let Ok(packed) = compressed(&bytes)
    {
        bytes = packed.into();
        set(headers, header::CONTENT_ENCODING, "gzip");
    }
    headers.insert(header::CONTENT_LENGTH, bytes.len().into());
    Response::from_parts(parts, Body::from(bytes))
}

pub(super) fn compressed(bytes: &[u8]) -> std::io::Result<Vec<u8>> {
    // A low level, because every response is compressed while the page waits for it.
    let mut packed = GzEncoder::new(Vec::new(), Compression::new(2));
    packed.write_all(bytes)?;
    packed.finish()
}
