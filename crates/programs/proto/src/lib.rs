//! The protocols for other languages, generated from `proto/smrcloud/v1`.
//!
//! The generated code is committed, so a build needs no generator.
//! `RECORD=1 cargo test -p smr-proto -F generator` writes it.

// Only the test `generated` uses these, and Cargo would report them as unused.
#[cfg(feature = "generator")]
use {protox as _, tonic_prost_build as _};

/// The package `smrcloud.v1`.
#[allow(clippy::all, clippy::missing_errors_doc, missing_docs, reason = "generated")]
#[rustfmt::skip]
pub mod v1;

/// The messages of etcd's API, from `etcd.proto` in this package.
#[allow(clippy::all, clippy::missing_errors_doc, missing_docs, reason = "generated")]
#[rustfmt::skip]
pub mod etcd;

/// `etcd.proto` as an encoded `FileDescriptorSet`, for its JSON form.
pub const ETCD_DESCRIPTORS: &[u8] = include_bytes!("etcd.binpb");

/// `gateway.proto` as an encoded `FileDescriptorSet`, for reflection.
pub const GATEWAY_DESCRIPTORS: &[u8] = include_bytes!("gateway.binpb");
