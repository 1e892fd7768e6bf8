//! The Open Inference Protocol over gRPC.

use super::answer::answer;
use super::find;
use super::tensor::{self, DOUBTS};
use crate::error::bad;
use crate::nets::Nets;
use axum::body::Bytes;
use imgcalc_proto::inference::grpc_inference_service_server::{
    GrpcInferenceService, GrpcInferenceServiceServer,
};
use imgcalc_proto::inference::infer_parameter::ParameterChoice;
use imgcalc_proto::inference::repository_index_response::ModelIndex;
use imgcalc_proto::inference::*;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tonic::{Request, Response, Status};

type Answer<T> = Result<Response<T>, Status>;

struct Service(Arc<Nets>);

pub(super) fn service(
    nets: Arc<Nets>,
    bytes_max: usize,
) -> GrpcInferenceServiceServer<impl GrpcInferenceService> {
    GrpcInferenceServiceServer::new(Service(nets)).max_decoding_message_size(bytes_max)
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
        find(&self.0, &request.into_inner().name)?;
        Ok(Response::new(ModelReadyResponse { ready: true }))
    }

    async fn server_metadata(&self, _: Request<ServerMetadataRequest>) -> Answer<ServerMetadataResponse> {
        Ok(Response::new(ServerMetadataResponse {
            name: super::NAME.into(),
            version: super::VERSION.into(),
            extensions: Vec::new(),
        }))
    }

    async fn model_metadata(&self, request: Request<ModelMetadataRequest>) -> Answer<ModelMetadataResponse> {
        let name = request.into_inner().name;
        let package = &find(&self.0, &name)?.package;
        let classes = package.classes.len() as i64;
        let tensor = |(name, datatype, shape): (&str, &str, Vec<i64>)| TensorMetadata {
            name: name.into(),
            datatype: datatype.into(),
            shape,
        };
        Ok(Response::new(ModelMetadataResponse {
            name,
            versions: vec!["1".into()],
            platform: super::PLATFORM.into(),
            inputs: vec![tensor(("image", "BYTES", vec![-1]))],
            outputs: super::outputs(-1, classes).map(tensor).into(),
            package: serde_json::to_string(package).map_err(|error| Status::internal(error.to_string()))?,
        }))
    }

    async fn model_infer(&self, request: Request<ModelInferRequest>) -> Answer<ModelInferResponse> {
        let arrived = request.extensions().get().copied().unwrap_or_else(Instant::now);
        let request = request.into_inner();
        let (name, id) = (request.model_name.clone(), request.id.clone());
        let answer = answer(&self.0, &name, read(request).map_err(bad)?, arrived).await?;
        let output = |(name, datatype, shape): (&str, &str, Vec<i64>)| OutputTensor {
            name: name.into(),
            datatype: datatype.into(),
            shape,
        };
        let floats = |numbers: &[f32]| numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        let confidences: Vec<f32> = answer.best().map(|(_, confidence)| confidence).collect();
        let contents = [
            tensor::packed(answer.best().map(|(class, _)| class)),
            floats(&confidences),
            floats(&answer.probabilities.concat()),
        ];
        let sure = answer.sure.iter();
        let sure = sure.map(|sure| sure.iter().map(|&sure| u8::from(sure)).collect());
        let text = |text: &String| InferParameter {
            parameter_choice: Some(ParameterChoice::StringParam(text.clone())),
        };
        let doubts = answer.doubts.iter().map(|id| (DOUBTS.into(), text(id)));
        Ok(Response::new(ModelInferResponse {
            model_name: name,
            model_version: "1".into(),
            id,
            parameters: doubts.collect(),
            outputs: answer.outputs().into_iter().map(output).collect(),
            raw_output_contents: contents.into_iter().chain(sure).collect(),
        }))
    }

    async fn repository_index(&self, _: Request<RepositoryIndexRequest>) -> Answer<RepositoryIndexResponse> {
        let model = |name: String| ModelIndex {
            name,
            version: "1".into(),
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
    let files = match &mut request.raw_input_contents[..] {
        [raw] => tensor::binary(std::mem::take(raw).into())?,
        _ => {
            let contents = request.inputs.into_iter().filter_map(|input| input.contents);
            let files = contents.flat_map(|contents| contents.bytes_contents);
            files.map(Bytes::from).collect()
        }
    };
    tensor::check_count(files.len())?;
    let parameter = |name| request.parameters.get(name)?.parameter_choice.as_ref();
    Ok(tensor::Request {
        id: None,
        timeout: match parameter("timeout") {
            Some(ParameterChoice::Int64Param(us)) => u64::try_from(*us).ok().map(Duration::from_micros),
            _ => None,
        },
        doubts: match parameter(DOUBTS) {
            Some(ParameterChoice::StringParam(id)) => Some(id.clone()),
            _ => None,
        },
        files,
    })
}
