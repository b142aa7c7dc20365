//! Fuzzes a new program before it ships. The verdict and the cost of its verbs are stored by its digest.
//!
//! A finding that [loses data](losses) refuses a new program. The others are warnings, unless fuzzing is
//! required.

pub(crate) mod losses;

use std::ffi::OsString;
use std::fs;
use std::path::{self, Path, PathBuf};
use std::time::{Duration, Instant};

use smr_app_fuzz::{Budget, Campaign, Finding, Report, Schedule, Sources, Subject, WarningKind};
use smr_crypto::Digest;
use smr_node::program::digest;
use smr_os::files::{Secrecy, private_dir, write_atomically};
use smr_pack::{PACKAGES_FLAG, Pack, Scratch, TRIAL_VERB};
use smr_plan::{Application, Blueprint, Fuzzing, ProgramCost};
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::service::Home;

use super::described::Described;

/// The folder of a home with verdicts and their scripts.
const VERDICTS_DIR: &str = "fuzzed";

/// With a fixed seed, so the verdict on a program repeats.
const COMMANDS: u64 = 300;

/// For all builds together. Stopping the processes takes the rest of 5 s.
const TIME: Duration = Duration::from_millis(4500);

/// A required run has to finish, also on a slow machine, and has to recognise a command that hangs.
const REQUIRED_TIME: Duration = Duration::from_secs(120);

/// For a second run, if the first one had no time to find or reproduce a loss of data.
const SECOND_TIME: Duration = Duration::from_secs(30);

/// They fill a state before the restart that ends the first history.
const SECOND_COMMANDS_MIN: u64 = 50;

/// For the cost of the verbs, in the processes of the run.
const COST_TIME: Duration = Duration::from_millis(300);

/// For slow verbs, and for new processes after a run that was cut short.
const COST_TIME_MAX: Duration = Duration::from_secs(2);

const MORE: &str = "`smrcloud fuzz DESCRIPTION` takes more time";

/// The builds of a description, as the fuzzer starts them. Dropping it removes their packs.
pub struct Subjects {
    pub all: Vec<Subject>,
    _described: Described,
}

impl Subjects {
    /// Packs the described program below `scratch`, and starts it once. It must not be built in.
    ///
    /// # Errors
    /// The program is missing, or does not start.
    pub async fn of(
        home: &Home,
        blueprint: &Blueprint,
        options: &DeployOptions,
        scratch: &Path,
    ) -> Result<Subjects, DeployError> {
        let described =
            Described::packed_in(&scratch.join("packs"), &home.service(&blueprint.name), blueprint, options)
                .await?;
        described.ask().await?;
        let all =
            (0..described.files.len()).map(|build| described.subject(build, blueprint, options)).collect();
        Ok(Subjects { all, _described: described })
    }
}

/// Deletes all verdicts and their scripts, so each program is fuzzed again.
pub fn forget_verdicts(home: &Home) {
    let _ = fs::remove_dir_all(home.path().join(VERDICTS_DIR));
}

/// The result of a run that has refused no program yet.
#[derive(Default)]
pub(crate) struct Fuzzed {
    /// By the file of each build that has any.
    pub(crate) losses: Vec<(PathBuf, Vec<String>)>,
    /// They include the losses.
    pub(crate) warnings: Vec<String>,
}

impl Described {
    /// Returns the warnings.
    pub(crate) async fn fuzz(
        &self,
        home: &Path,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Vec<String>, DeployError> {
        let Fuzzed { losses, warnings } = self.fuzzed(home, blueprint, options).await?;
        let service = Home::at(home.to_owned()).service(&blueprint.name);
        losses
            .iter()
            .try_for_each(|(file, losses)| losses::check(&service, file, losses, options.consent))?;
        Ok(warnings)
    }

    /// Only a required run covers the program that the service has already.
    pub(crate) async fn fuzzed(
        &self,
        home: &Path,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Fuzzed, DeployError> {
        let is_known = matches!(blueprint.application, Application::Builtin(_))
            || !options.program.packs().is_empty()
            || (options.initial.is_some() && !options.is_foreign);
        if is_known || blueprint.fuzz == Fuzzing::Off {
            return Ok(Fuzzed::default());
        }
        let mut losses = Vec::new();
        let (mut objected, mut remarked, wanted) = (Vec::new(), Vec::new(), blueprint.fuzz);
        let time =
            if wanted == Fuzzing::Required { REQUIRED_TIME } else { TIME.div_f64(self.files.len() as f64) };
        let is_wanted = |(_, file): &(_, &PathBuf)| wanted == Fuzzing::Required || !self.is_current(file);
        for (build, file) in self.files.iter().enumerate().filter(is_wanted) {
            let subject = self.subject(build, blueprint, options);
            let _cancels = CancelOnDrop(subject.clone());
            // The processes of a container are not those of the trial.
            let measures = !matches!(blueprint.application, Application::Image(_));
            let run = Run { subject, measures, file: file.clone(), dir: home.join(VERDICTS_DIR), time };
            let report = tokio::task::spawn_blocking(move || run.report()).await;
            let (program, report) =
                (self.shown(build), report.unwrap_or_else(|panic| Err(panic.to_string())));
            remarked.extend(report.iter().flat_map(|report| remarks(&program, report)));
            let scripts =
                if options.machine.offered_interpreters.is_some() { Scripts::Shown } else { Scripts::Named };
            if let Ok(report) = &report {
                let lost = report.findings.iter().filter(|finding| losses::is_reproduced(finding));
                let lost = Vec::from_iter(lost.map(|finding| objection(&program, scripts, finding)));
                losses.extend((!lost.is_empty()).then(|| (file.clone(), lost)));
            }
            objected.extend(objections(&program, wanted, scripts, report));
        }
        match wanted {
            Fuzzing::Required if !objected.is_empty() => {
                Err(DeployError::Fuzzed { objections: objected.join("\n") })
            }
            _ => Ok(Fuzzed { losses, warnings: [objected, remarked].concat() }),
        }
    }

    /// That of the slowest build, if all were measured when they were fuzzed in this `home`.
    pub(crate) fn fuzzed_cost(&self, home: &Path) -> Option<ProgramCost> {
        if let Application::Builtin(_) | Application::Image(_) = self.application {
            return None;
        }
        let stored = |file: &PathBuf| {
            let json = fs::read(cost_file(&home.join(VERDICTS_DIR), contents(file).ok()?)).ok()?;
            serde_json::from_slice::<ProgramCost>(&json).ok().filter(|cost| cost.check().is_ok())
        };
        let costs: Vec<ProgramCost> = self.files.iter().map(stored).collect::<Option<_>>()?;
        costs.into_iter().max_by_key(|cost| cost.demand(None).executed_us())
    }

    /// A pack is not written again, and the copy of another program is named by its digest.
    fn is_current(&self, file: &PathBuf) -> bool {
        let is_copied = || {
            digest(file)
                .is_ok_and(|digest| self.current.iter().any(|copy| copy.ends_with(digest.to_string())))
        };
        self.current.contains(file) || (self.packing.is_none() && !self.current.is_empty() && is_copied())
    }

    fn subject(&self, build: usize, blueprint: &Blueprint, options: &DeployOptions) -> Subject {
        let absolute = |path: &Path| OsString::from(path::absolute(path).unwrap_or(path.into()));
        let mut command = smr_os::engine::words(absolute(&self.files[build]).as_ref());
        command.push(TRIAL_VERB.into());
        if let Some(dir) = self.packing.as_ref().map(Scratch::path) {
            command.extend([absolute(&dir.join(TRIAL_VERB)), PACKAGES_FLAG.into(), absolute(&self.cache)]);
        }
        let base = &options.base;
        let sources = match blueprint.program_of(build) {
            // The words of a customer's command may name files of the server, which a script would then
            // quote.
            _ if options.machine.offered_interpreters.is_some() => Sources::read(base, ["."]),
            Application::Command(it) => {
                Sources::read(base, it.builds.get(build).into_iter().flatten().chain(&it.files))
            }
            Application::Program(path) => Sources::read(base, [path]),
            _ => Sources::read(base, ["."]),
        };
        let mut subject = Subject::new(command, sources);
        subject.command_bytes_max = blueprint.command_bytes_max() as usize;
        // Every other scheduler lets commands interleave, at least while one is blocked.
        if blueprint.scheduler.preset == "sequential" {
            subject.schedule = Schedule::Sequential;
        }
        subject
    }
}

/// An interrupted command would wait for the thread of its run.
struct CancelOnDrop(Subject);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

struct Run {
    subject: Subject,
    measures: bool,
    file: PathBuf,
    dir: PathBuf,
    time: Duration,
}

impl Run {
    /// A verdict that cannot be stored only costs the next command its time again.
    fn report(self) -> Result<Report, String> {
        let digest = contents(&self.file)?;
        let (Subject { schedule, command_bytes_max, .. }, version) =
            (&self.subject, env!("CARGO_PKG_VERSION"));
        let verdict = self.dir.join(format!("{digest}-{schedule:?}-{command_bytes_max}-{version}.json"));
        let stored = fs::read(&verdict).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        if let Some(report) = stored {
            return Ok(report);
        }
        let (campaign, mut report) = self.conclusive()?;
        // It may be the first directory of the home. An earlier release made it with another mode.
        let _ = private_dir(&self.dir);
        report.findings.iter_mut().for_each(|finding| drop(finding.save(&self.dir)));
        if self.measures
            && let Some(cost) = campaign.measure(COST_TIME, Instant::now() + COST_TIME_MAX)
        {
            let json = serde_json::to_vec(&cost).expect("plain data");
            let _ = write_atomically(&cost_file(&self.dir, digest), &json, Secrecy::Secret);
        }
        if is_final(&report) && !self.subject.is_cancelled() {
            let _ =
                serde_json::to_vec(&report).map(|json| write_atomically(&verdict, &json, Secrecy::Secret));
        }
        Ok(report)
    }

    /// Runs a second time if the first run was too slow. Otherwise a busy machine would ship a program that
    /// an idle one refuses.
    fn conclusive(&self) -> Result<(Campaign<'_>, Report), String> {
        let began = Instant::now();
        let first = self.within(COMMANDS, self.time);
        let (is_short, commands) = match &first {
            Ok((_, report)) => (losses::needs_more_time(report), report.commands),
            Err(_) => (began.elapsed() >= self.time, 0),
        };
        if !is_short || self.time >= SECOND_TIME || self.subject.is_cancelled() {
            return first;
        }
        let findings = first.as_ref().map_or(0, |(_, report)| report.findings.len());
        match self.within(commands.max(SECOND_COMMANDS_MIN), SECOND_TIME) {
            Ok(second) if second.1.findings.len() >= findings.min(1) => Ok(second),
            _ => first,
        }
    }

    fn within(&self, commands: u64, time: Duration) -> Result<(Campaign<'_>, Report), String> {
        let budget = Budget { commands, time, grace: Duration::ZERO };
        let mut campaign = Campaign::start(&self.subject, 1, budget).map_err(|error| error.to_string())?;
        let report = campaign.run(&[], &mut |_| ()).map_err(|error| error.to_string())?;
        Ok((campaign, report))
    }
}

fn contents(file: &Path) -> Result<Digest, String> {
    Pack::open(file)
        .and_then(|pack| pack.contents())
        .or_else(|_| digest(file))
        .map_err(|error| error.to_string())
}

fn cost_file(dir: &Path, program: Digest) -> PathBuf {
    dir.join(format!("{program}.cost"))
}

/// Whether more time would give the same verdict.
fn is_final(report: &Report) -> bool {
    match &report.findings[..] {
        _ if report.is_cut_short => false,
        [] => report.commands >= COMMANDS,
        findings => findings.iter().all(|finding| finding.repeats),
    }
}

/// How the script of a finding reaches its reader. A customer cannot read the files of a server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scripts {
    Named,
    Shown,
}

/// A text for each reason not to ship `program`.
fn objections(
    program: &str,
    wanted: Fuzzing,
    scripts: Scripts,
    report: Result<Report, String>,
) -> Vec<String> {
    let report = match report {
        Ok(report) => report,
        Err(why) => return vec![format!("{program} could not be fuzzed on this machine: {why}")],
    };
    if report.findings.is_empty() {
        return Vec::from_iter(gap(&report, wanted).map(|gap| format!("fuzzing {program}: {gap}; {MORE}")));
    }
    Vec::from_iter(report.findings.iter().map(|finding| objection(program, scripts, finding)))
}

fn objection(program: &str, scripts: Scripts, finding: &Finding) -> String {
    let next = match finding.file.as_ref().filter(|_| finding.repeats) {
        Some(_) if scripts == Scripts::Shown => {
            let lines: String = finding.script.lines().flat_map(|line| ["    ", line, "\n"]).collect();
            format!(
                "\n{lines}\n`smrcloud try --script FILE DESCRIPTION` repeats it, with these lines in FILE"
            )
        }
        Some(file) => format!("`smrcloud try --script {} DESCRIPTION` repeats it", file.display()),
        None => format!("{MORE}, and writes a script for it"),
    };
    format!("fuzzing {program}: {finding}\n{next}.")
}

/// A text for each doubt that refuses no program.
fn remarks(program: &str, report: &Report) -> Vec<String> {
    let clocks = report.warnings.iter().filter(|it| it.kind == WarningKind::Calendar);
    let mut texts: Vec<String> = clocks.map(|it| it.message.clone()).collect();
    // A finding ends a run early, and a run without any success is an objection.
    let has_run = report.findings.is_empty() && report.verbs.values().any(|tally| tally.succeeded > 0);
    if has_run && !report.never_succeeded.is_empty() {
        let (verbs, commands) = (report.never_succeeded.join(", "), report.commands);
        texts.push(format!("these verbs never succeeded in {commands} commands: {verbs}"));
    }
    texts.into_iter().map(|text| format!("fuzzing {program}: {text}; {MORE}")).collect()
}

/// Why a run without a finding has shown too little.
fn gap(report: &Report, wanted: Fuzzing) -> Option<String> {
    let unfinished =
        report.warnings.iter().find(|it| it.kind == WarningKind::Incomplete && !it.verb.is_empty());
    if let Some(command) = unfinished {
        Some(command.message.clone())
    } else if report.verbs.values().all(|tally| tally.succeeded == 0) {
        Some(format!("none of {} commands succeeded", report.commands))
    } else {
        (wanted == Fuzzing::Required && !is_final(report))
            .then(|| format!("the time was up at command {} of {COMMANDS}", report.commands))
    }
}

#[cfg(test)]
mod tests {
    use smr_app_fuzz::{Tally, Warning};

    use super::*;

    #[test]
    fn a_run_needs_a_command_that_succeeds_and_a_required_one_has_to_finish() {
        let passes = |commands, succeeded| {
            let verbs = [("put".to_owned(), Tally { commands, succeeded })].into();
            let report = Report { commands, verbs, ..Report::default() };
            [Fuzzing::Warn, Fuzzing::Required]
                .map(|wanted| objections("p", wanted, Scripts::Named, Ok(report.clone())).is_empty())
        };
        assert_eq!(
            [passes(COMMANDS, 1), passes(7, 1), passes(COMMANDS, 0)],
            [[true, true], [true, false], [false, false]]
        );
        assert_eq!(
            objections("p", Fuzzing::Warn, Scripts::Named, Err("no python".into())),
            ["p could not be fuzzed on this machine: no python"]
        );
    }

    #[test]
    fn a_finding_whose_shrinking_was_cut_short_is_not_final() {
        let finding = serde_json::json!({
            "kind": "differs", "verb": "put", "message": "", "cause": "", "script": "", "commands": 90, "repeats": true,
        });
        let report = Report { findings: vec![serde_json::from_value(finding).unwrap()], ..Report::default() };
        assert!(is_final(&report) && !is_final(&Report { is_cut_short: true, ..report }));
    }

    #[test]
    fn a_verb_that_never_succeeded_and_a_possible_clock_are_remarks_and_no_objections() {
        let report = Report {
            commands: COMMANDS,
            verbs: [("put".to_owned(), Tally { commands: 1, succeeded: 1 })].into(),
            never_succeeded: vec!["redeem".to_owned()],
            warnings: vec![Warning {
                kind: WarningKind::Calendar,
                verb: "put".into(),
                message: "2027".into(),
            }],
            ..Report::default()
        };
        assert!(
            matches!(&remarks("p", &report)[..], [clock, verbs] if clock.contains("2027") && verbs.contains("redeem"))
        );
        assert!(objections("p", Fuzzing::Required, Scripts::Named, Ok(report)).is_empty());
    }
}
