//! The restart certificate: a signature of the administrator that ends a configuration whose trusted cores
//! are gone, and names the cores of the next one.
//!
//! If more than f cores are gone at once, no quorum is left to order their replacement. All decisions are
//! still on the disks of the replicas. So the administrator asks the replicas for their positions
//! (`smr_replica::restart`), and then signs the last slot.

use smr_crypto::PublicKey;
use smr_wire::{ConfigurationNumber, Slot};

use crate::signed;

signed! {
    tag = "SMRCLOUD-MANIFEST-V1";
    /// "`configuration` has ended with `slot`, and `cores` are the trusted cores of the next one." Replicas
    /// treat the certificate as the content of the next slot, and its digest enters the history. So each
    /// configuration that ends this way leads to a state of its own.
    ///
    /// The administrator must sign only one for each configuration, since two could split the service.
    pub struct RestartCertificate {
        #[serde(rename = "generation")]
        pub configuration: ConfigurationNumber,
        /// The last slot of the configuration.
        pub slot: Slot,
        /// Keys of the new trusted cores, by replica.
        pub cores: Vec<PublicKey>,
    }
}
