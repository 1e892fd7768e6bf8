//! The Open Inference Protocol over HTTP.

use super::answer::answer;
use super::outputs::{Data, Head, Output, heads};
use super::tensor::{self, DOUBTS, JSON_LENGTH};
use super::{EXTENSIONS, MODEL_VERSION, NAME, PLATFORM, VERSION, arrived, find, metrics};
use crate::compression::{self, Coding};
use crate::error::{HttpError, bad};
use crate::limits;
use crate::nets::Nets;
use axum::body::{Body, Bytes};
use axum::extract::{Path, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, Uri, header};
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;

/// Smaller answers fit into a few packets anyway, so they are never compressed.
const COMPRESSED_BYTES_MIN: usize = 4096;
/// The parts of paths by which Triton's other extensions are known, and their names.
const UNSUPPORTED: [(&str, &str); 9] = [
    ("stats", "statistics (see /metrics instead)"),
    ("systemsharedmemory", "shared memory"),
    ("cudasharedmemory", "shared memory"),
    ("load", "loading models (replace the package's file instead)"),
    ("unload", "unloading models"),
    ("trace", "tracing"),
    ("logging", "log settings"),
    ("generate", "generating text"),
    ("generate_stream", "generating text"),
];

type Page = Result<Json<Value>, HttpError>;

#[derive(Deserialize)]
struct Model {
    name: String,
    #[serde(default)]
    version: String,
}

/// The JSON of an answer.
#[derive(Serialize)]
struct Message<'a> {
    model_name: &'a str,
    model_version: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parameters: Option<Value>,
    outputs: Vec<Tensor<'a>>,
}

#[derive(Serialize)]
struct Tensor<'a> {
    #[serde(flatten)]
    head: Head,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Data<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parameters: Option<Binary>,
}

#[derive(Serialize)]
struct Binary {
    binary_data_size: usize,
}

pub(super) fn router(nets: Arc<Nets>) -> Router {
    Router::new()
        .route("/v2", get(about))
        .route("/v2/health/live", get(async || Json(json!({ "live": true }))))
        .route("/v2/health/ready", get(async || Json(json!({ "ready": true }))))
        .route("/v2/repository/index", post(index))
        .route("/v2/models/{name}", get(metadata))
        .route("/v2/models/{name}/ready", get(ready))
        .route("/v2/models/{name}/config", get(config))
        .route("/v2/models/{name}/infer", post(infer))
        .route("/v2/models/{name}/classify", post(classify))
        .route("/v2/models/{name}/versions/{version}", get(metadata))
        .route("/v2/models/{name}/versions/{version}/ready", get(ready))
        .route("/v2/models/{name}/versions/{version}/config", get(config))
        .route("/v2/models/{name}/versions/{version}/infer", post(infer))
        .route("/v2/models/{name}/versions/{version}/classify", post(classify))
        .route("/metrics", get(metrics::answer))
        .with_state(nets)
}

pub(super) async fn unknown(uri: Uri, body: Body) -> HttpError {
    // A client that is still sending might miss the answer.
    let _ = limits::receive(body).await;
    let why = "there is no such page; a model is at /v2/models/NAME";
    uri.path()
        .rsplit('/')
        .find_map(unsupported)
        .unwrap_or(HttpError(StatusCode::NOT_FOUND, why.into()))
}

fn unsupported(part: &str) -> Option<HttpError> {
    let (_, name) = UNSUPPORTED.iter().find(|(known, _)| *known == part)?;
    Some(HttpError(
        StatusCode::NOT_FOUND,
        format!("not supported by {NAME}: {name}"),
    ))
}

async fn about() -> Json<Value> {
    Json(json!({ "name": NAME, "version": VERSION, "extensions": EXTENSIONS }))
}

/// The names of the models that clients choose from, as Triton lists them.
async fn index(State(nets): State<Arc<Nets>>, body: Body) -> Page {
    limits::receive(body).await?;
    let model = |name| json!({ "name": name, "version": MODEL_VERSION, "state": "READY" });
    Ok(Json(nets.names().into_iter().map(model).collect()))
}

async fn ready(State(nets): State<Arc<Nets>>, Path(Model { name, version }): Path<Model>) -> Page {
    find(&nets, &name, &version)?;
    Ok(Json(json!({ "name": name, "ready": true })))
}

async fn metadata(State(nets): State<Arc<Nets>>, Path(Model { name, version }): Path<Model>) -> Page {
    // Triton has the statistics of all models at /v2/models/stats.
    let served = find(&nets, &name, &version).map_err(|error| unsupported(&name).unwrap_or(error))?;
    let [inputs, outputs] = heads(&served.package);
    Ok(Json(json!({
        "name": name,
        "versions": [MODEL_VERSION],
        "platform": PLATFORM,
        "inputs": inputs,
        "outputs": outputs,
        "package": served.package.shown_to_clients(),
    })))
}

async fn config(State(nets): State<Arc<Nets>>, Path(Model { name, version }): Path<Model>) -> Page {
    let tensor =
        |head: &Head| json!({ "name": head.name, "data_type": head.configured_type(), "dims": head.shape });
    let [input, output] =
        heads(&find(&nets, &name, &version)?.package).map(|heads| Value::from_iter(heads.iter().map(tensor)));
    // A batch size of 0 says that the shapes include the number of images.
    Ok(Json(
        json!({ "name": name, "platform": PLATFORM, "max_batch_size": 0, "input": input, "output": output }),
    ))
}

async fn received(request: Request) -> Result<(Parts, Bytes), HttpError> {
    let (head, body) = request.into_parts();
    let bytes = limits::receive(body).await?;
    let kind = head.headers.get(header::CONTENT_TYPE);
    if bytes.starts_with(b"--") && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"multipart/")) {
        return Err(bad(
            "form uploads are not supported; send the file itself, as with curl --data-binary @FILE",
        ));
    }
    let bytes = compression::unpack(head.headers.get(header::CONTENT_ENCODING), bytes).await?;
    Ok((head, bytes))
}

/// Takes one image file as the body of the request.
async fn classify(State(nets): State<Arc<Nets>>, Path(model): Path<Model>, request: Request) -> Page {
    let (head, file) = received(request).await?;
    let request = tensor::Request {
        files: vec![file],
        sizes: head
            .uri
            .query()
            .and_then(|query| query.split('&').find_map(|pair| pair.strip_prefix("size=")))
            .map(String::from),
        ..tensor::Request::default()
    };
    let served = find(&nets, &model.name, &model.version)?;
    let answer = answer(&nets, served, &request, arrived(&head.extensions)).await?;
    Ok(Json(answer.plain()))
}

async fn infer(
    State(nets): State<Arc<Nets>>,
    Path(model): Path<Model>,
    request: Request,
) -> Result<Response, HttpError> {
    let (head, bytes) = received(request).await?;
    let json_length = head.headers.get(JSON_LENGTH).map(HeaderValue::as_bytes);
    // The clone keeps the bytes counted until the request is answered.
    let request = tensor::read(json_length, bytes.clone()).map_err(bad)?;
    let served = find(&nets, &model.name, &model.version)?;
    let answer = answer(&nets, Arc::clone(&served), &request, arrived(&head.extensions)).await?;

    let (mut outputs, mut raw) = (Vec::new(), Vec::new());
    for Output {
        head,
        data,
        is_binary,
    } in answer.outputs(&served.package, &request)
    {
        let bytes = is_binary.then(|| data.raw());
        let parameters = bytes.as_ref().map(|bytes| Binary {
            binary_data_size: bytes.len(),
        });
        outputs.push(Tensor {
            head,
            data: (!is_binary).then_some(data),
            parameters,
        });
        raw.extend(bytes);
    }
    let message = Message {
        model_name: &model.name,
        model_version: MODEL_VERSION,
        id: request.id.as_deref(),
        parameters: answer.doubts.as_ref().map(|doubts| json!({ DOUBTS: doubts })),
        outputs,
    };
    let mut body = Vec::with_capacity(512);
    serde_json::to_writer(&mut body, &message).expect("an answer serialises");
    let mut response = Response::new(Body::empty());
    let headers = response.headers_mut();
    let kind = if raw.is_empty() {
        "application/json"
    } else {
        headers.insert(JSON_LENGTH, body.len().into());
        "application/octet-stream"
    };
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    raw.iter().for_each(|bytes| body.extend(bytes));
    if body.len() >= COMPRESSED_BYTES_MIN
        && let Some(coding) = head
            .headers
            .get(header::ACCEPT_ENCODING)
            .and_then(Coding::accepted)
    {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static(coding.name()));
        body = coding.pack(body).await?;
    }
    *response.body_mut() = body.into();
    Ok(response)
}
