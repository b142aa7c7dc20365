//! `smrcloud fuzz`: generates commands for a program, and reports the mistakes that would hit its service.

mod against;

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use smr_app_fuzz::{Budget, Campaign, Finding, History, News, Report, Subject};
use smr_text::layout::fitted;
use smr_text::shell::quoted;
use smr_text::units::{DAY_MS, Kind, Quantity, SECOND_MS};
use smr_text::words::WIDTH;

use super::builds::Builds;
use super::subject::description_in;
use super::trial::histories_in;
use crate::arguments::{duration, own_name};
use crate::output::{Output, Trouble};

const SECONDS: Quantity =
    Quantity { kind: Kind::Duration, bare: Some(SECOND_MS), range: SECOND_MS..=DAY_MS, example: "2m" };

const USUAL_TIME: Duration = Duration::from_secs(30);

/// Further time to start the program, and to shrink a late finding.
const GRACE: Duration = Duration::from_secs(120);

/// Lines of a script that are printed.
const SHOWN_LINES_MAX: usize = 16;

#[derive(Args)]
pub(crate) struct Fuzz {
    /// A service description, or after `--` the command that starts the application.
    #[arg(required = true, value_name = "DESCRIPTION | -- COMMAND")]
    program: Vec<OsString>,
    /// Generate commands for so long, from 1s to 1d. A number alone is seconds. The default is 30 s, unless
    /// --commands is given.
    #[arg(long, value_name = "TIME", value_parser = duration(SECONDS), allow_hyphen_values = true)]
    seconds: Option<Duration>,
    /// Stop after so many commands.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    commands: Option<u64>,
    /// Seed of the random choices. Another one gives other commands.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Begin with the examples in this script of `try`, or in all `.txt` files of this folder.
    #[arg(long, value_name = "PATH")]
    script: Vec<PathBuf>,
    /// The folder for the script of each finding.
    #[arg(long, value_name = "FOLDER", default_value = ".")]
    out: PathBuf,
    /// Generate nothing, but list the replies to recent commands of this service that the program changes.
    /// The exit code is 1 if a reply changes or the program fails, and 3 if no comparison was possible.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["seconds", "commands", "seed", "script", "out"])]
    against: Option<String>,
}

impl Fuzz {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        if let Some(name) = &self.against {
            let no_description = || Trouble::new("--against needs a description, whose name ends in .toml");
            return against::run(description_in(&self.program).ok_or_else(no_description)?, name, output);
        }
        if let ([word], None) = (&self.program[..], description_in(&self.program)) {
            check_runs(Path::new(word))?;
        }
        let examples: Vec<_> = self.script.iter().map(|path| histories_in(path)).collect::<Result<_, _>>()?;
        let (builds, mut report) = (Builds::of(&self.program, &[])?, Report::default());
        builds.cancel_at_signals()?;
        for (number, build) in (1..).zip(&builds.all) {
            if builds.all.len() > 1 {
                output.progress(&format!("build {number} of {}", builds.all.len()))?;
            }
            report.add(self.fuzz(build, &examples.concat(), output)?);
        }
        for finding in &mut report.findings {
            if let Err(error) = finding.save(&self.out) {
                output.warning(&format!("cannot save a script in {}: {error}", self.out.display()));
            }
        }
        output.result(&report, |report| self.words(report))?;
        Ok(if report.findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn fuzz(&self, subject: &Subject, examples: &[History], output: Output) -> Result<Report, Trouble> {
        let usual = if self.commands.is_some() { Duration::from_millis(DAY_MS) } else { USUAL_TIME };
        let budget = Budget {
            commands: self.commands.unwrap_or(u64::MAX),
            time: self.seconds.unwrap_or(usual),
            grace: GRACE,
        };
        let bar = output.bar(None, "{spinner} {elapsed} {pos} commands {wide_msg}");
        bar.enable_steady_tick(Duration::from_millis(200));
        let mut on_news = |news| match news {
            News::Commands(count) => {
                // A log gets a line for each doubling.
                if bar.is_hidden() && (count / 1000).checked_ilog2() > (bar.position() / 1000).checked_ilog2()
                {
                    output.note(&format!("{count} commands"));
                }
                bar.set_position(count);
                bar.set_message("");
            }
            News::Shrinking => bar.set_message("(shrinking a history)"),
        };
        let report =
            Campaign::start(subject, self.seed, budget).and_then(|mut it| it.run(examples, &mut on_news));
        bar.finish_and_clear();
        if subject.is_cancelled() && report.iter().all(|report| report.findings.is_empty()) {
            return Err(Trouble::new(format!("interrupted after {} commands", bar.position())));
        }
        report.map_err(Trouble::new)
    }

    fn words(&self, report: &Report) -> String {
        let mut parts: Vec<String> = report.findings.iter().map(|finding| self.words_of(finding)).collect();
        let mut lines: Vec<String> =
            report.warnings.iter().map(|it| format!("warning: {}", it.message)).collect();
        if !report.never_succeeded.is_empty() {
            lines.push(format!(
                "warning: these verbs never succeeded: {}. Give examples with --script.",
                report.never_succeeded.join(", ")
            ));
        }
        let Report { commands, histories, seed, .. } = report;
        lines.push(format!(
            "commands: {commands}, histories: {histories}, verbs: {}, invariants: {}, seed: {seed}",
            report.verbs.len(),
            report.invariants.len()
        ));
        lines.push(format!("findings: {}", report.findings.len()));
        parts.push(fitted(&lines.join("\n")));
        parts.join("\n\n")
    }

    fn words_of(&self, finding: &Finding) -> String {
        let shortened = |line: &str| match line.char_indices().nth(WIDTH - 7) {
            Some((end, _)) => format!("    {}...", &line[..end]),
            None => format!("    {line}"),
        };
        let mut lines = vec![fitted(&finding.to_string())];
        lines.extend(finding.script.lines().take(SHOWN_LINES_MAX).map(shortened));
        lines.extend(finding.script.lines().nth(SHOWN_LINES_MAX).map(|_| shortened("...")));
        lines.extend((!finding.repeats).then(|| "The script has not shown it a second time.".to_owned()));
        lines.extend(finding.file.as_deref().map(|file| self.repetition(file)));
        lines.join("\n")
    }

    fn repetition(&self, file: &Path) -> String {
        let program: Vec<String> = self.program.iter().map(|word| quoted(&word.to_string_lossy())).collect();
        let dashes = if description_in(&self.program).is_some() { "" } else { "-- " };
        format!(
            "To repeat it:\n    {} try --script {} {dashes}{}",
            own_name(),
            quoted(&file.to_string_lossy()),
            program.join(" ")
        )
    }
}

/// A single word that is no description has to be a whole command.
fn check_runs(word: &Path) -> Result<(), Trouble> {
    let runs =
        |file: &Path| file.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0);
    let (name, search) = (word.to_string_lossy(), std::env::var_os("PATH").unwrap_or_default());
    let is_found = match name.contains('/') {
        true => runs(word),
        false => std::env::split_paths(&search).any(|dir| runs(&dir.join(word))),
    };
    if is_found {
        return Ok(());
    }
    let words = if runs(word) {
        format!("-- {}", quoted(&format!("./{name}")))
    } else if word.is_file() {
        let interpreter = match word.extension().and_then(|end| end.to_str()) {
            Some("py") => "python3",
            Some("js" | "mjs" | "cjs" | "ts" | "mts" | "cts") => "node",
            _ => "INTERPRETER",
        };
        format!("-- {interpreter} {}", quoted(&name))
    } else {
        quoted(&format!("{name}.toml"))
    };
    let what = format!("`{name}` is neither a description, whose name ends in .toml, nor a command");
    Err(Trouble::new(what).help(format!(
        "give a description, or after `--` the whole command that starts the application: `{} fuzz {words}`",
        own_name()
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_or_the_name_of_a_service_is_answered_with_the_words_to_type() {
        let dir = tempfile::tempdir().unwrap();
        let script = dir.path().join("shop.py");
        std::fs::write(&script, "").unwrap();
        let said = |word: &Path| format!("{:?}", check_runs(word));
        assert!(said(&script).contains(&format!("fuzz -- python3 {}", script.display())));
        assert!(said(Path::new("my-shop")).contains("fuzz my-shop.toml"));
        assert!(check_runs(Path::new("sh")).is_ok() && check_runs(Path::new("/bin/sh")).is_ok());
    }
}
