//! HTTP and gRPC in front of the nets. They speak the Open Inference Protocol, as Triton, KServe and others do. `classify`
//! is a simpler call for a single image, for web pages and manual tests.
//!
//! Images are sent as files in a `BYTES` tensor named `image`: either as base64 in the JSON, or as raw bytes after
//! the JSON, as Triton clients send them (Triton's binary data extension). The module `outputs` lists what the
//! answer has. The parameter `timeout` is the time in µs after which the answer is no longer needed, as in
//! Triton.
//!
//! Instead of files, the tensor may contain one batch of encoded images (see the codec's `batch` module). A batch in
//! the format of an early step is answered by its net. The answer then also has `sure`, and the parameter
//! `doubts` if the net is unsure about any images; the host keeps their values for a short time. A request with the same
//! parameter completes those images: its batch contains only their missing components. If the host has discarded the
//! values (status 410), the client sends everything.

mod answer;
mod cascade;
mod grpc;
mod http;
pub mod message;
mod metrics;
mod outputs;
pub mod tensor;

use crate::arrival::Arrived;
use crate::engine::Served;
use crate::error::HttpError;
use crate::nets::Nets;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{Extensions, HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use imgcalc_proto::security::{AcceptedTokens, bearer};
use std::sync::Arc;
use std::time::Instant;

const NAME: &str = "imgcalc-host";
const VERSION: &str = env!("CARGO_PKG_VERSION");
const PLATFORM: &str = "onnxruntime";
/// The only version of every model.
const MODEL_VERSION: &str = "1";
/// Triton's extensions of the protocol that are supported.
const EXTENSIONS: [&str; 3] = ["binary_tensor_data", "classification", "model_configuration"];
/// Paths that need no token.
const PROBES: [&str; 4] = [
    "/v2/health/live",
    "/v2/health/ready",
    "/inference.GRPCInferenceService/ServerLive",
    "/inference.GRPCInferenceService/ServerReady",
];

/// Reads an origin as browsers send it: scheme, host and port, without a path.
pub fn parse_origin(text: &str) -> Result<HeaderValue, String> {
    let host = ["https://", "http://"]
        .iter()
        .find_map(|scheme| text.strip_prefix(scheme));
    let origin = host
        .filter(|host| !host.is_empty() && !host.contains('/'))
        .and_then(|_| text.to_ascii_lowercase().parse().ok());
    origin.ok_or_else(|| "must look like https://example.org, with nothing after the host and port".into())
}

/// If `tokens` is given, every request except health probes needs a token. Web pages from these origins may
/// use the host.
pub fn router(nets: Arc<Nets>, tokens: Option<AcceptedTokens>, origins: Vec<HeaderValue>) -> Router {
    // HTTP and gRPC can share one port, because gRPC calls have paths of their own.
    let all = grpc::router(Arc::clone(&nets))
        .merge(http::router(nets))
        .fallback(http::unknown);
    let all = match tokens {
        Some(tokens) => all.layer(from_fn_with_state(Arc::new(tokens), check_token)),
        None => all,
    };
    // Browsers send their preflight requests without a token.
    match origins.is_empty() {
        true => all,
        false => all.layer(from_fn_with_state(Arc::new(origins), allow_pages)),
    }
}

/// Lets web pages from these origins read the answers, as described in the Fetch Standard (section "CORS protocol").
async fn allow_pages(State(origins): State<Arc<Vec<HeaderValue>>>, request: Request, next: Next) -> Response {
    let origin = request.headers().get(header::ORIGIN);
    let Some(origin) = origin.filter(|origin| origins.contains(origin)).cloned() else {
        return next.run(request).await;
    };
    let mut answer = match *request.method() {
        Method::OPTIONS => {
            let allowed = format!(
                "authorization, content-type, content-encoding, {}",
                tensor::JSON_LENGTH
            );
            [(header::ACCESS_CONTROL_ALLOW_HEADERS, allowed)].into_response()
        }
        _ => next.run(request).await,
    };
    let headers = answer.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static(tensor::JSON_LENGTH),
    );
    headers.append(header::VARY, HeaderValue::from_static("origin"));
    answer
}

async fn check_token(State(tokens): State<Arc<AcceptedTokens>>, request: Request, next: Next) -> Response {
    if PROBES.contains(&request.uri().path())
        || bearer(request.headers()).is_some_and(|token| tokens.contains(token))
    {
        return next.run(request).await;
    }
    let why = "send one of the host's tokens as `Authorization: Bearer …`";
    HttpError(StatusCode::UNAUTHORIZED, why.into()).into_response()
}

/// An empty version means the latest.
fn find(nets: &Nets, name: &str, version: &str) -> Result<Arc<Served>, HttpError> {
    let why = match nets.get(name) {
        Some(served) if ["", MODEL_VERSION].contains(&version) => return Ok(served),
        Some(_) => format!(
            "model {name:?} has only version {MODEL_VERSION}, not {:?}",
            format!("{version:.100}")
        ),
        None => {
            let all = nets.all();
            let known: Vec<&str> = all.iter().map(|served| served.package.name.as_str()).collect();
            format!(
                "there is no model {:?}; the models are: {}",
                format!("{name:.100}"),
                known.join(", ")
            )
        }
    };
    Err(HttpError(StatusCode::NOT_FOUND, why))
}

fn arrived(extensions: &Extensions) -> Instant {
    extensions.get().map_or_else(Instant::now, |Arrived(at)| *at)
}
