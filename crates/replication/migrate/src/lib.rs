//! Converts what earlier releases stored into the current format. No other crate knows their forms or rules.
//!
//! | format | 1 | 9 | 10 | 11 | 12 |
//! | --- | --- | --- | --- | --- | --- |
//! | release | 0.1.0 | 0.2.0 | 0.3.0 | 0.4.0 | 0.5.0 |
//!
//! A conversion is a pure function of one certified state, so all replicas get the same result:
//!
//! ```text
//!   old executables: recover together, and finish at checkpoint s with no command above it
//!   new executables: read checkpoint s --snapshot()--> continue from it, execute no command
//!                    --> the next checkpoint has the current format, and n-f replicas certify it
//! ```
//!
//! The stored checkpoint stays until a later one is on disk, so a replica that is killed converts it again.
//! Without the old executables, the administrator takes the log of a quorum of stores, and [`tail`] says who
//! can execute it.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod first_release;
mod host;
mod system;
pub mod tail;

use borsh::BorshDeserialize;
use smr_replica::system::SystemState;
use smr_replica::{FORMAT, Genesis, Snapshot};
use smr_state::{Chunk, Section};
use smr_wire::{Slot, Timestamp};

pub use self::host::host;

/// The applications that were built into earlier releases. They answer at once, and all others confirm.
const BUILT_IN: [&str; 4] = ["kv", "bank", "etcd", "ledger"];

/// Why a stored state cannot be converted.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unconvertible(String);

/// Whether an earlier release has this format.
#[must_use]
pub fn is_outdated(format: u16) -> bool {
    format < FORMAT
}

/// Whether an earlier release has stored this state.
#[must_use]
pub fn needs_conversion(stored: &Snapshot) -> bool {
    stored.format().is_some_and(is_outdated)
}

/// Whether an earlier release has stored the state that begins with this value.
#[must_use]
pub fn begins_outdated(mut first_value: &[u8]) -> bool {
    u16::deserialize(&mut first_value).is_ok_and(is_outdated)
}

/// The agreed time of a state of any format, from its first value. All formats begin alike.
#[must_use]
pub fn time_of(mut first_value: &[u8]) -> Option<Timestamp> {
    <(u16, Slot, Timestamp)>::deserialize(&mut first_value).ok().map(|(_, _, time)| time)
}

/// The system state and the application's chunks of a snapshot of any format.
///
/// # Errors
/// The snapshot is no state of this service, or has a later format.
pub fn state(stored: &Snapshot, genesis: &Genesis) -> Result<(SystemState, Vec<Chunk>), Unconvertible> {
    if !needs_conversion(stored) {
        return stored.read().map_err(|why| Unconvertible(why.to_string()));
    }
    let (mut state, chunks) = system::read(stored, genesis).map_err(Unconvertible)?;
    system::upgrade(&mut state, genesis, !BUILT_IN.contains(&genesis.application.as_str()));
    Ok((state, host(&chunks).map_err(|why| Unconvertible(why.to_string()))?))
}

/// The snapshot in the current format. One that has it already is unchanged.
///
/// # Errors
/// As [`state`].
pub fn snapshot(stored: Snapshot, genesis: &Genesis) -> Result<Snapshot, Unconvertible> {
    let (system, application) = state(&stored, genesis)?;
    Ok(if needs_conversion(&stored) { Snapshot::new(&system, Section::of_all(&application)) } else { stored })
}
