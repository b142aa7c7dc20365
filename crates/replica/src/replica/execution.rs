//! Admits decided slots, and handles their execution.

use std::collections::BTreeSet;

use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::verified::Rules;
use smr_consensus::{Batch, EngineEvent};
use smr_crypto::Digest;
use smr_exec::declared::decode;
use smr_exec::host::timers::TimerRules;
use smr_exec::reply_room::ReplyRoom;
use smr_exec::{CommandFault, CommandOutcome, Deadlines, HostCommand, LateOutcome, SlotRules, SlotWork};
use smr_wire::client::{CommandId, EXPIRED, NO_RIGHTS, READS_ONLY, STATE_FULL, TRY_LATER, TimedCommand};
use smr_wire::web::Sealed;
use smr_wire::{Call, ClientId, Outcome, Refusal, ReplicaId, Request, Slot, Timestamp};

use super::confirming::{Admitted, Report};
use super::idempotency::Lookups;
use super::program_end::has_commands;
use super::pushes::take_pushes;
use super::{Executing, Replica};
use crate::interface::effect::Observation;
use crate::orders::Order;
use crate::replies::{Block, Member, MemberState};
use crate::state::confirmation::{Stop, Work};
use crate::state::rights::Right;
use crate::state::sessions::Key;
use crate::state::sessions::{Opening, Verdict, bytes_of, fresh_id};
use crate::state::system::Applied;

const RELAY_SESSIONS_MAX: u32 = 128;

impl Replica {
    /// Admits decided slots in order. They wait while a snapshot is taken or a state is installed.
    pub(super) fn admit_decided(&mut self) {
        while self.draining.is_none()
            && self.restoring.is_none()
            && self.healing.is_none()
            && !self.lacks_state()
            && !self.is_at_the_end()
            && !self.is_barred()
            && let Some((slot, batch)) = self.decided.pop_front()
        {
            self.admit(slot, &batch);
            self.stop_stream_after(slot);
        }
    }

    pub(super) fn admit(&mut self, slot: Slot, batch: &Batch) {
        let was_switching = self.system.staging.switches_after().is_some();
        let was_staged = self.system.staging.staged.is_some();
        self.conclude_before(slot);
        let is_idle = self.ends_pause(batch);
        self.system.begin_slot(slot, &batch.digest(), batch.time());
        let has_commands = has_commands(batch);
        let has_tasks = has_commands || was_staged || !self.system.confirmation.is_idle();
        if has_commands {
            self.system.programs.note_command(slot);
        }
        let (mut members, mut commands) = (Vec::new(), Commands::default());
        // Slots up to a barrier may be empty. So each acts as a fill marker: no scheduler round may wait for
        // more commands.
        let (mut fill, mut timers) = (self.system.configurations.barrier().is_some(), false);
        fill |= self.system.configurations.current().scheduling.fills_each_slot();
        let begins_release = self.system.programs.last().is_some_and(|released| released.from == slot);
        let (mut reverses, mut migrates) = (None, false);
        let is_full = self.system.confirmation.is_full();
        let (mut budget, mut changes) = (0_u16, Vec::new());
        let (is_reserved, mut is_ordered) =
            (self.system.configurations.reserves(slot) || self.is_void(slot), is_idle);
        for (index, entry) in batch.entries().iter().enumerate() {
            let index = u16::try_from(index).expect("a batch has at most BATCH_ENTRIES_MAX entries");
            match entry.body() {
                // Its client repeats it. Only a faulty primary orders a request in a reserved slot.
                EntryBody::Client(_) if is_reserved || is_full => {}
                EntryBody::Client(request) => {
                    self.admit_request(slot, index, request, &mut members, &mut commands);
                }
                EntryBody::System(system) => {
                    self.note_marker(slot, system);
                    let SystemEntry { author, payload, .. } = system;
                    // A system command may have opened this slot for waiting commands. It must not leave them
                    // waiting.
                    fill = true;
                    let config = &self.config.consensus;
                    let rules = Rules { group: &self.local.group, config, verifier: &self.local.verifier };
                    let applied = self.system.apply(*author, payload, &self.genesis, &rules);
                    match applied.or_else(|| Order::read(payload)?.apply(&mut self.system, &self.genesis)) {
                        Some(Applied::TimerBudget(more)) => {
                            (timers, budget) = (!is_reserved, budget.saturating_add(more));
                        }
                        Some(Applied::TimerLag) => self.pace.note_lag(*author),
                        Some(Applied::TimerChange(change)) => changes.push(change),
                        Some(Applied::SetTime { earliest }) => {
                            self.set_time_back(batch.time().max(earliest), &mut commands);
                        }
                        Some(Applied::Checkpoint) => {
                            is_ordered = true;
                            if let Some(Order::Reversal(reversal)) = Order::read(payload) {
                                reverses = Some(reversal.migration.into());
                            }
                        }
                        Some(Applied::Confirmed(results)) => self.on_confirmed(results),
                        Some(Applied::Aborted) => self.on_aborted(),
                        Some(Applied::Released) => {
                            migrates |= self.confirms() || self.system.confirmation.is_release_tentative;
                            self.on_applied(Applied::Released);
                        }
                        Some(Applied::Fill) | None => {}
                        Some(applied) => self.on_applied(applied),
                    }
                }
            }
        }
        if was_switching {
            self.system.confirmation.hold_tasks();
        }
        // A third program is barred from these slots, so it must begin with a later checkpoint.
        if was_staged || self.system.staging.staged.is_some() {
            self.note_tasks(slot);
        }
        self.advance_staging();
        if was_switching {
            self.leave_cancelled_program();
        }
        if self.lacks_state() {
            return;
        }
        if has_tasks || begins_release || reverses.is_some() || self.system.purging.is_blank() {
            self.system.note_change();
        }
        let (time, seed) = (self.system.time, self.system.history);
        let Commands { commands, deadlines, readers, over_limit, lookups, .. } = commands;
        self.system.commands += commands.len() as u64;
        is_ordered |= self.lacks_room_for_keys(&lookups);
        timers |= !changes.is_empty();
        let rules = SlotRules {
            stops: self.confirming.stops(slot),
            deadlines,
            readers,
            over_limit,
            is_replay: self.replaying.witness.commands(slot, &seed).is_some(),
            begins_release,
            reverses,
            timers: TimerRules { budget, is_state_full: self.system.size.exceeds(&self.config), changes },
            supervision: Default::default(),
        };
        let work = SlotWork { slot, time, seed, commands, timers, fill, rules };
        let mut admitted = Admitted { work, members, stops: Vec::new() };
        if self.supervises() || admitted.work.rules.reverses.is_some() {
            self.supervise(&mut admitted, self.is_last_with_room(slot));
        }
        if migrates {
            self.system.confirmation.push(Work::Release);
            self.note_tasks(slot.next());
        }
        if admitted.work.rules.reverses.is_some() {
            (self.finishing.reversal, is_ordered) = (slot, true);
        }
        self.on_timers_admitted(slot, &admitted.work.rules.timers);
        // A resting application ends the slot at once, and the archive then needs its batch.
        self.admitted.push_back((slot, batch.clone()));
        self.begin_execution(admitted, batch.digest(), lookups);
        let is_last = self.system.configurations.barrier().is_some_and(|barrier| barrier.requests == slot);
        let ends_configuration = self.system.end_configuration(slot, &self.genesis);
        self.since_checkpoint += batch.bytes() as u64;
        let config = &self.config;
        let is_due = slot.0.is_multiple_of(config.checkpoint_slots)
            || self.since_checkpoint >= config.checkpoint_bytes;
        // Members erase their earlier keys once this state is on disk.
        let is_reshared = self.system.resharing.since == slot;
        let is_due = ends_configuration || is_last || is_due || is_ordered || is_reshared;
        // Like an open slot, a switch delays the checkpoint for as long as the log has room.
        let waits = self.system.staging.switches_after().is_some()
            && !ends_configuration
            && !self.is_last_with_room(slot);
        if !waits && self.system.confirmation.takes_checkpoint(is_due) {
            self.begin_checkpoint(slot);
        }
        self.continue_finishing();
    }

    /// `commands` precede the order in its batch.
    fn set_time_back(&mut self, to: Timestamp, commands: &mut Commands) {
        if self.system.set_time_back(to) {
            commands.deadlines.values_mut().for_each(|deadline| *deadline = to);
        }
    }

    /// Whether no slot can follow `slot` without a checkpoint.
    fn is_last_with_room(&self, slot: Slot) -> bool {
        self.system.configurations.barrier().is_some_and(|barrier| barrier.slot == slot)
            || slot.since(self.system.size.slot()) >= self.config.consensus.log_slots_max
    }

    pub(super) fn begin_execution(&mut self, admitted: Admitted, batch: Digest, lookups: Lookups) {
        let Admitted { work, members, stops } = admitted;
        let (history, time, agreed_time) = (work.seed, self.system.steady_time(), work.time);
        self.executing
            .insert(work.slot, Executing { batch, members, history, stops, time, agreed_time, lookups });
        self.execute(work);
    }

    /// Checks each command of a request. These checks are the decisive ones, since a faulty primary can put
    /// any request into the log. They have the same result on all replicas.
    fn admit_request(
        &mut self,
        slot: Slot,
        index: u16,
        request: &Request,
        members: &mut Vec<Member>,
        commands: &mut Commands,
    ) {
        // Without a service key, no reply could be certified.
        if self.system.key.is_none() {
            return;
        }
        let client = request.client;
        match &request.call {
            Call::Open { nonce, .. } if self.system.rights.of(client).is_none() => {
                let state = MemberState::Ended(Outcome::Fault(NO_RIGHTS.into()));
                members.push(Member { client, about: CommandId::opening(*nonce), state, ran: None });
            }
            Call::Open { nonce, window } => {
                let fresh = fresh_id(slot, &self.system.history, index);
                let opening = Opening { nonce: *nonce, window: *window, fresh };
                let place = self.system.place();
                let mut config = self.config.clone();
                if self.is_relay(client) {
                    // All public gateways share one key.
                    config.client_sessions_max =
                        config.client_sessions_max.max(RELAY_SESSIONS_MAX.min(config.sessions_max / 2));
                }
                let opened = self.system.sessions.open(client, opening, place, &config);
                let state = MemberState::Ended(opened.map_or_else(Outcome::Refused, Outcome::Opened));
                members.push(Member { client, about: CommandId::opening(*nonce), state, ran: None });
            }
            Call::Commands { session, commands: asked, .. } => {
                for command in asked {
                    let about = CommandId { session: *session, number: command.number };
                    let state = self.judge_any((client, about), &command.bytes, None, commands);
                    members.extend(state.map(|state| Member { client, about, state, ran: None }));
                }
            }
            Call::TimedCommands { session, commands: asked, .. } => {
                for timed @ TimedCommand { command, deadline_ms } in asked {
                    let about = CommandId { session: *session, number: command.number };
                    // A public gateway has no keys of its own, so such a command of it expires.
                    if let Some(keyed) = timed.keyed().filter(|_| !self.is_relay(client)) {
                        let state = self.judge_keyed(client, about, keyed, commands);
                        members.extend(state.map(|state| Member { client, about, state, ran: None }));
                        continue;
                    }
                    let deadline = self.system.sessions.deadline(*session, *deadline_ms);
                    let state = self.judge_any((client, about), &command.bytes, Some(deadline), commands);
                    members.extend(state.map(|state| Member { client, about, state, ran: None }));
                }
            }
            Call::Close { session } => self.system.sessions.close(client, *session, slot),
        }
    }

    fn judge_any(
        &mut self,
        key: Key,
        bytes: &[u8],
        deadline: Option<Timestamp>,
        commands: &mut Commands,
    ) -> Option<MemberState> {
        match Sealed::of(bytes) {
            Some(sealed) => self.judge_envelope(key, &sealed, deadline, commands),
            None => Some(self.judge(key.0, key.1, bytes, deadline, commands)),
        }
    }

    pub(super) fn take_number(
        &mut self,
        client: ClientId,
        CommandId { session, number }: CommandId,
    ) -> Verdict {
        let (place, sessions) = (self.system.place(), &mut self.system.sessions);
        match self.system.rights.of(client) {
            Some(_) => sessions.admit(client, session, number, place, &self.config),
            None => sessions.admit_unlisted(client, session, number),
        }
    }

    pub(super) fn judge(
        &mut self,
        client: ClientId,
        about: CommandId,
        bytes: &[u8],
        deadline: Option<Timestamp>,
        commands: &mut Commands,
    ) -> MemberState {
        let (place, right) = (self.system.place(), self.system.rights.of(client));
        match self.take_number(client, about) {
            Verdict::Refused(refusal) => MemberState::Ended(Outcome::Refused(refusal)),
            Verdict::Repeat => MemberState::Repeat,
            Verdict::Run if right.is_none() => MemberState::Unlisted,
            Verdict::Run if bytes.len() > self.config.command_bytes_max as usize => MemberState::TooLarge,
            Verdict::Run if deadline.is_some_and(|deadline| deadline <= place.now) => MemberState::Expired,
            Verdict::Run => self.run(self.host_command(client, None, bytes), deadline, right, commands),
        }
    }

    pub(super) fn run(
        &self,
        command: HostCommand,
        deadline: Option<Timestamp>,
        right: Option<Right>,
        commands: &mut Commands,
    ) -> MemberState {
        let position = commands.push(command, deadline, right);
        if right == Some(Right::All) && self.system.size.exceeds(&self.config) {
            commands.over_limit.insert(u32::try_from(position).expect("a batch has fewer commands"));
            return MemberState::RunningOverLimit(position);
        }
        MemberState::Running(position)
    }

    /// Reacts to an ordered system command.
    fn on_applied(&mut self, applied: Applied) {
        match applied {
            Applied::CeremonyProgressed
            | Applied::Fill
            | Applied::TimerBudget(_)
            | Applied::TimerLag
            | Applied::TimerChange(_)
            | Applied::SetTime { .. }
            | Applied::Rights
            | Applied::Confirmed(_)
            | Applied::Aborted
            | Applied::Checkpoint => {}
            Applied::Configures => {
                self.show_barrier();
                self.advance_keys();
            }
            Applied::NextKey => self.offer_orders(),
            Applied::Released => self.report(Observation::Released(self.system.slot.next())),
            Applied::ReplyKey => self.certify_reply_keys(),
            Applied::EndpointsRenewed => self.certify_endpoints(),
            Applied::CeremonyFailed(reason) => {
                self.report(Observation::Ceremony(reason));
            }
            Applied::CoresBroken(dealers) => {
                let broken: Vec<ReplicaId> = dealers.into_iter().map(ReplicaId).collect();
                self.accused.extend(&broken);
                self.report(Observation::CoresBroken(broken));
            }
            Applied::KeyGenerated { qualified, excluded } => {
                self.take_key();
                self.announce_reply_key();
                self.report_key(qualified, excluded);
            }
        }
        self.speak(false);
    }

    /// Applies the final outcomes of `slot`, and closes its block of replies.
    pub(super) fn end_slot(&mut self, slot: Slot, Report { outcomes, mut late, results, words }: Report) {
        let Executing { batch, members, history, stops, time, agreed_time, lookups } =
            self.executing.remove(&slot).expect("a slot ends once");
        assert!(slot == self.executed.next(), "slot {slot} executed after {}", self.executed);
        self.executed = slot;
        self.subscribers.note_exposed(&late);
        let pushes = take_pushes(&mut late);
        let mut members = self.end_members(slot, members, outcomes, late, &stops);
        self.excuse_waits(&mut members);
        self.end_keys(time, lookups.keys, &mut members);
        let questions = self.end_envelopes(time, lookups.envelopes, &mut members);
        self.system.sessions.end_slot(slot);
        if !members.is_empty() {
            self.finishing.note_command(slot);
        }
        members.extend(pushes);
        let block = Block::close(members, questions);
        self.system.end_slot(slot, &batch, &block.root());
        self.witness_slot(slot, &history, &results, &words);
        self.archive_slot(slot, agreed_time, history, &results);
        self.close_block(slot, block);
        if !self.replaying.differs() && !self.confirms() {
            self.comparing.note(slot, &results);
        }
        self.erase_shares();
        self.watch_limit();
        self.inbox.push_back(EngineEvent::Executed(slot));
    }

    /// The replies of a slot's block: of its own commands, except those that wait on a condition, and of
    /// earlier commands that were woken in it.
    fn end_members(
        &mut self,
        slot: Slot,
        members: Vec<Member>,
        outcomes: Vec<Option<CommandOutcome>>,
        late: Vec<LateOutcome>,
        stops: &[Stop],
    ) -> Vec<Member> {
        let waits: Vec<bool> = outcomes.iter().map(Option::is_none).collect();
        let mut own = outcomes.into_iter().flatten().map(outcome_of);
        let mut woken = Vec::new();
        for late in late {
            let (client, about) = self.key_of(slot, &members, &late);
            let stop =
                stops.iter().find(|it| (it.place.slot, it.place.position) == (late.slot, late.position));
            let outcome = match (stop, late.outcome) {
                // A faulty replica may have named a place that the host does not know.
                (Some(stop), CommandOutcome::Fault(CommandFault::Endless)) => {
                    Outcome::Fault(stop.why.clone())
                }
                // It was allowed when it began to wait.
                (_, CommandOutcome::Fault(CommandFault::ReadsOnly)) => {
                    Outcome::Fault(format!("{TRY_LATER}its verb was paused while it waited"))
                }
                (_, outcome) => outcome_of(outcome),
            };
            self.system.sessions.ended(about.session, about.number, &outcome, &self.config);
            let ran = Some((late.slot, late.position));
            woken.push(Member { client, about, state: MemberState::Ended(outcome), ran });
        }
        let mut repeats = ReplyRoom::new(self.config.slot_reply_bytes_max.into());
        let mut kept: Vec<Member> = Vec::with_capacity(members.len() + woken.len());
        for Member { client, about, state, .. } in members {
            let CommandId { session, number } = about;
            let mut ran = None;
            if state.position().is_some() || matches!(state, MemberState::Stopped(_)) {
                self.system.parked.start(&(client, about));
            }
            let outcome = match state {
                MemberState::Ended(_) => {
                    kept.push(Member { client, about, state, ran });
                    continue;
                }
                MemberState::Running(command) | MemberState::RunningOverLimit(command) if waits[command] => {
                    let position = u32::try_from(command).expect("a batch has fewer commands");
                    self.system.parked.park(slot, position, (client, about));
                    self.report_parked((client, about));
                    continue;
                }
                MemberState::Running(command) | MemberState::RunningOverLimit(command) => {
                    ran = Some((slot, u32::try_from(command).expect("a batch has fewer commands")));
                    match (own.next().expect("each command is one member's, in their order"), state) {
                        // The host has one fault for all commands that it does not allow.
                        (Outcome::Fault(why), MemberState::RunningOverLimit(_)) if why == READS_ONLY => {
                            Outcome::Fault(STATE_FULL.into())
                        }
                        (outcome, _) => outcome,
                    }
                }
                MemberState::Carried => {
                    self.system.parked.carry((client, about));
                    continue;
                }
                // It has begun an attempt of its idempotency key, like a command that has run.
                MemberState::Stopped(why) => {
                    ran = Some((slot, u32::MAX));
                    Outcome::Fault(why)
                }
                MemberState::TooLarge => Outcome::Refused(Refusal::TooLarge),
                MemberState::Expired => Outcome::Fault(EXPIRED.into()),
                MemberState::Unlisted => Outcome::Fault(NO_RIGHTS.into()),
                // The command still waits. Its client will get the reply when it is woken.
                MemberState::Repeat if self.system.parked.contains(&(client, about)) => continue,
                MemberState::Repeat => {
                    let outcome = self.system.sessions.outcome(session, number);
                    let crowded_out = repeats.take_in(kept.len(), bytes_of(&outcome));
                    kept.push(Member { client, about, state: MemberState::Ended(outcome), ran });
                    for index in crowded_out {
                        kept[index].state = MemberState::Ended(Outcome::Refused(Refusal::Stale));
                    }
                    continue;
                }
            };
            self.system.sessions.ended(session, number, &outcome, &self.config);
            kept.push(Member { client, about, state: MemberState::Ended(outcome), ran });
        }
        kept.append(&mut woken);
        kept
    }

    /// The command that was woken in `slot`, given the slot's `members`. It may belong to the same slot, or
    /// even to a later one that is still being executed.
    fn key_of(&mut self, slot: Slot, members: &[Member], late: &LateOutcome) -> Key {
        if let Some(key) = self.system.parked.take(late.slot, late.position) {
            return key;
        }
        self.system.parked.ends_early(late.slot, late.position);
        let later = self.executing.get(&late.slot).map(|executing| executing.members.as_slice());
        let of_slot = if late.slot == slot { members } else { later.unwrap_or_default() };
        let command = late.position as usize;
        let states = [MemberState::Running(command), MemberState::RunningOverLimit(command)];
        let found = of_slot.iter().find(|member| states.contains(&member.state));
        let Member { client, about, .. } = found.expect("the host executes what it was given");
        (*client, *about)
    }

    fn close_block(&mut self, slot: Slot, block: Block) {
        let lost = self.blocks.add(slot, block);
        self.forget(&lost);
        self.shares.prune(self.blocks.oldest());
        self.expect_pushes(slot);
        self.certify(slot);
        self.report_settled();
    }
}

/// The commands of a slot that run, with the deadlines of some, and those whose clients may only read.
#[derive(Default)]
pub(super) struct Commands {
    commands: Vec<HostCommand>,
    deadlines: Deadlines,
    readers: BTreeSet<u32>,
    over_limit: BTreeSet<u32>,
    pub(super) lookups: Lookups,
    pub(super) sign_ins: usize,
}

impl Commands {
    /// Adds a command, and returns its position.
    fn push(&mut self, command: HostCommand, deadline: Option<Timestamp>, right: Option<Right>) -> usize {
        let position = self.commands.len();
        let key = u32::try_from(position).expect("a batch has fewer commands");
        self.deadlines.extend(deadline.map(|deadline| (key, deadline)));
        self.readers.extend((right != Some(Right::All)).then_some(key));
        self.commands.push(command);
        position
    }
}

pub(super) fn outcome_of(outcome: CommandOutcome) -> Outcome {
    match outcome {
        CommandOutcome::Answer(bytes) => decode(bytes).map_or_else(Outcome::Fault, Outcome::Answer),
        CommandOutcome::Fault(fault) => Outcome::Fault(fault_text(fault)),
    }
}

/// The text that the client of a command gets for `fault`. It is part of the replicated result.
fn fault_text(fault: CommandFault) -> String {
    match fault {
        CommandFault::ReadsDiffering => format!(
            "{fault}. Take time and random values from ctx, or use uuid4 or randomUUID with deterministic = true; \
             cryptographic sources always differ"
        ),
        _ => fault.to_string(),
    }
}

#[cfg(test)]
mod tests;
