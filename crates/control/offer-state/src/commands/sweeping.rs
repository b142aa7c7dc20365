//! Notes what has to be removed from machines and servers, and what has been.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Command, Write};
use crate::leftovers::Trace;
use crate::refusal::{Reason, Refusal};
use crate::state::Ledger;

/// Traces in one reply. Each place gets an equal share.
const PAGE: usize = 500;

/// Adds traces to a service. They become due when it is erased.
#[derive(Serialize, Deserialize)]
pub struct AddTraces(pub u64, pub BTreeSet<Trace>);

/// A replica at this place has left its service for good.
#[derive(Serialize, Deserialize)]
pub struct AddLeftover(pub String, pub Trace);

/// This place has nothing with these traces any more.
#[derive(Serialize, Deserialize)]
pub struct Swept(pub String, pub Vec<Trace>);

/// Some of the traces that are due at each of these places.
#[derive(Serialize, Deserialize)]
pub struct ListLeftovers(pub BTreeSet<String>);

/// Those of these services that are known to be erased.
#[derive(Serialize, Deserialize)]
pub struct ListErased(pub BTreeSet<u64>);

impl Write for AddTraces {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let AddTraces(service, traces) = self;
        if !ledger.services.contains_key(&service) {
            return Err(Reason::NotFound.because("the service is gone"));
        }
        ledger.leftovers.traces.entry(service).or_default().extend(traces);
        Ok(())
    }
}

impl Write for AddLeftover {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        ledger.leftovers.due.entry(self.0).or_default().insert(self.1);
        Ok(())
    }
}

impl Write for Swept {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let (Swept(place, swept), due) = (self, &mut ledger.leftovers.due);
        due.entry(place).or_default().retain(|trace| !swept.contains(trace));
        due.retain(|_, traces| !traces.is_empty());
        Ok(())
    }
}

impl Command for ListLeftovers {
    type Reply = BTreeMap<String, Vec<Trace>>;

    fn apply(self, ledger: &mut Ledger) -> Result<Self::Reply, Refusal> {
        let asked = ledger.leftovers.due.iter().filter(|(place, _)| self.0.contains(*place));
        let share = PAGE.div_ceil(asked.clone().count().max(1));
        Ok(asked.map(|(place, due)| (place.clone(), due.iter().take(share).cloned().collect())).collect())
    }
}

impl Command for ListErased {
    type Reply = BTreeSet<u64>;

    fn apply(self, ledger: &mut Ledger) -> Result<BTreeSet<u64>, Refusal> {
        Ok(&self.0 & &ledger.leftovers.erased)
    }
}
