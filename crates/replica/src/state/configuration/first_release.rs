//! How states of [`Version::V0_1_0`](crate::Version::V0_1_0) contain the configurations. Only the
//! incarnations could change, so the rest is that of the genesis.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::Barrier;
use smr_crypto::PublicKey;
use smr_wire::{ConfigurationNumber, Slot};

use super::{Configuration, Configurations};
use crate::genesis::Genesis;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Voters {
    configuration: ConfigurationNumber,
    incarnations: Vec<PublicKey>,
    /// The last slot, and the incarnations of the next configuration.
    next: Option<(Slot, Vec<PublicKey>)>,
}

impl Voters {
    pub(crate) fn of(configurations: &Configurations) -> Voters {
        let Configurations { current, next } = configurations;
        Voters {
            configuration: current.number,
            incarnations: current.incarnations().collect(),
            next: next.as_ref().map(|(barrier, next)| (barrier.slot, next.incarnations().collect())),
        }
    }

    /// The configurations of the service with this genesis.
    pub(crate) fn complete(self, genesis: &Genesis) -> io::Result<Configurations> {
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
        Ok(Configurations { current: with(self.configuration, self.incarnations)?, next })
    }
}
