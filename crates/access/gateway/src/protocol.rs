//! The two protocols of the port, and the form of a refusal in each.

use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use tonic::Status;

use crate::error::Error;
use crate::headers;

#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Json,
    Grpc,
}

impl Protocol {
    pub(crate) fn of(headers: &HeaderMap) -> Protocol {
        if headers::is_grpc(headers) { Protocol::Grpc } else { Protocol::Json }
    }

    pub(crate) fn refuse(self, error: Error) -> Response {
        match self {
            Protocol::Json => error.into_response(),
            Protocol::Grpc => Status::from(error).into_http(),
        }
    }
}
