//! A single replica that decides at once. It tolerates no fault. It shows the lowest possible latency, and is
//! the simplest `Protocol`.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot, Timestamp, View};

use crate::batch::{Batch, Entry};
use crate::batcher;
use crate::config::Config;
use crate::pool::{Added, Pool};
use crate::profile::Profile;
use crate::protocol::{
    Barrier, Base, EngineEffect, EngineEffects, EngineEvent, EngineInput, EngineStatus, Protocol,
};
use crate::record::{self, FOREIGN, Unfit};
use crate::refused::Refused;
use crate::verified::{Rules, Verify};

pub const PROFILE: Profile = Profile {
    name: "solo",
    model: FaultModel::Byzantine,
    per_fault: 0,
    faults_max: 0,
    strength: "one process, no waiting for others; for development and as the floor for latency",
    source: "none needed",
};

#[derive(Clone, Debug)]
pub struct Solo {
    config: Config,
    pool: Pool,
    decided: Slot,
    executed: Slot,
    settled: Slot,
    log_base: Slot,
    /// The end of this configuration, once it is known.
    barrier: Option<Barrier>,
    /// Whether one slot is open at a time, and another one only for a full batch.
    opens_for_full_batch: bool,
}

/// A value that does not exist. A single replica sends no messages, has no views and does not vote.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Never {}

pub type Message = Never;

/// A single replica decides without proofs.
type Record = record::Record<Never, Never, ()>;

impl BorshSerialize for Never {
    fn serialize<W: io::Write>(&self, _writer: &mut W) -> io::Result<()> {
        match *self {}
    }
}

impl BorshDeserialize for Never {
    fn deserialize_reader<R: io::Read>(_reader: &mut R) -> io::Result<Never> {
        Err(io::Error::new(io::ErrorKind::InvalidData, "a single replica has no such value"))
    }
}

impl Verify for Never {
    fn verify(&self, _from: ReplicaId, _rules: &Rules<'_>) -> Result<(), Refused> {
        match *self {}
    }

    fn asks_for_much(&self) -> bool {
        match *self {}
    }
}

impl Solo {
    pub fn new(config: Config) -> Solo {
        let pool = Pool::new(&config, 1);
        let (decided, executed, settled, log_base) = (Slot(0), Slot(0), Slot(0), Slot(0));
        Solo {
            config,
            pool,
            decided,
            executed,
            settled,
            log_base,
            barrier: None,
            opens_for_full_batch: false,
        }
    }

    /// Whether the configuration continues, and execution and checkpoints keep up. All decisions above the
    /// last checkpoint are kept, also on disk.
    fn has_room(&self) -> bool {
        self.barrier.is_none_or(|barrier| self.decided < barrier.slot)
            && self.decided.since(self.executed) < self.config.backlog_slots_max
            && self.decided.since(self.log_base) < self.config.log_slots_max
    }

    /// The open slots that the batcher counts. Where a slot is a round of the scheduler, small slots leave
    /// cores idle, so one open slot counts as a full pipeline.
    fn open_slots(&self) -> u64 {
        let open = self.decided.since(self.settled);
        let gathers = self.opens_for_full_batch && open > 0 && !self.pool.fills_another_batch(0);
        if gathers { open.max(self.config.pipeline_slots) } else { open }
    }

    fn decide(&mut self, clock: Timestamp, effects: &mut EngineEffects<Message, Record>) {
        while self.has_room()
            && let Some(batch) = self.next_batch(clock)
        {
            self.decided = self.decided.next();
            batch.entries().iter().for_each(|entry| self.pool.remove(entry));
            let slot = self.decided;
            effects.persist(Record::Decided { slot, proof: (), batch: Some(batch.clone()) });
            effects.push(EngineEffect::Decide { slot, batch });
        }
    }
}

impl Solo {
    fn next_batch(&mut self, clock: Timestamp) -> Option<Batch> {
        let (slot, backlog) = (self.decided.next(), self.config.backlog_slots_max);
        let slots_left = backlog - self.decided.since(self.executed);
        let cut = match self.barrier.filter(|barrier| barrier.reserves(slot)) {
            Some(barrier) => {
                let slots_left = slots_left.min(barrier.slot.since(self.decided));
                let commands = self.pool.take_system(clock, slots_left, &self.config);
                commands.map(|commands| Batch::new(clock, commands))
            }
            None => {
                let slots = (self.open_slots(), slots_left);
                batcher::cut(&mut self.pool, slots, clock, &self.config)
            }
        };
        // Empty batches bring the end nearer. As in groups, they leave slots for commands that settle others.
        let is_certified = |barrier: Barrier| self.log_base >= barrier.requests;
        let fills = self.barrier.is_some_and(|barrier| !barrier.reserves(slot) || is_certified(barrier))
            && !self.pool.is_in_hurry()
            && 2 * slots_left > backlog;
        cut.or_else(|| fills.then(|| Batch::new(clock, Vec::new())))
    }
}

impl Protocol for Solo {
    type Message = Message;
    type Record = Record;

    fn step(&mut self, input: EngineInput<Message>, effects: &mut EngineEffects<Message, Record>) {
        match input.event {
            EngineEvent::Offer(entry) => {
                let digest = entry.digest();
                let added = self.pool.add(entry);
                effects.push(EngineEffect::Offered { entry: digest, added });
                if added == Added::New {
                    self.decide(input.clock, effects);
                }
            }
            EngineEvent::Executed(slot) => {
                self.executed = slot;
                self.decide(input.clock, effects);
            }
            EngineEvent::Settled(slot) => {
                self.settled = slot;
                self.decide(input.clock, effects);
            }
            EngineEvent::Stable(certificate) => {
                self.log_base = self.log_base.max(certificate.checkpoint.slot);
                self.decide(input.clock, effects);
            }
            EngineEvent::Installed(certificate) => {
                let slot = certificate.checkpoint.slot;
                self.log_base = self.log_base.max(slot);
                self.decided = self.decided.max(slot);
                self.executed = self.executed.max(slot);
                self.settled = self.settled.max(slot);
            }
            EngineEvent::Adapt(config) => {
                self.config = config;
                self.decide(input.clock, effects);
            }
            EngineEvent::Hurry(hurries) => {
                self.pool.hurry(hurries);
                self.decide(input.clock, effects);
            }
            EngineEvent::Barrier(barrier) => {
                self.barrier = Some(barrier);
                self.decide(input.clock, effects);
            }
            EngineEvent::Tune(tuning) => self.opens_for_full_batch = tuning.opens_for_full_batch,
            // A single replica gets no messages, arms no timer and has no core.
            EngineEvent::Message(_)
            | EngineEvent::Start
            | EngineEvent::Timer(_)
            | EngineEvent::Attested(_)
            | EngineEvent::Resign
            | EngineEvent::Prefer(_)
            | EngineEvent::Absent(..)
            | EngineEvent::ExtendLog
            | EngineEvent::ProposeAhead
            | EngineEvent::Seal(_) => {}
        }
    }

    fn status(&self) -> EngineStatus {
        EngineStatus {
            view: View(0),
            installed: true,
            awaits_view: false,
            primary: ReplicaId(0),
            decided: self.decided,
            highest: self.decided,
            log_base: self.log_base,
            stable: self.log_base,
            waiting: self.pool.len(),
            sealed: None,
        }
    }

    fn waiting(&self) -> Vec<Entry> {
        self.pool.all()
    }

    fn resume(&mut self, base: Option<Base>, records: Vec<Record>) -> Result<Vec<(Slot, Batch)>, Unfit> {
        self.barrier = base.as_ref().and_then(|base| base.barrier);
        self.log_base = base.map(|base| base.certificate.checkpoint.slot).unwrap_or_default();
        self.decided = self.log_base;
        let mut decided = Vec::new();
        for record in records {
            let Record::Decided { slot, batch: Some(batch), .. } = record else { return Err(FOREIGN) };
            if slot > self.decided.next() {
                return Err(Unfit("a decision is missing"));
            }
            if slot > self.decided {
                self.decided = slot;
                decided.push((slot, batch));
            }
        }
        Ok(decided)
    }

    fn standing(&self) -> Vec<Record> {
        Vec::new()
    }

    fn decision(&self, slot: Slot, batch: Batch) -> Option<Record> {
        Some(Record::Decided { slot, proof: (), batch: Some(batch) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::{Checkpoint, CheckpointCertificate};
    use crate::config::Tuning;
    use crate::pool::tests::entry;
    use smr_crypto::Digest;

    #[test]
    fn an_offer_is_decided_at_once_and_waits_only_for_execution_and_replies() {
        let mut solo = Solo::new(Config { backlog_slots_max: 1, pipeline_slots: 2, ..Config::default() });
        let mut effects = EngineEffects::default();
        let mut decided = |event, solo: &mut Solo| -> Vec<Slot> {
            solo.step(EngineInput { clock: Timestamp(5), event }, &mut effects);
            effects
                .drain()
                .filter_map(|e| if let EngineEffect::Decide { slot, .. } = e { Some(slot) } else { None })
                .collect()
        };
        assert_eq!(decided(EngineEvent::Offer(entry(1, 1)), &mut solo), [Slot(1)]);
        assert_eq!(decided(EngineEvent::Offer(entry(1, 2)), &mut solo), []);
        assert_eq!(decided(EngineEvent::Executed(Slot(1)), &mut solo), [Slot(2)]);
        assert_eq!(decided(EngineEvent::Executed(Slot(2)), &mut solo), []);
        assert_eq!(
            decided(EngineEvent::Offer(entry(1, 3)), &mut solo),
            [],
            "two slots wait for their replies"
        );
        assert_eq!(decided(EngineEvent::Settled(Slot(1)), &mut solo), [Slot(3)]);
    }

    #[test]
    fn where_a_slot_is_a_round_only_a_full_batch_opens_a_second_one() {
        let mut solo = Solo::new(Config { batch_entries_max: 3, ..Config::default() });
        let mut step = |event| {
            solo.step(EngineInput { clock: Timestamp(5), event }, &mut EngineEffects::default());
            solo.decided.0
        };
        let Config { patience_ms, new_view_ms, slow_turn_ms, pipeline_slots, .. } = Config::default();
        let tuning =
            Tuning { patience_ms, new_view_ms, slow_turn_ms, pipeline_slots, opens_for_full_batch: true };
        step(EngineEvent::Tune(tuning));
        assert_eq!([1, 2, 3, 4].map(|number| step(EngineEvent::Offer(entry(1, number)))), [1, 1, 1, 2]);
    }

    #[test]
    fn decisions_above_the_last_checkpoint_are_bounded() {
        let mut solo = Solo::new(Config { log_slots_max: 2, ..Config::default() });
        let mut effects = EngineEffects::default();
        let mut step = |solo: &mut Solo, event| {
            solo.step(EngineInput { clock: Timestamp(5), event }, &mut effects);
            effects.drain().for_each(drop);
        };
        for number in 1..=5 {
            step(&mut solo, EngineEvent::Offer(entry(1, number)));
            let decided = solo.decided;
            step(&mut solo, EngineEvent::Executed(decided));
            step(&mut solo, EngineEvent::Settled(decided));
        }
        assert_eq!((solo.decided, solo.pool.len()), (Slot(2), 3));
        let checkpoint = Checkpoint { slot: Slot(1), digest: Digest::default() };
        step(&mut solo, EngineEvent::Stable(CheckpointCertificate { checkpoint, votes: Vec::new() }));
        assert_eq!((solo.decided, solo.pool.len()), (Slot(3), 0), "the checkpoint makes room");
    }
    #[test]
    fn a_configuration_is_filled_up_to_its_end_when_the_state_after_all_requests_is_stable() {
        let mut solo = Solo::new(Config::default());
        let mut effects = EngineEffects::default();
        let mut step = |solo: &mut Solo, event| {
            solo.step(EngineInput { clock: Timestamp(500), event }, &mut effects);
            effects.drain().for_each(drop);
            let mut before = Slot(0);
            while solo.decided > before {
                before = solo.decided;
                for event in [EngineEvent::Executed(before), EngineEvent::Settled(before)] {
                    solo.step(EngineInput { clock: Timestamp(500), event }, &mut effects);
                    effects.drain().for_each(drop);
                }
            }
        };
        step(&mut solo, EngineEvent::Barrier(Barrier { slot: Slot(130), requests: Slot(98) }));
        step(&mut solo, EngineEvent::Offer(entry(1, 1)));
        assert_eq!((solo.decided, solo.pool.len()), (Slot(98), 1));
        let checkpoint = Checkpoint { slot: Slot(98), digest: Digest::default() };
        step(&mut solo, EngineEvent::Stable(CheckpointCertificate { checkpoint, votes: Vec::new() }));
        assert_eq!((solo.decided, solo.pool.len()), (Slot(130), 1), "the request waits");
    }
}
