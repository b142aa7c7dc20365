//! The restart certificate: a signature of the administrator that ends a configuration whose trusted cores
//! are gone, and names the cores of the next one.
//!
//! If more than f cores are gone at once, no quorum is left to order their replacement. All decisions are
//! still on the disks of the replicas. So the administrator asks the replicas for their positions
//! ([`crate::restart`]), and then signs the last slot.

use smr_crypto::PublicKey;
use smr_wire::{ConfigurationNumber, Slot};

use crate::signed::signed;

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::{genesis, key};
    use crate::state::configuration::Configuration;
    use smr_consensus::ProtocolName;

    #[test]
    fn a_restart_certificate_is_signed_by_the_administrator_and_names_each_core_once() {
        let genesis = genesis(ProtocolName::Ebawa, 1);
        let counts = |by, seeds: &[u8]| {
            let cores = seeds.iter().map(|seed| key(*seed).public()).collect();
            let certificate =
                RestartCertificate::sign(&key(by), genesis.service(), ConfigurationNumber(0), Slot(7), cores);
            let other = RestartCertificate { slot: Slot(8), ..certificate.clone() };
            assert!(
                !other.verify(genesis.service(), &genesis.administrator),
                "it was signed for another slot"
            );
            Configuration::first(&genesis).may_restart(&certificate, genesis.service())
        };
        assert!(counts(99, &[50, 21, 52]));
        assert!(!counts(1, &[50, 21, 52]), "signed by a replica");
        assert!(!counts(99, &[50, 21, 50]), "two replicas have the same");
    }
}
