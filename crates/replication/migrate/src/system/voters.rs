//! The configurations in format 1. Only the incarnations could change, so the rest is that of the genesis.

use std::io;

use borsh::BorshDeserialize;
use smr_consensus::Barrier;
use smr_crypto::PublicKey;
use smr_replica::{Configuration, Configurations, Genesis};
use smr_wire::{ConfigurationNumber, Slot};

#[derive(BorshDeserialize)]
pub(super) struct Voters {
    configuration: ConfigurationNumber,
    incarnations: Vec<PublicKey>,
    /// The last slot, and the incarnations of the next configuration.
    next: Option<(Slot, Vec<PublicKey>)>,
}

impl Voters {
    /// The configurations of the service with this genesis. No slots were reserved before a barrier.
    pub(super) fn complete(self, genesis: &Genesis) -> io::Result<Configurations> {
        let with = |number, incarnations: Vec<PublicKey>| {
            let mut configuration = Configuration { number, ..Configuration::first(genesis) };
            if incarnations.len() != configuration.members.len() {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "it has other members"));
            }
            for (member, incarnation) in configuration.members.values_mut().zip(incarnations) {
                member.incarnation = incarnation;
            }
            Ok(configuration)
        };
        let next = match self.next {
            Some((slot, incarnations)) => {
                Some((Barrier { slot, requests: slot }, with(self.configuration.next(), incarnations)?))
            }
            None => None,
        };
        Ok(Configurations::of(with(self.configuration, self.incarnations)?, next))
    }
}
