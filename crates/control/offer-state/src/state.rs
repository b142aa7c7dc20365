//! The whole state of the ledger, and the sums over it that several commands need.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::archives::Archives;
use crate::customer::{Customer, Quota, Token};
use crate::leftovers::Leftovers;
use crate::prices::Prices;
use crate::refusal::{Reason, Refusal};
use crate::room::{Footprint, Place, Room};
use crate::service::Service;
use crate::usage::{DAY_MS, DAYS_KEPT};
use crate::values::{Name, Sha256};

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ledger {
    /// The agreed time of the current command.
    pub(crate) now_ms: u64,
    /// Services, operations, tokens, backups and audit entries share one sequence.
    pub(crate) last_id: u64,
    pub(crate) customers: BTreeMap<Name, Customer>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) prices: Option<Prices>,
    /// By the SHA-256 of the secret.
    pub(crate) tokens: BTreeMap<Sha256, Token>,
    pub(crate) places: BTreeMap<String, Place>,
    pub(crate) services: BTreeMap<u64, Service>,
    #[serde(default, skip_serializing_if = "Leftovers::is_empty")]
    pub(crate) leftovers: Leftovers,
    #[serde(default, skip_serializing_if = "Archives::is_empty")]
    pub(crate) archives: Archives,
    /// By their names.
    pub(crate) servers: BTreeMap<String, Server>,
    /// Until when each counts as served by a public gateway.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) gateway_zones: BTreeMap<String, u64>,
    pub(crate) lease: Lease,
    tidied_ms: u64,
    /// When the last complete backup of the ledger itself was begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) backed_up_ms: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Server {
    /// Where other servers fetch files from it.
    pub(crate) address: String,
    pub(crate) until_ms: u64,
}

/// The right to lead.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) server: String,
    pub(crate) epoch: u64,
    pub(crate) until_ms: u64,
}

const TIDY_EVERY_MS: u64 = 60_000;

impl Ledger {
    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(crate) fn customer(&mut self, name: &Name) -> Result<&mut Customer, Refusal> {
        self.customers
            .get_mut(name)
            .ok_or_else(|| Reason::NotFound.because(format!("there is no customer {name}")))
    }

    pub(crate) fn services_of(&self, customer: &Name) -> impl Iterator<Item = &Service> {
        let ids = self.customers.get(customer).into_iter().flat_map(|customer| customer.services.values());
        ids.filter_map(|id| self.services.get(id))
    }

    pub(crate) fn find(&self, customer: &Name, name: &Name) -> Option<&Service> {
        self.services.get(self.customers.get(customer)?.services.get(name)?)
    }

    /// The part of its quota that a customer's services have, except for one.
    pub(crate) fn used_quota(&self, customer: &Name, except: Option<u64>) -> Quota {
        let services = self.services_of(customer).filter(|service| Some(service.id) != except);
        let reserved: Vec<Footprint> = services.map(Service::reserved).collect();
        let Room { millicores, memory_bytes, .. } = reserved.iter().map(Footprint::total).sum();
        let state_bytes = reserved.iter().map(|it| it.state_bytes).fold(0, u64::saturating_add);
        Quota { services: reserved.len() as u64, millicores, memory_bytes, state_bytes }
    }

    /// The room that the services of all customers have, except for one.
    pub(crate) fn taken(&self, except: Option<u64>) -> Footprint {
        let mut taken = Footprint::default();
        for service in self.services.values().filter(|service| Some(service.id) != except) {
            for (place, room) in service.reserved().places {
                let sum = [taken.at(&place), room].into_iter().sum();
                taken.places.insert(place, sum);
            }
        }
        taken
    }

    /// Counts the reservation of a service up to now. It precedes each change of the reservation. A
    /// program that the fuzzer refuses has no usage.
    pub(crate) fn accrue(&mut self, id: u64) {
        if let Some(service) = self.services.get_mut(&id).filter(|service| service.stored.is_some())
            && let Some(customer) = self.customers.get_mut(&service.customer)
        {
            let (reserved, days) =
                (service.reserved(), customer.usage.entry(service.name.clone()).or_default());
            let monthly_micros = self.prices.as_ref().map(|prices| prices.monthly_micros(&reserved));
            service.meter.reserve(reserved.total(), monthly_micros, self.now_ms, days);
        }
    }

    /// Forgets what has expired.
    pub(crate) fn tidy(&mut self) {
        let now_ms = self.now_ms;
        self.servers.retain(|_, server| server.until_ms > now_ms);
        if now_ms < self.tidied_ms + TIDY_EVERY_MS {
            return;
        }
        self.tidied_ms = now_ms;
        self.tokens.retain(|_, token| token.expires_ms > now_ms);
        let first_day = (now_ms / DAY_MS).saturating_sub(DAYS_KEPT);
        for customer in self.customers.values_mut() {
            customer.uploads.retain(|_, (_, expires_ms)| *expires_ms > now_ms);
            customer
                .backups
                .retain(|_, it| it.backup.expires_ms.is_none_or(|expires_ms| expires_ms > now_ms));
            customer.replies.retain(|_, reply| reply.expires_ms > now_ms);
            customer.usage.values_mut().for_each(|days| *days = days.split_off(&first_day));
            customer.usage.retain(|_, days| !days.is_empty());
        }
    }
}
