//! The protocols for other languages, generated from `proto/smrcloud/v1`.

/// The package `smrcloud.v1`.
#[allow(clippy::all, reason = "generated")]
pub mod v1 {
    tonic::include_proto!("smrcloud.v1");
}
