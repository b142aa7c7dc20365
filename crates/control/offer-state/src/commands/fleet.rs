//! What the provider sees of the services of all customers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Command;
use crate::refusal::Refusal;
use crate::service::{Service, State};
use crate::state::Ledger;
use crate::values::{Name, shortened};

/// With these limits a reply fits into 512 KiB, even if JSON has to escape each byte of its texts.
const PAGE: usize = 100;
const TEXT_BYTES_MAX: usize = 200;

/// The next services from this id on.
#[derive(Serialize, Deserialize)]
pub struct ListFleet(pub u64);

#[derive(Serialize, Deserialize)]
pub struct FleetPage {
    pub now_ms: u64,
    pub servers: usize,
    pub backed_up_ms: Option<u64>,
    pub unsaved_since_ms: Option<u64>,
    pub services: Vec<FleetService>,
    /// Where the next page begins.
    pub next: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct FleetService {
    pub customer: Name,
    pub name: Name,
    pub state: State,
    /// As in its status, like the next four.
    pub verdict: Option<String>,
    pub summary: Option<String>,
    pub tolerates: Option<usize>,
    pub observed_ms: Option<u64>,
    pub obstacle: Option<String>,
    /// How many failures it tolerates less than planned.
    pub missing: usize,
    pub operation: Option<UnderWay>,
    /// While it runs and the offer has a store.
    pub archive_lag_ms: Option<u64>,
    /// Why its archive is not written.
    pub archive_trouble: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct UnderWay {
    pub id: u64,
    pub kind: String,
    pub began_ms: u64,
}

impl Command for ListFleet {
    type Reply = FleetPage;

    fn apply(self, ledger: &mut Ledger) -> Result<FleetPage, Refusal> {
        let mut later = ledger.services.range(self.0..).map(|(_, service)| service);
        Ok(FleetPage {
            now_ms: ledger.now_ms,
            servers: ledger.servers.len(),
            backed_up_ms: ledger.backed_up_ms,
            unsaved_since_ms: ledger
                .customers
                .values()
                .filter_map(|it| it.audit.first_change_after(ledger.backed_up_ms?))
                .min(),
            services: later.by_ref().take(PAGE).map(|service| listed(service, ledger)).collect(),
            next: later.next().map(|service| service.id),
        })
    }
}

impl FleetService {
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        self.verdict.as_deref() == Some("healthy")
    }

    #[must_use]
    pub fn full_name(&self) -> String {
        format!("{}/{}", self.customer, self.name)
    }
}

fn listed(service: &Service, ledger: &Ledger) -> FleetService {
    let (status, short) = (service.status.as_ref(), |text: &String| shortened(text.clone(), TEXT_BYTES_MAX));
    let operations = ledger.customers.get(&service.customer).map(|customer| &customer.operations);
    let operation = service.open.as_ref().and_then(|open| operations?.get(&open.operation));
    let archive = ledger.archives.written_by(service);
    FleetService {
        customer: service.customer.clone(),
        name: service.name.clone(),
        state: service.state(),
        verdict: status.map(|it| it.verdict.clone()),
        summary: status.map(|it| short(&it.summary)),
        tolerates: status.map(|it| it.tolerates),
        missing: status.map_or(0, |it| usize::from(it.faults).saturating_sub(it.tolerates)),
        observed_ms: status.map(|it| it.observed_ms),
        obstacle: status.and_then(|it| it.obstacle.as_ref()).map(short),
        operation: operation.map(|it| UnderWay { id: it.id, kind: it.kind.clone(), began_ms: it.began_ms }),
        archive_lag_ms: archive.map(|it| ledger.now_ms.saturating_sub(it.complete_ms)),
        archive_trouble: archive.and_then(|it| it.trouble.clone()),
    }
}
