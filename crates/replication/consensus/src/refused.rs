//! Reasons to refuse a message, a batch or an entry.

use smr_wire::client::BadRequest;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, thiserror::Error)]
pub enum Refused {
    #[error("the sender is not in the group")]
    Stranger,
    #[error("a signature is not its author's")]
    Signature,
    /// Fewer valid votes of distinct members than needed.
    #[error("a certificate lacks votes")]
    Certificate,
    /// For example a proposal by a backup.
    #[error("the sender has no right to this message")]
    NoRight,
    #[error("a list is too long or out of order")]
    Shape,
    #[error("a batch or an entry is above its limits")]
    BatchLimit,
    #[error("a request is not acceptable: {0}")]
    Request(BadRequest),
    /// A message of another protocol than the service runs.
    #[error("a message of another protocol")]
    OtherProtocol,
}
