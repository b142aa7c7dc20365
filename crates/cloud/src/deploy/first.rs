//! The first start of a service: start the replicas, collect their public keys, write the genesis, wait until
//! all replicas are ready, and read the service key.

use smr_consensus::ProtocolName;
use smr_node::operator::Client;
use smr_node::statement::agreed;
use smr_node::trusted::tpm::Device;
use smr_node::{Public, ServiceStatement};
use smr_plan::Blueprint;
use smr_plan::description::Scheduler;
use smr_replica::{Config, FirstConfiguration, Genesis, Scheduling, Version};
use smr_wire::{Descriptor, ReplicaId};
use tokio::fs::OpenOptions;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::deployment::{Deployment, phases, ready};
use crate::blueprint::{counts_on_tpms, is_on_disk, proofs};
use crate::builds::Runs;
use crate::certificates::is_certified;
use crate::described::{Answer, Described};
use crate::diagnosis::statuses;
use crate::error::DeployError;
use crate::given_up;
use crate::local::{checkpoints, local};
use crate::look::{ASK_PATIENCE, ask_all, running};
use crate::machine::{Beginning, Request};
use crate::progress::Progress;
use crate::replica_health::ReplicaHealth;

impl Deployment<'_> {
    pub(super) async fn begin(&mut self) -> Result<Descriptor, DeployError> {
        let blueprint = self.record.blueprint.clone();
        let protocol = blueprint.protocol.parse::<ProtocolName>();
        let protocol =
            protocol.map_err(|_| DeployError::UnknownProtocol { protocol: blueprint.protocol.clone() })?;
        let builds = Described::of(self.service, &blueprint, self.options).await?;
        let Answer { name: application, atomicity } = builds.ask().await?;
        // A service that is restored or rescued keeps its scheduler.
        let blueprint =
            if self.options.initial.is_none() { blueprint.for_new_service(atomicity) } else { blueprint };
        if blueprint.scheduler != self.record.blueprint.scheduler {
            self.tell(Progress::Chosen(blueprint.scheduler_choice()));
        }
        self.record.blueprint.clone_from(&blueprint);
        if counts_on_tpms(&self.record.blueprint) {
            reach(&self.options.tpm).await?;
        }
        self.service.create()?;
        let administrator = self.service.administrator()?.public();
        self.service.keep(&self.record)?;
        self.tell(Progress::Prepared { dir: self.service.path() });
        let program = self.keep(&blueprint.application, &builds.files, &application).await?;
        self.programs.run(&Runs::only(program))?;
        for replica in 0..blueprint.replicas.into() {
            self.start(replica).await?;
        }
        // Programs may have been sent over slow lines until now.
        self.begin_again();
        let (members, version) = self.members().await?;
        if blueprint.scheduler.is_auto() && version < Scheduling::auto().since() {
            return Err(DeployError::LacksAuto);
        }
        let Scheduler { preset, primaries, steps } = blueprint.scheduler.clone();
        let first = FirstConfiguration {
            name: blueprint.name.as_str().to_owned(),
            application,
            protocol,
            faults: blueprint.faults,
            members: members.iter().cloned().map(Public::member).collect(),
            administrator,
            durable: is_on_disk(&blueprint),
            scheduling: Scheduling { preset, primaries, steps },
            config: config(&blueprint),
        };
        let genesis = match &self.options.initial {
            Some(state) => Genesis::with_state(first, version, state.digest()),
            None => Genesis::new(first, version),
        };
        genesis.validate()?;
        self.write_genesis(&genesis, &members).await?;
        let replicas = self.wait_ready().await?;
        if let Some(not_told) = self.tell_all().await?.pop() {
            return Err(not_told.into());
        }
        let statement = self.agreement(&genesis, &members).await?;
        let descriptor = Descriptor {
            name: genesis.name.clone(),
            service: statement.service,
            service_key: statement.service_key,
            endpoints: members.iter().map(|member| member.address.clone()).collect(),
            proofs: proofs(protocol),
        };
        self.record.descriptor = Some(descriptor.clone());
        self.service.keep(&self.record)?;
        self.upgrade(&replicas).await;
        self.agree().await?;
        self.admit().await?;
        Ok(descriptor)
    }

    /// Waits until every replica has published its keys. Also returns the latest version at which all of
    /// them can begin.
    async fn members(&mut self) -> Result<(Vec<Public>, Version), DeployError> {
        let (mut members, mut versions) = (Vec::new(), Vec::new());
        for replica in 0..self.record.replicas.len() {
            let (public, begins) = loop {
                match self.provider.look(&self.record.replicas[replica].handle).await?.current() {
                    Some(file) => break (file.replica.clone(), file.begins),
                    None => self.pause(format!("replica {replica} has not said who it is")).await?,
                }
            };
            if counts_on_tpms(&self.record.blueprint) && !is_certified(&public) {
                let why = "no TPM has certified its trusted core";
                return Err(DeployError::unclear(ReplicaId::at(replica), why));
            }
            self.tell(Progress::Listening { replica, address: public.address.clone() });
            self.record.replicas[replica].public = Some(public.clone());
            members.push(public);
            versions.push(begins);
        }
        Ok((members, Version::common(versions)))
    }

    async fn write_genesis(&mut self, genesis: &Genesis, members: &[Public]) -> Result<(), DeployError> {
        let boots = || members.iter().filter_map(|member| member.boot.clone()).collect();
        let beginning = Beginning {
            genesis: genesis.bytes().to_vec(),
            local: local(&self.record),
            boots: counts_on_tpms(&self.record.blueprint).then(boots),
            order: None,
            administrator: None,
            initial: self.options.initial.clone(),
        };
        self.service.keep_genesis(genesis)?;
        for kept in &self.record.replicas {
            let begin = Request::Begin(Box::new(beginning.clone()));
            self.provider.tell(&kept.handle, begin).await?;
        }
        let service = genesis.service();
        self.record.service = Some(service);
        self.service.keep(&self.record)?;
        self.tell(Progress::Begun { service });
        Ok(())
    }

    /// Waits until clients can use every replica.
    async fn wait_ready(&mut self) -> Result<Vec<ReplicaHealth>, DeployError> {
        loop {
            let replicas = self.look().await?;
            let (ready, of) = (ready(&replicas), replicas.len());
            let ceremony = statuses(&replicas).last().map(|status| status.ceremony.clone());
            self.tell(Progress::Forming { ready, of, ceremony: ceremony.unwrap_or_default() });
            if ready == of {
                return Ok(replicas);
            }
            self.watch_links(&replicas);
            given_up::at_most(0, replicas.iter().filter(|replica| !replica.has_ended()))?;
            self.pause(phases(&replicas)).await?;
        }
    }

    /// The key that f+1 replicas state, so at least one correct one.
    async fn agreement(
        &mut self,
        genesis: &Genesis,
        members: &[Public],
    ) -> Result<ServiceStatement, DeployError> {
        let (needed, mut said) = (genesis.group().one_correct(), Vec::new());
        let state = |mut client: Client| async move { client.service().await };
        for (replica, answer) in ask_all(self.service, &self.record, ASK_PATIENCE, |_| true, state).await? {
            let identity = &members[replica.index()].identity;
            let signed = answer.ok().flatten();
            said.extend(signed.filter(|signed| signed.verify(identity)).map(|signed| (identity, signed)));
        }
        let same = |key| said.iter().filter(|(_, signed)| signed.statement.service_key == key).count();
        let signed = said.iter().map(|(identity, signed)| (*identity, signed));
        let Some(statement) = agreed(genesis.service(), needed, signed) else {
            let agreed = said.iter().map(|(_, signed)| same(signed.statement.service_key)).max();
            return Err(DeployError::NoAgreement { agreed: agreed.unwrap_or_default(), needed });
        };
        self.tell(Progress::Agreed { replicas: same(statement.service_key), needed });
        Ok(statement)
    }

    /// Waits a moment. Fails if a replica has ended, or after the time limit.
    async fn pause(&self, waiting: String) -> Result<(), DeployError> {
        let running = running(self.provider, &self.record).await;
        let has_ended = |replica: &usize| !running.contains(&ReplicaId::at(*replica));
        if let Some(replica) = (0..self.record.replicas.len()).find(has_ended) {
            return Err(self.replica_ended(replica).await);
        }
        self.wait(waiting).await
    }
}

fn config(blueprint: &Blueprint) -> Config {
    Config {
        checkpoints: checkpoints(blueprint).into(),
        checkpoint_slots: blueprint.checkpoint_slots,
        command_bytes_max: blueprint.limits.command_bytes_max,
        request_bytes_max: blueprint.limits.request_bytes_max,
        reply_bytes_max: blueprint.limits.reply_bytes_max,
        sessions_max: blueprint.limits.sessions_max,
        ..Config::default()
    }
}

/// Checks that a TPM is reachable, before replicas are started that would end without one. Whether it works
/// shows only when replicas use it.
async fn reach(device: &Device) -> Result<(), DeployError> {
    let reached = match device {
        Device::File(path) => OpenOptions::new().read(true).write(true).open(path).await.map(drop),
        Device::Address(address) => {
            let connected = timeout(ASK_PATIENCE, TcpStream::connect(address)).await;
            connected.unwrap_or_else(|late| Err(late.into())).map(drop)
        }
    };
    reached.map_err(|error| DeployError::NoTpm { device: device.clone(), error })
}
