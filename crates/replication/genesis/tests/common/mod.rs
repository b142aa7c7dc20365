//! A service for tests, with the keys of its members.

#![allow(dead_code, unreachable_pub, reason = "the tests of each crate use a part of it")]

use std::sync::Arc;

use smr_consensus::ProtocolName;
use smr_crypto::IdentityKey;
use smr_crypto::dkg::{DealingSeed, DecryptionKey};
use smr_genesis::genesis::{FirstConfiguration, Genesis, Member};
use smr_genesis::membership::secrets::Secrets;
use smr_genesis::parameters::config::Config;
use smr_genesis::parameters::scheduling::Scheduling;

/// Signs for the administrator.
pub const ADMINISTRATOR: u8 = 99;

pub fn key(seed: u8) -> IdentityKey {
    IdentityKey::from_seed(&[seed; 32])
}

/// The private keys of replica `id`.
pub fn secrets(id: u8) -> Secrets {
    Secrets {
        identity: Arc::new(key(id)),
        decryption: Arc::new(DecryptionKey::from_seed(&[id; 32])),
        next_decryption: None,
        dealing_seed: DealingSeed([id; 32]),
    }
}

/// A service that tolerates `faults`. The incarnation of replica `id` has the key of seed `id` + 20.
pub fn genesis(protocol: ProtocolName, faults: u16) -> Genesis {
    let member = |id: u8| Member {
        identity: key(id).public(),
        channel: key(id + 10).public(),
        encryption: secrets(id).decryption.public(),
        incarnation: key(id + 20).public(),
        address: format!("replica-{id}:1"),
    };
    let size = u8::try_from(protocol.profile().replicas(faults)).expect("few");
    Genesis::new(FirstConfiguration {
        name: "test".into(),
        application: "none".into(),
        protocol,
        faults,
        members: (0..size).map(member).collect(),
        administrator: key(ADMINISTRATOR).public(),
        durable: false,
        scheduling: Scheduling::sequential(),
        config: Config::default(),
    })
}
