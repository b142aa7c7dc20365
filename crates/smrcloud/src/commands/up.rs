//! `smrcloud up`: deploys a service and supervises it until Ctrl-C, unless `--detach` is given.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_app::builtin;
use smr_cloud::apply::apply;
use smr_cloud::losses::at_restart;
use smr_cloud::problem::rescued_without;
use smr_cloud::provider::kubernetes::reporting_waits;
use smr_cloud::releases::DryRun;
use smr_cloud::{
    Departure, DeployOptions, Deployed, Lifetime, Losses, Progress, Record, RecordStore, Removed, ServiceDir,
    Supervision, health, remove,
};
use smr_node::log::LogFormat;
use smr_node::monitoring::MonitoringAddress;
use smr_node::trusted::tpm::Device;
use smr_plan::{Application, Blueprint, Durability, TrustedHardware};

use super::cost::CostFlags;
use super::plan::Planned;
use super::rehearsal::{self, ConsentFlags};
use super::self_test::SelfTest;
use super::{atomicity, deployment_words, down, older_supervisor, plan, supervise};
use crate::arguments::own_name;
use crate::environment;
use crate::input::directory_of;
use crate::output::{Log, Output, Trouble, Unwritten, fitted};
use crate::services;
use crate::stop::Stop;

#[derive(Args)]
pub(crate) struct Up {
    /// The service description, or the name of a service that exists.
    pub(super) description: PathBuf,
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
    /// Accept restored copies of a store. Commands that were acknowledged after the copy was made may be
    /// lost, so use this only if the service has not run since.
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
    /// Let the described program try a copy of the state, and change nothing.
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
        let options = services::options(directory_of(&self.description))?;
        let tpm = self.tpm.unwrap_or(options.tpm);
        let losses = if self.rescue { Losses::Allowed } else { Losses::Refused };
        let (trusts_copies, replaces_program) = (self.trust_copies, self.replace_program);
        let is_supervised = self.detach && !self.no_supervisor;
        let options = DeployOptions {
            lifetime,
            is_supervised,
            keeps_program: known.is_some(),
            tpm,
            losses,
            trusts_copies,
            replaces_program,
            reverses_migrations: self.reverse_migrations,
            consent: self.consent.into(),
            accepts_replay: self.accept_replay,
            ..options
        };
        if self.dry_run {
            return dry_run(&blueprint, &options, output);
        }
        services::runtime()?.block_on(run(&blueprint, planned, &options, self.yes, output))
    }
}

fn dry_run(blueprint: &Blueprint, options: &DeployOptions, output: Output) -> Result<ExitCode, Trouble> {
    let (name, service) = (&blueprint.name, services::home()?.service(&blueprint.name));
    let exists = service.record().map_err(Trouble::new)?.is_some();
    let rehearsed = match exists {
        true => rehearsal::dry_run(&service, blueprint, options, output)?
            .map_err(|error| Trouble::new(format!("{name} would keep its program: {error}")))?,
        false => DryRun::default(),
    };
    output.result(&rehearsed, |rehearsed| {
        fitted(&match rehearsed {
            DryRun { tried: true, .. } => format!("{name} can change to this program"),
            DryRun { rehearsal: Some(_), .. } => format!("the program takes the last checkpoint of {name}"),
            _ if !exists => format!("nothing was tried: {name} does not exist yet"),
            _ => format!("nothing was tried: {name} has this program already, or no state on disk"),
        })
    })?;
    Ok(ExitCode::SUCCESS)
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
    let known = if stored.is_empty() { older_supervisor::variables(&service) } else { stored };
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
    if options.tpm != services::options("/")?.tpm {
        variables.insert(services::TPM.to_owned(), options.tpm.to_string());
    }
    Ok(DeployOptions { environment: Some(variables), ..options.clone() })
}

/// Reports the variables that differ from those `before`, and has the supervisor follow them.
fn follow_variables(
    before: &Record,
    service: &ServiceDir,
    options: &DeployOptions,
    output: Output,
) -> Result<(), Trouble> {
    let all = options.environment.iter().flatten();
    let changed =
        all.filter(|(name, value)| before.environment.get(*name).map_or("", String::as_str) != *value);
    let changed: Vec<&str> = changed.map(|(name, _)| name.as_str()).collect();
    if changed.is_empty() {
        return Ok(());
    }
    output
        .progress(&fitted(&format!("stored {}; a replica follows at its next start", changed.join(", "))))?;
    if !older_supervisor::restart(&services::home()?, service, &options.tpm, "earlier variables", output)? {
        output.warning("the supervisor keeps its earlier variables until you restart it");
    }
    Ok(())
}

pub(super) async fn run(
    blueprint: &Blueprint,
    planned: Option<Planned>,
    options: &DeployOptions,
    allows_less: bool,
    output: Output,
) -> Result<ExitCode, Trouble> {
    let (home, provider) = (services::home()?, super::transfer_words::places(output)?);
    let before = home.service(&blueprint.name).record().ok().flatten();
    let options = &with_variables(options, blueprint, before.as_ref())?;
    at_restart(&home, blueprint).iter().for_each(|warning| output.note(warning));
    older_supervisor::replace(&home, &home.service(&blueprint.name), &options.tpm, output)?;
    let mut log = Log::new(output);
    let mut warned = Vec::new();
    let on_progress = |progress| match progress {
        Progress::Warning { text } if warned.contains(&text) => {}
        Progress::Warning { text } => {
            output.warning(&text);
            warned.push(text);
        }
        progress => log.news(&progress.words()),
    };
    let stop = Stop::listen();
    let ends = async {
        stop.asked().await;
        // A lost message must not keep the service from ending.
        let _ = output.progress("\nending; if the program is being changed, that is completed first");
    };
    let deployed = apply(&home, blueprint, options, &provider, allows_less, on_progress, ends);
    // The result reports a lost output.
    let deployed = reporting_waits(move |line| drop(output.progress(&fitted(line))), deployed).await;
    let deployed = deployed.map_err(|error| down::trouble(&error, error.help()))?;
    deployed
        .warnings()
        .iter()
        .filter(|warning| !warned.contains(warning))
        .for_each(|warning| output.warning(warning));
    if let Some(before) = &before {
        follow_variables(before, &home.service(&blueprint.name), options, output)?;
    }
    if options.is_supervised && !supervise::runs(&home.service(&blueprint.name))? {
        supervise::start(&home.service(&blueprint.name), home.path(), &options.tpm)?;
    }
    if blueprint.backup_schedule().is_some()
        && options.lifetime == Lifetime::Detached
        && !supervise::runs(&home.service(&blueprint.name))?
    {
        let name = &blueprint.name;
        output.warning(&format!("backups need a supervisor; `smrcloud up {name} --detach` starts one"));
    }
    // Only now is it certain which program runs: a release can fail.
    atomicity::running_warning(&blueprint.name).await.iter().for_each(|warning| output.warning(warning));
    let (predicted, overload) =
        planned.filter(|_| deployed.unchanged.is_none()).map(Planned::after_deployment).unwrap_or_default();
    predicted.iter().for_each(|text| log.progress(&fitted(text)));
    overload.iter().for_each(|warning| output.warning(warning));
    let self_test = SelfTest::run(&home.service(&blueprint.name), &deployed.descriptor, &stop).await;
    let ready = Ready { deployed: &deployed, verified: self_test.is_verified() };
    // A service that ran before, with this program, does not end with this command.
    if options.lifetime == Lifetime::Detached || (deployed.started == 0 && !deployed.is_swapped) {
        let runs = || format!("{0} is up; `smrcloud status {0}` shows its state", blueprint.name);
        let steps = || next_steps(&deployed, self_test, blueprint, true);
        let written = match options.lifetime {
            Lifetime::Detached => output.result(&ready, |_| steps()),
            Lifetime::WithParent => {
                log.event(&Change::Ready(&ready), |_| steps());
                Ok(())
            }
        };
        // Exit code 5 would say that all is done.
        let lost = |lost: Unwritten| outcome(&deployed).err().unwrap_or_else(|| lost.but(runs()));
        written.and(log.finish()).map_err(lost)?;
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
    log.event(&Change::Ready(&ready), |_| next_steps(&deployed, self_test, blueprint, false));
    deployed.shortfalls().iter().for_each(|shortfall| output.warning(shortfall));
    // The progress messages already contained the loss of a rescue.
    let reported = rescued_without(&deployed.left_out).into_iter().collect();
    let mut supervision = Supervision::new(home.service(&blueprint.name), options, &provider, reported);
    let mut on_event = |event| log.event(&event, deployment_words::of_event);
    tokio::select! {
        biased;
        // Ctrl-C may have come while the program was changed.
        () = stop.asked() => {}
        () = supervision.run(&mut on_event) => {
            return finish(log, &deployed);
        }
    }
    if supervision.is_replaced() {
        return finish(log, &deployed);
    }
    if let Some(departure) = supervise::depart(&home.service(&blueprint.name), &provider, &stop).await? {
        log.event(&Change::Departed(&departure), |_| deployment_words::of_departure(&departure));
        log.finish()
            .map_err(|lost| lost.but(format!("{} continues without a supervisor", blueprint.name)))?;
        return outcome(&deployed);
    }
    log.progress(&format!("\nending {}", blueprint.name));
    let removed = remove(&home, &blueprint.name, &provider, down::STOP_TIMEOUT, false, Losses::Refused)
        .await
        .map_err(Trouble::new)?;
    log.event(&Change::Ended(&removed), |_| down::words(&removed));
    down::reached_all(&removed)?;
    finish(log, &deployed)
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
    /// Whether a client has received an answer, and verified it with the service key.
    verified: bool,
}

/// Events of this command, a line each. The supervisor adds its own.
#[derive(Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
enum Change<'a> {
    Ready(&'a Ready<'a>),
    /// This command stopped the service.
    Ended(&'a Removed),
    /// This command ends, and the replicas under agents continue.
    Departed(&'a Departure),
}

/// The facts and commands that a user needs after a deployment.
fn next_steps(deployed: &Deployed, self_test: SelfTest, blueprint: &Blueprint, detached: bool) -> String {
    let name = deployed.name.as_str();
    let smrcloud = own_name();
    let key = deployed.descriptor.service_key;
    let endpoints = fitted(&format!("endpoints    {}", deployed.descriptor.endpoints.join("  ")));
    let commands = match &blueprint.application {
        Application::Builtin(builtin) => builtin::find(builtin).map_or(&[][..], |found| found.first_steps),
        Application::Program(_) | Application::Command(_) | Application::Image(_) => &["COMMAND"],
    };
    let mut tries: String =
        commands.iter().map(|command| format!("  {smrcloud} call {name} {command}\n")).collect();
    if blueprint.application.is_etcd() {
        tries += &format!("  {smrcloud} gateway {name} --etcd 127.0.0.1:2379\n");
    }
    // Workloads consist of commands of `kv`.
    if blueprint.application == Application::Builtin("kv".to_owned()) {
        tries += &format!(
            "  {smrcloud} call {name} get greeting --json\n  \
             {smrcloud} bench {name} --workload workload_a --seconds 10\n"
        );
    }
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
    let loss = rescued_without(&deployed.left_out);
    let loss = loss.map(|loss| format!("\n\n{loss}")).unwrap_or_default();
    #[expect(clippy::cast_precision_loss, reason = "seconds for people")]
    let took = deployed.took_ms as f64 / 1000.0;
    let headline = match deployed.unchanged {
        // The error follows at once, and commands to try would hide it.
        Some(_) if detached => return format!("\nThe new program was not released.{loss}"),
        Some(_) => format!("{name} runs its old program."),
        None => format!("{name} is ready after {took:.1} s."),
    };
    format!(
        "\n{headline}{loss}\n\nservice key  {key}\n{endpoints}\n\
         self-test    {self_test}\n\nTry{}:\n{tries}  {smrcloud} status {name}\n  \
         {smrcloud} descriptor {name}\n{end}",
        if detached { "" } else { ", in another terminal" }
    )
}
