//! The readmission certificate: a signature of the administrator that lets a replica with a new incarnation
//! vote again.
//!
//! A new incarnation begins when a replica has lost its votes: with the memory of its trusted core, with its
//! disk, or with its own memory. It has a new key, and has voted for nothing yet.
//!
//! The replica cannot prove that itself. A compromised host could name the key of a second core, and then
//! vote twice. So the administrator, who started the process, signs for the key.

use smr_crypto::PublicKey;
use smr_wire::{ConfigurationNumber, ReplicaId};

use crate::signed;

signed! {
    tag = "SMRCLOUD-VOUCHER-V1";
    /// "In `configuration`, `replica` has the new incarnation `incarnation`." The first such certificate that
    /// is ordered ends its configuration, so none can be used twice.
    #[derive(Copy)]
    pub struct ReadmissionCertificate {
        pub replica: ReplicaId,
        /// The configuration in which the certificate is valid.
        #[serde(rename = "generation")]
        pub configuration: ConfigurationNumber,
        /// Key of the new incarnation; see [`smr_consensus::Group::incarnations`].
        #[serde(rename = "life")]
        pub incarnation: PublicKey,
    }
}
