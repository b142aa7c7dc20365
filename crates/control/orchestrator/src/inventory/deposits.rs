//! The copies of the record at the agents, and whether they show that the record here is behind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use smr_machines::agent::AgentError;
use smr_machines::agent::search::search;
use smr_machines::enrolment::agent_addresses;
use smr_machines::machine::{Location, Seen};
use smr_machines::{Away, Provider, ProviderError};
use smr_records::deposit::Deposit;
use smr_records::record::Record;
use smr_records::revision::{Behind, Revision};
use smr_records::service::{ServiceDir, ServiceError};
use smr_replica::Reconfiguration;
use smr_transport::tls::ChannelKey;
use smr_wire::ReplicaId;

use super::Inventory;
use super::present::Present;

#[derive(Default)]
pub(crate) struct Deposits {
    /// The name of this machine in revisions.
    pub(crate) machine: String,
    /// The agents that answer, each with its deposit if that is authentic.
    pub(crate) held: BTreeMap<ReplicaId, Option<Arc<Deposit>>>,
    /// The revisions at agents that the record does not know, and one that was seen earlier.
    pub(crate) found: Vec<Revision>,
    /// The number of members that have agents.
    pub(crate) keepers: usize,
}

impl Deposits {
    /// Asks the agents that have answered a look. If they are too few, the service may have replaced them,
    /// so their places are searched for others.
    pub(super) async fn collect(
        service: &ServiceDir,
        record: &Record,
        provider: &dyn Provider,
        machines: &[Seen],
        search_timeout: Duration,
    ) -> Result<Deposits, ServiceError> {
        let mut deposits = Deposits { keepers: record.agents().count(), ..Deposits::default() };
        let has_any = deposits.keepers > 0 && record.descriptor.is_some();
        let Some(key) = has_any.then(|| service.administrator_seed().ok()).flatten() else {
            return Ok(deposits);
        };
        let open = |text: Option<String>| -> Result<Option<Deposit>, ServiceError> {
            let deposit = text.map(|text| Deposit::open(&text, &key)).transpose()?.flatten();
            Ok(deposit.filter(|deposit| deposit.record.service == record.service))
        };
        let answering = (record.replica_ids().zip(&record.replicas).zip(machines))
            .filter(|((_, kept), seen)| kept.handle.is_agent() && seen.process.is_some());
        let (replicas, asked): (Vec<_>, Vec<_>) =
            answering.map(|((replica, kept), _)| (replica, provider.deposited(&kept.handle))).unzip();
        let mut refusals = 0;
        for (replica, answer) in replicas.into_iter().zip(join_all(asked).await) {
            match answer {
                Ok(text) => deposits.held.extend([(replica, open(text)?.map(Arc::new))]),
                Err(ProviderError::Agent { error: AgentError::Refused(_), .. }) => refusals += 1,
                Err(_) => {}
            }
        }
        deposits.found.extend(service.later_revision());
        // Agents of earlier releases do not know the question. Deposits begin once a quorum can keep them.
        if record.revision.is_none() && refusals > record.blueprint.faults {
            deposits.held.retain(|_, deposit| deposit.is_some());
        } else if deposits.held.len() < quorum(deposits.keepers, record) {
            let found = search(addresses(record), &ChannelKey::from_seed(&key), search_timeout).await;
            for text in found.into_values() {
                deposits.found.extend(open(text)?.and_then(|deposit| deposit.record.revision));
            }
        }
        Ok(Deposits { machine: service.machine(), ..deposits })
    }

    /// The agents that have the revision of the record.
    pub(crate) fn current<'a>(&'a self, record: &'a Record) -> impl Iterator<Item = &'a Arc<Deposit>> {
        self.held.values().flatten().filter(|deposit| deposit.revision() == record.revision.as_ref())
    }

    pub(crate) fn is_chosen(&self, record: &Record) -> bool {
        self.current(record).count() >= quorum(self.keepers, record)
    }

    /// The latest revision that the record lacks. One agent is enough, because none can forge a deposit.
    pub(crate) fn superseding(&self, record: &Record) -> Option<&Revision> {
        let all = self.held.values().flatten().filter_map(|deposit| deposit.revision()).chain(&self.found);
        all.filter(|other| other.supersedes(record.revision.as_ref(), self.is_chosen(record))).max()
    }
}

/// Any f+1 of the `agents` include one of this many.
pub(crate) fn quorum(agents: usize, record: &Record) -> usize {
    agents.saturating_sub(record.blueprint.faults.into()).max(1)
}

/// The addresses of the agents in a record, and those at which their successors are likely to listen.
pub(crate) fn addresses(record: &Record) -> BTreeSet<String> {
    let known = record.replicas.iter().filter_map(|kept| kept.handle.agent()).map(Away::address);
    let wanted = record.change.iter().flat_map(|change| &change.blueprint.places);
    known.chain(record.blueprint.places.iter().chain(wanted).flat_map(agent_addresses)).collect()
}

impl Inventory {
    /// Whether the service has changed in a way that `record` and its `last_order` lack.
    pub(crate) fn find_behind(
        &self,
        record: &Record,
        last_order: Option<&Reconfiguration>,
    ) -> Option<Behind> {
        let by = self.deposits.superseding(record).map(|revision| revision.machine.clone());
        let is_behind =
            by.is_some() || (record.change.is_none() && self.has_other_members(record, last_order));
        let has_agents = record.agents().next().is_some();
        is_behind.then(|| Behind { name: record.blueprint.name.clone(), by, has_agents })
    }

    /// This also covers services without deposits.
    fn has_other_members(&self, record: &Record, last_order: Option<&Reconfiguration>) -> bool {
        let Some(voters) = record.voters() else { return false };
        let is_later = |present: &Present| {
            present.configuration.0 > last_order.map_or(0, |order| order.configuration.0)
                && present.voters.keys != voters.keys
        };
        // The directories of this machine are as trustworthy as the record.
        let has_successor =
            record.replicas.iter().zip(&self.machines).zip(&voters.keys).any(|((kept, seen), key)| {
                let is_other = seen.public.as_ref().is_some_and(|public| public.replica.identity != *key);
                !kept.handle.is_agent() && seen.location == Location::Elsewhere && is_other
            });
        has_successor || Present::of(&self.replicas, &record.blueprint).as_ref().is_some_and(is_later)
    }
}
