//! What a replica shows to the runtime, and what is true of it between any two steps.

use std::sync::Arc;

use smr_consensus::{Engine, Group, Protocol};
use smr_crypto::threshold::GroupKey;
use smr_crypto::{Digest, IdentityKey};
use smr_exec::AnyHost;
use smr_genesis::parameters::config::Config;
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::{EndpointCertificate, Epoch, Slot, Timestamp};

use super::Replica;
use crate::interface::effect::{Effect, Event};
use crate::interface::ended::EndedSlot;
use crate::interface::status::{Halt, Phase, Status};
use crate::interface::vitals::{MistakeVitals, StagingVitals, Vitals};
use crate::parts::orders::share_erasure::old_shares;
use crate::parts::slots::SlotStage;
use crate::state::system::SystemState;

impl Replica {
    pub fn status(&self) -> Status {
        let ordering = self.engine().status();
        // No replica gets past an open slot, and `up` releases a correction only to replicas that are ready.
        let reached = if self.confirming.awaits_others() { self.cx.system.slot } else { self.executed() };
        let behind = self.transfer.is_wanted() || ordering.highest.since(reached) > 2 * self.cx.window();
        // A replica that resumes gets the key from the log, and waits for an endpoint certificate again.
        let finds_key = self.storage.has_resumed()
            && (self.keys.present().is_some() || self.executed() < ordering.decided);
        let phase = if self.health.is_halted() {
            Phase::Halted
        } else if self.is_healing() || self.replaying.differs() || self.confirming.is_outvoted() {
            Phase::Healing
        } else if behind || self.replaying.is_under_way() {
            Phase::CatchingUp
        } else if !self.cx.local.votes {
            Phase::Rejoining
        } else if !ordering.installed {
            Phase::ChangingView
        } else if self.endpoint_certificate().is_none() {
            if finds_key { Phase::CatchingUp } else { Phase::GeneratingKey }
        } else {
            Phase::Ready
        };
        Status {
            phase,
            agreed: self.cx.system.configurations.current().agreed.settings.clone(),
            scheduling: self.cx.system.configurations.current().scheduling.clone(),
            next_agreed: self.cx.system.configurations.last().agreed.clone(),
            rights: self.cx.system.rights.clone(),
            web: self.cx.system.web.status(self.cx.clock, &self.cx.local.group),
            programs: self.cx.system.programs.clone(),
            unreleased: self.releases.is_unreleased(&self.cx),
            program: self.releases.running_program().program,
            epoch: self.cx.system.epoch(),
            voters: self.cx.local.group.clone(),
            // The state may have reached the next configuration already.
            protocol: self.engine().name(),
            votes: self.cx.local.votes,
            sealed: ordering.sealed.map(|sealed| sealed.slot),
            not_restarted: self.restarting.refusal(),
            not_reconfigured: self.orders.not_reconfigured(&self.cx),
            reshares: self.cx.system.resharing.pending.is_some(),
            finished: self.finished().filter(|_| self.releases.should_finish(&self.finishing, &self.cx)),
            view: ordering.view,
            primary: ordering.primary,
            decided: ordering.decided,
            executed: self.executed(),
            stable: self.checkpoints.stable(),
            digest: self.cx.system.results,
            waiting: ordering.waiting,
            sessions: self.cx.system.sessions.len(),
            state_bytes: self.cx.system.size.bytes(),
            state_room: self.cx.system.size.room(),
            admitted_commands: self.cx.system.commands,
            share: self.keys.present().is_some_and(|held| held.share.is_some()),
            old_shares: old_shares(&self.cx),
            accused: self.replies.accused().clone(),
            ceremony: self.cx.system.last_ceremony().progress(),
            healing: self.health.flaw(),
            heals: self.health.heals(),
            replay_differs: self.replaying.difference().or(self.confirming.difference()).cloned(),
            fetched: self.transfer.progress(),
            halted: self.halted().cloned(),
            program_faults: self.cx.system.confirmation.faults().cloned().collect(),
            tuned: self.ordering.tuned(&self.cx),
        }
    }

    pub fn is_primary(&self) -> bool {
        self.ordering.is_primary(&self.cx)
    }

    /// Whether this replica is the primary, and others can take over. They end as well if the service
    /// finishes.
    pub fn may_resign(&self) -> bool {
        self.is_primary() && !self.finishing.is_asked()
    }

    /// Whether this replica waits for the beginning of another view.
    pub fn awaits_view(&self) -> bool {
        self.engine().status().awaits_view
    }

    /// The key of the service, with the epoch of its shares.
    pub fn group_key(&self) -> Option<(Epoch, &GroupKey)> {
        self.keys.present().map(|held| (self.cx.system.epoch(), &*held.key))
    }

    /// The contacts, signed by the service.
    pub fn endpoint_certificate(&self) -> Option<&EndpointCertificate> {
        self.replies.endpoint_certificate()
    }

    /// The voters of the current configuration.
    pub fn group(&self) -> &Arc<Group> {
        &self.cx.local.group
    }

    pub fn votes(&self) -> bool {
        self.cx.local.votes
    }

    /// As in [`Replica::status`], which may verify signatures.
    pub fn executed(&self) -> Slot {
        self.slots.executed()
    }

    pub fn is_healing(&self) -> bool {
        self.health.is_healing()
    }

    pub fn halted(&self) -> Option<&Halt> {
        self.health.halted()
    }

    /// The replicated state besides that of the application, for checks.
    pub fn system(&self) -> &SystemState {
        &self.cx.system
    }

    pub fn engine(&self) -> &Engine {
        self.ordering.engine()
    }

    /// Switches [`Effect::Archive`] on or off. Nothing else depends on it.
    pub fn set_archived(&mut self, is_archived: bool) {
        self.slots.set_archived(is_archived);
    }

    pub fn last_ended(&self) -> Slot {
        self.executed()
    }

    pub(super) fn archive_slot(&mut self, slot: Slot, time: Timestamp, history: Digest, results: &[u64]) {
        // The slot of a restart certificate has no batch. It leaves a gap, which the next base closes.
        if let Some(batch) = self.slots.batch_to_archive(slot) {
            // No client receives the results of a silent replica.
            let is_answered = !self.health.is_silent() && !self.replaying.differs();
            let results = if is_answered { results.to_vec() } else { Vec::new() };
            self.cx.effects.push(Effect::Archive(Box::new(EndedSlot {
                slot,
                time,
                history,
                batch,
                results,
            })));
        }
    }

    /// The figures on checkpoints and the agreed time. The runtime adds those of disk and application.
    pub fn vitals(&self, clock: Timestamp) -> Vitals {
        let (pairing, inherited) = self.handover.report();
        Vitals {
            pairing,
            inherited,
            staging: Some(StagingVitals {
                order: self.cx.system.staging.order,
                is_under_way: self.cx.system.staging.staged.is_some(),
                cancelled: self.cx.system.staging.cancelled.clone(),
                rows: 0,
            }),
            purges: self.upkeep.purges(&self.cx),
            primary_move: self.ordering.primary_move(),
            checkpoint_wait_ms: self.checkpoints.waited_periods() * self.cx.config.repeat_ms,
            timer_order: (self.cx.system.timers.order, self.cx.system.timers.order_digest),
            is_changing_timers: self.pace.is_changing_timers(&view!(self), &self.cx),
            is_log_full: self.cx.system.slot.since(self.checkpoints.stable())
                >= self.cx.config.consensus.log_slots_max,
            mistakes: MistakeVitals::of(&self.cx.system.confirmation, clock.max(self.cx.system.time)),
            is_reversed: Some(self.cx.system.programs.rests_since(self.finishing.reversal())),
            are_votes_split: self.checkpoints.are_votes_split(&self.cx.local.group),
            adoption: (self.cx.system.adoption.order, self.cx.system.adoption.slot),
            state_bytes: self.cx.system.size.bytes(),
            agreed_time: self.cx.system.time,
            time_ahead_ms: self.cx.system.time.since(clock),
            skew_max_ms: self.cx.config.consensus.skew_max_ms,
            ..Vitals::default()
        }
    }

    /// Whether this replica has the share that signs the block of `slot`, for checks.
    pub fn has_share_for(&self, slot: Slot) -> bool {
        self.keys.has_share_for(slot)
    }

    /// Notes that the application is built in. Its reads at rest are harmless whatever their bytes are, so a
    /// signer need not verify that a client has sent them.
    pub fn set_builtin(&mut self) {
        self.reading.set_builtin();
    }

    /// Turns a peer's batch of reads into [`Event::PeerReads`]. `host` is that of the application.
    pub fn classify(&self, event: Event, host: &dyn AnyHost) -> Event {
        self.reading.classify(event, host, &self.cx)
    }

    /// The reply key of this replica in the current epoch.
    pub fn reply_key(&self) -> Option<&Arc<IdentityKey>> {
        self.keys.reply_key(&self.cx)
    }

    /// The certificate of the current epoch. It may lack the keys of f members.
    pub fn reply_key_certificate(&self) -> Option<&Arc<ReplyKeyCertificate>> {
        self.keys.reply_key_certificate(&self.cx)
    }

    /// The agreed and the local settings that are in force.
    pub fn config(&self) -> &Config {
        &self.cx.config
    }

    /// Whether the timers of an admitted slot have not executed yet. Further ones get no credit meanwhile.
    pub fn runs_timers(&self) -> bool {
        self.pace.runs_timers(&view!(self), &self.cx)
    }
}

// What is true of a replica between any two steps. The simulator and debug builds of the runtime check it
// after each one, so no check walks a collection.
impl Replica {
    /// Checks that the parts of this replica agree with each other. The error is the invariant that is
    /// broken.
    pub fn check_invariants(&self) -> Result<(), &'static str> {
        // A halted replica may have stopped in the middle of a slot.
        if self.health.is_halted() {
            return Ok(());
        }
        let (admitted, group) = (self.cx.system.slot, &self.cx.local.group);
        let (configurations, ordering) = (&self.cx.system.configurations, self.engine().status());
        let executing = self.slots.executing_slots();
        let decided = self.slots.decided().iter().map(|(slot, _)| *slot);
        let is_state_final = !self.health.is_restoring() && !self.is_healing();
        let invariants = [
            (
                end_of_run(self.executed(), executing) == Some(admitted),
                "each admitted slot is executed, or is with the application",
            ),
            (
                !is_state_final || end_of_run(admitted, decided).is_some(),
                "the decided slots follow the admitted ones without a gap",
            ),
            (
                self.slots.draining().is_none_or(|slot| slot == admitted),
                "no slot is admitted while a snapshot is taken",
            ),
            (
                !is_state_final || view!(self).stage(self.checkpoints.stable()) == SlotStage::Stable,
                "the stable checkpoint is of an executed slot",
            ),
            (
                configurations
                    .barrier()
                    .is_none_or(|barrier| view!(self).stage(barrier.slot) <= SlotStage::Decided),
                "the configuration ends at its barrier",
            ),
            (
                configurations.number() <= group.configuration.next(),
                "the state is at most one configuration ahead of the ordering",
            ),
            (
                !self.cx.local.votes
                    || (self.cx.incarnations.votes(self.cx.local.me, group) && ordering.sealed.is_none()),
                "a replica votes only in an unsealed configuration that names its incarnation",
            ),
        ];
        invariants.into_iter().find(|(is_true, _)| !is_true).map_or(Ok(()), |(_, invariant)| Err(invariant))
    }
}

/// The last of the ascending `slots`, or `before` if there are none. `None` unless they follow `before`
/// without a gap.
fn end_of_run(
    before: Slot,
    mut slots: impl DoubleEndedIterator<Item = Slot> + ExactSizeIterator,
) -> Option<Slot> {
    let end = before.plus(slots.len() as u64);
    (slots.next().is_none_or(|first| first == before.next())
        && slots.next_back().is_none_or(|last| last == end))
    .then_some(end)
}
