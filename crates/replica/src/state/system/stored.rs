//! How snapshots contain the [`SystemState`]. There are two encodings: that of release 0.1.0, and that from
//! release 0.2.0 on. A later version appends fields, and everything up to it stays.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};

use super::SystemState;
use crate::genesis::Genesis;
use crate::parameters::version::Version;
use crate::state::configuration::first_release::Voters;
use crate::state::idempotency::IdempotencyKeys;
use crate::state::resharing::ResharingState;
use crate::state::sessions::Sessions;
use crate::state::settling::Settling;
use crate::state::state_size::StateSize;

/// Without sessions, keys and logins; see [`Sessions::sections`] and [`IdempotencyKeys::sections`].
impl BorshSerialize for SystemState {
    fn serialize<W: io::Write>(&self, writer: &mut W) -> io::Result<()> {
        let SystemState { version, slot, time, history, results, ceremony, attempt, key, .. } = self;
        (version, slot, time, history, results, ceremony, attempt, key).serialize(writer)?;
        let SystemState { endpoints, parked, configurations, settling, programs, .. } = self;
        (endpoints, parked).serialize(writer)?;
        if *version < Version::V0_2_0 {
            return Voters::of(configurations).serialize(writer);
        }
        let SystemState { resharing, rights, erasure, .. } = self;
        (configurations, settling, programs, resharing, rights, erasure, &resharing.order_before)
            .serialize(writer)?;
        if *version >= Version::V0_3_0 {
            (&settling.waits, self.commands).serialize(writer)?;
        }
        if *version >= Version::V0_4_0 {
            (&self.timers, &self.confirmation, &self.adoption, &self.staging, &self.web, &self.purging)
                .serialize(writer)?;
            self.reply_keys.serialize(writer)?;
        }
        Ok(())
    }
}

impl SystemState {
    /// Reads a state of the service with this genesis.
    ///
    /// # Errors
    /// The bytes are no such state, or have a version that this program does not follow.
    pub fn read(mut bytes: &[u8], genesis: &Genesis) -> io::Result<SystemState> {
        let bytes = &mut bytes;
        let (version, slot, time, history, results, ceremony, attempt, key) = read(bytes)?;
        Version::followed(version).map_err(|why| io::Error::new(io::ErrorKind::InvalidData, why))?;
        let (endpoints, parked) = read(bytes)?;
        let (configurations, (settling, programs, resharing, rights, erasure, order_before)) =
            if version < Version::V0_2_0 {
                (read::<Voters>(bytes)?.complete(genesis)?, Default::default())
            } else {
                read(bytes)?
            };
        let (mut settling, mut commands): (Settling, u64) = (settling, 0);
        if version >= Version::V0_3_0 {
            (settling.waits, commands) = read(bytes)?;
        }
        let (timers, confirmation, adoption, staging, web, purging, reply_keys) =
            if version >= Version::V0_4_0 { read(bytes)? } else { Default::default() };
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
            idempotency: IdempotencyKeys::default(),
            size: StateSize::default(),
            parked,
            configurations,
            settling,
            programs,
            resharing: ResharingState { order_before, ..resharing },
            rights,
            erasure,
            commands,
            adoption,
            timers,
            confirmation,
            staging,
            web,
            purging,
            reply_keys,
        })
    }
}

fn read<T: BorshDeserialize>(bytes: &mut &[u8]) -> io::Result<T> {
    T::deserialize(bytes)
}
