//! Commands with an idempotency key, which execute at most once across all sessions of their client.
//!
//! ```text
//!   TimedCommand { deadline_ms: 0, bytes: MARK | key | deadline_ms | kept_ms | replaces | command }
//! ```
//!
//! A command with the header [`KeyHeader::acknowledging`] consists of [`Acknowledgement`]s. Its deadline
//! is 0, so it expires, and no application receives it.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;

use crate::client::{Command, CommandId, Outcome, TimedCommand};
use crate::ids::{RequestNumber, SessionId};

/// Text of [`Outcome::Fault`] for a command whose key belongs to another command. The service did not execute
/// the command, and never will under this number. No application can cause this text.
pub const KEY_REUSED: &str = "the idempotency key belongs to another command; this one was not executed";

/// Like [`KEY_REUSED`], for a new key that has no room.
pub const KEYS_FULL: &str = "this client's idempotency keys fill its share of `idempotency_bytes_max`; the \
                             command was not executed";

/// Text of [`Outcome::Fault`] for the repeat of a command whose reply a purge has erased. No application can
/// cause this text.
pub const KEY_PURGED: &str =
    "the command with this idempotency key has run, and a purge has erased its reply; it did not run again";

/// The beginning of the text of [`freed`].
const KEY_FREED: &str = "the idempotency key is free again; the command was not executed, and may replace ";

/// Longest time for which a service keeps a key, in ms.
pub const KEPT_MS_MAX: u64 = 7 * 24 * 3_600_000;

const MARK: [u8; 16] = *b"\xffSMRCLOUD-KEY-V1";

/// Names a command among those of its client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct IdempotencyKey(Digest);

impl IdempotencyKey {
    /// The key with this text. A gateway gives the same one for the header `Idempotency-Key`.
    #[must_use]
    pub fn of(text: &[u8]) -> IdempotencyKey {
        IdempotencyKey(Digest::of("SMRCLOUD-IDEMPOTENCY-KEY-V1", &[text]))
    }
}

/// The header of a command with a key. Its encoding has a fixed length.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct KeyHeader {
    /// The key.
    pub key: IdempotencyKey,
    /// As [`TimedCommand::deadline_ms`].
    pub deadline_ms: u64,
    /// Time for which the key is kept after the command has ended, in ms of agreed time. It is cut to
    /// [`KEPT_MS_MAX`]. With 0, the service's setting `idempotency_ms` holds.
    pub kept_ms: u64,
    /// The command that the outcome [`freed`] has named, or zeros.
    pub replaces: CommandId,
}

impl KeyHeader {
    /// A header that replaces no command. The client sets its deadline when it numbers the command.
    #[must_use]
    pub fn new(key: IdempotencyKey, kept_ms: u64) -> KeyHeader {
        KeyHeader { key, deadline_ms: 0, kept_ms, replaces: CommandId::opening(0) }
    }

    /// The header of [`Acknowledgement`]s. No text has its key.
    #[must_use]
    pub fn acknowledging() -> KeyHeader {
        KeyHeader::new(IdempotencyKey(Digest([0; 32])), 0)
    }

    /// This header, followed by `command`.
    #[must_use]
    pub fn before(&self, command: &[u8]) -> Vec<u8> {
        [&crate::encode(&(MARK, self)), command].concat()
    }

    /// The header at the start of `bytes`, and the command after it.
    #[must_use]
    pub fn split(bytes: &[u8]) -> Option<(KeyHeader, &[u8])> {
        let mut rest = bytes.strip_prefix(&MARK)?;
        Some((KeyHeader::deserialize(&mut rest).ok()?, rest))
    }
}

/// The caller has the answer for a key, and will not repeat the call. This shortens the time of the key,
/// unless a checkpoint lies between the end of its command and the acknowledgement.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Acknowledgement {
    /// The key.
    pub key: IdempotencyKey,
    /// Replaces a larger [`KeyHeader::kept_ms`]. It has to outlast each copy of the call that is on its way.
    pub kept_ms: u32,
}

impl Acknowledgement {
    /// Those that follow each other in `bytes`.
    pub fn all_in(mut bytes: &[u8]) -> impl Iterator<Item = Acknowledgement> {
        std::iter::from_fn(move || Acknowledgement::deserialize(&mut bytes).ok())
    }
}

impl TimedCommand {
    /// A command whose bytes begin with a [`KeyHeader`].
    #[must_use]
    pub fn with_key(command: Command) -> TimedCommand {
        TimedCommand { command, deadline_ms: 0 }
    }

    /// The header and the application's bytes, if the command has a key.
    #[inline]
    #[must_use]
    pub fn keyed(&self) -> Option<(KeyHeader, &[u8])> {
        if self.deadline_ms == 0 { KeyHeader::split(&self.command.bytes) } else { None }
    }
}

/// The outcome of a command whose key the `earlier` one has given up: that did not run, or its time is over.
/// The client sends its command again under a new number, with `earlier` in [`KeyHeader::replaces`].
///
/// Replicas admit commands before earlier ones have ended, each at its own pace. So the log itself must say
/// that the key is free.
#[must_use]
pub fn freed(earlier: CommandId) -> Outcome {
    Outcome::Fault(format!("{KEY_FREED}{}/{}", earlier.session.0, earlier.number.0))
}

/// The argument of [`freed`], if it has made `outcome`.
#[must_use]
pub fn freed_by(outcome: &Outcome) -> Option<CommandId> {
    let Outcome::Fault(text) = outcome else { return None };
    let (session, number) = text.strip_prefix(KEY_FREED)?.split_once('/')?;
    Some(CommandId { session: SessionId(session.parse().ok()?), number: RequestNumber(number.parse().ok()?) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_header_in_a_command_without_a_deadline_is_a_key() {
        let header = KeyHeader::new(IdempotencyKey::of(b"a"), 7);
        let command = |bytes: &[u8]| Command { number: RequestNumber(1), bytes: bytes.to_vec() };
        let bytes = header.before(b"get k");
        assert_eq!(TimedCommand::with_key(command(&bytes)).keyed(), Some((header, &b"get k"[..])));
        assert_eq!(TimedCommand { command: command(&bytes), deadline_ms: 1 }.keyed(), None);
        assert_eq!(TimedCommand::with_key(command(&bytes[..40])).keyed(), None);
        assert_eq!(TimedCommand::with_key(command(&bytes[1..])).keyed(), None);
    }

    #[test]
    fn a_freed_key_names_its_earlier_command_and_a_fault_that_quotes_it_does_not() {
        let earlier = CommandId { session: SessionId(u64::MAX), number: RequestNumber(3) };
        assert_eq!(freed_by(&freed(earlier)), Some(earlier));
        assert_eq!(freed_by(&Outcome::Fault(format!("the application failed: {KEY_FREED}1/1"))), None);
        assert_eq!(freed_by(&Outcome::Answer(format!("{KEY_FREED}1/1").into())), None);
    }
}
