//! The first start of a service.
//!
//! ```text
//!   create the replicas -> each makes its keys, and publishes the public ones -> the genesis goes to each
//!     -> they generate the service key -> f+1 equal statements of the key, each signed -> descriptor
//! ```
//!
//! The secret keys of a replica never leave it.

use smr_node::Public;
use smr_node::statement::agreed;
use smr_plan::description::Scheduler;
use smr_plan::{Blueprint, Clients};
use smr_records::blueprint::{is_on_disk, proofs};
use smr_records::error::DeployError;
use smr_records::local::checkpoints;
use smr_replica::{Config, FirstConfiguration, Genesis, Scheduling};
use smr_wire::{Descriptor, ReplicaId};

use super::news::Progress;
use super::round::{Planned, Round};
use super::stages::protocol_of;
use super::startup::Startup;
use super::step::{Action, Step};
use super::wait::Wait;
use crate::inventory::given_up;
use crate::inventory::replica_health::{ReplicaHealth, statuses};

/// All calls, gateways and benchmarks of an owner share one key, and so its sessions.
const OWNER_SESSIONS_MAX: u32 = 256;

impl Round<'_> {
    pub(super) fn create(&mut self, application: &str, up: &mut Startup) -> Planned {
        let of = usize::from(self.record.blueprint.replicas);
        if self.replicas.len() < of {
            (self.replicas.len()..of).for_each(|index| self.act(ReplicaId::at(index), Action::Create));
            return Err(Wait::Performed.into());
        }
        if let Some(exited) = self.those(ReplicaHealth::has_ended).first() {
            return Err(self.report_exit(*exited));
        }
        let Some(genesis) = self.wanted.genesis.as_ref().filter(|_| self.record.service.is_some()) else {
            return self.begin(application, up);
        };
        let ready = self.those(ReplicaHealth::serves).len();
        let ceremony = statuses(self.replicas).last().map(|status| status.ceremony.clone());
        self.report(Progress::Forming { ready, of, ceremony: ceremony.unwrap_or_default() });
        if ready < of {
            given_up::at_most(0, self.replicas)?;
            return self.wait_in_time(Wait::Ready, up);
        }
        if self.configure_all(up) {
            return Err(Wait::Performed.into());
        }
        up.shortfalls
            .not_configured
            .pop()
            .map_or(Ok(()), |not_configured| Err(DeployError::from(not_configured)))?;
        self.record.descriptor = Some(self.descriptor(genesis)?);
        self.await_orders(up)
    }

    /// Writes the genesis once all replicas have published their keys.
    fn begin(&mut self, application: &str, up: &Startup) -> Planned {
        // No keys are noted before all are there. Otherwise the next look would wait for the report of a
        // replica that cannot answer without a genesis.
        let files: Vec<_> = self.inventory.machines.iter().map_while(|seen| seen.current()).collect();
        if let Some(replica) = self.record.replica_ids().nth(files.len()) {
            return self.wait_in_time(Wait::Published { replica }, up);
        }
        let mut members = Vec::new();
        for (replica, file) in self.record.replica_ids().zip(files) {
            if self.record.identity(replica).is_none() {
                self.report(Progress::Listening {
                    replica: replica.index(),
                    address: file.replica.address.clone(),
                });
            }
            // An `image` may have another `smrcloud` than the one that was asked.
            if smr_migrate::is_outdated(file.begins) {
                return Err(DeployError::OutdatedProgram { program: format!("replica {replica}") }.into());
            }
            self.note_keys(replica, &file.replica)?;
            members.push(Public::member(file.replica.clone()));
        }
        let blueprint = &self.record.blueprint;
        let Scheduler { preset, primaries, steps } = blueprint.scheduler.clone();
        let first = FirstConfiguration {
            name: blueprint.name.as_str().to_owned(),
            application: application.to_owned(),
            protocol: protocol_of(&blueprint.protocol)?,
            faults: blueprint.faults,
            members,
            administrator: self.wanted.signer.as_ref().expect("a new service gets a key").public(),
            durable: is_on_disk(blueprint),
            scheduling: Scheduling { preset, primaries, steps },
            config: config(blueprint),
        };
        let genesis = match &up.options.initial {
            Some(state) => Genesis::with_state(first, state.digest()),
            None => Genesis::new(first),
        };
        genesis.validate().map_err(DeployError::from)?;
        self.push(Step::Begin(Box::new(genesis)));
        Err(Wait::Performed.into())
    }

    /// The descriptor with the key that f+1 replicas state, so at least one correct one.
    fn descriptor(&mut self, genesis: &Genesis) -> Planned<Descriptor> {
        let stated = self.inventory.statements.iter();
        let stated = stated.filter_map(|(replica, signed)| Some((self.record.identity(*replica)?, signed)));
        let stated: Vec<_> = stated.filter(|(identity, signed)| signed.verify(identity)).collect();
        let same = |key| stated.iter().filter(|(_, signed)| signed.statement.service_key == key).count();
        let needed = genesis.group().one_correct();
        let Some(statement) =
            agreed(genesis.service(), needed, stated.iter().map(|(key, signed)| (key, *signed)))
        else {
            let agreed = stated.iter().map(|(_, signed)| same(signed.statement.service_key)).max();
            return Err(DeployError::NoAgreement { agreed: agreed.unwrap_or_default(), needed }.into());
        };
        self.report(Progress::Agreed { replicas: same(statement.service_key), needed });
        Ok(Descriptor {
            name: genesis.name.clone(),
            service: statement.service,
            service_key: statement.service_key,
            endpoints: self.record.addresses().expect("all replicas have published theirs"),
            proofs: proofs(genesis.protocol),
        })
    }
}

fn config(blueprint: &Blueprint) -> Config {
    let mut consensus = Config::default().consensus;
    consensus.skew_max_ms = blueprint.application.skew_max_ms();
    if let Some(slots) = blueprint.window_slots {
        // No slot is proposed beyond the backlog, so a larger window alone would stay empty.
        (consensus.window_slots, consensus.backlog_slots_max) = (slots, slots);
    }
    Config {
        consensus,
        checkpoints: checkpoints(blueprint).into(),
        checkpoint_slots: blueprint.checkpoint_slots,
        command_bytes_max: blueprint.limits.command_bytes_max,
        request_bytes_max: blueprint.limits.request_bytes_max,
        reply_bytes_max: blueprint.limits.reply_bytes_max,
        sessions_max: blueprint.limits.sessions_max,
        client_sessions_max: match (&blueprint.clients, blueprint.limits.client_sessions_max) {
            (Some(Clients::Owner), None) => OWNER_SESSIONS_MAX.min(blueprint.limits.sessions_max),
            _ => blueprint.limits.sessions_per_client(),
        },
        confirm: blueprint.confirms().into(),
        ..Config::default()
    }
}
