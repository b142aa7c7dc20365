//! One step of a voting engine. [`VotingEngine`] lists the parts that differ.
//!
//! A replica whose votes do not count only follows: it lost its votes, or has sealed its configuration. It
//! learns decisions, shows its entries to all, and sends no vote. It enters no views, so decisions reach it
//! as they reach a lagging replica.

use smr_wire::{ReplicaId, Slot, View};

use super::{EngineState, RecordOf, VotingEngine};
use crate::batch::{Batch, Entry};
use crate::pool::parcels;
use crate::protocol::{Base, EngineEffects, EngineEvent, EngineInput, EngineStatus, EngineTimer, Protocol};
use crate::record::{Record, Unfit};
use crate::sync::{FORWARD_ENTRIES_MAX, SyncMessage};

impl<E: VotingEngine> Protocol for E {
    type Message = E::Message;
    type Record = RecordOf<E>;

    fn step(
        &mut self,
        EngineInput { clock, event }: EngineInput<E::Message>,
        effects: &mut EngineEffects<E::Message, RecordOf<E>>,
    ) {
        let state = self.state_mut();
        state.clock = clock;
        std::mem::swap(&mut state.effects, effects);
        // Answers to outstanding requests to the core are not sent any more.
        state.local.votes &= !matches!(event, EngineEvent::Seal(_));
        if state.local.votes {
            handle(self, event);
        } else {
            state.follow(event);
        }
        std::mem::swap(&mut self.state_mut().effects, effects);
    }

    fn status(&self) -> EngineStatus {
        self.state().status(self.primary())
    }

    fn waiting(&self) -> Vec<Entry> {
        self.state().pool.all()
    }

    fn resume(&mut self, base: Option<Base>, records: Vec<RecordOf<E>>) -> Result<Vec<(Slot, Batch)>, Unfit> {
        if let Some(Base { certificate, barrier }) = base {
            self.state_mut().ledger.install(certificate);
            barrier.into_iter().for_each(|barrier| self.state_mut().ledger.set_barrier(barrier));
        }
        let mut decided = Vec::new();
        for record in records {
            match record {
                Record::Decided { proof, batch, .. } => {
                    self.state_mut().resume_decided(proof, batch, &mut decided)?;
                }
                record => self.restore(record)?,
            }
        }
        self.restored();
        Ok(decided)
    }

    fn standing(&self) -> Vec<RecordOf<E>> {
        self.promises()
    }

    fn decision(&self, slot: Slot, batch: Batch) -> Option<RecordOf<E>> {
        let (_, proof) = self.state().ledger.log.get(slot)?;
        Some(Record::Decided { slot, proof: proof.clone(), batch: Some(batch) })
    }
}

/// Handles an event of a replica whose votes count.
fn handle<E: VotingEngine>(engine: &mut E, event: EngineEvent<E::Message>) {
    let state = engine.state_mut();
    match event {
        EngineEvent::Start => {
            state.effects.arm(EngineTimer::Status, state.config.status_ms);
            state.show_status();
            // It was on its way to a view.
            if !state.installed {
                engine.start();
            }
            resign_if_due(engine);
        }
        EngineEvent::Offer(entry) => {
            if state.offer(&entry) {
                forward_to_primary(engine, vec![entry]);
            }
        }
        EngineEvent::Message(message) => {
            let (from, message) = message.into_parts();
            let is_first = state.presence.heard(from);
            state.absences.heard(from);
            engine.on_message(from, message);
            // Entries that it was sent before are lost, if it entered this configuration later than others.
            if is_first && from == engine.primary() && engine.state().installed && !engine.has_a_turn() {
                engine.state_mut().forward_all(from);
            }
            if is_first {
                resign_if_due(engine);
            }
        }
        EngineEvent::Attested(answer) => engine.on_attested(answer),
        EngineEvent::Timer(EngineTimer::Request) => {
            let to = state.on_request_timeout();
            leave_for(engine, to);
        }
        EngineEvent::Timer(EngineTimer::NewView) => {
            let to = state.on_new_view_timeout();
            leave_for(engine, to);
        }
        EngineEvent::Timer(EngineTimer::Status) => {
            state.turnaround.period_passed(state.clock, &state.config);
            let stalled = state.on_status_timer();
            engine.repeat(stalled);
            resign_if_due(engine);
        }
        EngineEvent::Timer(EngineTimer::Gathering) => state.gathering.time_is_up(),
        EngineEvent::Executed(slot) => state.ledger.note_executed(slot),
        EngineEvent::Settled(slot) => state.ledger.note_settled(slot),
        EngineEvent::Stable(certificate) => {
            if state.ledger.stabilise(certificate) {
                engine.vote_reached();
            }
        }
        EngineEvent::Installed(certificate) => {
            state.on_installed(certificate);
            engine.vote_reached();
        }
        EngineEvent::ExtendLog => {
            state.ledger.extend();
            engine.vote_reached();
        }
        EngineEvent::Barrier(barrier) => state.ledger.set_barrier(barrier),
        EngineEvent::Adapt(config) => state.adapt(config),
        EngineEvent::Tune(tuning) => state.tune(tuning),
        EngineEvent::Hurry(hurries) => state.pool.hurry(hurries),
        EngineEvent::Resign => {
            if engine.has_one_proposer() && engine.primary() == engine.state().local.me {
                let to = engine.state_mut().resign("this primary is about to end");
                leave_for(engine, to);
            }
        }
        EngineEvent::Prefer(primary) => {
            let to = state.prefer(primary);
            leave_for(engine, to);
        }
        EngineEvent::Absent(peer, absence) => state.on_absent(peer, absence),
        EngineEvent::ProposeAhead => engine.propose_ahead(),
        EngineEvent::Seal(_) => unreachable!("a replica that has sealed its configuration only follows"),
    }
    engine.act();
    let to = engine.judge();
    leave_for(engine, to);
    replace_absent_primary(engine);
    engine.state_mut().fetch_on();
    engine.state_mut().watch_requests();
}

pub(crate) fn on_sync<E: VotingEngine>(
    engine: &mut E,
    from: ReplicaId,
    message: SyncMessage<E::Certificate>,
) {
    let state = engine.state_mut();
    match message {
        SyncMessage::Forward(entries) => {
            // Entries without room are dropped, because the sender still has them. The primary may not have
            // received the others.
            let fresh = state.pool.forwarded(from, entries);
            forward_to_primary(engine, fresh);
        }
        SyncMessage::ViewChangeVotes(votes) => {
            let primary = engine.primary();
            let to = engine.state_mut().on_view_change_votes(votes, primary);
            leave_for(engine, to);
        }
        SyncMessage::Status { view, installed, decided } => {
            state.catch_up.heard(from, decided);
            if state.has_missed(view, installed)
                && let Some(beginning) = engine.beginning()
            {
                engine.state_mut().effects.send(from, beginning);
            }
        }
        SyncMessage::Fetch { after } => state.on_fetch(from, after),
        SyncMessage::Decided(decisions) => {
            for decision in decisions {
                engine.state_mut().learn(from, decision);
                engine.advance();
            }
            engine.on_news();
        }
        SyncMessage::Pruned(certificate) => state.on_pruned(from, &certificate),
        SyncMessage::FetchBody { slot, digest } => {
            if let Some(batch) = state.body(slot, &digest) {
                state.effects.send(from, SyncMessage::Body { slot, batch });
            }
        }
        SyncMessage::Body { slot, batch } => engine.on_body(slot, batch),
        SyncMessage::Resigns(view) => {
            let to = state.on_resigned(from, view);
            leave_for(engine, to);
        }
        SyncMessage::Consents(consents) => {
            let to = state.on_consents(consents);
            leave_for(engine, to);
        }
        SyncMessage::Misses(peer) => state.absences.missed_by(from, peer, state.clock),
    }
}

/// Forwards waiting entries to the next proposer, if no upcoming slot is this replica's.
fn forward_to_primary<E: VotingEngine>(engine: &mut E, entries: Vec<Entry>) {
    if engine.state().installed && !entries.is_empty() && !engine.has_a_turn() {
        let primary = engine.primary();
        engine.state_mut().effects.send(primary, SyncMessage::Forward(entries));
    }
}

/// Asks the others for the next view if this primary may not propose. Repeated, since they may start later.
fn resign_if_due<E: VotingEngine>(engine: &mut E) {
    if engine.must_resign() {
        let to = engine.state_mut().resign("this primary has restarted");
        leave_for(engine, to);
    }
}

fn replace_absent_primary<E: VotingEngine>(engine: &mut E) {
    let primary = engine.primary();
    let to = engine.state_mut().judge_absence(primary);
    leave_for(engine, to);
}

/// Leaves for `to`, if enough replicas want another view.
fn leave_for<E: VotingEngine>(engine: &mut E, to: Option<View>) {
    to.into_iter().for_each(|to| engine.leave(to));
}

impl<E: VotingEngine> EngineState<E> {
    /// Handles an event of a replica whose votes do not count.
    fn follow(&mut self, event: EngineEvent<E::Message>) {
        match event {
            EngineEvent::Start => self.effects.arm(EngineTimer::Status, self.config.status_ms),
            EngineEvent::Offer(entry) => {
                if self.offer(&entry) {
                    self.effects.broadcast(SyncMessage::Forward(vec![entry]));
                }
            }
            EngineEvent::Message(message) => {
                let (from, message) = message.into_parts();
                match E::sync(message) {
                    Some(SyncMessage::Status { decided, .. }) => self.catch_up.heard(from, decided),
                    Some(SyncMessage::Fetch { after }) => self.on_fetch(from, after),
                    Some(SyncMessage::Decided(decisions)) => {
                        for decision in decisions {
                            self.learn(from, decision);
                            while self.advance().is_some() {}
                        }
                    }
                    Some(SyncMessage::Pruned(certificate)) => self.on_pruned(from, &certificate),
                    _ => {}
                }
            }
            EngineEvent::Timer(EngineTimer::Status) => {
                self.on_status_timer();
                for entries in parcels(self.pool.all(), FORWARD_ENTRIES_MAX) {
                    self.effects.broadcast(SyncMessage::Forward(entries));
                }
            }
            EngineEvent::Executed(slot) => self.ledger.note_executed(slot),
            EngineEvent::Settled(slot) => self.ledger.note_settled(slot),
            EngineEvent::Stable(certificate) => {
                self.ledger.stabilise(certificate);
            }
            EngineEvent::Installed(certificate) => self.on_installed(certificate),
            EngineEvent::Adapt(config) => self.adapt(config),
            EngineEvent::Hurry(hurries) => self.pool.hurry(hurries),
            EngineEvent::Seal(seal) => self.seal(seal),
            EngineEvent::Attested(_)
            | EngineEvent::Resign
            | EngineEvent::Prefer(_)
            | EngineEvent::Absent(..)
            | EngineEvent::ExtendLog
            | EngineEvent::Tune(_)
            | EngineEvent::ProposeAhead
            | EngineEvent::Timer(EngineTimer::Request | EngineTimer::NewView | EngineTimer::Gathering)
            | EngineEvent::Barrier(_) => {}
        }
        while self.advance().is_some() {}
        self.fetch_on();
    }
}
