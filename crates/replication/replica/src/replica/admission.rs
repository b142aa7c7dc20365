//! Admits decided slots, hands them to the host, and ends them.

use smr_consensus::batch::{EntryBody, SystemEntry};
use smr_consensus::verified::Rules;
use smr_consensus::{Batch, EngineEvent};
use smr_crypto::Digest;
use smr_exec::host::timers::TimerRules;
use smr_exec::{SlotRules, SlotWork};
use smr_wire::{ReplicaId, Slot};

use super::Replica;
use crate::interface::effect::Observation;
use crate::orders::Order;
use crate::parts::commands::ending::end_members;
use crate::parts::commands::envelopes::{end_envelopes, excuse_waits};
use crate::parts::commands::idempotency::{end_keys, lacks_room_for_keys};
use crate::parts::commands::{Commands, admit_request, is_last_with_room, set_time_back};
use crate::parts::confirming::Report;
use crate::parts::confirming::starting::supervises;
use crate::parts::finishing::has_commands;
use crate::parts::lookups::Lookups;
use crate::parts::replies::pushes::take_pushes;
use crate::parts::replies::reply_keys::announce_reply_key;
use crate::parts::slots::{Admitted, Executing};
use crate::parts::upkeep::idle_checkpoint::ends_pause;
use crate::replies::Block;
use crate::state::confirmation::Work;
use crate::state::system::Applied;

impl Replica {
    /// Admits decided slots in order. They wait while a snapshot is taken or a state is installed.
    pub(super) fn admit_decided(&mut self) {
        while !self.slots.is_draining()
            && !self.health.is_restoring()
            && !self.is_healing()
            && !self.health.lacks_state()
            && !self.cx.is_at_the_end()
            && !self.releases.is_barred(&self.slots, &self.cx)
            && let Some((slot, batch)) = self.slots.take_decided()
        {
            self.admit(slot, &batch);
            self.stop_stream_after(slot);
        }
    }

    pub(super) fn admit(&mut self, slot: Slot, batch: &Batch) {
        let was_switching = self.cx.system.staging.switches_after().is_some();
        let was_staged = self.cx.system.staging.staged.is_some();
        self.conclude_before(slot);
        let is_idle = ends_pause(batch, &self.cx);
        self.cx.system.begin_slot(slot, &batch.digest(), batch.time());
        let has_commands = has_commands(batch);
        let has_tasks = has_commands || was_staged || !self.cx.system.confirmation.is_idle();
        if has_commands {
            self.cx.system.programs.note_command(slot);
        }
        let (mut members, mut commands) = (Vec::new(), Commands::default());
        // Slots up to a barrier may be empty. So each acts as a fill marker: no scheduler round may wait for
        // more commands.
        let (mut fill, mut timers) = (self.cx.system.configurations.barrier().is_some(), false);
        fill |= self.cx.system.configurations.current().scheduling.fills_each_slot();
        let begins_release = self.cx.system.programs.last().is_some_and(|released| released.from == slot);
        let (mut reverses, mut migrates) = (None, false);
        let is_full = self.cx.system.confirmation.is_full();
        let (mut budget, mut changes) = (0_u16, Vec::new());
        let (is_reserved, mut is_ordered) =
            (self.cx.system.configurations.reserves(slot) || self.cx.is_void(slot), is_idle);
        for (index, entry) in batch.entries().iter().enumerate() {
            let index = u16::try_from(index).expect("a batch has at most BATCH_ENTRIES_MAX entries");
            match entry.body() {
                // Its client repeats it. Only a faulty primary orders a request in a reserved slot.
                EntryBody::Client(_) if is_reserved || is_full => {}
                EntryBody::Client(request) => {
                    admit_request(
                        slot,
                        index,
                        request,
                        &mut members,
                        &mut commands,
                        &mut self.fetching,
                        &mut self.cx,
                    );
                }
                EntryBody::System(system) => {
                    self.finishing.note_marker(slot, system, &self.cx);
                    let SystemEntry { author, payload, .. } = system;
                    // A system command may have opened this slot for waiting commands. It must not leave them
                    // waiting.
                    fill = true;
                    let config = &self.cx.config.consensus;
                    let rules =
                        Rules { group: &self.cx.local.group, config, verifier: &self.cx.local.verifier };
                    let applied = self.cx.system.apply(*author, payload, &self.cx.genesis, &rules);
                    match applied
                        .or_else(|| Order::read(payload)?.apply(&mut self.cx.system, &self.cx.genesis))
                    {
                        Some(Applied::TimerBudget(more)) => {
                            (timers, budget) = (!is_reserved, budget.saturating_add(more));
                        }
                        Some(Applied::TimerLag) => self.pace.note_lag(*author),
                        Some(Applied::TimerChange(change)) => changes.push(change),
                        Some(Applied::SetTime { earliest }) => {
                            set_time_back(batch.time().max(earliest), &mut commands, &mut self.cx);
                        }
                        Some(Applied::Checkpoint) => {
                            is_ordered = true;
                            if let Some(Order::Reversal(reversal)) = Order::read(payload) {
                                reverses = Some(reversal.migration.into());
                            }
                        }
                        Some(Applied::Confirmed(results)) => {
                            self.confirming.on_confirmed(results, &mut self.cx);
                        }
                        Some(Applied::Aborted) => self.on_aborted(),
                        Some(Applied::Released) => {
                            migrates |=
                                self.cx.confirms() || self.cx.system.confirmation.is_release_tentative;
                            self.on_applied(Applied::Released);
                        }
                        Some(Applied::Fill) | None => {}
                        Some(applied) => self.on_applied(applied),
                    }
                }
            }
        }
        if was_switching {
            self.cx.system.confirmation.hold_tasks();
        }
        // A third program is barred from these slots, so it must begin with a later checkpoint.
        if was_staged || self.cx.system.staging.staged.is_some() {
            self.note_tasks(slot);
        }
        self.releases.advance_staging(&mut self.cx);
        if was_switching {
            self.leave_cancelled_program();
        }
        if self.health.lacks_state() {
            return;
        }
        if has_tasks || begins_release || reverses.is_some() || self.cx.system.purging.is_blank() {
            self.cx.system.note_change();
        }
        let (time, seed) = (self.cx.system.time, self.cx.system.history);
        let Commands { commands, deadlines, readers, over_limit, lookups, .. } = commands;
        self.cx.system.commands += commands.len() as u64;
        is_ordered |= lacks_room_for_keys(&lookups, &self.cx);
        timers |= !changes.is_empty();
        let rules = SlotRules {
            stops: self.confirming.stops(slot),
            deadlines,
            readers,
            over_limit,
            is_replay: self.replaying.witness().commands(slot, &seed).is_some(),
            begins_release,
            reverses,
            timers: TimerRules {
                budget,
                is_state_full: self.cx.system.size.exceeds(&self.cx.config),
                changes,
            },
            supervision: Default::default(),
        };
        let work = SlotWork { slot, time, seed, commands, timers, fill, rules };
        let mut admitted = Admitted { work, members, stops: Vec::new() };
        if supervises(&self.cx) || admitted.work.rules.reverses.is_some() {
            self.supervise(&mut admitted, is_last_with_room(slot, &self.cx));
        }
        if migrates {
            self.cx.system.confirmation.push(Work::Release);
            self.note_tasks(slot.next());
        }
        if admitted.work.rules.reverses.is_some() {
            self.finishing.note_reversal(slot);
            is_ordered = true;
        }
        self.pace.on_timers_admitted(slot, &admitted.work.rules.timers, &view!(self), &mut self.cx);
        // A resting application ends the slot at once, and the archive then needs its batch.
        self.slots.add_admitted(slot, batch);
        self.begin_execution(admitted, batch.digest(), lookups);
        let is_last = self.cx.system.configurations.barrier().is_some_and(|barrier| barrier.requests == slot);
        let ends_configuration = self.cx.system.end_configuration(slot, &self.cx.genesis);
        self.slots.count_bytes(batch);
        let config = &self.cx.config;
        let is_due = slot.0.is_multiple_of(config.checkpoint_slots)
            || self.slots.bytes_since_checkpoint() >= config.checkpoint_bytes;
        // Members erase their earlier keys once this state is on disk.
        let is_reshared = self.cx.system.resharing.since == slot;
        let is_due = ends_configuration || is_last || is_due || is_ordered || is_reshared;
        // Like an open slot, a switch delays the checkpoint for as long as the log has room.
        let waits = self.cx.system.staging.switches_after().is_some()
            && !ends_configuration
            && !is_last_with_room(slot, &self.cx);
        if !waits && self.cx.system.confirmation.takes_checkpoint(is_due) {
            self.begin_checkpoint(slot);
        }
        self.continue_finishing();
    }

    pub(super) fn begin_execution(&mut self, admitted: Admitted, batch: Digest, lookups: Lookups) {
        let work = self.slots.add_executing(admitted, batch, lookups, &self.cx);
        self.execute(work);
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
            Applied::NextKey => self.orders.offer_orders(&view!(self), &mut self.cx),
            Applied::Released => self.cx.report(Observation::Released(self.cx.system.slot.next())),
            Applied::ReplyKey => self.replies.certify_reply_keys(&view!(self), &mut self.cx),
            Applied::EndpointsRenewed => self.replies.certify_endpoints(&view!(self), &mut self.cx),
            Applied::CeremonyFailed(reason) => {
                self.cx.report(Observation::Ceremony(reason));
            }
            Applied::CoresBroken(dealers) => {
                let broken: Vec<ReplicaId> = dealers.into_iter().map(ReplicaId).collect();
                self.replies.accuse(&broken);
                self.cx.report(Observation::CoresBroken(broken));
            }
            Applied::KeyGenerated { qualified, excluded } => {
                self.take_key();
                announce_reply_key(&view!(self), &mut self.cx);
                self.replies.report_key(qualified, excluded, &view!(self), &mut self.cx);
            }
        }
        self.speaker.speak(false, &view!(self), &mut self.cx);
    }

    /// Applies the final outcomes of `slot`, and closes its block of replies.
    pub(super) fn end_slot(&mut self, slot: Slot, Report { outcomes, mut late, results, words }: Report) {
        let Executing { batch, members, history, stops, time, agreed_time, lookups } =
            self.slots.take_ended(slot);
        self.replies.note_exposed(&late);
        let pushes = take_pushes(&mut late);
        let mut members =
            end_members(slot, members, (outcomes, late), &stops, &self.slots, &self.replies, &mut self.cx);
        excuse_waits(&mut members, &self.cx);
        end_keys(time, lookups.keys, &mut members, &mut self.replies, &mut self.cx);
        let questions = end_envelopes(time, lookups.envelopes, &mut members, &mut self.cx);
        self.cx.system.sessions.end_slot(slot);
        if !members.is_empty() {
            self.finishing.note_command(slot);
        }
        members.extend(pushes);
        let block = Block::close(members, questions);
        self.cx.system.end_slot(slot, &batch, &block.root());
        self.witness_slot(slot, &history, &results, &words);
        self.archive_slot(slot, agreed_time, history, &results);
        self.replies.close_block(slot, block, &view!(self), &mut self.cx);
        if !self.replaying.differs() && !self.cx.confirms() {
            self.comparing.note(slot, &results);
        }
        self.erase_shares();
        self.upkeep.watch_limit(&view!(self), &mut self.cx);
        self.cx.inbox.push_back(EngineEvent::Executed(slot));
    }
}
