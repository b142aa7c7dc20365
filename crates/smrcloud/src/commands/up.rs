//! `smrcloud up`: deploys a service and supervises it until Ctrl-C, unless `--detach` is given.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_admin::operations::apply::{self, Apply, Rehearse};
use smr_admin::operations::down::unreached;
use smr_admin::operations::supervise::renewal::is_earlier;
use smr_admin::operations::supervise::{Ending, keep};
use smr_admin::operations::up::check_archive;
use smr_admin::{Answer, Mode, Operation, Service, operations};
use smr_machines::Lifetime;
use smr_machines::kubernetes::reporting_waits;
use smr_node::log::LogFormat;
use smr_node::monitoring::MonitoringAddress;
use smr_node::trusted::tpm::Device;
use smr_orchestrator::problem::rescued_without;
use smr_orchestrator::releases::{DryRun, checked_note};
use smr_orchestrator::{Departure, Deployed, Removed, health};
use smr_plan::{Application, Blueprint, Durability, TrustedHardware};
use smr_records::options::{Consent, DeployOptions, Losses, ProgramSource};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_recovery::point_in_time::Reached;
use smr_text::layout::fitted;

use super::cost::CostFlags;
use super::plan::Planned;
use super::rehearsal::ConsentFlags;
use super::self_test::SelfTest;
use super::{deployment_words, down, plan};
use crate::administration::{Local, Terminal, show};
use crate::arguments::own_name;
use crate::environment;
use crate::input::directory_of;
use crate::output::{Log, Output, Trouble, Unwritten};
use crate::services;

#[derive(Args)]
pub(crate) struct Up {
    /// The service description, or the name of a service that exists.
    pub(super) description: PathBuf,
    /// One line about this release, which `releases` and the console show.
    #[arg(long, value_name = "TEXT", value_parser = checked_note)]
    pub(super) note: Option<String>,
    /// Return when the service is ready. A supervisor continues in the background.
    #[arg(long)]
    detach: bool,
    /// With --detach: start no supervisor. Ended replicas stay down until the next `up`.
    #[arg(long, requires = "detach")]
    pub(super) no_supervisor: bool,
    /// After a loss of all trusted cores, continue without replicas that cannot report their last slot. May
    /// lose acknowledged commands that only they know.
    #[arg(long)]
    pub(super) rescue: bool,
    /// Accept copies of stores, as after a move to another disk or machine. Commands that were acknowledged
    /// after the copy was made may be lost, so use this only if the service has not run since.
    #[arg(long)]
    pub(super) trust_copies: bool,
    /// Change the program at once, though the old one cannot finish. The new one executes the commands since
    /// the last checkpoint again, and may answer them differently from what clients received.
    #[arg(long)]
    pub(super) replace_program: bool,
    /// Go back to an earlier version: reverse the migrations that the described program lacks.
    #[arg(long)]
    pub(super) reverse_migrations: bool,
    #[command(flatten)]
    pub(super) consent: ConsentFlags,
    /// Let the described program try a copy of the state, and change nothing. The exit code is 1 if the
    /// program would be refused.
    #[arg(long, conflicts_with = "replace_program")]
    pub(super) dry_run: bool,
    /// Continue though replicas execute the log otherwise than before their restart. Answers that clients
    /// already have may no longer hold.
    #[arg(long)]
    pub(super) accept_replay: bool,
    /// Allow other members than now even if the service then survives less.
    #[arg(long)]
    pub(super) yes: bool,
    /// The TPM for trusted_hardware = "tpm": a path, or the address of a software TPM such as 127.0.0.1:2321.
    /// The default is the last one of this service, or /dev/tpmrm0.
    #[arg(long)]
    pub(super) tpm: Option<Device>,
    #[command(flatten)]
    pub(super) cost: CostFlags,
    #[command(flatten)]
    pub(super) size: super::size::Size,
}

impl Up {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.size.check_unused()?;
        let (known, blueprint, mut planned) = asked(&self.description)?;
        enter(&blueprint, known.is_none().then_some(&self.description))?;
        if self.tpm.is_some() && blueprint.trusted_hardware != Some(TrustedHardware::Tpm) {
            return Err(Trouble::new("--tpm would not be used: this service does not count on a TPM")
                .help("leave it out, or say trusted_hardware = \"tpm\" in [wish]"));
        }
        let blueprint = measured(blueprint, planned.as_mut(), &self.cost, &self.description, output)?;
        if known.is_none() {
            output.progress(&format!("{}\n", plan::short(&blueprint, &self.description)))?;
        }
        let lifetime = if self.detach { Lifetime::Detached } else { Lifetime::WithParent };
        let mut options = DeployOptions {
            lifetime,
            may_run: self.note.is_some() && self.detach,
            note: self.note,
            is_supervised: self.detach && !self.no_supervisor,
            program: if known.is_some() { ProgramSource::Current } else { ProgramSource::Described },
            consent: Consent {
                losses: if self.rescue { Losses::Allowed } else { Losses::Refused },
                trusts_copies: self.trust_copies,
                replaces_program: self.replace_program,
                reverses_migrations: self.reverse_migrations,
                accepts_replay: self.accept_replay,
                ..self.consent.into()
            },
            ..services::options(directory_of(&self.description))?
        };
        options.machine.tpm = self.tpm.unwrap_or(options.machine.tpm);
        if self.dry_run {
            return dry_run(&blueprint, &options, output);
        }
        services::runtime()?.block_on(run(&blueprint, planned, &options, self.yes, output))
    }
}

fn dry_run(blueprint: &Blueprint, options: &DeployOptions, output: Output) -> Result<ExitCode, Trouble> {
    let (name, service) = (&blueprint.name, services::home()?.service(&blueprint.name));
    let answer = match service.record().map_err(Trouble::new)? {
        Some(_) => Local::on(&service, options, output, async |it| Rehearse(blueprint).run(it).await)?
            .map_err(|error| Trouble::new(format!("{name} would keep its program: {error}")))?,
        None => Answer::new(&DryRun::default(), format!("nothing was tried: {name} does not exist yet")),
    };
    show(&answer, Mode::View, output)
}

/// The service that an argument asks for: the one in a description, or an existing one as it is. Then the
/// record is the first result, and a change that was interrupted resumes.
pub(super) fn asked(argument: &Path) -> Result<(Option<Record>, Blueprint, Option<Planned>), Trouble> {
    let known = services::known(argument)?;
    let mut planned = None;
    let blueprint = match &known {
        Some(Record { change: Some(change), .. }) => change.blueprint.clone(),
        Some(record) => record.blueprint.clone(),
        None => planned.insert(Planned::read(argument)?).blueprint.clone(),
    };
    // An existing service starts also while its folder for backups is out of reach.
    if let Some(why) = known.is_none().then(|| super::scheduled_backup::obstacle(&blueprint)).flatten() {
        return Err(Trouble::new(why).help("correct that, or the description; nothing was changed"));
    }
    Ok((known, blueprint, planned))
}

/// The blueprint with the cost of the user's commands. The program needs the variables of [`enter`].
pub(super) fn measured(
    blueprint: Blueprint,
    planned: Option<&mut Planned>,
    flags: &CostFlags,
    description: &Path,
    output: Output,
) -> Result<Blueprint, Trouble> {
    match planned {
        Some(planned) => planned.measure(flags, description, output).map(|()| planned.blueprint.clone()),
        None => flags.check_unused().map(|()| blueprint),
    }
}

/// Gives this process the variables of the service, but for those that its shell sets.
pub(super) fn enter(blueprint: &Blueprint, description: Option<&Path>) -> Result<(), Trouble> {
    let service = services::home()?.service(&blueprint.name);
    let stored = service.record().ok().flatten().map(|record| record.environment).unwrap_or_default();
    let known = if stored.is_empty() { environment::of_supervisor(&service) } else { stored };
    environment::enter_changing(blueprint, &known, description)
}

/// The options with the variables that the record is to have.
pub(super) fn with_variables(
    options: &DeployOptions,
    blueprint: &Blueprint,
    record: Option<&Record>,
) -> Result<DeployOptions, Trouble> {
    // Replicas inherit these variables, and would only log a wrong value.
    MonitoringAddress::from_env().map_err(Trouble::new)?;
    LogFormat::from_env().map_err(Trouble::new)?;
    let mut variables = environment::current(blueprint, record);
    if options.machine.tpm != services::options("/")?.machine.tpm {
        variables.insert(services::TPM.to_owned(), options.machine.tpm.to_string());
    }
    Ok(DeployOptions { environment: Some(variables), ..options.clone() })
}

pub(super) async fn run(
    blueprint: &Blueprint,
    planned: Option<Planned>,
    options: &DeployOptions,
    allows_less: bool,
    output: Output,
) -> Result<ExitCode, Trouble> {
    run_restored(blueprint, planned, options, allows_less, None, output).await
}

/// As [`run`], with the point of an archive that the result names.
pub(super) async fn run_restored(
    blueprint: &Blueprint,
    planned: Option<Planned>,
    options: &DeployOptions,
    allows_less: bool,
    restored: Option<Reached>,
    output: Output,
) -> Result<ExitCode, Trouble> {
    let (home, provider) = (services::home()?, super::transfer_words::places(output)?);
    let (dir, terminal) = (home.service(&blueprint.name), Terminal::new(output));
    let options = &with_variables(options, blueprint, dir.record().ok().flatten().as_ref())?;
    let service = &Service {
        home: &home,
        dir: &dir,
        provider: &provider,
        options,
        customer: None,
        follower: &terminal,
    };
    // A store that is out of reach must not prevent a restore.
    if planned.is_some() {
        check_archive(service, blueprint)?;
    }
    super::service::renew_unit(&blueprint.name, |program| !program.exists() || is_earlier(program), output);
    // The result reports a lost output.
    let on_wait = move |line: &str| drop(output.progress(&fitted(line)));
    let (stop, log) = (terminal.stop(), &terminal.log);
    let up = operations::up::Up(Apply { blueprint, allows_less });
    let deployed = reporting_waits(on_wait, up.perform(service)).await?;
    let (predicted, overload) =
        planned.filter(|_| deployed.unchanged.is_none()).map(Planned::after_deployment).unwrap_or_default();
    predicted.iter().for_each(|text| log.borrow_mut().progress(&fitted(text)));
    overload.iter().for_each(|warning| output.warning(warning));
    let self_test = SelfTest::run(&dir, &deployed.descriptor, stop).await;
    let ready = Ready { deployed: &deployed, verified: self_test.is_verified(), restored };
    // A service that ran before, with this program, does not end with this command.
    if options.lifetime == Lifetime::Detached || (deployed.started == 0 && !deployed.is_swapped) {
        let runs = || format!("{0} is up; `smrcloud status {0}` shows its state", blueprint.name);
        let steps = || next_steps(&deployed, self_test, blueprint, true);
        let written = match options.lifetime {
            Lifetime::Detached => output.result(&ready, |_| steps()),
            Lifetime::WithParent => {
                log.borrow_mut().event(&Change::Ready(&ready), |_| steps());
                Ok(())
            }
        };
        // Exit code 5 would say that all is done.
        let lost = |lost: Unwritten| outcome(&deployed).err().unwrap_or_else(|| lost.but(runs()));
        written.and(terminal.log.into_inner().finish()).map_err(lost)?;
        // A detached `up` ends here, so this is the last chance to show advice.
        let (dir, record) = services::service(blueprint.name.as_str())?;
        let asked = health(&dir, &record, &provider, services::ASK_TIMEOUT).await;
        let written = asked
            .map_err(Trouble::new)?
            .advice
            .iter()
            .try_for_each(|advice| output.progress(&fitted(advice)));
        written.map_err(lost)?;
        return outcome(&deployed);
    }
    log.borrow_mut().event(&Change::Ready(&ready), |_| next_steps(&deployed, self_test, blueprint, false));
    deployed.shortfalls().iter().for_each(|shortfall| output.warning(shortfall));
    // The progress messages already contained the loss of a rescue.
    let reported = rescued_without(&deployed.left_out).into_iter().collect();
    let mut on_event = |event| log.borrow_mut().event(&event, deployment_words::of_event);
    let ending = keep(service, reported, stop.signal(), &mut on_event).await?;
    let mut log = terminal.log.into_inner();
    match ending {
        Ending::ByAnother => finish(log, &deployed),
        Ending::Departed(departure) => {
            log.event(&Change::Departed(&departure), |_| deployment_words::of_departure(&departure));
            log.finish()
                .map_err(|lost| lost.but(format!("{} continues without a supervisor", blueprint.name)))?;
            outcome(&deployed)
        }
        Ending::Stopped(removed) => {
            log.event(&Change::Ended(&removed), |_| down::words(&removed));
            unreached(&removed).map_or_else(|| finish(log, &deployed), |why| Err(Trouble::new(why)))
        }
    }
}

fn finish(log: Log, deployed: &Deployed) -> Result<ExitCode, Trouble> {
    let name = &deployed.name;
    log.finish()
        .map_err(|lost| lost.but(format!("{name} was up, and is down now; some of its output is lost")))?;
    outcome(deployed)
}

/// An error unless the whole description is in force. A pipeline must not take a refused release for done.
fn outcome(deployed: &Deployed) -> Result<ExitCode, Trouble> {
    let shortfalls = deployed.shortfalls();
    if shortfalls.is_empty() { Ok(ExitCode::SUCCESS) } else { Err(Trouble::new(shortfalls.join("\n"))) }
}

/// The result of a deployment.
#[derive(Serialize)]
struct Ready<'a> {
    #[serde(flatten)]
    deployed: &'a Deployed,
    /// Whether the test of a client got an answer, and verified it with the service key. With `against =
    /// "crash"`, the key certifies the replica that answers, and not the answer.
    verified: bool,
    /// For a restore from an archive: the point that it has reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    restored: Option<Reached>,
}

/// Events of this command, a line each. The supervisor adds its own.
#[derive(Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
enum Change<'a> {
    /// The service is ready.
    Ready(&'a Ready<'a>),
    /// This command stopped the service.
    Ended(&'a Removed),
    /// This command ends at SIGTERM, and the replicas under agents continue.
    Departed(&'a Departure),
}

/// The facts and commands that a user needs after a deployment.
fn next_steps(deployed: &Deployed, self_test: SelfTest, blueprint: &Blueprint, detached: bool) -> String {
    // The error follows at once, and commands to try would hide it.
    if deployed.unchanged.is_some() && detached {
        let loss = rescued_without(&deployed.left_out).map(|loss| format!("\n\n{loss}"));
        return format!("\nThe new program was not released.{}", loss.unwrap_or_default());
    }
    let (name, smrcloud) = (deployed.name.as_str(), own_name());
    let end = match (detached, blueprint.durability) {
        (true, Durability::Disk) => format!("  {smrcloud} down {name}"),
        (true, Durability::Memory) => {
            format!("  {smrcloud} down {name}\n\n`down` deletes the state: durability is \"memory\".")
        }
        (false, Durability::Disk) => "Ctrl-C stops it; what it has on disk stays.\n".to_owned(),
        (false, Durability::Memory) => {
            "Ctrl-C ends it and deletes the state: durability is \"memory\".\n".to_owned()
        }
    };
    // With `[web]`, the service lists its clients, so `call` without a key would be refused.
    let of_web = [
        format!("gateway {name} --public"),
        format!("users issue {name} NAME --role ROLE"),
        format!("client {name} --typescript --url URL"),
        format!("status {name}"),
    ];
    let commands = match blueprint.web {
        Some(_) => of_web.map(|line| format!("  {smrcloud} {line}")).to_vec(),
        None => first_commands(name, Some(&blueprint.application)),
    };
    format!(
        "{}\nself-test    {self_test}\n\nTry{}:\n{}\n{end}",
        apply::words(deployed),
        if detached { "" } else { ", in another terminal" },
        commands.join("\n")
    )
}

/// Lines for a user who has just deployed a service.
pub(super) fn first_commands(name: &str, application: Option<&Application>) -> Vec<String> {
    let calls = match application {
        Some(Application::Builtin(builtin)) => {
            smr_builtins::find(builtin).map_or(&[][..], |it| it.first_steps)
        }
        _ => &["COMMAND"],
    };
    let mut lines = Vec::from_iter(calls.iter().map(|command| format!("call {name} {command}")));
    if application.is_some_and(Application::is_etcd) {
        lines.push(format!("gateway {name} --etcd 127.0.0.1:2379"));
    }
    // Workloads consist of commands of `kv`.
    if application == Some(&Application::Builtin("kv".to_owned())) {
        lines.push(format!("call {name} get greeting --json"));
        lines.push(format!("bench {name} --workload workload_a --seconds 10"));
    }
    lines.extend([format!("status {name}"), format!("descriptor {name}")]);
    lines.iter().map(|line| format!("  {} {line}", own_name())).collect()
}
