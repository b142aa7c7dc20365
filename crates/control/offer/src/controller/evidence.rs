//! What a controller knows about machines: where replicas vote, and what its service leaves behind.

use std::collections::BTreeSet;

use smr_offer_state::commands::{AddLeftover, AddTraces};
use smr_orchestrator::{Diagnosis, leftovers};
use smr_records::record::Record;

use super::Controller;
use crate::server::Failure;
use crate::sweep::encoded;

impl Controller {
    pub(super) fn note_replicas(&self, record: &Record, diagnosis: &Diagnosis) {
        let machines = &self.server.machines;
        if self.service.is_ledger() && !machines.are_in_ledger() && diagnosis.runs_only_this_program() {
            machines.note_ledger_is_current();
        }
        // Peers know a replica by its number, which a successor at another place may have by now.
        if !diagnosis.is_behind
            && self.record().is_ok_and(|now| now.is_some_and(|it| it.blueprint == record.blueprint))
        {
            let places = diagnosis.alive().filter_map(|replica| record.blueprint.place_of(replica.index()));
            machines.note_voting(places.map(|place| place.name.to_string()));
        }
    }

    /// Sends each key under which the service names its agents, also that of an unfinished rescue.
    pub(super) fn store_traces(&self) -> Result<(), Failure> {
        let Some(record) = self.record()?.filter(|_| self.server.machines.are_in_ledger()) else {
            return Ok(());
        };
        let traces = leftovers::traces(&self.dir, &record).map_err(Failure::of)?;
        let traces = BTreeSet::from_iter(traces.iter().map(encoded));
        if self.traces.replace(traces.clone()) != traces {
            self.writer.send(AddTraces(self.service.id, traces));
        }
        Ok(())
    }

    /// Leaves the replaced replicas to the sweep, which also works while the service is stopped.
    pub(super) async fn hand_over_leftovers(&self) -> Result<(), Failure> {
        let Some(record) = self.record()?.filter(|_| self.server.machines.are_in_ledger()) else {
            return Ok(());
        };
        for (place, trace) in leftovers::replaced(&self.dir, &record).map_err(Failure::of)? {
            self.writer.write(AddLeftover(place.to_string(), encoded(&trace))).await;
            leftovers::forget(&self.dir, &trace).await.map_err(Failure::of)?;
        }
        Ok(())
    }
}
