//! Performs the steps of the planner, with the administrator's key and the providers of this machine.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use smr_crypto::IdentityKey;
use smr_exec::host::release::Report;
use smr_machines::machine::{Beginning, Position, Request};
use smr_machines::{Handle, Provider, Remains, stop_all};
use smr_node::operator::{self, Client, OperatorError};
use smr_node::{ExitReport, administrator, clock, members};
use smr_plan::ProgramCost;
use smr_records::Wanted;
use smr_records::blueprint::counts_on_tpms;
use smr_records::builds::{Before, Builds, Runs};
use smr_records::error::DeployError;
use smr_records::local::local;
use smr_records::options::DeployOptions;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use smr_replica::{Genesis, Order, Reconfiguration};
use smr_transport::tls::ChannelKey;
use smr_wire::ReplicaId;
use tokio::time::{Instant, sleep};

use super::deposit::deposit;
use super::finish::finish;
use super::reversal::reverse;
use super::{Executor, abandoned};
use crate::inventory::collection::{ASK_TIMEOUT, ask_all, collect, exit_report, running};
use crate::inventory::{Detail, Inventory};
use crate::planner::Now;
use crate::planner::news::Progress;
use crate::planner::step::{Action, Outcome, Step};

/// How long a replica may take to exit before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The same for a release, where a killed replica loses its store.
const RELEASE_STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a service may take to finish before a release.
const FINISH_TIMEOUT: Duration = Duration::from_secs(30);

/// Lines of a log that explain the exit of a replica.
const TAIL_LINES: usize = 12;

pub struct Administrator<'a> {
    pub(super) service: &'a ServiceDir,
    pub(super) options: &'a DeployOptions,
    pub(super) provider: &'a dyn Provider,
    pub began: Instant,
    /// Time limit for each report of a replica.
    pub(crate) ask_timeout: Duration,
    pub(crate) started: Vec<Handle>,
    /// The warnings of packing and fuzzing the described application.
    pub(crate) program_warnings: Vec<String>,
    /// The new program, and its cost. The record gets that once the program is selected.
    pub(super) copied: Option<(Builds, Option<ProgramCost>)>,
    /// The containers with entries that the program of the last rehearsal does not declare.
    pub(crate) undeclared: BTreeSet<String>,
    /// Of the last rehearsal.
    pub report: Option<Report>,
    /// Gets the progress within a step.
    pub(crate) on_progress: &'a dyn Fn(Progress),
    /// The ports that new replicas of this machine got.
    pub(super) ports: BTreeMap<ReplicaId, u16>,
    /// Set once running replicas were stopped for a release. An interruption would leave them stopped.
    pub(crate) is_releasing: Rc<Cell<bool>>,
}

impl Executor for Administrator<'_> {
    fn now(&self) -> Now {
        Now { clock: clock(), elapsed: self.began.elapsed() }
    }

    async fn pause(&self, time: Duration) {
        sleep(time).await;
    }

    fn wanted(&self, record: Record) -> Result<Wanted, DeployError> {
        let (service, genesis) = (self.service, self.service.genesis());
        Ok(Wanted {
            runs: Programs::of(service).runs()?,
            last_order: service.last_order(),
            signer: service.administrator_seed().ok().map(|seed| IdentityKey::from_seed(&seed)),
            next_signer: service
                .begun_administrator()
                .ok()
                .flatten()
                .map(|seed| IdentityKey::from_seed(&seed)),
            genesis,
            record,
        })
    }

    async fn observe(&self, record: &Record, detail: Detail) -> Result<Inventory, DeployError> {
        Ok(collect(self.service, record, self.provider, detail, self.ask_timeout).await?)
    }

    async fn check_erased(&self, last: &Record) -> Result<(), DeployError> {
        let runs = !running(self.provider, last).await.is_empty();
        if runs { Err(ServiceError::Missing { path: self.service.path() }.into()) } else { Ok(()) }
    }

    async fn perform(&mut self, step: &Step, record: &mut Record) -> Result<Outcome, DeployError> {
        let (service, provider, programs) = (self.service, self.provider, Programs::of(self.service));
        match step {
            Step::Replica(replica, action) => {
                let disk = service.disk(*replica);
                self.act(record, *replica, action).await?;
                if *action == Action::Install {
                    return Ok(Outcome::Installed(service.path()));
                }
                if let Some(disk) = disk.filter(|_| service.disk(*replica).is_none()) {
                    return Ok(Outcome::DiskGivenUp(disk));
                }
            }
            Step::Partner(replica, action) => self.act_on_partner(record, *replica, action).await?,
            Step::Send { order, to, .. } => self.send(record, order.clone(), to).await?,
            Step::RestartCores { order, to, .. } => self.send_directly(record, order.clone(), to).await?,
            Step::Reconfigure { order, joining, to } => {
                self.introduce(record, order, joining).await?;
                self.send(record, Order::Reconfigure(order.clone()), to).await?;
            }
            Step::Configure(replicas) => {
                return self.configure(record, replicas).await.map(Outcome::Configured);
            }
            Step::SendAddresses => self.send_addresses(record).await?,
            Step::Retire(count) => {
                for replica in record.replica_ids().skip(*count) {
                    self.erase(record, replica).await?;
                }
                let left = Vec::from_iter(
                    record
                        .replicas
                        .iter()
                        .skip(*count)
                        .filter_map(|kept| Some(kept.handle.agent()?.place.clone())),
                );
                record.truncate(*count);
                service.keep(record)?;
                // A cluster that does not answer must not hold up the change. Its budget only stays strict.
                let _ = self.write_budgets(&record.blueprint, *count, &left).await;
            }
            Step::EraseAbandoned(away) => {
                abandoned::erase(record, away, provider).await?;
                service.keep(record)?;
            }
            Step::EraseUnrecorded(replica, place) => {
                self.erase_unrecorded(record, *replica, place.as_deref()).await?;
            }
            Step::Deposit { deposit: copy, needed } => {
                deposit(service, provider, record, copy, *needed).await?;
            }
            Step::DeleteReplaced => service.erase_aside()?,
            Step::Begin(genesis) => self.begin(record, genesis).await?,
            Step::RefuseCopy(exited) => self.refuse_a_copy(record, exited).await?,
            Step::CopyProgram(asked) => {
                return self.copy_candidate(asked).await.map(|(builds, kind)| Outcome::Copied(builds, kind));
            }
            Step::Rehearse { builds, current, files } => {
                self.end_reversal(record).await;
                let began = Instant::now();
                let rehearsal = self.rehearse(record, builds, current, files).await?;
                let (took, fitness) = (began.elapsed(), self.fitness(builds, current)?);
                return Ok(Outcome::Rehearsed { rehearsal, took, fitness });
            }
            Step::Convert(builds) => self.convert(record, builds).await?,
            Step::Checkpoint => {
                self.take_checkpoint(record).await.ok_or(DeployError::Unfinished)?;
            }
            Step::Finish => {
                self.advance_time(record).await;
                self.unless_states_differ(record, finish(service, record, provider, FINISH_TIMEOUT))
                    .await?
                    .then_some(())
                    .ok_or(DeployError::Unfinished)?;
            }
            Step::Reverse { migration, extra } => {
                self.advance_time(record).await;
                reverse(service, record, provider, migration, FINISH_TIMEOUT + *extra)
                    .await
                    .then_some(())
                    .ok_or_else(|| DeployError::Unreversed { migration: migration.clone() })?;
            }
            Step::StopAllBut(spared) => {
                self.is_releasing.set(self.is_releasing.get() || !running(provider, record).await.is_empty());
                stop_all(provider, &record.handles_without(spared), RELEASE_STOP_TIMEOUT).await?;
            }
            Step::Select(runs) => {
                if !runs.replaces {
                    self.discard_converted(record)?;
                }
                let is_there =
                    |before: &Before| before.program.all().all(|build| programs.file(build).is_ok());
                programs.select(&Runs { before: runs.before.clone().filter(is_there), ..runs.clone() })?;
                if let Some((_, cost)) = self.copied.take_if(|(builds, _)| *builds == runs.program)
                    && cost != record.fuzzed_cost
                {
                    record.fuzzed_cost = cost;
                    service.keep(record)?;
                }
                // This command may just have completed an interrupted release, to which a rollback returns.
                if runs.staged.is_some() {
                    super::release_list::note(service, self.options.program.rollback_to());
                }
            }
            Step::DeletePrograms => {
                programs.runs()?.iter().try_for_each(|runs| programs.remove_others(runs))?;
            }
            Step::EraseAttempt => self.erase_attempt(record).await?,
            Step::PutBack => service.put_back()?,
            Step::SignSuccession => service.sign_succession(record)?,
            Step::EndRecovery => self.end_recovery(record)?,
            Step::AddKey => self.add_key(record).await?,
            Step::ReplaceKey => self.replace_key(record).await?,
        }
        Ok(Outcome::Done)
    }
}

impl<'a> Administrator<'a> {
    pub fn new(service: &'a ServiceDir, options: &'a DeployOptions, provider: &'a dyn Provider) -> Self {
        let (began, started, is_releasing) = (Instant::now(), Vec::new(), Rc::default());
        Administrator {
            service,
            options,
            provider,
            began,
            ask_timeout: ASK_TIMEOUT,
            started,
            program_warnings: Vec::new(),
            copied: None,
            undeclared: BTreeSet::new(),
            report: None,
            on_progress: &|_| {},
            ports: BTreeMap::new(),
            is_releasing,
        }
    }

    async fn act(
        &mut self,
        record: &mut Record,
        replica: ReplicaId,
        action: &Action,
    ) -> Result<(), DeployError> {
        let (provider, handle) = (self.provider, || &record.replicas[replica.index()].handle);
        let unclear = |error: &dyn ToString| DeployError::unclear(replica, error.to_string());
        match *action {
            Action::Wake => Ok(provider.wake(handle()).await?),
            Action::Install => self.deliver(record, replica).await,
            Action::Start => self.start(record, replica).await,
            Action::Create => self.create(record, replica).await,
            Action::CheckStart => {
                self.last_exit(record, replica).await?;
                self.check(record, replica).await
            }
            Action::CheckCreate => self.check_create(record, replica).await.map(drop),
            Action::Stop => Ok(stop_all(provider, &[handle().clone()], STOP_TIMEOUT).await.map(drop)?),
            Action::Deliver => self.deliver_programs(record, replica).await,
            Action::Erase => self.erase(record, replica).await,
            Action::AcceptCopy => {
                provider.request(handle(), Request::Adopt).await.map_err(|error| unclear(&error))
            }
            Action::DiscardStore => {
                provider.request(handle(), Request::DiscardStore).await.map_err(|error| unclear(&error))
            }
            Action::Readmit(certificate) => {
                let send = move |mut client: Client| async move { client.readmit(certificate).await };
                let sent = ask_all(self.service, record, ASK_TIMEOUT, |other| other == replica, send).await?;
                sent.into_iter().try_for_each(|(_, sent)| sent).map_err(|error| unclear(&error))
            }
            Action::AcceptReplay(slot, accepted) => {
                let send =
                    move |mut client: Client| async move { client.accept_replay(slot, accepted).await };
                Ok(ask_all(self.service, record, ASK_TIMEOUT, |other| other == replica, send)
                    .await
                    .map(drop)?)
            }
            Action::ReportExit => Err(self.exit_error(record, replica).await),
        }
    }

    /// A replica that misses the order gets it in a later round, or learns it from the log.
    async fn send(&self, record: &Record, order: Order, to: &BTreeSet<ReplicaId>) -> Result<(), DeployError> {
        let send = move |mut client: Client| async move { client.submit(order).await };
        Ok(ask_all(self.service, record, ASK_TIMEOUT, |replica| to.contains(&replica), send)
            .await
            .map(drop)?)
    }

    async fn send_directly(
        &self,
        record: &Record,
        order: operator::Order,
        to: &BTreeSet<ReplicaId>,
    ) -> Result<(), DeployError> {
        let send = move |mut client: Client| async move { client.order(order).await };
        for (replica, sent) in
            ask_all(self.service, record, ASK_TIMEOUT, |replica| to.contains(&replica), send).await?
        {
            if let Err(OperatorError::Refused(why)) = sent {
                return Err(DeployError::unclear(replica, why));
            }
        }
        Ok(())
    }

    async fn begin(&self, record: &mut Record, genesis: &Genesis) -> Result<(), DeployError> {
        let boots = record.replicas.iter().filter_map(|kept| kept.public.as_ref()?.boot.clone());
        let boots = counts_on_tpms(&record.blueprint).then(|| boots.collect());
        let beginning =
            Beginning { boots, initial: self.options.initial.clone(), ..beginning(record, genesis) };
        self.deliver_initial_state(record).await?;
        self.service.keep_genesis(genesis)?;
        for kept in &record.replicas {
            self.provider.request(&kept.handle, Request::Begin(Box::new(beginning.clone()))).await?;
        }
        record.service = Some(genesis.service());
        Ok(self.service.keep(record)?)
    }

    /// Gives the genesis and the order to the replicas that join, and stores the order for absent ones.
    async fn introduce(
        &self,
        record: &Record,
        order: &Reconfiguration,
        joining: &BTreeSet<ReplicaId>,
    ) -> Result<(), DeployError> {
        for replica in joining {
            let begin = Request::Begin(Box::new(self.joining(record, order)?));
            self.provider.request(&record.replicas[replica.index()].handle, begin).await?;
        }
        let (dir, key, genesis) =
            (self.service.path(), self.service.administrator()?.public(), self.genesis()?);
        members::write(&dir, order)?;
        Ok(administrator::write_later(&dir, &genesis, &key)?)
    }

    /// What a replica needs that joins with `order`.
    pub(super) fn joining(&self, record: &Record, order: &Reconfiguration) -> Result<Beginning, DeployError> {
        let (key, genesis) = (self.service.administrator()?.public(), self.genesis()?);
        let administrator = Some(key).filter(|key| *key != genesis.administrator);
        Ok(Beginning { order: Some(Box::new(order.clone())), administrator, ..beginning(record, &genesis) })
    }

    fn genesis(&self) -> Result<Genesis, DeployError> {
        self.service.genesis().ok_or_else(|| DeployError::Stale { name: self.service.name().clone() })
    }

    async fn erase(&self, record: &mut Record, replica: ReplicaId) -> Result<(), DeployError> {
        let handle = record.replicas[replica.index()].handle.clone();
        self.stop_for_good(record, &handle).await?;
        Ok(self.service.put_replica_aside(replica.index(), &handle)?)
    }

    /// At a place that is out of reach a replica may continue to run, so the record keeps it as abandoned. On
    /// this machine it has to exit, because its successor uses the same directory.
    pub(super) async fn stop_for_good(
        &self,
        record: &mut Record,
        handle: &Handle,
    ) -> Result<(), DeployError> {
        match handle.agent() {
            Some(away) if self.provider.look(handle).await?.location.is_away() => {
                record.abandoned.retain(|other| other.agent != away.agent);
                record.abandoned.push(away.clone());
                Ok(self.service.keep(record)?)
            }
            _ => {
                stop_all(self.provider, std::slice::from_ref(handle), STOP_TIMEOUT).await?;
                Ok(self.provider.clear(handle, Remains::Nothing).await?)
            }
        }
    }

    /// Two processes with the same keys would contradict each other's votes.
    ///
    /// # Errors
    /// One of the `exited` replicas answers at its address.
    pub async fn refuse_a_copy(
        &self,
        record: &Record,
        exited: &BTreeSet<ReplicaId>,
    ) -> Result<(), DeployError> {
        let answers = ask_all(
            self.service,
            record,
            ASK_TIMEOUT,
            |replica| exited.contains(&replica),
            |_| async { Ok(()) },
        );
        let Some((replica, _)) = answers.await?.into_iter().find(|(_, answer)| answer.is_ok()) else {
            return Ok(());
        };
        let address =
            record.replicas[replica.index()].public.iter().map(|public| public.address.as_str()).collect();
        Err(DeployError::Elsewhere { dir: self.service.path(), replica: replica.index(), address })
    }

    async fn add_key(&self, record: &Record) -> Result<(), DeployError> {
        let (current, next) =
            (self.service.administrator()?, ChannelKey::from_seed(&*self.service.next_administrator()?));
        for handle in &record.handles_with_partner() {
            // The last one signs the files of supervisors.
            self.provider.obey(handle, &current, &[next.public(), current.public()]).await?;
        }
        Ok(())
    }

    async fn replace_key(&self, record: &Record) -> Result<(), DeployError> {
        let seed = self.service.next_administrator()?;
        let next = ChannelKey::from_seed(&seed);
        // First, so that a repeated command finds out whether an agent still accepts the old key.
        for handle in &record.handles_with_partner() {
            self.provider.obey(handle, &next, &[next.public()]).await?;
        }
        administrator::write(&self.service.path(), &next.public())?;
        Ok(self.service.succeed_administrator(&seed)?)
    }

    async fn exit_error(&self, record: &Record, replica: ReplicaId) -> DeployError {
        let handle = &record.replicas[replica.index()].handle;
        let report =
            self.provider.look(handle).await.ok().and_then(|seen| exit_report(record, replica, &seen));
        let log = async || {
            let (entries, _) =
                self.provider.log(handle, Position::default(), TAIL_LINES).await.unwrap_or_default();
            // Control characters could change the state of the terminal.
            let lines = entries.iter().map(|entry| entry.text.replace(char::is_control, ""));
            let lines = lines.reduce(|lines, line| lines + "\n    " + &line);
            format!("Its log ends with:\n    {}", lines.as_deref().unwrap_or("(nothing)"))
        };
        let why = match report {
            Some(ExitReport { cause, words, .. }) if !words.is_empty() => format!("{cause}. {words}"),
            Some(ExitReport { cause, .. }) => format!("{cause}. {}", log().await),
            None => log().await,
        };
        DeployError::ReplicaEnded { replica: replica.index(), why }
    }
}

fn beginning(record: &Record, genesis: &Genesis) -> Beginning {
    let (genesis, local) = (genesis.bytes().to_vec(), local(record));
    Beginning { genesis, local, boots: None, order: None, administrator: None, initial: None }
}

#[cfg(test)]
mod tests;
