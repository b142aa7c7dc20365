//! The header of a base. The crate `smr-archive` stores it as bytes. A piece of the log is a list of
//! consecutive [`EndedSlot`](smr_replica::ended::EndedSlot).

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_crypto::Digest;
use smr_replica::Genesis;
use smr_wire::Slot;

use crate::backup::file::Contents;
use crate::backup::keys::Encrypted;

/// The first byte of a header.
const FORM: u8 = 1;

/// All that a backup has beside its sections and programs.
pub(crate) struct Header {
    pub(crate) contents: Contents,
    pub(crate) genesis: Genesis,
    /// The passphrase of the archive opens them. `None` if the service could not continue with its keys.
    pub(crate) keys: Option<Encrypted>,
    pub(crate) certificate: CheckpointCertificate,
    /// The builds of the program, in their order. None for a built-in application.
    pub(crate) builds: Vec<Digest>,
    pub(crate) era: Era,
}

/// What a base was taken under. Another era needs another base.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Era {
    /// Covers the configuration, the epoch of the keys, the program and the description.
    pub(crate) setup: Digest,
    /// The slot in which the data of the last purge left the state.
    pub(crate) purged: Slot,
}

impl Header {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Header { contents, genesis, keys, certificate, builds, era } = self;
        let contents = serde_json::to_vec(contents).expect("plain data with text keys");
        smr_wire::encode(&(FORM, contents, genesis.bytes(), keys, certificate, builds, era))
    }

    /// Does not verify the certificate.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Header, String> {
        let Some((&FORM, bytes)) = bytes.split_first() else {
            return Err("a later release of SMRCloud wrote this base".to_owned());
        };
        let (contents, genesis, keys, certificate, builds, era): (Vec<u8>, Vec<u8>, _, _, _, _) =
            smr_wire::decode(bytes, bytes.len()).map_err(|error| error.to_string())?;
        let contents = serde_json::from_slice(&contents).map_err(|error| error.to_string())?;
        let genesis = Genesis::read(genesis).map_err(|error| error.to_string())?;
        Ok(Header { contents, genesis, keys, certificate, builds, era })
    }
}
