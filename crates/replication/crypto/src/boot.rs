//! Evidence of a boot. A TPM 2.0 certifies a statement of the caller together with a monotonic counter, under
//! a key that never leaves the TPM.
//!
//! This module rebuilds the signed bytes from the few numbers that vary, so it never parses a TPM's format.
//! `node::trusted::tpm` requests the evidence.
//!
//! ```text
//!   attestation key     ECDSA on P-256, restricted: it signs only structures that the TPM itself made.
//!                       Derived from the endorsement seed and a fixed template, so it is the same after
//!                       each boot.
//!   counter             an index whose public area says "counter": it can only be incremented
//!   certified           TPMS_ATTEST: key, statement, clock, resets, firmware, index, value
//! ```
//!
//! The signature does not prove that the key belongs to a genuine TPM. For that, the key must be compared
//! with one that the manufacturer or an earlier inspection of the machine has given.
//!
//! Source: Trusted Platform Module Library, family 2.0, part 2 (structures) and part 3 (TPM2_NV_Certify).

use borsh::{BorshDeserialize, BorshSerialize};
use ring::signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey};
use serde::{Deserialize, Serialize};

use crate::Digest;

/// The certified numbers that vary, and their signature.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Evidence {
    pub key: AttestationKey,
    pub counter: u64,
    /// Time for which the TPM was powered since its owner last cleared it.
    pub clock_ms: u64,
    /// Number of resets, which are starts of the machine.
    pub resets: u32,
    /// Number of resumptions.
    pub restarts: u32,
    /// 1 if `clock_ms` has never been lower than an earlier reported value, else 0.
    pub safe: u8,
    /// Version of the firmware, in the manufacturer's numbering.
    pub firmware: u64,
    /// ECDSA signature over all of it.
    pub signature: EcdsaSignature,
}

/// A point of P-256: its coordinates, each as 32 bytes, big endian.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct AttestationKey(pub [u8; 64]);

crate::hex::hex_bytes!(AttestationKey, 64);

/// An ECDSA signature: r and s, each as 32 bytes, big endian.
#[derive(Clone, Copy, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct EcdsaSignature(pub [u8; 64]);

crate::hex::hex_bytes!(EcdsaSignature, 64);

/// The handle of the counter, in the range that the owner of a machine may assign. The
/// counter is made at the first boot.
pub const COUNTER_INDEX: u32 = 0x0180_5352;

/// The hierarchy of the attestation key. Only in this one a TPM reveals its resets and firmware.
pub const ENDORSEMENT: u32 = 0x4000_000b;

/// Attributes of a new counter: read and incremented with its own, empty authorization, without lock-out.
pub const COUNTER_ATTRIBUTES: u32 = 0x0204_0014;

/// The TPM sets this attribute at the first increment.
const WRITTEN: u32 = 0x2000_0000;

/// Attributes of the attestation key: fixed to this TPM and parent, derived from the seed, usable with its
/// empty authorization without lock-out, restricted, for signatures.
const KEY_ATTRIBUTES: u32 = 0x0005_0472;

const SHA256: u16 = 0x000b;
const NULL: u16 = 0x0010;
const ECDSA: u16 = 0x0018;
const ECC: u16 = 0x0023;
const P256: u16 = 0x0003;

/// "TPM" behind a 0xff byte. A restricted key signs no foreign data that begins like
/// this, so it marks the TPM's own.
const GENERATED: u32 = 0xff54_4347;
const ATTEST_NV: u16 = 0x8014;

impl Evidence {
    /// Whether the TPM certified `statement` together with these numbers.
    #[must_use]
    pub fn certifies(&self, statement: &Digest) -> bool {
        let point = [&[4], &self.key.0[..]].concat();
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point);
        key.verify(&self.certified(statement), &self.signature.0).is_ok()
    }

    /// The bytes that a TPM signs: TPMS_ATTEST for the whole counter.
    #[must_use]
    pub fn certified(&self, statement: &Digest) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(192);
        bytes.extend(GENERATED.to_be_bytes());
        bytes.extend(ATTEST_NV.to_be_bytes());
        sized(&mut bytes, &self.key.qualified_name());
        sized(&mut bytes, &statement.0);
        bytes.extend(self.clock_ms.to_be_bytes());
        bytes.extend(self.resets.to_be_bytes());
        bytes.extend(self.restarts.to_be_bytes());
        bytes.push(self.safe);
        bytes.extend(self.firmware.to_be_bytes());
        sized(&mut bytes, &name(&counter_area(COUNTER_ATTRIBUTES | WRITTEN)));
        bytes.extend(0u16.to_be_bytes());
        sized(&mut bytes, &self.counter.to_be_bytes());
        bytes
    }
}

impl AttestationKey {
    /// The key's name within its hierarchy. Everything that the key signs contains it, which also proves that
    /// the key was made from the expected template.
    fn qualified_name(&self) -> Vec<u8> {
        let name = name(&key_area(Some(self)));
        [&SHA256.to_be_bytes()[..], &Digest::plain(&[&ENDORSEMENT.to_be_bytes(), &name]).0].concat()
    }
}

/// TPMT_PUBLIC of the attestation key. Without a point it is the template.
#[must_use]
pub fn key_area(point: Option<&AttestationKey>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(88);
    bytes.extend(ECC.to_be_bytes());
    bytes.extend(SHA256.to_be_bytes());
    bytes.extend(KEY_ATTRIBUTES.to_be_bytes());
    sized(&mut bytes, &[]);
    for algorithm in [NULL, ECDSA, SHA256, P256, NULL] {
        bytes.extend(algorithm.to_be_bytes());
    }
    let (x, y) = point.map_or((&[][..], &[][..]), |point| point.0.split_at(32));
    sized(&mut bytes, x);
    sized(&mut bytes, y);
    bytes
}

/// TPMS_NV_PUBLIC of the counter.
#[must_use]
pub fn counter_area(attributes: u32) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(14);
    bytes.extend(COUNTER_INDEX.to_be_bytes());
    bytes.extend(SHA256.to_be_bytes());
    bytes.extend(attributes.to_be_bytes());
    sized(&mut bytes, &[]);
    bytes.extend(8u16.to_be_bytes());
    bytes
}

/// The name by which a TPM refers to an object with this public area.
fn name(area: &[u8]) -> Vec<u8> {
    [&SHA256.to_be_bytes()[..], &Digest::plain(&[area]).0].concat()
}

/// Appends `content`, preceded by its length.
fn sized(bytes: &mut Vec<u8>, content: &[u8]) {
    let length = u16::try_from(content.len()).expect("what a TPM signs is short");
    bytes.extend(length.to_be_bytes());
    bytes.extend(content);
}
