//! Failures with the codes and texts of etcd. Its clients compare the texts.

use smr_etcd_store::{Denial, Refusal};
use smr_gateway::{Code, Error};
use smr_wire::client::STATE_FULL;
use tonic::Status;

pub(crate) const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

pub(crate) fn invalid(text: &str) -> Status {
    Status::invalid_argument(format!("etcdserver: {text}"))
}

pub(crate) fn too_large() -> Status {
    invalid("request is too large")
}

pub(crate) fn too_many_requests() -> Status {
    Status::resource_exhausted("etcdserver: too many requests")
}

/// The request may have had its effect.
pub(crate) fn timed_out() -> Status {
    Status::unavailable("etcdserver: request timed out")
}

pub(crate) fn no_leader() -> Status {
    Status::unavailable("etcdserver: no leader")
}

pub(crate) fn stopped() -> Status {
    Status::unavailable("etcdserver: server stopped")
}

pub(crate) fn cancelled() -> Status {
    Status::cancelled("context canceled")
}

pub(crate) fn session_expired() -> Status {
    Status::unknown("mutex: session is expired")
}

pub(crate) fn not_leader() -> Status {
    Status::unknown("election: not leader")
}

pub(crate) fn vacant() -> Status {
    Status::unknown("election: no leader")
}

pub(crate) fn no_leader_key() -> Status {
    Status::unknown("\"leader\" field must be provided")
}

/// The services Lock and Election of etcd pass on only the text of a refusal. An outage keeps its code, so
/// that a client tries another gateway.
pub(crate) fn of_queue(status: Status) -> Status {
    if status.code() == tonic::Code::Unavailable { status } else { Status::unknown(status.message()) }
}

pub(crate) fn unimplemented(what: &str) -> Status {
    Status::unimplemented(format!(
        "smrcloud does not implement {what}; docs/operating/etcd.md names what replaces it"
    ))
}

pub(crate) fn other_application() -> Status {
    Status::failed_precondition("the service does not answer as one with `builtin = \"etcd\"`")
}

/// Another application refuses in text.
pub(crate) fn of_text(reply: &[u8]) -> Status {
    Status::failed_precondition(format!("the service answers: {}", String::from_utf8_lossy(reply)))
}

pub(crate) fn refused(refusal: Refusal) -> Status {
    match refusal {
        Refusal::Compacted => Status::out_of_range(COMPACTED),
        Refusal::FutureRevision => {
            Status::out_of_range("etcdserver: mvcc: required revision is a future revision")
        }
        Refusal::KeyNotFound => invalid("key not found"),
        Refusal::LeaseNotFound => Status::not_found("etcdserver: requested lease not found"),
        Refusal::LeaseExists => Status::failed_precondition("etcdserver: lease already exists"),
        Refusal::TtlTooLarge => Status::out_of_range("etcdserver: too large lease TTL"),
        Refusal::Deleting => too_many_requests(),
        Refusal::Denied(denial) => denied(denial),
        Refusal::TooLarge => too_large(),
        Refusal::NoSpace => Status::resource_exhausted("etcdserver: mvcc: database space exceeded"),
        Refusal::Corrupt => Status::data_loss("etcdserver: corrupt cluster"),
        Refusal::Importing => Status::failed_precondition(
            "an import into the store runs, or was interrupted; repeat `smrcloud import` to finish it",
        ),
        Refusal::Used => Status::failed_precondition("the store has been used already"),
        _ => Status::aborted("the store has received only a part of the request; it has had no effect"),
    }
}

pub(crate) fn denied(denial: Denial) -> Status {
    let unmet = |text| Status::failed_precondition(format!("etcdserver: {text}"));
    match denial {
        Denial::NoUserName => invalid("user name is empty"),
        Denial::InvalidToken | Denial::IdleToken => Status::unauthenticated("etcdserver: invalid auth token"),
        Denial::NotEnabled => unmet("authentication is not enabled"),
        Denial::LoginFailed => invalid("authentication failed, invalid user ID or password"),
        Denial::NoPassword => {
            Status::unknown("auth: authentication failed, password was given for no password user")
        }
        Denial::NoRootUser => unmet("root user does not exist"),
        Denial::NoRootRole => unmet("root user does not have root role"),
        Denial::UserExists => unmet("user name already exists"),
        Denial::UserNotFound => unmet("user name not found"),
        Denial::NoRoleName => invalid("role name is empty"),
        Denial::RoleExists => unmet("role name already exists"),
        Denial::RoleNotFound => unmet("role name not found"),
        Denial::RoleNotGranted => unmet("role is not granted to the user"),
        Denial::PermissionNotGranted => unmet("permission is not granted to the role"),
        Denial::InvalidChange => invalid("invalid auth management"),
        _ => Status::permission_denied("etcdserver: permission denied"),
    }
}

pub(crate) fn of_call(error: &Error) -> Status {
    match error.code {
        Code::Forbidden if error.text.contains(STATE_FULL) => refused(Refusal::NoSpace),
        Code::Forbidden => Status::permission_denied("etcdserver: permission denied"),
        Code::TooLarge => too_large(),
        Code::Invalid => Status::invalid_argument(&error.text),
        Code::Busy => no_leader(),
        _ => timed_out(),
    }
}
