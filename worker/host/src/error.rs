//! Why a request failed, as HTTP and gRPC report it.

use crate::admission::ServingError;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tonic::Status;

const REASON_CHARACTERS_MAX: usize = 1000;

pub(crate) struct HttpError(pub(crate) StatusCode, pub(crate) String);

/// The reason may quote what the client has sent, so it is truncated.
pub(crate) fn bad(why: impl Into<String>) -> HttpError {
    let why = why.into().chars().take(REASON_CHARACTERS_MAX).collect();
    HttpError(StatusCode::BAD_REQUEST, why)
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        #[derive(Serialize)]
        struct Message {
            error: String,
        }
        (self.0, axum::Json(Message { error: self.1 })).into_response()
    }
}

impl From<ServingError> for HttpError {
    fn from(error: ServingError) -> HttpError {
        match error {
            ServingError::TooMany(most) => bad(format!(
                "this net's images are so large that a request can contain at most {most}; send them in several requests"
            )),
            ServingError::Busy => HttpError(
                StatusCode::SERVICE_UNAVAILABLE,
                "too many images are already waiting; try again later".into(),
            ),
            ServingError::Late => HttpError(
                StatusCode::GATEWAY_TIMEOUT,
                "the request could not be answered within `timeout`".into(),
            ),
            ServingError::Failed(why) => HttpError(StatusCode::INTERNAL_SERVER_ERROR, why),
        }
    }
}

impl From<HttpError> for Status {
    fn from(HttpError(status, why): HttpError) -> Status {
        match status {
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => Status::invalid_argument(why),
            StatusCode::NOT_FOUND => Status::not_found(why),
            StatusCode::UNSUPPORTED_MEDIA_TYPE => Status::unimplemented(why),
            StatusCode::GONE => Status::failed_precondition(why),
            StatusCode::SERVICE_UNAVAILABLE => Status::unavailable(why),
            StatusCode::REQUEST_TIMEOUT | StatusCode::GATEWAY_TIMEOUT => Status::deadline_exceeded(why),
            _ => Status::internal(why),
        }
    }
}
