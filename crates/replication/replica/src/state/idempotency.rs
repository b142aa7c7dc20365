//! Idempotency keys, so that a command runs at most once across all sessions of its client.
//!
//! ```text
//!   attempt: runs or waits --> ended --checkpoint--> journal --checkpoint after its time--> gone
//!     repeats join it            `- did not run: the key is free
//! ```
//!
//! Replicas admit slots ahead of execution, each at its own pace. So three points of the log have their own
//! rights:
//!
//! - *Admission* ([`IdempotencyKeys::find`], [`IdempotencyKeys::begin`]) decides whether a command runs. It
//!   reads no outcome that is younger than the last checkpoint.
//! - *The end of a slot* ([`IdempotencyKeys::end`], [`IdempotencyKeys::resolve`]) stores outcomes, and
//!   answers repeats from the command that admission has found for them.
//! - *A checkpoint* ([`IdempotencyKeys::seal`]), when all admitted slots have ended, moves keys into the
//!   `journal` and frees room. Only it reads the acknowledgements that admission has noted.

mod journal;
#[cfg(test)]
mod tests;
mod usage;

use std::collections::{BTreeMap, VecDeque};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_state::{Chunk, Section};
use smr_wire::client::{CommandId, EXPIRED, READS_ONLY, STATE_FULL, TRY_LATER};
use smr_wire::idempotency::{
    Acknowledgement, IdempotencyKey, KEPT_MS_MAX, KEY_REUSED, KEYS_FULL, KeyHeader, freed,
};
use smr_wire::{ClientId, Outcome, Refusal, Slot, Timestamp};

use self::journal::{Journal, Record};
pub(crate) use self::usage::Share;
use smr_genesis::parameters::config::Config;

use self::usage::Usage;
use crate::state::sections;
use crate::state::sessions::bytes_of;

/// Bytes that a key counts for besides its reply: its record, and its entry in the index.
pub const KEY_BYTES: u64 = 256;

/// A reply of at most this size is recorded however full the room is.
const SMALL_REPLY_BYTES: u64 = 256;

/// Most repeats that wait for one command. An earlier one gives way, and joins again when it is resent.
const JOINED_MAX: usize = 16;

type Name = (ClientId, IdempotencyKey);

/// The keys of all clients. They are part of the replicated state. A clone shares the journal.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IdempotencyKeys {
    /// Commands with a key that wait, or were admitted since the last checkpoint.
    attempts: BTreeMap<CommandId, Attempt>,
    /// The attempt that holds each of their keys.
    holders: BTreeMap<Name, CommandId>,
    /// Shorter times for attempts, in ms. Each checkpoint empties it, so no snapshot has it.
    acknowledged: BTreeMap<CommandId, u32>,
    /// The room of the attempts, and of their replies.
    admitted: Usage,
    replies: Usage,
    journal: Journal,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct Attempt {
    name: Name,
    command: Digest,
    kept_ms: u64,
    joined: VecDeque<CommandId>,
    /// The agreed time from which the key is free. `None` until the command has ended.
    until: Option<Timestamp>,
    /// `None` also if the outcome had no room.
    outcome: Option<Outcome>,
}

/// A command with a key, as the log has it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Keyed {
    name: Name,
    about: CommandId,
    command: Digest,
}

/// The state of a key when a command with it is admitted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Finding {
    /// The key is new, and has room.
    Free,
    /// The key is new, and has no room.
    Full,
    /// This command holds the key. It may not have ended yet.
    Attempt(CommandId),
    /// The journal has the key.
    Recorded,
}

/// The answer to a command with a key that does not run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Resolution {
    /// The outcome of the earlier command.
    Copy(Outcome),
    /// The earlier command waits, and [`IdempotencyKeys::end`] will return this one, but not the `displaced`.
    Joined { displaced: Option<CommandId> },
    /// Neither this command nor an equal one holds the key.
    Refused(Outcome),
}

impl Keyed {
    pub fn new(client: ClientId, about: CommandId, key: IdempotencyKey, command: &[u8]) -> Keyed {
        Keyed { name: (client, key), about, command: Digest::of("SMRCLOUD-KEYED-COMMAND-V1", &[command]) }
    }

    pub fn id(&self) -> (ClientId, CommandId) {
        (self.name.0, self.about)
    }
}

impl IdempotencyKeys {
    /// Looks a key up at the admission of a command. The client's word counts that an attempt has freed its
    /// key: a false one harms only that client.
    pub fn find(&self, client: ClientId, header: &KeyHeader, now: Timestamp, config: &Config) -> Finding {
        let name = (client, header.key);
        match self.holders.get(&name) {
            Some(holder) if *holder != header.replaces => Finding::Attempt(*holder),
            None if self.journal.has(&name, now) => Finding::Recorded,
            _ if self.has_room(client, config) => Finding::Free,
            _ => Finding::Full,
        }
    }

    /// A client holds no more than is left for the others. So one client takes at most half of the room.
    fn has_room(&self, client: ClientId, config: &Config) -> bool {
        let recorded = self.journal.usage();
        let left = config.idempotency_bytes_max.saturating_sub(recorded.total() + self.admitted.total());
        recorded.of(client) + self.admitted.of(client) + KEY_BYTES <= left
    }

    /// Whether a new key of `owner` also stays within its `share`.
    pub(crate) fn has_room_within(&self, owner: ClientId, share: Share) -> bool {
        share.takes(owner, KEY_BYTES, [self.journal.usage(), &self.admitted])
    }

    /// Drops the reply that [`IdempotencyKeys::end`] has just stored, if it exceeds the `share` of its owner.
    pub(crate) fn limit_reply(&mut self, about: CommandId, share: Share) {
        let Some(Attempt { name: (owner, _), outcome, .. }) = self.attempts.get_mut(&about) else { return };
        let bytes = outcome.as_ref().map_or(0, bytes_of);
        if bytes > SMALL_REPLY_BYTES && !share.takes(*owner, 0, [self.journal.usage(), &self.replies]) {
            *outcome = None;
            self.replies.subtract(*owner, bytes);
        }
    }

    /// Whether [`IdempotencyKeys::resolve`] would find a command that has not ended.
    pub(crate) fn is_pending(&self, finding: Finding) -> bool {
        matches!(finding, Finding::Attempt(of) if self.attempts[&of].until.is_none())
    }

    /// Gives a [`Finding::Free`] key to a command that runs. `kept_ms` is that of its [`KeyHeader`].
    pub fn begin(&mut self, Keyed { name, about, command }: Keyed, kept_ms: u64, config: &Config) {
        let kept_ms = if kept_ms == 0 { config.idempotency_ms } else { kept_ms.min(KEPT_MS_MAX) };
        let attempt = Attempt { name, command, kept_ms, joined: VecDeque::new(), until: None, outcome: None };
        self.attempts.insert(about, attempt);
        self.holders.insert(name, about);
        self.admitted.add(name.0, KEY_BYTES);
    }

    /// Notes an acknowledgement at its admission. A key in the journal keeps its time.
    pub fn acknowledge(&mut self, client: ClientId, Acknowledgement { key, kept_ms }: Acknowledgement) {
        self.acknowledged.extend(self.holders.get(&(client, key)).map(|holder| (*holder, kept_ms)));
    }

    /// Whether any command may need [`IdempotencyKeys::end`].
    pub fn has_attempts(&self) -> bool {
        !self.attempts.is_empty()
    }

    /// Stores the outcome of a command, if it has a key. Returns the repeats that have joined it.
    pub fn end(
        &mut self,
        about: CommandId,
        outcome: &Outcome,
        now: Timestamp,
        config: &Config,
    ) -> Vec<Keyed> {
        let Some(attempt) = self.attempts.get_mut(&about) else { return Vec::new() };
        let Attempt { name, command, .. } = *attempt;
        let did_not_run =
            |why: &str| [EXPIRED, READS_ONLY, STATE_FULL].contains(&why) || why.starts_with(TRY_LATER);
        if matches!(outcome, Outcome::Fault(why) if did_not_run(why)) {
            attempt.until = Some(now);
        } else {
            attempt.until = Some(now.plus_ms(attempt.kept_ms));
            // Admission counts this reply only from the next checkpoint on, so it needs a limit of its own.
            let (bytes, used) = (bytes_of(outcome), self.journal.usage().total() + self.replies.total());
            let left = config.idempotency_bytes_max.saturating_sub(used);
            if bytes <= SMALL_REPLY_BYTES || self.replies.of(name.0) + bytes <= left {
                attempt.outcome = Some(outcome.clone());
                self.replies.add(name.0, bytes);
            }
        }
        attempt.joined.drain(..).map(|about| Keyed { name, about, command }).collect()
    }

    /// Answers a command that did not run, when its slot ends. All commands of that slot have had their
    /// [`IdempotencyKeys::end`], unless they wait.
    ///
    /// # Panics
    /// If a checkpoint lies between `finding` and this call.
    pub fn resolve(&mut self, keyed: &Keyed, finding: Finding, now: Timestamp) -> Resolution {
        let reused = || Resolution::Refused(Outcome::Fault(KEY_REUSED.into()));
        let outcome = match finding {
            Finding::Free => return Resolution::Refused(Outcome::Refused(Refusal::Stale)),
            Finding::Full => return Resolution::Refused(Outcome::Fault(KEYS_FULL.into())),
            Finding::Recorded => match self.journal.get(&keyed.name).expect("only a checkpoint drops it") {
                record if record.command == keyed.command => record.into_outcome(),
                _ => return reused(),
            },
            Finding::Attempt(of) => {
                let attempt = self.attempts.get_mut(&of).expect("only a checkpoint drops it");
                match attempt.until {
                    Some(until) if until <= now => return Resolution::Refused(freed(of)),
                    _ if attempt.command != keyed.command => return reused(),
                    None => return Resolution::Joined { displaced: attempt.join(keyed.about) },
                    Some(_) => attempt.outcome.clone(),
                }
            }
        };
        Resolution::Copy(outcome.unwrap_or(Outcome::Refused(Refusal::Stale)))
    }

    /// Moves the keys of ended commands into the journal, and drops those whose time is over. Called at each
    /// checkpoint, when all admitted slots up to `slot` have ended.
    pub fn seal(&mut self, slot: Slot, now: Timestamp) {
        self.journal.expire(now);
        for (about, kept_ms) in std::mem::take(&mut self.acknowledged) {
            self.attempts.entry(about).and_modify(|attempt| attempt.shorten(kept_ms.into()));
        }
        let mut by_span: BTreeMap<u32, Vec<Record>> = BTreeMap::new();
        for (about, attempt) in self.attempts.extract_if(.., |_, attempt| attempt.until.is_some()) {
            let Attempt { name, command, kept_ms, until, outcome, .. } = attempt;
            if self.holders.get(&name) != Some(&about) {
                continue;
            }
            self.holders.remove(&name);
            if let Some(until) = until.filter(|until| *until > now) {
                // Keys leave the journal in groups, so a key for days must not hold up those for minutes.
                let span = by_span.entry(kept_ms.ilog2()).or_default();
                span.push(Record { name, about, command, until, outcome });
            }
        }
        by_span.into_values().for_each(|records| self.journal.append(slot, records));
        self.count_attempts();
    }

    /// The last checkpoint from which the journal has a key, or 0.
    pub(crate) fn last_recorded(&self) -> Slot {
        self.journal.last_slot()
    }

    /// Drops a batch of the replies that the checkpoints `after` one and `through` another have recorded. The
    /// keys stay. Returns the checkpoint that it has reached.
    pub(crate) fn purge(&mut self, after: Slot, through: Slot) -> Slot {
        self.journal.purge(after, through)
    }

    fn count_attempts(&mut self) {
        (self.admitted, self.replies) = Default::default();
        for Attempt { name: (client, _), outcome, .. } in self.attempts.values() {
            self.admitted.add(*client, KEY_BYTES);
            self.replies.add(*client, outcome.as_ref().map_or(0, bytes_of));
        }
    }

    /// The sections for a checkpoint: the attempts, then the journal.
    pub fn sections(&self) -> Vec<Section> {
        let mut sections = sections::sections_of(&(&self.attempts, &self.holders, self.journal.segments()));
        sections.extend(self.journal.sections());
        sections
    }

    /// Decodes the keys at the start of `chunks`. Also returns the chunks after them.
    ///
    /// # Errors
    /// The chunks contain no keys. The text is for people.
    pub fn read(chunks: &[Chunk]) -> Result<(IdempotencyKeys, &[Chunk]), String> {
        let ((attempts, holders, segments), others) = sections::read_first(chunks)?;
        let (journal, others) = Journal::read(segments, others)?;
        let mut keys = IdempotencyKeys { attempts, holders, journal, ..IdempotencyKeys::default() };
        keys.count_attempts();
        Ok((keys, others))
    }
}

impl Attempt {
    /// A command that has not ended has no answer to acknowledge.
    fn shorten(&mut self, kept_ms: u64) {
        if let Some(Timestamp(until)) = &mut self.until {
            let saved_ms = self.kept_ms.saturating_sub(kept_ms.max(1));
            *until = until.saturating_sub(saved_ms);
            self.kept_ms -= saved_ms;
        }
    }

    /// Returns the repeat that gives way to this one.
    fn join(&mut self, repeat: CommandId) -> Option<CommandId> {
        if !self.joined.contains(&repeat) {
            self.joined.push_back(repeat);
        }
        if self.joined.len() > JOINED_MAX { self.joined.pop_front() } else { None }
    }
}
