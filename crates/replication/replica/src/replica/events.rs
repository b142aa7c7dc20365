//! Hands each event, message and timer to its handler, and runs the ordering.

use smr_consensus::batch::EntryBody;
use smr_consensus::{Batch, EngineEffect, EngineEffects, EngineEvent, EngineInput, Record};
use smr_crypto::Digest;
use smr_crypto::threshold::ServiceSignature;
use smr_genesis::parameters::primary_choice::Count;
use smr_predict::latency::Group;
use smr_wire::client::CommandId;
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::{ReplicaId, Timestamp};

use super::Replica;
use crate::interface::effect::{Effect, Event, Observation, Timer};
use crate::interface::message::{Incoming, Message, PeerMessage};
use crate::interface::status::Phase;
use crate::parts::confirming::Report;
use crate::parts::reads::queries::on_read_query;
use crate::parts::replies::reply_keys::announce_reply_key;
use crate::replies::Statement;
use crate::state::system::SystemCommand;

impl Replica {
    pub(super) fn on_event(&mut self, clock: Timestamp, event: Event) {
        match event {
            Event::Start => {
                self.cx.inbox.push_back(EngineEvent::Start);
                self.cx.arm(Timer::Repeat, self.cx.config.repeat_ms);
                self.replaying.begin_replay(&self.storage, &self.releases);
                self.begin();
                self.speaker.speak(false, &view!(self), &mut self.cx);
                self.storage.tick_rollback_detection(&self.checkpoints, &mut self.cx);
            }
            Event::Paired(pairing) => self.on_paired(*pairing),
            Event::Peer(incoming) if incoming.sender() == self.cx.local.me => self.on_partner(incoming),
            Event::Peer(Incoming::Consensus(message)) => self.cx.on_ordering(message),
            Event::Peer(Incoming::Elsewhere { from, channel, configuration, message }) => {
                self.transition.on_elsewhere(from, channel, configuration, *message, &mut self.cx);
            }
            Event::Peer(Incoming::Peer(message)) => {
                let (from, message) = message.into_parts();
                self.on_peer(from, message);
            }
            Event::Request { connection, entry, accepts } => {
                self.replies.on_request(connection, entry, accepts, &view!(self), &mut self.cx);
            }
            Event::Reads { connection, entry, source, accepts } => {
                self.reading.on_reads(
                    connection,
                    (entry, source),
                    accepts,
                    &mut self.replies,
                    &view!(self),
                    &mut self.cx,
                );
            }
            Event::PeerReads { from, batch, sources } => {
                self.reading.on_read_batch(from, batch, sources, &self.replies, &view!(self), &self.cx);
            }
            Event::SnapshotRead(outcomes) => self.reading.on_snapshot_read(
                outcomes,
                &mut self.answered,
                &mut self.replies,
                &view!(self),
                &mut self.cx,
            ),
            Event::Read { slot, requests, answers } => {
                self.reading.on_read(slot, requests, answers, &mut self.replies, &view!(self), &mut self.cx);
            }
            Event::Relies(connection) => {
                self.replies.note_relying(connection);
            }
            Event::Closed(connection) => {
                self.replies.on_closed(connection);
                self.reading.drop_reads_of(connection);
            }
            Event::Attested(answer) => self.transition.on_attested(answer, &mut self.cx),
            Event::Readmitted(readmission) => {
                self.transition.on_readmitted(readmission, &self.slots, &mut self.cx);
            }
            Event::ReadmittedInZone(readmission) => {
                self.transition.on_readmitted_in_zone(*readmission, &self.slots, &mut self.cx);
            }
            Event::Seal { configuration, slot } => self.on_seal(configuration, slot),
            Event::Restart(restart_certificate) => {
                self.restarting.on_restart(restart_certificate, &view!(self), &mut self.cx);
            }
            Event::Finish => self.on_finish(),
            Event::TakeCheckpoint => self.on_checkpoint_asked(clock),
            Event::Order(order) => self.on_order(order),
            Event::Resign if self.may_resign() => self.cx.inbox.push_back(EngineEvent::Resign),
            Event::Absent(peer, absence) if self.reports_absences() => {
                self.cx.inbox.push_back(EngineEvent::Absent(peer, absence));
            }
            Event::Resign | Event::Absent(..) => {}
            Event::AcceptReplay { slot, accepted } => self.on_replay_accepted(slot, accepted),
            Event::Adapt(settings) => self.adapt(&settings),
            Event::Secrets(secrets) => self.on_secrets(secrets),
            Event::Dealt(answer) => self.speaker.on_dealt(answer, &view!(self), &mut self.cx),
            Event::Timer(timer) => self.on_timer(timer, clock),
            Event::Executed { slot, outcomes, late, results, words, end } => {
                self.on_executed(slot, Report { outcomes, late, results, words }, end);
            }
            Event::Stuck { slot, observed } => self.confirming.on_stuck(slot, observed),
            Event::Disk { bytes } => self.upkeep.on_disk(bytes),
            Event::Growth(growth) => self.upkeep.on_growth(growth, &view!(self), &mut self.cx),
            Event::Starving => {
                self.transition.note_starving(&self.cx);
                self.replaying.note_starving();
                self.slots.offer_system(&SystemCommand::Fill { end: self.cx.system.slot }, &mut self.cx);
            }
            Event::ProviderKeys { issuer, keys } => {
                self.fetching.on_provider_keys(issuer, keys, &view!(self), &mut self.cx);
            }
            Event::TimersDue => self.pace.on_timers_due(&view!(self), &mut self.cx),
            Event::Checkpointed { slot, state } => self.on_checkpointed(slot, state),
            Event::Snapshot { slot, turn, state } => self.on_chunked(slot, turn, state),
            Event::Kept(slot) => self.on_kept(slot),
            Event::Erased { files_left } => self.upkeep.on_erased(files_left, &view!(self), &mut self.cx),
            Event::NotKept { slot, why } => self.on_not_kept(slot, why),
            Event::Standby { turn, report } => self.releases.on_standby(turn, report),
            Event::Restored { slot, result } => self.on_restored(slot, result),
            Event::Refuted { connection, client, about } => {
                self.replies.on_refuted(connection, (client, about), &view!(self), &mut self.cx);
            }
            Event::Signed { statement, digest, share } => {
                self.replies.on_signed(statement, digest, share, &view!(self), &mut self.cx);
            }
            Event::Combined { statement, digest, signature, culprits } => {
                self.on_combined((statement, digest), signature, &culprits);
            }
        }
    }

    /// All peers end if the service finishes, or if a release replaces their processes.
    fn reports_absences(&self) -> bool {
        !self.finishing.is_asked() && !self.releases.replaces_process(&self.cx)
    }

    /// Runs ordering and confirmation until neither has work for the other.
    pub(super) fn run_log(&mut self, clock: Timestamp) {
        loop {
            self.run_consensus(clock);
            self.continue_confirming();
            self.continue_swapping();
            if self.cx.inbox.is_empty() || self.pauses_ordering() {
                return;
            }
        }
    }

    /// Hands the waiting events to the ordering, until there are none left.
    pub(super) fn run_consensus(&mut self, clock: Timestamp) {
        if self.follows_stream() || self.pauses_ordering() {
            return;
        }
        let mut ordered = EngineEffects::default();
        while let Some(event) = self.cx.inbox.pop_front() {
            self.ordering.step_engine(EngineInput { clock, event }, &mut ordered);
            for effect in ordered.drain() {
                self.on_consensus(effect);
            }
        }
        self.try_restart();
    }

    fn on_consensus(&mut self, effect: EngineEffect<smr_consensus::Message, Record>) {
        match effect {
            EngineEffect::Send { to, message } => {
                self.cx.effects.push(Effect::Send { to, message: Message::Consensus(message) });
            }
            EngineEffect::Attest(operation) => self.transition.attest(operation, &mut self.cx),
            EngineEffect::Broadcast(message) => {
                self.cx.effects.push(Effect::Broadcast(Message::Consensus(message)));
            }
            EngineEffect::Decide { slot, batch } => {
                self.count_load(&batch);
                self.slots.add_decided(slot, batch);
                self.admit_decided();
            }
            EngineEffect::Offered { entry, added } => self.replies.on_offered(entry, added, &mut self.cx),
            EngineEffect::NeedState { base } => self.want_state(base),
            EngineEffect::Arm { timer, after_ms } => {
                self.cx.effects.push(Effect::Arm { timer: Timer::Consensus(timer), after_ms });
            }
            EngineEffect::Disarm(timer) => self.cx.effects.push(Effect::Disarm(Timer::Consensus(timer))),
            EngineEffect::Persist(record) => {
                self.finishing.note_record(&record);
                self.cx.persist(record);
            }
            EngineEffect::Report(seen) => {
                self.ordering.note_view(&self.cx);
                self.cx.report(Observation::Consensus(seen));
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, clock: Timestamp) {
        match timer {
            Timer::Consensus(timer) => self.cx.inbox.push_back(EngineEvent::Timer(timer)),
            Timer::Repeat => {
                self.cx.arm(Timer::Repeat, self.cx.config.repeat_ms);
                self.repeat();
                self.tick_adopting();
                self.tick_full_log();
                self.tick_handover();
                self.replies.tick_endpoints(clock, &view!(self), &mut self.cx);
                self.pace.tick_timers(&view!(self), &mut self.cx);
                self.upkeep.tick_purging(&view!(self), &mut self.cx);
                self.tick_primary_choice();
            }
            Timer::Ceremony => {
                self.speaker.on_ceremony_timer(&view!(self), &mut self.cx);
            }
            Timer::Transfer => self.on_transfer_timer(),
            Timer::Reads => self.reading.on_reads_timer(&mut self.replies, &view!(self), &mut self.cx),
            // The end of the step sends the batch.
            Timer::ReadBatch => {}
            Timer::AtHand => self.continue_fetching(),
            Timer::Shares => self.replies.on_shares_timer(&view!(self), &mut self.cx),
        }
    }

    /// Handles the result of [`Effect::Combine`].
    fn on_combined(
        &mut self,
        (statement, digest): (Statement, Digest),
        signature: Option<ServiceSignature>,
        culprits: &[ReplicaId],
    ) {
        if let Some(signature) =
            self.replies.take_combined((statement, digest), signature, culprits, &view!(self), &mut self.cx)
        {
            self.on_reply_keys_certified(signature);
        }
        self.replies.combine_next(&view!(self), &mut self.cx);
    }

    /// Repeats messages that may have been lost: shares, an unfinished checkpoint vote and key generation.
    fn repeat(&mut self) {
        self.replies.reset_quota();
        if self.cx.genesis.durable {
            self.cx.inbox.push_back(EngineEvent::ProposeAhead);
        }
        self.checkpoints.period_passed();
        self.tick_confirming();
        self.comparing.tick_results(&view!(self), &mut self.cx);
        self.tick_converted();
        self.tick_configurations();
        self.orders.tick_orders(&view!(self), &mut self.cx);
        self.advance_keys();
        self.tick_finishing();
        self.replies.turn_away_postponed(&mut self.cx);
        self.reading.tick_reads(&mut self.replies, &view!(self), &mut self.cx);
        self.tick_program();
        self.tick_swapping();
        self.storage.tick_rollback_detection(&self.checkpoints, &mut self.cx);
        self.replies.tick_signers();
        self.tick_replay();
        self.upkeep.tick_idling(&view!(self), &mut self.cx);
        self.upkeep.tick_state_size(&view!(self), &mut self.cx);
        self.replies.tick_blocks(&self.cx);
        self.replies.tick_subscribers(&self.cx);
        self.ordering.tick_tuning(&mut self.cx);
        self.fetching.tick_fetching(&view!(self), &mut self.cx);
        // Missing shares must not hold up the ordering for longer than a period.
        self.replies.settle_all(&view!(self), &mut self.cx);
        if !self.health.is_silent()
            && let Some(vote) = self.checkpoints.unfinished()
        {
            self.cx.broadcast(vote);
        }
        self.replies.ask_for_endpoints(&view!(self), &mut self.cx);
        announce_reply_key(&view!(self), &mut self.cx);
        self.replies.ask_for_reply_keys(&view!(self), &mut self.cx);
        self.replies.tick_demand(&view!(self), &mut self.cx);
        self.replies.combine_next(&view!(self), &mut self.cx);
    }

    /// Ends a period.
    fn tick_full_log(&mut self) {
        if self.orders.has_urgent_order(&self.pace, &view!(self), &self.cx)
            || (self.ordering.is_extended() && self.cx.system.confirmation.is_checkpoint_due())
        {
            self.ordering.extend_log();
        }
        self.ordering.use_extension(&mut self.cx);
    }

    pub(super) fn on_peer(&mut self, from: ReplicaId, message: PeerMessage) {
        match message {
            _ if self.adopting.withholds_answer(&message, &view!(self)) => {}
            // Only the partner in a planned replacement may send key shares. Reads need `Replica::classify`.
            PeerMessage::KeyShareQuery | PeerMessage::KeyShare(_) | PeerMessage::Reads(_) => {}
            PeerMessage::ShareOn { statement, digest, share } => {
                self.replies.on_share(from, statement, digest, share, &view!(self), &mut self.cx);
            }
            PeerMessage::Agrees { statement, digest } => {
                self.replies.on_agrees(from, statement, digest, &view!(self), &mut self.cx);
            }
            PeerMessage::Cosigned { slot, digest, signature, share } => {
                self.replies.on_cosigned(from, (slot, digest), signature, share, &view!(self), &mut self.cx);
            }
            PeerMessage::SignaturesWanted { first } => {
                self.replies.on_signatures_wanted(from, first, &view!(self), &mut self.cx);
            }
            PeerMessage::SharesWanted { until } => {
                self.replies.on_shares_wanted(until, &view!(self), &mut self.cx);
            }
            PeerMessage::ReadLeaves(leaves) => {
                self.reading.on_read_leaves(from, &leaves, &mut self.replies, &view!(self), &mut self.cx);
            }
            PeerMessage::ReadsDeclined(tickets) => {
                self.reading.on_reads_declined(from, &tickets, &mut self.replies, &view!(self), &mut self.cx);
            }
            PeerMessage::ReadQuery { round } => on_read_query(from, round, &view!(self), &mut self.cx),
            PeerMessage::ReadIndex { round, configuration, slot } => {
                self.reading.on_read_index(from, (round, configuration), slot, &self.cx);
            }
            PeerMessage::Results { first, hashes } => self.comparing.hear(from, first, &hashes),
            PeerMessage::HistoryQuery { first, digests } => self.on_history_query(from, first, &digests),
            PeerMessage::History { first, confirmed } => self.replaying.on_history(from, first, confirmed),
            PeerMessage::Admitted { configuration, slot, barrier } => {
                self.on_peer_admitted(from, configuration, slot, barrier);
            }
            PeerMessage::SlotResult(result) => self.confirming.on_slot_result(from, result, &self.cx),
            PeerMessage::Load(report) => self.ordering.on_load(from, report, &self.cx),
            PeerMessage::Probe { nonce } => self.cx.send(from, PeerMessage::Echo { nonce }),
            PeerMessage::Echo { nonce } => self.ordering.on_echo(from, nonce, &self.cx),
            PeerMessage::ShareQuery { statement } => {
                self.replies.on_share_query(from, statement, &view!(self), &mut self.cx);
            }
            PeerMessage::CheckpointVote { checkpoint, signature } => {
                // The sender still votes for a stable checkpoint, so it missed votes of others. They do not
                // repeat them.
                if let Some(certificate) = self.checkpoints.certificate_from(checkpoint.slot) {
                    self.cx.send(from, PeerMessage::Stable(certificate.clone()));
                }
                self.checkpoints.add(from, checkpoint, signature);
                if let Some(certificate) = self.checkpoints.certified(&self.cx.local.group) {
                    self.settle_checkpoint(certificate);
                }
            }
            PeerMessage::Stable(certificate) => self.settle_checkpoint(certificate),
            PeerMessage::Moved(certificate) => self.on_moved(certificate),
            PeerMessage::Reconfigured(order) => {
                self.transition.on_reconfigured(order, &self.handover, &mut self.cx);
            }
            PeerMessage::StateQuery { above, begun } => self.on_state_query(from, above, begun),
            PeerMessage::StateOffer(offer) => self.on_state_offer(from, offer),
            PeerMessage::LeavesQuery { slot, block } => self.on_leaves_query(from, slot, block),
            PeerMessage::Leaves { slot, leaves, path } => {
                self.transfer.received_leaves(from, slot, leaves, &path);
                self.continue_fetching();
            }
            PeerMessage::ListsQuery { slot, sections } => {
                self.on_lists_query(from, slot, &sections);
            }
            PeerMessage::Lists { slot, lists } => {
                self.transfer.received_lists(from, slot, lists);
                self.continue_fetching();
            }
            PeerMessage::ChunksQuery { slot, places } => {
                self.on_chunks_query(from, slot, &places);
            }
            PeerMessage::Chunks { slot, chunks } => {
                self.transfer.received(from, slot, chunks);
                self.continue_fetching();
            }
        }
    }

    fn tick_primary_choice(&mut self) {
        self.ordering.note_view(&self.cx);
        if !self.ordering.is_choice_due() {
            return;
        }

        if let Some(report) = self.ordering.load_report(&self.cx)
            && self.is_candidate()
        {
            self.ordering.publish_load(report, &mut self.cx);
        }
        self.ordering.choose_primary(&mut self.cx);
    }

    /// Counts the commands of a decided batch.
    fn count_load(&mut self, batch: &Batch) {
        for entry in batch.entries() {
            let EntryBody::Client(request) = entry.body() else { continue };
            let commands = CommandId::all(&request.call);
            let is_own =
                commands.last().is_some_and(|last| self.replies.is_waiting(&(request.client, *last)));
            let all = commands.len() as u64;
            self.ordering.count_commands(Count { all, own: if is_own { all } else { 0 } });
        }
    }

    /// Whether this replica could take over. Only then does it report, and consent to a move.
    fn is_candidate(&self) -> bool {
        self.cx.config.primary_moves > 0
            && Group::has_primary(&self.engine().name().profile())
            && !self.finishing.is_asked()
            && self.status().phase == Phase::Ready
    }

    /// Takes the verified signature of the service on the announced keys.
    fn on_reply_keys_certified(&mut self, signature: ServiceSignature) {
        if let Some(keys) = self.cx.system.reply_keys.clone() {
            self.keys.certify(ReplyKeyCertificate { keys, signature });
            self.replies
                .awaited_slots()
                .into_iter()
                .for_each(|slot| self.replies.try_cosign(slot, &view!(self), &mut self.cx));
        }
    }
}
