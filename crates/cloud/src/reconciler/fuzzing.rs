//! Fuzzes a new program before it ships. The verdict is stored by the digest of the program.

use std::ffi::OsString;
use std::fs;
use std::path::{self, Path, PathBuf};
use std::time::Duration;

use smr_fuzz::{Budget, Campaign, Report, Sources, Subject};
use smr_plan::{Application, Blueprint, Fuzzing};

use super::described::Described;
use crate::pack::{PACKAGES_FLAG, Pack, Scratch, TRIAL_VERB};
use crate::state::error::DeployError;
use crate::state::options::DeployOptions;
use crate::state::service::Home;

/// The folder of a home with verdicts and their scripts.
const VERDICTS_DIR: &str = "fuzzed";

/// With a fixed seed, so the verdict on a program repeats.
const COMMANDS: u64 = 300;

/// For all builds together. Stopping the processes takes the rest of 5 s.
const TIME: Duration = Duration::from_millis(4500);

/// A required run has to finish, also on a slow machine, and has to recognise a command that hangs.
const REQUIRED_TIME: Duration = Duration::from_secs(120);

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
        let described = Described::packed_in(&scratch.join("packs"), home.path(), blueprint, options).await?;
        described.ask().await?;
        let all = (0..described.files.len())
            .map(|build| described.subject(build, blueprint, &options.base))
            .collect();
        Ok(Subjects { all, _described: described })
    }
}

impl Described {
    /// Returns the warnings. A program that has run the service before is not fuzzed.
    pub(crate) async fn fuzz(
        &self,
        home: &Path,
        blueprint: &Blueprint,
        options: &DeployOptions,
    ) -> Result<Vec<String>, DeployError> {
        let is_known = matches!(blueprint.application, Application::Builtin(_))
            || !options.packs.is_empty()
            || options.initial.is_some();
        if is_known || blueprint.fuzz == Fuzzing::Off {
            return Ok(Vec::new());
        }
        let (mut warnings, wanted) = (Vec::new(), blueprint.fuzz);
        let time =
            if wanted == Fuzzing::Required { REQUIRED_TIME } else { TIME.div_f64(self.files.len() as f64) };
        for (build, file) in self.files.iter().enumerate().filter(|(_, file)| !self.current.contains(file)) {
            let subject = self.subject(build, blueprint, &options.base);
            let run = Run { subject, file: file.clone(), dir: home.join(VERDICTS_DIR), wanted, time };
            let report = tokio::task::spawn_blocking(move || run.report()).await;
            warnings.extend(objections(
                &self.shown(build),
                report.unwrap_or_else(|panic| Err(panic.to_string())),
            ));
        }
        match wanted {
            Fuzzing::Required if !warnings.is_empty() => {
                Err(DeployError::Fuzzed { objections: warnings.join("\n") })
            }
            _ => Ok(warnings),
        }
    }

    fn subject(&self, build: usize, blueprint: &Blueprint, base: &Path) -> Subject {
        let absolute = |path: &Path| OsString::from(path::absolute(path).unwrap_or(path.into()));
        let mut command = vec![absolute(&self.files[build]), TRIAL_VERB.into()];
        if let Some(dir) = self.packing.as_ref().map(Scratch::path) {
            command.extend([absolute(&dir.join(TRIAL_VERB)), PACKAGES_FLAG.into(), absolute(&self.cache)]);
        }
        let sources = match blueprint.program_of(build) {
            Application::Command(it) => {
                Sources::read(base, it.builds.get(build).into_iter().flatten().chain(&it.files))
            }
            Application::Program(path) => Sources::read(base, [path]),
            _ => Sources::read(base, ["."]),
        };
        Subject { command, sources }
    }
}

struct Run {
    subject: Subject,
    file: PathBuf,
    dir: PathBuf,
    wanted: Fuzzing,
    time: Duration,
}

impl Run {
    /// A verdict that cannot be stored only costs the next command its time again.
    fn report(self) -> Result<Report, String> {
        let digest = Pack::open(&self.file)
            .and_then(|pack| pack.contents())
            .or_else(|_| smr_node::program::digest(&self.file));
        let digest = digest.map_err(|error| error.to_string())?;
        let verdict = self.dir.join(format!("{digest}-{}.json", env!("CARGO_PKG_VERSION")));
        let stored = fs::read(&verdict).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        if let Some(report) = stored.filter(|report| self.wanted != Fuzzing::Required || is_final(report)) {
            return Ok(report);
        }
        let budget = Budget { commands: COMMANDS, time: self.time, grace: Duration::ZERO };
        let report =
            Campaign::start(&self.subject, 1, budget).and_then(|campaign| campaign.run(&[], &mut |_| ()));
        let mut report = report.map_err(|error| error.to_string())?;
        report.findings.iter_mut().for_each(|finding| drop(finding.save(&self.dir)));
        let _ = fs::create_dir_all(&self.dir).and_then(|()| fs::write(verdict, serde_json::to_vec(&report)?));
        Ok(report)
    }
}

/// Whether more time would give the same verdict.
fn is_final(report: &Report) -> bool {
    match &report.findings[..] {
        [] => report.commands >= COMMANDS && !report.is_cut_short,
        findings => findings.iter().all(|finding| finding.repeats),
    }
}

/// A text for each reason not to ship `program`.
fn objections(program: &str, report: Result<Report, String>) -> Vec<String> {
    let more = "`smrcloud fuzz DESCRIPTION` takes more time";
    match report {
        Err(why) => vec![format!("{program} could not be fuzzed on this machine: {why}")],
        Ok(report) if report.findings.is_empty() && !is_final(&report) => {
            vec![format!(
                "fuzzing {program} ran out of time at command {} of {COMMANDS}; {more}",
                report.commands
            )]
        }
        Ok(report) => Vec::from_iter(report.findings.iter().map(|finding| {
            let next = match finding.file.as_ref().filter(|_| finding.repeats) {
                Some(file) => format!("`smrcloud try --script {} DESCRIPTION` repeats it", file.display()),
                None => format!("{more}, and writes a script for it"),
            };
            format!("fuzzing {program}: {finding}\n{next}.")
        })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_run_that_has_finished_has_no_objection() {
        let count = |commands, is_cut_short| {
            objections("p", Ok(Report { commands, is_cut_short, ..Report::default() })).len()
        };
        assert_eq!([count(COMMANDS, false), count(COMMANDS, true), count(7, false)], [0, 1, 1]);
        assert_eq!(
            objections("p", Err("no python".into())),
            ["p could not be fuzzed on this machine: no python"]
        );
    }
}
