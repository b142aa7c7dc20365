//! Plans for `up`: starts a service, brings its program, clients and settings to those of the description,
//! and waits until clients can use it.
//!
//! ```text
//!   new service:       Create -------------------------------------------+
//!   existing service:  Note --> Compare --> (release) --> Start --> Serve --> Order --> Renew
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;
use smr_node::local::Local;
use smr_os::files::FileError;
use smr_plan::{Blueprint, Clients};
use smr_records::blueprint::is_on_disk;
use smr_records::error::{DeployError, NotConfigured};
use smr_records::local::{self, local};
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::record::Record;
use smr_wire::ReplicaId;

use super::candidate::{Candidate, Fallback};
use super::method::Fitness;
use super::news::{News, Progress};
use super::refit::Refit;
use super::renewal::Renewal;
use super::round::{Condition, Halt, Planned, Round};
use super::step::{Action, Outcome, Step};
use super::wait::Wait;
use super::{Recovery, policy, rights, settings};
use crate::inventory::{Detail, given_up};

/// How long `up` waits until the log has its orders.
const ORDER_TIMEOUT: Duration = Duration::from_secs(10);

/// What `up` is asked for, and how far it has come.
pub(crate) struct Startup {
    pub(super) asked: Blueprint,
    pub(super) options: DeployOptions,
    pub(super) phase: Phase,
    /// The described program, until it is selected or refused.
    pub(super) candidate: Option<Candidate>,
    /// Whether the previous program was confined, once another one is selected.
    pub(super) was_confined: Option<bool>,
    /// What follows if the last plan fails.
    pub(super) fallback: Fallback,
    /// The last release before the roll of this command, for as long as that can be undone.
    pub(super) rolls_after: Option<u32>,
    /// To report once a program is selected.
    pub(super) selection: Option<Progress>,
    /// Whether the description asks for `auto`, which the record gets only after the release.
    holds_back_auto: bool,
    pub(super) refit: Refit,
    /// Whether the service and its stores are known to be no copies.
    pub(super) is_checked: bool,
    /// Time that the replicas may need to read their stores, and to run migrations.
    pub(super) reading: Duration,
    pub(super) started: BTreeSet<ReplicaId>,
    /// Why the last replica that could not be started was not.
    pub(super) not_started: Option<DeployError>,
    is_configured: bool,
    pub(super) renewal: Renewal,
    pub(crate) shortfalls: Shortfalls,
}

#[derive(Debug)]
pub(super) enum Phase {
    /// Creates a service whose application has this name.
    Create(String),
    /// Takes the clients and settings into the record.
    Note,
    /// Compares the described program with the current one.
    Compare,
    /// The described program has tried the state.
    Rehearsed,
    /// Has the log name old and new builds, and the old program finish.
    Finish,
    /// Waits for the end of a staged release.
    Staged,
    /// Restarts the replicas with another `smrcloud`.
    Roll,
    RollBack(DeployError),
    /// The replicas have stopped for the described program.
    Select,
    /// Stops the replicas, whose new program has failed.
    Abort(DeployError),
    /// Selects the previous program again.
    GoBack(DeployError),
    Start,
    Serve,
    Order,
    /// Replaces outdated agents.
    Renew,
    Recovered,
}

/// The parts of a description that are not in force.
#[derive(Default)]
pub(crate) struct Shortfalls {
    /// Replicas that a rescue leaves out.
    pub(crate) left_out: BTreeSet<ReplicaId>,
    /// Why the service still runs the previous program.
    pub(crate) unchanged: Option<String>,
    pub(crate) not_configured: Vec<NotConfigured>,
    pub(crate) pending: Vec<Pending>,
}

/// A part of a description that a command has not brought into force.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Pending {
    #[error(
        "the settings that change on all replicas at once are not in force: too few replicas answer, or they run \
         an earlier release. The supervisor repeats the change"
    )]
    Settings,
    #[error(
        "the list of clients is not in the log, so clients that may only read can write: too few replicas answer, \
         or they run an earlier release. The supervisor repeats the change"
    )]
    Rights,
    #[error(
        "[web] is not in force: too few replicas answer, or they run an earlier release. The supervisor repeats \
         the change"
    )]
    Web,
    #[error("the command was interrupted before it changed the members. Repeat it")]
    Members,
    #[error("the scheduler stays as it was, because `auto` was described together with the new program")]
    Scheduler,
    #[error(
        "some agents still run another smrcloud or another `image`, or with other `cores` or `memory`. They \
         restart one at a time, while all other replicas work: repeat the command when `status` shows that. \
         With faults = 0 and the state on disk, type `smrcloud down` first. With faults = 0 and the state in \
         memory, the agent has to stay"
    )]
    Agents,
    #[error(
        "a replica does not work again since its agent was replaced: see `smrcloud status` and `smrcloud logs`"
    )]
    Replica,
    #[error(
        "some replicas still run another smrcloud. They restart one at a time, while all others work: see \
         `smrcloud status`. The supervisor continues with them"
    )]
    Roll,
}

impl Startup {
    /// For a service that exists.
    pub(crate) fn resuming(asked: &Blueprint, options: &DeployOptions) -> Startup {
        Startup {
            asked: asked.clone(),
            options: options.clone(),
            phase: Phase::Note,
            candidate: None,
            was_confined: None,
            fallback: Fallback::Fail,
            selection: None,
            rolls_after: None,
            holds_back_auto: false,
            refit: Refit::default(),
            is_checked: false,
            reading: Duration::ZERO,
            started: BTreeSet::new(),
            not_started: None,
            is_configured: false,
            renewal: Renewal::default(),
            shortfalls: Shortfalls::default(),
        }
    }

    /// For a new service, whose record and program are stored.
    pub(crate) fn creating(asked: &Blueprint, options: &DeployOptions, application: String) -> Startup {
        Startup { phase: Phase::Create(application), ..Startup::resuming(asked, options) }
    }

    pub(super) fn detail(&self) -> Detail {
        match self.phase {
            Phase::Create(_)
            | Phase::Finish
            | Phase::Serve
            | Phase::Order
            | Phase::Renew
            | Phase::Staged
            | Phase::Roll
            | Phase::RollBack(_) => Detail::All,
            _ => Detail::Stores,
        }
    }

    pub(super) fn succeeded(&mut self, step: &Step, outcome: Outcome, record: &Record) -> Vec<News> {
        let progress = match (step, outcome) {
            (Step::Replica(replica, Action::Start | Action::Create), _) => {
                self.started.insert(*replica);
                self.renewal.outdated.remove(replica);
                Some(Progress::Started { replica: replica.index(), of: record.blueprint.replicas.into() })
            }
            (Step::Begin(genesis), _) => Some(Progress::Begun { service: genesis.service() }),
            // An offer stores the record upon this, before the next store is replaced.
            (_, Outcome::Installed(dir)) => Some(Progress::Prepared { dir }),
            (Step::Select(_), _) => self.selection.take(),
            // It follows the checks.
            (Step::SendAddresses, _) => {
                self.is_checked = true;
                None
            }
            (_, Outcome::Copied(builds, atomicity)) => {
                let news = Progress::in_place(&builds).map(News::from).collect();
                self.candidate = Some(Candidate {
                    builds,
                    atomicity,
                    rehearsal: None,
                    fitness: Fitness::default(),
                    has_retried: false,
                });
                return news;
            }
            (_, Outcome::Rehearsed { rehearsal, took, fitness }) => {
                // Each replica runs the migrations at its start, and all may share one machine.
                let migrating = Duration::from_secs(took.as_secs()) * record.blueprint.replicas.into();
                self.reading = self.reading.max(migrating);
                if let Some(candidate) = &mut self.candidate {
                    (candidate.rehearsal, candidate.fitness) = (Some(rehearsal), fitness);
                }
                None
            }
            (_, Outcome::Configured(not_configured)) => {
                self.shortfalls.not_configured = not_configured;
                None
            }
            (_, Outcome::Done | Outcome::DiskGivenUp(_)) => None,
        };
        progress.map(News::from).into_iter().collect()
    }

    pub(super) fn failed(&mut self, step: &Step, error: DeployError) -> Result<Recovery, DeployError> {
        match (step, &error) {
            _ if matches!(self.phase, Phase::Renew) => Ok(self.renewal.failed(step, &error)),
            // A replica that cannot be started, for example because its disk is read-only, counts as exited.
            (
                Step::Replica(replica, Action::Install | Action::Start),
                DeployError::Provider(_) | DeployError::File(FileError::Io { .. }),
            ) => {
                let progress = Progress::NotStarted { replica: replica.index(), why: error.to_string() };
                self.not_started = Some(error);
                Ok(Recovery::Continue(Some(progress.into())))
            }
            (Step::SignSuccession | Step::EndRecovery, _) => Err(DeployError::RecoveryOpen(Box::new(error))),
            // The copies only take up space.
            (Step::DeletePrograms, _) => Ok(Recovery::Continue(None)),
            (Step::CopyProgram(_), DeployError::Another { .. }) => Err(error),
            _ => self.fall_back(error).map(|()| Recovery::Replan),
        }
    }
}

impl Round<'_> {
    /// Plans for [`Goal::Up`](super::Goal::Up).
    pub(super) fn start_up(&mut self, up: &mut Startup) -> Planned {
        up.fallback = Fallback::Fail;
        let planned = match &up.phase {
            Phase::Create(application) => self.create(&application.clone(), up),
            Phase::Note => self.note_description(up),
            Phase::Start => self.start_all(up),
            Phase::Serve => self.serve(up),
            Phase::Order => self.observe_orders(up),
            Phase::Staged => self.await_staged(up),
            Phase::Roll => self.await_roll(up),
            Phase::Renew => self.renew_agents(up),
            Phase::Recovered => Ok(()),
            _ => self.release(up),
        };
        let planned = planned.and_then(|()| self.end_recovery(up));
        let Err(Halt::Fail(error)) = planned else { return planned };
        up.fall_back(error)?;
        self.steps.clear();
        Err(Wait::Performed.into())
    }

    fn note_description(&mut self, up: &mut Startup) -> Planned {
        let (asked, before) = (&up.asked, self.record.blueprint.clone());
        if let Some(rights) = before.rights().filter(|_| asked.clients.is_none() && !self.record.is_private())
        {
            self.report(Progress::KeepsClients { listed: rights.len() });
        }
        if self.record.is_private() && matches!(asked.clients, Some(Clients::Listed(_) | Clients::Named(_))) {
            let text =
                "the list of clients replaces the owner, so calls from this machine now need --key too";
            self.report(Progress::Warning { text: text.to_owned() });
        }
        match (&asked.settings, before.settings.clone(), &self.wanted.genesis) {
            (Some(asked), _, Some(genesis)) => {
                genesis.config.with_all(asked).map_err(DeployError::from)?;
            }
            (None, Some(settings), _) if !settings.is_empty() => {
                self.report(Progress::KeepsSettings { settings });
            }
            _ => {}
        }
        if asked.backups.is_none() && (before.backup_schedule().is_some() || before.archive().is_some()) {
            self.report(Progress::KeepsBackups);
        }
        if asked.web.is_none() && before.web.is_some() {
            let text = "the description has no [web], so public gateways no longer reach the service";
            self.report(Progress::Warning { text: text.to_owned() });
        }
        local::change(&mut self.record, asked, self.now.clock);
        if let Err(error) = policy::check(&self.record) {
            self.report(Progress::Warning { text: error.to_string() });
        }
        // A supervisor orders what the record says, also after a failed or interrupted release, whose old
        // program may not be atomic.
        let blueprint = &mut self.record.blueprint;
        up.holds_back_auto = blueprint.scheduler.is_auto()
            && !before.scheduler.has_rounds()
            && blueprint.relies_on_atomicity();
        up.refit = Refit::under(&before.scheduler);
        if up.holds_back_auto {
            (blueprint.scheduler, blueprint.is_scheduler_planned) =
                (before.scheduler, before.is_scheduler_planned);
        }
        // The rest may take minutes, and a revoked key must not be accepted for as long.
        if !self.record.unconfigured.is_empty() {
            self.push(Step::Configure(self.record.unconfigured.clone()));
        }
        // A replica in memory that stopped for another program would lose the state.
        if !is_on_disk(&self.record.blueprint) {
            return up.enter(Phase::Order);
        }
        self.record.replica_ids().for_each(|replica| self.act(replica, Action::Wake));
        if self.wanted.runs.is_some() && up.options.program == ProgramSource::Current {
            return up.enter(Phase::Start);
        }
        up.fallback = self.fallback_to_current();
        self.push(Step::CopyProgram(Box::new(up.asked.clone())));
        up.enter(Phase::Compare)
    }

    fn observe_orders(&mut self, up: &mut Startup) -> Planned {
        self.observe();
        self.await_orders(up)
    }

    /// Sends the orders that the log lacks, and waits a while for their effect.
    pub(super) fn await_orders(&mut self, up: &mut Startup) -> Planned {
        (up.phase, up.fallback) = (Phase::Order, Fallback::Fail);
        if std::mem::take(&mut up.holds_back_auto) {
            match up.shortfalls.unchanged {
                Some(_) => up.shortfalls.pending.push(Pending::Scheduler),
                None => local::change(&mut self.record, &up.asked, self.now.clock),
            }
        }
        self.refit_scheduler(up);
        self.configure_all(up);
        self.replace_key();
        given_up::at_most(self.record.blueprint.faults.into(), self.replicas)?;
        let is_due = self.order_builds()?;
        let settings = (self.order_settings()? != settings::Standing::InForce).then_some(Pending::Settings);
        let rights = (self.order_rights()? != rights::Standing::InForce).then_some(Pending::Rights);
        let web = (self.order_policy()? != rights::Standing::InForce).then_some(Pending::Web);
        let open = Vec::from_iter(settings.into_iter().chain(rights).chain(web));
        if (is_due || !open.is_empty()) && !self.outlasts(Condition::Waits(Wait::Ordered), ORDER_TIMEOUT) {
            return Err(Wait::Ordered.into());
        }
        up.shortfalls.pending.extend(open);
        if up.renewal.outdated.is_empty() { Ok(()) } else { up.enter(Phase::Renew) }
    }

    /// Sends the clients and settings once, which also finds the replicas whose program cannot follow them.
    /// Returns whether this round does.
    pub(super) fn configure_all(&mut self, up: &mut Startup) -> bool {
        self.record.note_relay(self.wanted.signer.as_ref());
        let is_plain = local(&self.record) == Local::default();
        let replicas = if is_plain { self.record.uninformed() } else { self.record.replica_ids().collect() };
        let is_due = !std::mem::replace(&mut up.is_configured, true);
        if is_due {
            self.push(Step::Configure(replicas));
        }
        is_due
    }
}

impl Startup {
    /// Continues in `phase`, with the facts after the steps of this round.
    pub(super) fn enter(&mut self, phase: Phase) -> Planned {
        self.phase = phase;
        Err(Wait::Performed.into())
    }
}
