//! HTTP and gRPC in front of the nets. They speak the Open Inference Protocol, as Triton, KServe and others do. `classify`
//! is a simpler call for a single image, for web pages and manual tests.
//!
//! Images are sent as files in a `BYTES` tensor named `image`: either as base64 in the JSON, or as raw bytes after
//! the JSON, as Triton clients send them (Triton's binary data extension). The answer has `class`, `confidence` and
//! `probabilities`. The parameter `timeout` is the time in µs after which the answer is no longer needed, as in
//! Triton.
//!
//! Instead of files, the tensor may contain one batch of encoded images (see the codec's `batch` module). A batch in
//! the format of the model's first net is answered by that net. The answer then also has `sure`, and the parameter
//! `doubts` if the net is unsure about any images; the host keeps their values for a short time. A request with the same
//! parameter completes those images: its batch contains only their missing components. If the host has discarded the
//! values (status 410), the client sends everything.

mod answer;
mod grpc;
pub mod message;
mod metrics;
pub mod tensor;

use crate::engine::Served;
use crate::error::{HttpError, bad};
use crate::limits;
use crate::nets::Nets;
use answer::answer;
use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use imgcalc_proto::security::{AcceptedTokens, bearer};
use serde::Serialize;
use serde_json::{Value, json};
use std::sync::Arc;
use tensor::DOUBTS;
use tonic::Status;
use tonic::service::Routes;

const NAME: &str = "imgcalc-host";
const VERSION: &str = env!("CARGO_PKG_VERSION");
const PLATFORM: &str = "onnxruntime";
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
    let calls = Routes::new(grpc::service(Arc::clone(&nets), limits::REQUEST_BYTES_MAX));
    let pages = Router::new()
        .route("/v2", get(about))
        .route(
            "/v2/health/live",
            get(|| async { axum::Json(json!({ "live": true })) }),
        )
        .route(
            "/v2/health/ready",
            get(|| async { axum::Json(json!({ "ready": true })) }),
        )
        .route("/v2/repository/index", post(index))
        .route("/v2/models/{name}", get(model))
        .route("/v2/models/{name}/ready", get(model_ready))
        .route("/v2/models/{name}/infer", post(infer))
        .route("/v2/models/{name}/classify", post(classify))
        .route("/metrics", get(metrics::answer))
        .with_state(nets);
    let calls = calls.into_axum_router().layer(from_fn(check_message));
    // HTTP and gRPC can share one port, because gRPC calls have paths of their own. All other paths get this answer.
    let unknown = |body: Body| async {
        // A client that is still sending might miss the answer.
        let _ = limits::receive(body).await;
        let why = "there is no such page; a model is at /v2/models/NAME, and has only one version";
        HttpError(StatusCode::NOT_FOUND, why.into())
    };
    let all = calls.merge(pages).fallback(unknown);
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
            let allowed = format!("authorization, content-type, {}", tensor::JSON_LENGTH);
            [(header::ACCESS_CONTROL_ALLOW_HEADERS, allowed)].into_response()
        }
        _ => next.run(request).await,
    };
    let headers = answer.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.append(header::VARY, HeaderValue::from_static("origin"));
    answer
}

/// Receives a gRPC call in full and checks it. The time of its arrival is passed on as an extension.
async fn check_message(request: Request, next: Next) -> Response {
    let (mut head, body) = request.into_parts();
    let answer = async {
        let received = limits::receive(body).await?;
        // The message is preceded by a flag and its length.
        message::check(received.bytes.get(5..).unwrap_or_default()).map_err(bad)?;
        head.extensions.insert(received.arrived);
        let request = Request::from_parts(head, received.bytes.clone().into());
        Ok::<_, HttpError>(next.run(request).await)
    };
    answer
        .await
        .unwrap_or_else(|error| Status::from(error).into_http())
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

/// An Open Inference Protocol response.
#[derive(Serialize)]
struct Message<'a> {
    model_name: &'a str,
    model_version: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parameters: Option<Value>,
    outputs: Vec<Output<'a>>,
}

#[derive(Serialize)]
struct Output<'a> {
    name: &'a str,
    datatype: &'a str,
    shape: Vec<i64>,
    data: Data<'a>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Data<'a> {
    Strings(Vec<&'a str>),
    Numbers(Vec<f32>),
    Flags(&'a [bool]),
}

/// The outputs of a net: name, datatype and shape.
fn outputs(images: i64, classes: i64) -> [(&'static str, &'static str, Vec<i64>); 3] {
    [
        ("class", "BYTES", vec![images]),
        ("confidence", "FP32", vec![images]),
        ("probabilities", "FP32", vec![images, classes]),
    ]
}

async fn about() -> impl IntoResponse {
    axum::Json(json!({
        "name": NAME,
        "version": VERSION,
        "extensions": ["binary_tensor_data"],
    }))
}

/// The names of the models that clients choose from, as Triton lists them.
async fn index(State(nets): State<Arc<Nets>>, body: Body) -> Result<Response, HttpError> {
    limits::receive(body).await?;
    let model = |name| json!({ "name": name, "version": "1", "state": "READY" });
    Ok(axum::Json(nets.names().into_iter().map(model).collect::<Value>()).into_response())
}

fn find(nets: &Nets, name: &str) -> Result<Arc<Served>, HttpError> {
    nets.get(name).ok_or_else(|| {
        let all = nets.all();
        let known: Vec<&str> = all.iter().map(|served| served.package.name.as_str()).collect();
        let why = format!("there is no model {name:?}; the models are: {}", known.join(", "));
        HttpError(StatusCode::NOT_FOUND, why)
    })
}

async fn model_ready(State(nets): State<Arc<Nets>>, Path(name): Path<String>) -> Result<Response, HttpError> {
    find(&nets, &name)?;
    Ok(axum::Json(json!({ "name": name, "ready": true })).into_response())
}

async fn model(State(nets): State<Arc<Nets>>, Path(name): Path<String>) -> Result<Response, HttpError> {
    let served = find(&nets, &name)?;
    let package = &served.package;
    let tensor = |(name, datatype, shape): (&str, &str, Vec<i64>)| json!({ "name": name, "datatype": datatype, "shape": shape });
    let outputs = outputs(-1, package.classes.len() as i64).map(tensor);
    Ok(axum::Json(json!({
        "name": name,
        "versions": ["1"],
        "platform": PLATFORM,
        "inputs": [tensor(("image", "BYTES", vec![-1]))],
        "outputs": outputs,
        "package": package,
    }))
    .into_response())
}

/// Takes one image file as the body of the request.
async fn classify(
    State(nets): State<Arc<Nets>>,
    Path(name): Path<String>,
    body: Body,
) -> Result<Response, HttpError> {
    let received = limits::receive(body).await?;
    let request = tensor::Request {
        files: vec![received.bytes.clone()],
        ..tensor::Request::default()
    };
    let answer = answer(&nets, &name, request, received.arrived).await?;
    let (class, confidence) = answer.best().next().unwrap_or(("", 0.0));
    Ok(axum::Json(json!({ "class": class, "confidence": confidence })).into_response())
}

async fn infer(
    State(nets): State<Arc<Nets>>,
    Path(name): Path<String>,
    request: Request,
) -> Result<Response, HttpError> {
    let (head, body) = request.into_parts();
    let received = limits::receive(body).await?;
    let json_length = head.headers.get(tensor::JSON_LENGTH).map(HeaderValue::as_bytes);
    let mut request = tensor::read(json_length, received.bytes.clone()).map_err(bad)?;
    let id = request.id.take();
    let answer = answer(&nets, &name, request, received.arrived).await?;
    let (classes, confidences): (Vec<&str>, Vec<f32>) = answer.best().unzip();
    let sure = answer.sure.as_deref().map(Data::Flags);
    let data = [
        Data::Strings(classes),
        Data::Numbers(confidences),
        Data::Numbers(answer.probabilities.concat()),
    ];
    let outputs = answer.outputs().into_iter().zip(data.into_iter().chain(sure));
    let outputs = outputs.map(|((name, datatype, shape), data)| Output {
        name,
        datatype,
        shape,
        data,
    });
    let message = Message {
        model_name: &name,
        model_version: "1",
        id: id.as_deref(),
        parameters: answer.doubts.as_ref().map(|doubts| json!({ DOUBTS: doubts })),
        outputs: outputs.collect(),
    };
    Ok(axum::Json(message).into_response())
}
