//! The caller of a request: its token, or else the name in its certificate. No token leaves the gateway.

use axum::http::HeaderName;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use smr_crypto::Digest;
use smr_etcd_store::{Caller, NAME_BYTES_MAX};
use smr_gateway::CommonName;
use tonic::Status;

static TOKEN_HEADERS: [HeaderName; 3] =
    [HeaderName::from_static("token"), HeaderName::from_static("grpc-metadata-token"), AUTHORIZATION];

pub(crate) fn of(head: &Parts) -> Caller {
    if let Some(value) = TOKEN_HEADERS.iter().find_map(|name| head.headers.get(name)) {
        return Caller::Token(digest(value.as_bytes().strip_prefix(b"Bearer ").unwrap_or(value.as_bytes())));
    }
    match head.extensions.get() {
        Some(CommonName(name)) if name.len() <= NAME_BYTES_MAX => Caller::Certified(name.to_string()),
        _ => Caller::Anonymous,
    }
}

pub(crate) fn new_token() -> Result<String, Status> {
    let mut secret = [0; 24];
    getrandom::fill(&mut secret).map_err(|error| Status::internal(error.to_string()))?;
    Ok(BASE64_URL_SAFE_NO_PAD.encode(secret))
}

pub(crate) fn digest(token: &[u8]) -> [u8; 32] {
    Digest::of("SMRCLOUD-ETCD-TOKEN", &[token]).0
}
