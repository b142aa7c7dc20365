//! The protocol that orders batches, and the measurements by which this replica tunes it.

mod full_log;
mod primary_choice;
mod tuning;

use smr_consensus::protocol::Base;
use smr_consensus::record::Unfit;
use smr_consensus::{Batch, Engine, EngineEffects, EngineInput, Protocol, ProtocolName, Record};
use smr_genesis::parameters::primary_choice::{PrimaryChoice, PrimaryMove};
use smr_genesis::parameters::round_trips::RoundTrips;
use smr_wire::Slot;

use super::context::Context;

#[derive(Clone, Debug)]
pub(crate) struct Ordering {
    engine: Engine,
    round_trips: RoundTrips,
    primary_choice: PrimaryChoice,
    /// Time for which this replica still votes beyond a full log.
    extension_ms: u64,
}

impl Ordering {
    pub(crate) fn new(engine: Engine) -> Ordering {
        Ordering {
            engine,
            round_trips: RoundTrips::default(),
            primary_choice: PrimaryChoice::default(),
            extension_ms: 0,
        }
    }

    pub(crate) fn is_primary(&self, cx: &Context) -> bool {
        let ordering = self.engine.status();
        ordering.installed && ordering.primary == cx.local.me
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    pub(crate) fn step_engine(
        &mut self,
        input: EngineInput<smr_consensus::Message>,
        effects: &mut EngineEffects<smr_consensus::Message, Record>,
    ) {
        self.engine.step(input, effects);
    }

    pub(crate) fn primary_move(&self) -> Option<PrimaryMove> {
        self.primary_choice.reason()
    }

    /// Begins the ordering of the configuration that this replica has entered.
    pub(crate) fn start_engine(&mut self, protocol: ProtocolName, cx: &Context) {
        self.engine = protocol.start(cx.local.clone(), cx.config.consensus.clone());
    }

    /// Returns the decided slots of the stored log.
    pub(crate) fn resume_engine(
        &mut self,
        base: Option<Base>,
        records: Vec<Record>,
    ) -> Result<Vec<(Slot, Batch)>, Unfit> {
        self.engine.resume(base, records)
    }
}
