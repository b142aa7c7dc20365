//! The executor of a zone's supervisor: its connections to the agents and replicas of the zone.

use std::time::Duration;

use futures_util::future::join_all;
use smr_crypto::IdentityKey;
use smr_machines::agent::{self, AgentError};
use smr_machines::machine::Seen;
use smr_node::operator::{Client, OperatorError};
use smr_node::{Public, clock};
use smr_records::Wanted;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_wire::ReplicaId;
use tokio::time::{Instant, sleep};

use super::ZoneKey;
use super::file::{ZoneFile, ZoneReplica};
use crate::inventory::collection::exit_report;
use crate::inventory::problem::Watch;
use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::inventory::{Detail, Inventory};
use crate::planner::Now;
use crate::planner::step::{Action, Outcome, Step};
use crate::reconciler::Executor;
use crate::supervisor::ASK_TIMEOUT;

pub(super) struct Channels {
    key: ZoneKey,
    pub(super) file: ZoneFile,
    began: Instant,
}

impl Executor for Channels {
    fn now(&self) -> Now {
        Now { clock: clock(), elapsed: self.began.elapsed() }
    }

    async fn pause(&self, time: Duration) {
        sleep(time).await;
    }

    fn wanted(&self, record: Record) -> Result<Wanted, DeployError> {
        let signer = Some(IdentityKey::from_seed(&self.key.seed));
        Ok(Wanted { record, genesis: None, runs: None, last_order: None, signer, next_signer: None })
    }

    /// The replicas of other zones are out of reach.
    async fn observe(&self, record: &Record, _: Detail) -> Result<Inventory, DeployError> {
        let mut inventory = Inventory { watch: Watch::Kept, ..Inventory::default() };
        for (health, seen) in join_all(record.replica_ids().map(|replica| self.look(record, replica))).await {
            let advice = "If its machine runs, the administrator's `smrcloud up` restarts its agent";
            let error = seen
                .as_ref()
                .err()
                .map(|error| format!("replica {} cannot be supervised: {error}. {advice}", health.replica));
            inventory.errors.extend(error);
            inventory.machines.push(seen.unwrap_or_else(|_| Seen::out_of_reach()));
            inventory.replicas.push(health);
        }
        Ok(inventory)
    }

    async fn perform(&mut self, step: &Step, _: &mut Record) -> Result<Outcome, DeployError> {
        let failed = |replica, action, why: &dyn ToString| DeployError::InZone {
            replica,
            action,
            why: why.to_string(),
        };
        match *step {
            Step::Replica(replica, Action::Start) => {
                let started = async { self.agent(replica).await?.start_in_zone(&self.file.grant).await };
                started.await.map_err(|error| failed(replica, "restarted", &error))?;
            }
            Step::Replica(replica, Action::Readmit(certificate)) => {
                let sent = async { self.connect(replica).await?.readmit(certificate).await };
                sent.await.map_err(|error| failed(replica, "readmitted", &error))?;
            }
            _ => unreachable!("the planner lets no zone {step}"),
        }
        Ok(Outcome::Done)
    }
}

impl Channels {
    pub(super) fn new(key: ZoneKey, file: ZoneFile) -> Channels {
        Channels { key, file, began: Instant::now() }
    }

    async fn look(&self, record: &Record, replica: ReplicaId) -> (ReplicaHealth, Result<Seen, AgentError>) {
        let down = |reason| ReplicaState::Down { reason, is_away: true };
        if !self.file.replicas.contains_key(&replica) {
            return (
                ReplicaHealth::new(replica, down("it is in another zone".to_owned())),
                Ok(Seen::out_of_reach()),
            );
        }
        let seen = async { self.agent(replica).await?.look_in_zone(&self.file.grant).await }.await;
        let state = match seen.as_ref().ok().filter(|seen| !seen.location.runs()) {
            Some(seen) => ReplicaState::Ended { last: exit_report(record, replica, seen) },
            None => match async { self.connect(replica).await?.status().await }.await {
                Ok(status) => ReplicaState::answered(replica, status),
                Err(error) => down(error.to_string()),
            },
        };
        (ReplicaHealth::new(replica, state), seen)
    }

    async fn agent(&self, replica: ReplicaId) -> Result<agent::Client, AgentError> {
        let ZoneReplica { address, agent, .. } = &self.file.replicas[&replica];
        agent::Client::connect(address, *agent, &self.key.channel).await
    }

    async fn connect(&self, replica: ReplicaId) -> Result<Client, OperatorError> {
        let Public { address, channel, .. } = &self.file.replicas[&replica].known.public;
        let grant = self.file.grant.clone();
        Client::connect_in_zone(address, *channel, &self.key.channel, grant, ASK_TIMEOUT).await
    }
}
