//! Reasons why a call has no answer, and their forms in HTTP and gRPC.

use axum::http::StatusCode;
use smr_client::{Failure, KEY_REUSED, KEYS_FULL, StreamFailure, UNAVAILABLE};
use smr_exec::declared::has_traceback;
use smr_wire::Refusal;
use smr_wire::stream::StreamError;
use smr_wire::web::{Denial, FORBIDDEN, Reason, SIGN_IN_FIRST};
use tonic::Status;
use tonic::metadata::MetadataValue;

/// The pause that a caller should make after `busy`, in seconds.
const RETRY_AFTER_S: &str = "1";

/// The reason why a request has failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Error {
    /// For programs.
    pub code: Code,
    /// For people.
    pub text: String,
    /// The program's own code of a refusal, with its status.
    pub(crate) refusal: Option<(String, StatusCode)>,
}

impl Error {
    /// Adds to a fault the command that shows its traceback.
    pub(crate) fn in_service(mut self, name: &str) -> Error {
        if self.code == Code::Fault && has_traceback(&self.text) {
            self.text += &format!("; `smrcloud logs {name}` shows the traceback");
        }
        self
    }

    /// Two refusals ask a caller from the web for other credentials.
    pub(crate) fn for_visitor(self) -> Error {
        match self.text.as_str() {
            _ if self.refusal.is_some() => self,
            SIGN_IN_FIRST => Code::Unauthorized.because(self.text),
            FORBIDDEN => Code::Forbidden.because(self.text),
            _ => self,
        }
    }

    /// For a step that executes no command of the caller, and so leaves nothing unknown.
    pub(crate) fn without_effect(self) -> Error {
        if self.code == Code::Unknown { Code::Busy.because(self.text) } else { self }
    }
}

/// The kind of an [`Error`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "docs/reference/errors.md explains each code")]
pub enum Code {
    Invalid,
    Forbidden,
    NotFound,
    MethodNotAllowed,
    Refused,
    TooLarge,
    KeyReused,
    Fault,
    Busy,
    Expired,
    Unknown,
    NoStream,
    Trimmed,
    Diverged,
    Slow,
    Held,
    LeaseLost,
    Unauthorized,
    OtherService,
    /// The caller is at a limit of its own. Its name is `busy` too, so clients repeat the call.
    Limited,
}

impl Code {
    pub(crate) fn because(self, text: impl Into<String>) -> Error {
        Error { code: self, text: text.into(), refusal: None }
    }

    /// The value of the header `Retry-After`.
    pub(crate) fn retry_after(self) -> Option<&'static str> {
        matches!(self, Code::Busy | Code::Limited).then_some(RETRY_AFTER_S)
    }

    /// The name, and the status in both protocols.
    pub(crate) fn forms(self) -> (&'static str, StatusCode, tonic::Code) {
        use tonic::Code as Grpc;
        match self {
            Code::Invalid => ("invalid", StatusCode::BAD_REQUEST, Grpc::InvalidArgument),
            Code::Forbidden => ("forbidden", StatusCode::FORBIDDEN, Grpc::PermissionDenied),
            Code::NotFound => ("not_found", StatusCode::NOT_FOUND, Grpc::Unimplemented),
            Code::MethodNotAllowed => {
                ("method_not_allowed", StatusCode::METHOD_NOT_ALLOWED, Grpc::Unimplemented)
            }
            Code::Refused => ("refused", StatusCode::CONFLICT, Grpc::FailedPrecondition),
            Code::TooLarge => ("too_large", StatusCode::PAYLOAD_TOO_LARGE, Grpc::OutOfRange),
            Code::KeyReused => ("key_reused", StatusCode::UNPROCESSABLE_ENTITY, Grpc::FailedPrecondition),
            Code::Fault => ("fault", StatusCode::INTERNAL_SERVER_ERROR, Grpc::Internal),
            Code::Busy => ("busy", StatusCode::SERVICE_UNAVAILABLE, Grpc::Unavailable),
            // gRPC libraries report their own timeouts as `DeadlineExceeded`, so it means "may have run".
            Code::Expired => ("expired", StatusCode::GATEWAY_TIMEOUT, Grpc::Aborted),
            Code::Unknown => ("unknown", StatusCode::GATEWAY_TIMEOUT, Grpc::DeadlineExceeded),
            Code::NoStream => ("no_stream", StatusCode::NOT_FOUND, Grpc::NotFound),
            Code::Trimmed => ("trimmed", StatusCode::GONE, Grpc::OutOfRange),
            Code::Diverged => ("diverged", StatusCode::GONE, Grpc::DataLoss),
            Code::Slow => ("slow", StatusCode::TOO_MANY_REQUESTS, Grpc::ResourceExhausted),
            Code::Unauthorized => ("unauthorized", StatusCode::UNAUTHORIZED, Grpc::Unauthenticated),
            Code::OtherService => ("other_service", StatusCode::MISDIRECTED_REQUEST, Grpc::NotFound),
            Code::Limited => ("busy", StatusCode::TOO_MANY_REQUESTS, Grpc::ResourceExhausted),
            Code::Held => ("held", StatusCode::CONFLICT, Grpc::FailedPrecondition),
            Code::LeaseLost => ("lease_lost", StatusCode::CONFLICT, Grpc::FailedPrecondition),
        }
    }
}

impl From<&Failure> for Error {
    fn from(failure: &Failure) -> Error {
        let code = match failure {
            Failure::Refused(Refusal::SessionGone | Refusal::Stale) => {
                return Code::Unknown.because(
                    "the command may have run, and its session no longer has its outcome; if a repeat with the \
                     same idempotency key knows no more, ask the service what it holds",
                );
            }
            Failure::Refused(Refusal::TooLarge) => {
                return Code::TooLarge
                    .because("the command is larger than `command_bytes_max` of the service");
            }
            Failure::Unknown(_) | Failure::Abandoned => Code::Unknown,
            Failure::Fault(_) => Code::Fault,
            Failure::Expired => Code::Expired,
            Failure::Forbidden { why: KEY_REUSED } => Code::KeyReused,
            Failure::Forbidden { why: KEYS_FULL | UNAVAILABLE } => Code::Busy,
            Failure::Forbidden { .. } | Failure::Unwelcome { .. } => Code::Forbidden,
            Failure::TooLarge { .. } => Code::TooLarge,
            Failure::Refused(Refusal::Full)
            | Failure::Unreachable { .. }
            | Failure::Strangers { .. }
            | Failure::Overloaded { .. }
            | Failure::Closed => Code::Busy,
        };
        code.because(failure.to_string())
    }
}

impl From<StreamFailure> for Error {
    fn from(failure: StreamFailure) -> Error {
        let code = match &failure {
            // Each operation on a stream may be repeated.
            StreamFailure::Call(_) if failure.may_pass() => Code::Busy,
            StreamFailure::Call(failure) => return failure.into(),
            StreamFailure::Refused(StreamError::NoSuchStream) => Code::NoStream,
            StreamFailure::Refused(StreamError::Trimmed { .. }) => Code::Trimmed,
            StreamFailure::Refused(StreamError::Diverged) => Code::Diverged,
            StreamFailure::Refused(StreamError::Held { .. }) => Code::Held,
            StreamFailure::Refused(StreamError::LeaseLost) => Code::LeaseLost,
            _ => Code::Invalid,
        };
        code.because(failure.to_string())
    }
}

impl From<Denial> for Error {
    fn from(Denial { reason, text }: Denial) -> Error {
        match reason {
            Reason::Invalid => Code::Forbidden.because(text),
            Reason::SignedOut | Reason::Token => Code::Unauthorized.because(text),
            Reason::Clock => Code::Busy.because(format!("{text}; check the clock of the gateway")),
            Reason::Limit => Code::Limited.because(text),
            _ => Code::Unknown.because(text),
        }
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Status {
        let (name, _, code) = error.code.forms();
        let mut status = Status::new(code, error.text);
        status.metadata_mut().insert("smrcloud-code", MetadataValue::from_static(name));
        if let Some(seconds) = error.code.retry_after() {
            status.metadata_mut().insert("retry-after", MetadataValue::from_static(seconds));
        }
        status
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_after_which_the_command_may_have_run_is_unknown() {
        for refusal in [Refusal::SessionGone, Refusal::Stale, Refusal::TooLarge, Refusal::Full] {
            let failure = Failure::Refused(refusal);
            assert_eq!(Error::from(&failure).code == Code::Unknown, failure.may_have_executed(), "{failure}");
        }
    }
}
