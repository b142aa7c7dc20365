//! Executes a log of release 0.1.0. That release kept no copy of its executable, and took no checkpoint when
//! it stopped. So its last commands have to run once more, exactly as they were answered.
//!
//! It had no rights, deadlines, keys or confirmation. All due timers began at once, a session's id was the
//! place of its opening, and sessions gave way by the rule of `room`.

mod room;

use std::collections::VecDeque;
use std::time::Duration;

use smr_consensus::verified::Rules;
use smr_consensus::{Batch, EntryBody};
use smr_crypto::Verifier;
use smr_exec::declared::decode;
use smr_exec::host::release::driver::Driver;
use smr_exec::host::{CommandOutcome, HostCommand, HostEvent, LateOutcome, SlotResult, SlotRules, SlotWork};
use smr_replica::sessions::{Key, Opening, Verdict};
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Snapshot};
use smr_state::{Chunk, Section};
use smr_wire::client::{Call, CommandId, Outcome, Refusal, Request};
use smr_wire::{SessionId, Slot};

use self::room::Room;
use crate::tail::{TIMERS, is_of};

/// How long the application may execute without ending a slot.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The first bytes of the entries that changed the system state: two for key generation, a readmission, and
/// the renewal of endpoints.
const SYSTEM_COMMANDS: [u8; 4] = [0, 3, 4, 5];

/// The state after the last of `slots`. `start` is the converted state before the first, and its chunks are
/// empty if the application begins with its own.
///
/// # Errors
/// In words: the application cannot read the state, or does not end a slot.
pub fn execute(
    start: (SystemState, Vec<Chunk>),
    slots: &[(Slot, Batch)],
    genesis: &Genesis,
    driver: &mut Driver,
) -> Result<Snapshot, String> {
    let (system, chunks) = start;
    if !chunks.is_empty() {
        driver.host().restore(system.slot, chunks);
    }
    let (config, last) = (&genesis.config, slots.last().map(|(slot, _)| *slot));
    let mut log = Log { room: Room::of(&system.sessions), system, genesis, executing: VecDeque::new() };
    let (mut bytes, mut sections) = (0, None);
    for (slot, batch) in slots {
        // The release reserved no slots before a barrier.
        let is_barrier = log.system.configurations.barrier().is_some_and(|it| it.requests == *slot);
        driver.host().execute(log.admit(*slot, batch)).map_err(|why| why.to_string())?;
        log.system.end_configuration(*slot, genesis);
        bytes += batch.bytes() as u64;
        // A checkpoint ends the scheduler's round, so it decides the order of later commands.
        let is_due = slot.0.is_multiple_of(config.checkpoint_slots) || bytes >= config.checkpoint_bytes;
        if is_due || is_barrier || Some(*slot) == last {
            driver.host().checkpoint(*slot, config.checkpoints).map_err(|why| why.to_string())?;
            (bytes, sections) = (0, Some(log.await_checkpoint(driver)?));
        }
    }
    Ok(Snapshot::new(&log.system, sections.ok_or("the log has no slot")?))
}

struct Log<'a> {
    system: SystemState,
    room: Room,
    genesis: &'a Genesis,
    /// The admitted slots that have not ended, each with the commands that have taken a number.
    executing: VecDeque<(Slot, Vec<Admitted>)>,
}

#[derive(Clone, Copy)]
struct Admitted {
    key: Key,
    /// Among the commands that run. `None` for one that is too large.
    position: Option<u32>,
}

impl Log<'_> {
    fn admit(&mut self, slot: Slot, batch: &Batch) -> SlotWork {
        self.system.begin_slot(slot, &batch.digest(), batch.time());
        self.executing.push_back((slot, Vec::new()));
        let (time, seed) = (self.system.time, self.system.history);
        let (fill, rules) = (self.system.configurations.barrier().is_some(), SlotRules::default());
        let mut work = SlotWork { slot, time, seed, commands: Vec::new(), timers: false, fill, rules };
        for (index, entry) in (0..).zip(batch.entries()) {
            work.timers |= is_of(entry.body(), &[TIMERS]);
            work.fill |= matches!(entry.body(), EntryBody::System(_));
            match entry.body() {
                EntryBody::Client(request) if self.system.key.is_some() => {
                    self.admit_request(index, request, &mut work.commands);
                }
                EntryBody::System(system) if is_of(entry.body(), &SYSTEM_COMMANDS) => {
                    let group = &self.system.configurations.current().group(self.genesis.service());
                    let (config, verifier) = (&self.genesis.config.consensus, &Verifier::new(0));
                    let rules = Rules { group, config, verifier };
                    self.system.apply(system.author, &system.payload, self.genesis, &rules);
                }
                _ => {}
            }
        }
        work
    }

    fn admit_request(&mut self, index: u16, request: &Request, commands: &mut Vec<HostCommand>) {
        let (client, place, config) = (request.client, self.system.place(), &self.genesis.config);
        let (sessions, (_, admitted)) =
            (&mut self.system.sessions, self.executing.back_mut().expect("its slot has begun"));
        match &request.call {
            Call::Open { nonce, window } => {
                let fresh = SessionId::opened(place.slot, index);
                self.room.open(
                    sessions,
                    client,
                    Opening { nonce: *nonce, window: *window, fresh },
                    place,
                    config,
                );
            }
            Call::Commands { session, commands: asked, .. } => {
                for command in asked {
                    if sessions.admit(client, *session, command.number, place, config) != Verdict::Run {
                        continue;
                    }
                    self.room.note_command(*session, place.now, config);
                    let position = (command.bytes.len() <= config.command_bytes_max as usize).then(|| {
                        commands.push(HostCommand { caller: client, command: command.bytes.clone() });
                        u32::try_from(commands.len() - 1).expect("a batch has fewer commands")
                    });
                    let key = (client, CommandId { session: *session, number: command.number });
                    admitted.push(Admitted { key, position });
                }
            }
            // The release could not read these calls.
            Call::Close { .. } | Call::TimedCommands { .. } => {}
        }
    }

    fn await_checkpoint(&mut self, driver: &mut Driver) -> Result<Vec<Section>, String> {
        loop {
            let next = self.executing.front().map_or(self.system.slot, |(slot, _)| *slot);
            let late = || format!("the application does not finish slot {next} within {TIMEOUT:?}");
            match driver.wait(TIMEOUT, |_| Some(late()))? {
                HostEvent::Executed(SlotResult { outcomes, late, .. }) => self.end_slot(&outcomes, late),
                HostEvent::Restored { result, .. } => result.map_err(|why| why.to_string())?,
                HostEvent::CheckpointFailed { why, .. } => return Err(why.to_string()),
                HostEvent::Checkpointed { state, .. } => {
                    return state.sections().map_err(|why| why.to_string());
                }
            }
        }
    }

    /// Stores the outcomes in the sessions, for clients that ask again.
    fn end_slot(&mut self, outcomes: &[Option<CommandOutcome>], late: Vec<LateOutcome>) {
        for LateOutcome { slot, position, outcome } in late {
            if let Some(key) = self.woken(slot, position) {
                self.store(key, &outcome_of(&outcome));
            }
        }
        let (slot, admitted) = self.executing.pop_front().expect("the host ends the slots that it was given");
        for Admitted { key, position } in admitted {
            match position.map(|position| (position, &outcomes[position as usize])) {
                None => self.store(key, &Outcome::Refused(Refusal::TooLarge)),
                Some((_, Some(outcome))) => self.store(key, &outcome_of(outcome)),
                Some((position, None)) => self.system.parked.park(slot, position, key),
            }
        }
        self.system.sessions.end_slot(slot);
    }

    /// A command may be woken before its own slot ends.
    fn woken(&mut self, slot: Slot, position: u32) -> Option<Key> {
        self.system.parked.take(slot, position).or_else(|| {
            let (_, admitted) = self.executing.iter().find(|(other, _)| *other == slot)?;
            let key = admitted.iter().find(|it| it.position == Some(position))?.key;
            self.system.parked.ends_early(slot, position);
            Some(key)
        })
    }

    fn store(&mut self, (_, command): Key, outcome: &Outcome) {
        self.system.sessions.ended(command.session, command.number, outcome, &self.genesis.config);
    }
}

fn outcome_of(outcome: &CommandOutcome) -> Outcome {
    match outcome {
        CommandOutcome::Answer(bytes) => decode(bytes.clone()).map_or_else(Outcome::Fault, Outcome::Answer),
        CommandOutcome::Fault(fault) => Outcome::Fault(fault.to_string()),
    }
}
