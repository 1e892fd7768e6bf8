//! The Open Inference Protocol over gRPC.

use super::answer::answer;
use super::outputs::{Head, Output, heads};
use super::tensor::{self, DOUBTS, NO_SHARED_MEMORY, Requested};
use super::{EXTENSIONS, MODEL_VERSION, PLATFORM, arrived, find, message};
use crate::error::{HttpError, bad};
use crate::nets::Nets;
use crate::{compression, limits};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::middleware::{Next, from_fn};
use imgcalc_proto::inference::grpc_inference_service_server::{
    GrpcInferenceService, GrpcInferenceServiceServer,
};
use imgcalc_proto::inference::infer_parameter::ParameterChoice;
use imgcalc_proto::inference::repository_index_response::ModelIndex;
use imgcalc_proto::inference::*;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};

type Answer<T> = Result<Response<T>, Status>;

struct Service(Arc<Nets>);

pub(super) fn router(nets: Arc<Nets>) -> Router {
    let service =
        GrpcInferenceServiceServer::new(Service(nets)).max_decoding_message_size(limits::REQUEST_BYTES_MAX);
    Routes::new(service).into_axum_router().layer(from_fn(check_call))
}

/// Receives a call in full, unpacks it and checks it. A method that the host lacks is refused by name.
async fn check_call(request: axum::extract::Request, next: Next) -> axum::response::Response {
    let (mut head, body) = request.into_parts();
    let path = head.uri.clone();
    let method = path.path().rsplit('/').next().unwrap_or_default();
    let unsupported =
        || Status::unimplemented(format!("{method:.100} is not supported by imgcalc-host")).into_http();
    // The body of a stream has no end to wait for.
    if method == "ModelStreamInfer" {
        return unsupported();
    }
    let answer = async {
        // The message is preceded by its length, and that by a flag that says whether it is compressed.
        let received = limits::receive(body).await?;
        let (&[flag, length @ ..], rest) = received
            .split_first_chunk::<5>()
            .ok_or_else(|| bad("the call has no message"))?;
        if u32::from_be_bytes(length) as usize != rest.len() {
            return Err(bad("the call must consist of one whole message"));
        }
        let coding = head.headers.remove("grpc-encoding").filter(|_| flag == 1);
        let message = compression::unpack(coding.as_ref(), received.slice(5..)).await?;
        message::check(&message).map_err(bad)?;
        let prefix = Bytes::from_iter([0].into_iter().chain((message.len() as u32).to_be_bytes()));
        // The clone keeps the bytes counted until the call is answered.
        let body = Body::from_stream(futures::stream::iter(
            [prefix, message.clone()].map(Ok::<_, Infallible>),
        ));
        Ok::<_, HttpError>(next.run(axum::extract::Request::from_parts(head, body)).await)
    };
    match answer.await {
        Ok(answer)
            if Status::from_header_map(answer.headers())
                .is_some_and(|status| status.code() == Code::Unimplemented) =>
        {
            unsupported()
        }
        Ok(answer) => answer,
        Err(error) => Status::from(error).into_http(),
    }
}

#[tonic::async_trait]
impl GrpcInferenceService for Service {
    async fn server_live(&self, _: Request<ServerLiveRequest>) -> Answer<ServerLiveResponse> {
        Ok(Response::new(ServerLiveResponse { live: true }))
    }

    async fn server_ready(&self, _: Request<ServerReadyRequest>) -> Answer<ServerReadyResponse> {
        Ok(Response::new(ServerReadyResponse { ready: true }))
    }

    async fn model_ready(&self, request: Request<ModelReadyRequest>) -> Answer<ModelReadyResponse> {
        let ModelReadyRequest { name, version } = request.into_inner();
        find(&self.0, &name, &version)?;
        Ok(Response::new(ModelReadyResponse { ready: true }))
    }

    async fn server_metadata(&self, _: Request<ServerMetadataRequest>) -> Answer<ServerMetadataResponse> {
        Ok(Response::new(ServerMetadataResponse {
            name: super::NAME.into(),
            version: super::VERSION.into(),
            extensions: EXTENSIONS.map(String::from).into(),
        }))
    }

    async fn model_metadata(&self, request: Request<ModelMetadataRequest>) -> Answer<ModelMetadataResponse> {
        let ModelMetadataRequest { name, version } = request.into_inner();
        let package = &find(&self.0, &name, &version)?.package;
        let tensor = |head: Head| TensorMetadata {
            name: head.name.into(),
            datatype: head.datatype.into(),
            shape: head.shape,
        };
        let [inputs, outputs] = heads(package).map(|heads| heads.into_iter().map(tensor).collect());
        Ok(Response::new(ModelMetadataResponse {
            name,
            versions: vec![MODEL_VERSION.into()],
            platform: PLATFORM.into(),
            inputs,
            outputs,
            package: serde_json::to_string(&package.shown_to_clients())
                .map_err(|error| Status::internal(error.to_string()))?,
        }))
    }

    async fn model_config(&self, request: Request<ModelConfigRequest>) -> Answer<ModelConfigResponse> {
        let ModelConfigRequest { name, version } = request.into_inner();
        let fields = |head: Head| {
            let kind = DataType::from_str_name(&head.configured_type()).unwrap_or_default();
            (String::from(head.name), i32::from(kind), head.shape)
        };
        let [inputs, outputs] =
            heads(&find(&self.0, &name, &version)?.package).map(|heads| heads.into_iter().map(fields));
        let config = Some(ModelConfig {
            name,
            platform: PLATFORM.into(),
            input: inputs
                .map(|(name, data_type, dims)| ModelInput {
                    name,
                    data_type,
                    dims,
                })
                .collect(),
            output: outputs
                .map(|(name, data_type, dims)| ModelOutput {
                    name,
                    data_type,
                    dims,
                })
                .collect(),
        });
        Ok(Response::new(ModelConfigResponse { config }))
    }

    async fn model_infer(&self, request: Request<ModelInferRequest>) -> Answer<ModelInferResponse> {
        let (headers, extensions, call) = request.into_parts();
        let served = find(&self.0, &call.model_name, &call.model_version)?;
        let mut request = read(call).map_err(bad)?;
        let of_call = headers
            .get("grpc-timeout")
            .and_then(|value| call_timeout(value.to_str().ok()?));
        request.timeout = request.timeout.into_iter().chain(of_call).min();
        let answer = answer(&self.0, Arc::clone(&served), &request, arrived(&extensions)).await?;
        let split = |Output { head, data, .. }| {
            (
                OutputTensor {
                    name: head.name.into(),
                    datatype: head.datatype.into(),
                    shape: head.shape,
                },
                data.raw(),
            )
        };
        let (outputs, raw_output_contents) = answer
            .outputs(&served.package, &request)
            .into_iter()
            .map(split)
            .unzip();
        let text = |text: &String| InferParameter {
            parameter_choice: Some(ParameterChoice::StringParam(text.clone())),
        };
        let doubts = answer.doubts.iter().map(|id| (DOUBTS.into(), text(id)));
        Ok(Response::new(ModelInferResponse {
            model_name: served.package.name.clone(),
            model_version: MODEL_VERSION.into(),
            id: request.id.unwrap_or_default(),
            parameters: doubts.collect(),
            outputs,
            raw_output_contents,
        }))
    }

    async fn repository_index(&self, _: Request<RepositoryIndexRequest>) -> Answer<RepositoryIndexResponse> {
        let model = |name: String| ModelIndex {
            name,
            version: MODEL_VERSION.into(),
            state: "READY".into(),
            reason: String::new(),
        };
        Ok(Response::new(RepositoryIndexResponse {
            models: self.0.names().into_iter().map(model).collect(),
        }))
    }
}

/// Reads a request, or reports what is wrong with it.
fn read(mut request: ModelInferRequest) -> Result<tensor::Request, String> {
    let inputs = request.inputs.iter();
    tensor::check(inputs.map(|input| (input.name.as_str(), input.datatype.as_str())))?;
    let of_inputs = request.inputs.iter().map(|input| &input.parameters);
    let mut of_tensors = of_inputs.chain(request.outputs.iter().map(|output| &output.parameters));
    if of_tensors.any(|parameters| parameters.contains_key("shared_memory_region")) {
        return Err(NO_SHARED_MEMORY.into());
    }
    let files = match &mut request.raw_input_contents[..] {
        [raw] => tensor::binary(std::mem::take(raw).into())?,
        _ => {
            let contents = request.inputs.into_iter().filter_map(|input| input.contents);
            let files = contents.flat_map(|contents| contents.bytes_contents);
            files.map(Bytes::from).collect()
        }
    };
    tensor::check_count(files.len())?;
    let requested = |RequestedOutput { name, parameters }| Requested {
        name,
        is_binary: true,
        classes: number(&parameters, "classification").unwrap_or(0) as usize,
    };
    let text = |name: &str| match request.parameters.get(name)?.parameter_choice.as_ref()? {
        ParameterChoice::StringParam(text) => Some(text.clone()),
        _ => None,
    };
    Ok(tensor::Request {
        id: Some(request.id),
        timeout: number(&request.parameters, "timeout").map(Duration::from_micros),
        outputs: request.outputs.into_iter().map(requested).collect(),
        is_binary: true,
        doubts: text(DOUBTS),
        step: text("imgcalc_step"),
        after: text("imgcalc_after"),
        sizes: text("imgcalc_sizes"),
        files,
    })
}

fn number(parameters: &HashMap<String, InferParameter>, name: &str) -> Option<u64> {
    match *parameters.get(name)?.parameter_choice.as_ref()? {
        ParameterChoice::Int64Param(number) => number.try_into().ok(),
        ParameterChoice::Uint64Param(number) => Some(number),
        ParameterChoice::BoolParam(_) | ParameterChoice::StringParam(_) => None,
    }
}

/// The deadline of a call as gRPC sends it: up to eight digits and a unit.
fn call_timeout(text: &str) -> Option<Duration> {
    let units = [
        ('n', 1),
        ('u', 1000),
        ('m', 1_000_000),
        ('S', 1_000_000_000),
        ('M', 60_000_000_000),
        ('H', 3_600_000_000_000),
    ];
    units
        .into_iter()
        .find_map(|(unit, ns)| Duration::from_nanos(ns).checked_mul(text.strip_suffix(unit)?.parse().ok()?))
}
