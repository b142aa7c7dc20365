//! Several machines of the administrator, each with its own record, and the deposits at the agents.

use std::sync::Arc;

use smr_records::blueprint::needed;
use smr_records::builds::Runs;
use smr_records::deposit::Deposit;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_replica::Reconfiguration;
use smr_wire::{ReplicaId, Timestamp};

use super::world::World;
use crate::commands::adopt::{latest, taken_over};
use crate::inventory::deposits::Deposits;

/// The files of one machine, while the world shows those of another one.
pub(super) struct Home {
    record: Record,
    runs: Runs,
    last_order: Option<Box<Reconfiguration>>,
    lock: Arc<()>,
}

impl World {
    /// The machine that has adopted the service last.
    pub(super) fn newest(&self) -> usize {
        self.homes.len() - 1
    }

    /// Shows the files of this machine from now on.
    pub(super) fn enter(&mut self, home: usize) {
        self.show_files(home);
        self.align();
    }

    fn show_files(&mut self, home: usize) {
        let Some(Home { record, runs, last_order, lock }) = self.homes[home].take() else { return };
        self.homes[self.home] = Some(Home {
            record: std::mem::replace(&mut self.record, record),
            runs: std::mem::replace(&mut self.runs, runs),
            last_order: std::mem::replace(&mut self.last_order, last_order),
            lock: std::mem::replace(&mut self.lock, lock),
        });
        self.home = home;
    }

    /// Whether the agent that a record names answers. An old record may name one that was replaced.
    pub(super) fn is_known(&self, replica: ReplicaId, record: &Record) -> bool {
        let identity = self.machines.get(replica.index()).map(|machine| machine.public.identity);
        self.home == self.newest() || (identity.is_some() && identity == record.identity(replica))
    }

    /// The agents that answer a record, each with the deposit that it shows. A liar shows none.
    fn agents(&self, record: &Record) -> impl Iterator<Item = (ReplicaId, Option<Arc<Deposit>>)> {
        record.replica_ids().zip(&self.machines).filter_map(move |(replica, machine)| {
            let keeps =
                self.has_agents && record.descriptor.is_some() && !World::is_uninstalled(replica, record);
            let answers = keeps && machine.has_directory && !machine.is_cut_off;
            let hides = self.lie.is_some() && self.liars.contains(&replica);
            (answers && self.is_known(replica, record))
                .then(|| (replica, machine.deposit.clone().filter(|_| !hides)))
        })
    }

    pub(super) fn deposits(&self, record: &Record) -> Deposits {
        Deposits {
            machine: self.home.to_string(),
            held: self.agents(record).collect(),
            found: Vec::new(),
            keepers: record.replicas.len().min(record.blueprint.replicas.into()),
        }
    }

    pub(super) fn deposit(&mut self, deposit: &Arc<Deposit>, needed: usize) -> Result<(), DeployError> {
        let (record, mut stored) = (&deposit.record, 0);
        let deposits = self.deposits(record);
        let is_behind = deposits.superseding(record).is_some();
        for replica in deposits.held.into_keys().filter(|_| !is_behind) {
            self.machines[replica.index()].deposit = Some(deposit.clone());
            stored += usize::from(replica.0 < record.blueprint.replicas);
        }
        let refused = DeployError::NotDeposited { stored, needed, why: None };
        if is_behind || stored < needed { Err(refused) } else { Ok(()) }
    }

    pub(super) fn add_home(&mut self, record: Record, runs: Runs, last_order: Option<Box<Reconfiguration>>) {
        self.homes.push(Some(Home { record, runs, last_order, lock: Arc::default() }));
        self.enter(self.newest());
        self.faults += 1;
    }

    /// A new machine adopts the service, if enough agents answer. The earlier ones continue to run.
    pub(super) fn adopt(&mut self) -> bool {
        let agents = self.deposits(&self.record);
        let shown: Vec<Deposit> = agents.held.values().flatten().map(|held| (**held).clone()).collect();
        let Some(found) = latest(&shown).cloned() else { return false };
        let next = taken_over(found, None, &self.homes.len().to_string(), Timestamp(self.now_ms));
        let is_member = |replica: &&ReplicaId| {
            replica.0 < next.record.blueprint.replicas
                && next.record.identity(**replica) == self.record.identity(**replica)
        };
        let needed = needed(&next.record.blueprint);
        if agents.held.keys().filter(is_member).count() < needed {
            return false;
        }
        let Deposit { record, runs, last_order, .. } = next.clone();
        self.add_home(record, runs.unwrap(), last_order);
        self.deposit(&Arc::new(next), needed).expect("it has the latest revision");
        true
    }
}
