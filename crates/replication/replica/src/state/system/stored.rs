//! How snapshots contain the [`SystemState`]: [`FORMAT`], and then its fields.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_genesis::parameters::FORMAT;

use super::SystemState;
use super::disks::Disks;

/// Without sessions, keys and logins, which have sections of their own, and without the size, which follows
/// from the chunks. The disks take no bytes while none is reported.
impl BorshSerialize for SystemState {
    fn serialize<W: io::Write>(&self, writer: &mut W) -> io::Result<()> {
        (FORMAT, self.slot, self.time, self.history, self.results).serialize(writer)?;
        (&self.ceremony, self.attempt, &self.key, &self.endpoints, &self.parked).serialize(writer)?;
        (&self.configurations, &self.programs, &self.resharing, &self.rights, &self.erasure)
            .serialize(writer)?;
        (self.commands, &self.timers, &self.confirmation, &self.adoption).serialize(writer)?;
        (&self.staging, &self.web, &self.purging, &self.reply_keys).serialize(writer)?;
        if self.disks.is_empty() { Ok(()) } else { self.disks.serialize(writer) }
    }
}

impl SystemState {
    /// Reads what [`BorshSerialize`] has written.
    ///
    /// # Errors
    /// The bytes are no state, or one of another format.
    pub fn read(mut bytes: &[u8]) -> Result<SystemState, Unreadable> {
        let bytes = &mut bytes;
        // The format stands first, so that it is found whatever else another one has changed.
        let format = read(bytes)?;
        if format != FORMAT {
            return Err(Unreadable::Format(format));
        }
        let (slot, time, history, results) = read(bytes)?;
        let (ceremony, attempt, key, endpoints, parked) = read(bytes)?;
        let (configurations, programs, resharing, rights, erasure) = read(bytes)?;
        let (commands, timers, confirmation, adoption) = read(bytes)?;
        let (staging, web, purging, reply_keys) = read(bytes)?;
        let has_disks = !bytes.is_empty();
        let disks = if has_disks { read(bytes)? } else { Disks::default() };
        if !bytes.is_empty() || has_disks == disks.is_empty() {
            return Err(Unreadable::Foreign("it has more fields than its format".to_owned()));
        }
        let (sessions, idempotency, size) = Default::default();
        Ok(SystemState {
            slot,
            time,
            history,
            results,
            ceremony,
            attempt,
            key,
            endpoints,
            sessions,
            idempotency,
            size,
            parked,
            configurations,
            programs,
            resharing,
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
            disks,
        })
    }
}

fn read<T: BorshDeserialize>(bytes: &mut &[u8]) -> Result<T, Unreadable> {
    T::deserialize(bytes).map_err(|error| Unreadable::Foreign(error.to_string()))
}

/// Reason why this program cannot continue from a certified state.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unreadable {
    #[error("it has format {0}, and this program reads only format {FORMAT}")]
    Format(u16),
    /// It is no state, in words.
    #[error("{0}")]
    Foreign(String),
}

impl From<String> for Unreadable {
    fn from(why: String) -> Unreadable {
        Unreadable::Foreign(why)
    }
}
