//! How snapshots contain the [`SystemState`]. A later version appends fields, and everything up to it stays.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};

use super::SystemState;
use crate::configuration::before_3::Voters;
use crate::genesis::Genesis;
use crate::rights::Rights;
use crate::sessions::Sessions;
use crate::succession::Succession;
use crate::version::Version;

/// Without the sessions; see [`Sessions::sections`].
impl BorshSerialize for SystemState {
    fn serialize<W: io::Write>(&self, writer: &mut W) -> io::Result<()> {
        let SystemState { version, slot, time, history, results, ceremony, attempt, key, .. } = self;
        (version, slot, time, history, results, ceremony, attempt, key).serialize(writer)?;
        let SystemState { endpoints, parked, configurations, settling, programs, .. } = self;
        (endpoints, parked).serialize(writer)?;
        if *version < Version::COMMANDS_DECIDED {
            return Voters::of(configurations).serialize(writer);
        }
        (configurations, settling, programs).serialize(writer)?;
        if *version < Version::MEMBERS {
            return Ok(());
        }
        self.succession.serialize(writer)?;
        if *version < Version::CHANGES {
            return Ok(());
        }
        self.rights.serialize(writer)?;
        if *version < Version::ERASURE {
            return Ok(());
        }
        (&self.erasure, &self.succession.order_before).serialize(writer)
    }
}

impl SystemState {
    /// Reads a state of the service with this genesis.
    ///
    /// # Errors
    /// The bytes are no such state.
    pub fn read(mut bytes: &[u8], genesis: &Genesis) -> io::Result<SystemState> {
        let bytes = &mut bytes;
        let (version, slot, time, history, results, ceremony, attempt, key) = read(bytes)?;
        let (endpoints, parked) = read(bytes)?;
        let (configurations, settling, programs) = if version < Version::COMMANDS_DECIDED {
            (read::<Voters>(bytes)?.complete(genesis)?, Default::default(), Default::default())
        } else {
            read(bytes)?
        };
        let succession = if version < Version::MEMBERS { Succession::default() } else { read(bytes)? };
        let rights = if version < Version::CHANGES { Rights::default() } else { read(bytes)? };
        let (erasure, order_before) =
            if version < Version::ERASURE { Default::default() } else { read(bytes)? };
        if !bytes.is_empty() {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "it has more fields than its version"));
        }
        Ok(SystemState {
            version,
            slot,
            time,
            history,
            results,
            ceremony,
            attempt,
            key,
            endpoints,
            sessions: Sessions::default(),
            parked,
            configurations,
            settling,
            programs,
            succession: Succession { order_before, ..succession },
            rights,
            erasure,
        })
    }
}

fn read<T: BorshDeserialize>(bytes: &mut &[u8]) -> io::Result<T> {
    T::deserialize(bytes)
}
