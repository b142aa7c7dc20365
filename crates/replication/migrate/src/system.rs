//! The system state of formats 1, 9, 10 and 11. Each format appended fields to the one before:
//!
//! ```text
//!    1   format, slot, time, history, results, ceremony, attempt, key, endpoints, parked | voters
//!    9   ... | configurations, settling, programs, resharing, rights, erasure, the order before
//!   10   ... | waits of settling, commands                             idempotency keys follow the sessions
//!   11   ... | timers, confirmation, adoption, staging, web, purging, reply keys    logins follow the keys
//! ```
//!
//! A part whose bytes have not changed is read by today's type. Before such a type changes, copy it here.

mod sessions;
mod settling;
#[cfg(test)]
mod tests;
mod voters;

use std::io;

use borsh::BorshDeserialize;
use smr_replica::idempotency::IdempotencyKeys;
use smr_replica::state_size::StateSize;
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Snapshot};
use smr_state::{Chunk, Section, state_bytes};

use self::settling::{Settling, Waits};
use self::voters::Voters;

/// Today's system state, and the chunks of host and application as they were stored.
///
/// # Errors
/// In words: the snapshot is no state of this service in one of these formats.
pub(crate) fn read(snapshot: &Snapshot, genesis: &Genesis) -> Result<(SystemState, Vec<Chunk>), String> {
    let chunks = Section::flat(snapshot.sections());
    let (bytes, mut others) = Chunk::split_others(&chunks).ok_or("it ends too soon")?;
    let mut bytes = &bytes[..];
    let format = match take(&mut bytes).map_err(|why| why.to_string())? {
        format @ (1 | 9..=11) => format,
        2..=8 => {
            return Err(
                "the service behaves as under a development build before release 0.2.0: run it with \
                        release 0.2.0 first, which upgrades it, and take a backup there"
                    .to_owned(),
            );
        }
        other => return Err(format!("no earlier release has format {other}")),
    };
    let mut system = fields(format, bytes, genesis).map_err(|why| why.to_string())?;
    (system.sessions, others) = sessions::read(others, &system.configurations.current().config(genesis))?;
    if format >= 10 {
        (system.idempotency, others) = IdempotencyKeys::read(others)?;
    }
    if format >= 11 {
        others = system.web.read_logins(others)?;
    }
    system.size = StateSize::new(&system, state_bytes(others));
    Ok((system, others.to_vec()))
}

/// Prepares a state from [`read`] for today's rules. All fields that its format lacked are right at their
/// defaults: the next slot counts as a change for purges, and the members announce their reply keys. A state
/// of format 11 gains only `confirm`, so that its log can be executed again.
pub(crate) fn upgrade(system: &mut SystemState, genesis: &Genesis, confirms: bool) {
    // Release 0.1.0 began a configuration without a statement, and its stored votes have none.
    system.resharing.opening.get_or_insert((system.configurations.number(), None));
    if confirms {
        system.configurations.confirm_at_once(genesis);
    }
}

/// The fields after the format.
fn fields(format: u16, mut bytes: &[u8], genesis: &Genesis) -> io::Result<SystemState> {
    let (bytes, mut it) = (&mut bytes, SystemState::new(genesis));
    (it.slot, it.time, it.history, it.results) = take(bytes)?;
    (it.ceremony, it.attempt, it.key, it.endpoints, it.parked) = take(bytes)?;
    if format == 1 {
        (it.configurations, it.resharing.opening) = (take::<Voters>(bytes)?.complete(genesis)?, None);
    } else {
        it.configurations = take(bytes)?;
        take::<Settling>(bytes)?;
        it.programs = take(bytes)?;
        let keys = &mut it.resharing;
        (keys.order, keys.opening, keys.reshared, keys.since, keys.shares, keys.pending) = take(bytes)?;
        (it.rights, it.erasure, it.resharing.order_before) = take(bytes)?;
    }
    if format >= 10 {
        take::<Waits>(bytes)?;
        it.commands = take(bytes)?;
    }
    if format >= 11 {
        (it.timers, it.confirmation, it.adoption, it.staging, it.web, it.purging, it.reply_keys) =
            take(bytes)?;
    }
    if !bytes.is_empty() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it has more fields than its format"));
    }
    Ok(it)
}

fn take<T: BorshDeserialize>(bytes: &mut &[u8]) -> io::Result<T> {
    T::deserialize(bytes)
}
