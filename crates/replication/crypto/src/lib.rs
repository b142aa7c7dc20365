//! Digests, identity signatures, threshold BLS, key generation and Merkle proofs.
//!
//! The crate knows nothing of replication: participants are indexes, statements are digests. It has no random
//! source. Where a secret is needed, the caller passes 32 bytes from a secure random source.
//!
//! - [`boot`]: evidence of a boot, signed by a TPM;
//! - [`digest`]: tagged SHA-256, the only hash that signatures cover;
//! - [`keys`]: Ed25519 identity keys; [`verifier`]: checks many signatures at once, and remembers valid ones;
//! - [`merkle`]: trees over digests, and paths that prove a leaf;
//! - [`threshold`]: shares of one BLS12-381 key, and the service signature that a client checks;
//! - [`dkg`]: key generation without a trusted dealer, by commands in an agreed order.

#![allow(missing_docs, reason = "a comment says only what a name does not")]

pub mod boot;
mod curve;
pub mod digest;
pub mod dkg;
mod hex;
pub mod keys;
pub mod merkle;
mod order;
pub mod threshold;
pub mod verifier;

pub use digest::Digest;
pub use hex::BadHex;
pub use keys::{IdentityKey, PublicKey, Signature};
pub use verifier::{Claim, Verifier};
