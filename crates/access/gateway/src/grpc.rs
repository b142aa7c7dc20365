//! gRPC, as `proto/smrcloud/v1/gateway.proto` defines it.

use std::sync::Arc;
use std::time::Duration;

use axum::response::Response as HttpResponse;
use smr_proto::v1::call_request::Form;
use smr_proto::v1::gateway_server::{self, GatewayServer};
use smr_proto::v1::{CallRequest, CallResponse, DescribeRequest, DescribeResponse};
use tonic::{Request, Response, Status};

use crate::error::{Code, Error};
use crate::gateway::{Answer, Call, Command, DEADLINE, DEADLINE_MAX, Gateway};
use crate::headers;
use crate::protocol::Protocol;

pub(crate) fn service(gateway: Arc<Gateway>) -> GatewayServer<Methods> {
    GatewayServer::new(Methods(gateway))
}

pub(crate) async fn not_found() -> HttpResponse {
    let methods =
        "there are Call and Describe of smrcloud.v1.Gateway, smrcloud.v1.Streams, health and reflection";
    Protocol::Grpc.refuse(Code::NotFound.because(methods))
}

pub(crate) struct Methods(Arc<Gateway>);

#[tonic::async_trait]
impl gateway_server::Gateway for Methods {
    async fn call(&self, request: Request<CallRequest>) -> Result<Response<CallResponse>, Status> {
        let Answer { reply, proof } = Gateway::call(&self.0, call(request)?).await?;
        let proof_json = proof.map(|proof| proof.json()).unwrap_or_default();
        let (refused, refusal_code) = (reply.is_refusal, reply.code.unwrap_or_default());
        Ok(Response::new(CallResponse { reply: reply.bytes, refused, proof_json, refusal_code }))
    }

    async fn describe(&self, _: Request<DescribeRequest>) -> Result<Response<DescribeResponse>, Status> {
        let Gateway { config, client, .. } = &*self.0;
        Ok(Response::new(DescribeResponse {
            name: config.descriptor.name.clone(),
            service: smr_wire::encode(&config.descriptor.service),
            service_key: smr_wire::encode(&config.descriptor.service_key),
            client: smr_wire::encode(client),
            command_bytes_max: self.0.command_bytes_max().await,
        }))
    }
}

fn call(request: Request<CallRequest>) -> Result<Call, Error> {
    let (metadata, _, request) = request.into_parts();
    let metadata = metadata.into_headers();
    let command = match request.form {
        Some(Form::Command(bytes)) => Command::Bytes(bytes),
        Some(Form::Words(list)) => Command::Words(list.words),
        None => return Err(Code::Invalid.because("give one of `command` and `words`")),
    };
    let deadline = metadata
        .get("grpc-timeout")
        .map_or(Some(DEADLINE), |value| deadline(value.to_str().ok()?))
        .ok_or_else(|| Code::Invalid.because("`grpc-timeout` is not a number with a unit"))?;
    Ok(Call { command, key: headers::idempotency_key(&metadata)?, deadline, wants_proof: request.proof })
}

/// Reads `grpc-timeout`. A long one is cut and not refused, since callers inherit deadlines from theirs.
fn deadline(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    Some(unit.saturating_mul(digits.parse().ok()?).min(DEADLINE_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_read_in_each_unit_and_cut_to_the_limit() {
        for (text, ms) in [("2M", 120_000), ("2S", 2000), ("2m", 2), ("2000u", 2), ("2000000n", 2)] {
            assert_eq!(deadline(text), Some(Duration::from_millis(ms)), "{text}");
        }
        assert_eq!(deadline("99999999H"), Some(DEADLINE_MAX));
        assert_eq!(["", "S", "5", "-1S", "1é"].map(deadline), [None; 5]);
    }
}
