//! A deployment in progress. A first start, a continuation and a change of program share its steps.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use smr_node::operator::NodePhase;
use smr_node::{ExitReport, NodeStatus};
use smr_wire::{ConfigurationNumber, ReplicaId};
use tokio::time::{Instant, sleep};

use super::Pending;
use crate::certificates::{due, upgrade};
use crate::diagnosis::statuses;
use crate::error::{DeployError, NotTold};
use crate::given_up;
use crate::links::LinkWatch;
use crate::look::{ASK_PATIENCE, exit_report, look};
use crate::machine::{Entry, Position};
use crate::options::DeployOptions;
use crate::programs::Programs;
use crate::progress::Progress;
use crate::provider::{Handle, Provider};
use crate::record::Record;
use crate::releases;
use crate::replica_health::ReplicaHealth;
use crate::rights;
use crate::service::ServiceDir;
use crate::settings::{self, Standing};
use crate::start::start;

/// How long `up` waits until enough replicas use other agreed settings.
const AGREE_PATIENCE: Duration = Duration::from_secs(10);

const POLL: Duration = Duration::from_millis(20);

pub(super) struct Deployment<'a> {
    pub(super) service: &'a ServiceDir,
    pub(super) options: &'a DeployOptions,
    pub(super) provider: &'a dyn Provider,
    pub(super) programs: Programs,
    pub(super) record: Record,
    /// Replicas that a rescue leaves out.
    pub(super) without: BTreeSet<ReplicaId>,
    /// Why the service still runs the previous program, although another one is described.
    pub(super) unchanged: Option<String>,
    pub(super) not_told: Vec<NotTold>,
    pub(super) pending: Vec<Pending>,
    /// Replicas that got a readmission certificate in this run, with their configuration.
    pub(super) readmitted: BTreeSet<(ReplicaId, ConfigurationNumber)>,
    /// When the replicas were first asked for their positions.
    pub(super) asked_since: Instant,
    /// Whether the stores and addresses of the replicas were checked. From then on only this command changes
    /// them.
    pub(super) is_checked: bool,
    /// Set while all replicas are stopped for a change of program.
    pub(super) is_changing: &'a Cell<bool>,
    pub(super) started: Vec<Handle>,
    pub(super) links: LinkWatch,
    pub(super) began: Instant,
    /// Time limit for the whole deployment.
    pub(super) patience: Duration,
    /// Time that replicas may need to read their stores.
    pub(super) reading: Duration,
    pub(super) on_progress: &'a mut dyn FnMut(Progress),
}

impl Deployment<'_> {
    /// Restarts the time limit, before replicas start or after they have.
    pub(super) fn begin_again(&mut self) {
        self.patience = self.began.elapsed() + self.options.patience;
        self.readmitted.clear();
    }

    pub(super) async fn start(&mut self, replica: usize) -> Result<(), DeployError> {
        let handle = start(self.service, self.options, self.provider, &mut self.record, replica).await?;
        self.started.push(handle);
        self.tell(Progress::Started { replica, of: self.record.blueprint.replicas.into() });
        Ok(())
    }

    pub(super) async fn look(&self) -> Result<Vec<ReplicaHealth>, DeployError> {
        Ok(look(self.service, &self.record, self.provider, ASK_PATIENCE).await?)
    }

    /// As [`Deployment::look`], while an order waits for the log. Fails if the log cannot grow any more.
    async fn look_at_quorum(&self) -> Result<Vec<ReplicaHealth>, DeployError> {
        let replicas = self.look().await?;
        given_up::at_most(self.record.blueprint.faults.into(), &replicas)?;
        Ok(replicas)
    }

    /// Has the log name the program that the replicas run. The replicas keep the order until that is
    /// possible.
    pub(super) async fn release(&self, replicas: &[ReplicaHealth]) -> Result<(), DeployError> {
        match releases::due(self.service, &self.record, replicas) {
            Some(due) => releases::release(self.service, &self.record, due).await,
            None => Ok(()),
        }
    }

    /// Raises the version of the service if all its replicas follow a later one. The service works without
    /// that, so the supervisor or the next `up` repeats a failed attempt.
    pub(super) async fn upgrade(&self, replicas: &[ReplicaHealth]) {
        if let Some(version) =
            due(statuses(replicas), self.record.replicas.len(), self.record.blueprint.faults)
        {
            let _ = upgrade(self.service, &self.record, version).await;
        }
        let _ = self.release(replicas).await;
    }

    /// Has the log change the agreed settings as the description says, and waits a while until enough
    /// replicas use them.
    pub(super) async fn agree(&mut self) -> Result<(), DeployError> {
        let began = Instant::now();
        loop {
            match settings::standing(self.service, &self.record, &self.look_at_quorum().await?) {
                Standing::InForce => return Ok(()),
                Standing::Due(agreed) => settings::set(self.service, &self.record, agreed).await?,
                Standing::LacksAuto => {
                    self.pending.push(Pending::Auto);
                    return Ok(());
                }
                Standing::Coming | Standing::Unknown => {}
            }
            if began.elapsed() > AGREE_PATIENCE {
                self.pending.push(Pending::Settings);
                return Ok(());
            }
            sleep(POLL).await;
        }
    }

    /// Has the log say what clients may do, as the description does, and waits a while until it holds.
    pub(super) async fn admit(&mut self) -> Result<(), DeployError> {
        let began = Instant::now();
        loop {
            let standing = rights::standing(&self.record, &self.look_at_quorum().await?);
            let is_outdated = standing == rights::Standing::Outdated;
            match standing {
                rights::Standing::InForce => return Ok(()),
                rights::Standing::Due(due) => rights::set(self.service, &self.record, due).await?,
                rights::Standing::Unknown | rights::Standing::Outdated => {}
            }
            if is_outdated || began.elapsed() > AGREE_PATIENCE {
                self.pending.push(Pending::Rights);
                return Ok(());
            }
            sleep(POLL).await;
        }
    }

    /// The error for an ended replica, with its exit report or else the end of its log.
    pub(super) async fn replica_ended(&self, replica: usize) -> DeployError {
        let handle = &self.record.replicas[replica].handle;
        let word = self.provider.look(handle).await.ok().and_then(|seen| exit_report(&self.record, &seen));
        let log = async || {
            let log = self.provider.log(handle, Position::default(), TAIL_LINES).await;
            format!("The last it said:\n{}", shown(&log.unwrap_or_default().0))
        };
        let why = match word {
            Some(ExitReport { cause, words, .. }) if !words.is_empty() => format!("{cause}. {words}"),
            Some(ExitReport { cause, .. }) => format!("{cause}. {}", log().await),
            None => log().await,
        };
        DeployError::ReplicaEnded { replica, why }
    }

    /// Waits a moment. Fails after the time limit.
    pub(super) async fn wait(&self, waiting: String) -> Result<(), DeployError> {
        if self.began.elapsed() > self.patience {
            return Err(DeployError::TooSlow { after: self.patience, waiting: self.links.explain(&waiting) });
        }
        sleep(POLL).await;
        Ok(())
    }

    /// Names the links that stay down.
    pub(super) fn watch_links(&mut self, replicas: &[ReplicaHealth]) {
        if let Some(down) = self.links.step(&self.record.blueprint, replicas, self.began.elapsed()) {
            self.tell(down);
        }
    }

    pub(super) fn tell(&mut self, progress: Progress) {
        (self.on_progress)(progress);
    }
}

pub(super) fn ready(replicas: &[ReplicaHealth]) -> usize {
    let is_ready = |of: &&NodeStatus| of.phase == NodePhase::Ready && of.certified && !of.unreleased;
    statuses(replicas).filter(is_ready).count()
}

/// Describes replicas that are waited for.
pub(super) fn phases(replicas: &[ReplicaHealth]) -> String {
    let phase = |of: &ReplicaHealth| match of.status() {
        Some(status) => format!(" replica {} is {};", of.replica, status.phase),
        None => format!(" replica {} does not answer;", of.replica),
    };
    let phases: String = replicas.iter().map(phase).collect();
    format!("not all replicas are ready:{phases} is the machine very busy?")
}

const TAIL_LINES: usize = 12;

/// Lines of a replica's log, indented.
fn shown(entries: &[Entry]) -> String {
    // Control characters could change the state of the terminal.
    let clean = |entry: &Entry| format!("    {}", entry.text.replace(char::is_control, ""));
    match entries {
        [] => "    (nothing)".to_owned(),
        entries => entries.iter().map(clean).collect::<Vec<_>>().join("\n"),
    }
}
