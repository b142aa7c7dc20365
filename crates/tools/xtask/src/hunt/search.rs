//! One search for a known bug: runs of the simulator, a test or a life drill. They must fail with the bug
//! and pass without it.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use serde::Serialize;

use super::Trouble;
use super::bugs::Bug;

/// The time after which a program is killed.
pub(crate) const TIME_MAX: Duration = Duration::from_secs(600);

/// The command with all bugs. Under its usual name it would replace the product in the target directory.
pub(crate) const COMMAND: &str = "smrcloud-with-known-bugs";

/// The exit code of a drill whose model has found a violation.
const VIOLATION: i32 = 1;

/// Programs by name.
pub(crate) type Programs = BTreeMap<String, PathBuf>;

/// A bug, and the runs or tests that should find it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Search<'a> {
    pub(crate) bug: &'a Bug,
    pub(crate) ground: Ground<'a>,
}

/// The runs or tests that find bugs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Ground<'a> {
    /// Arguments of `runs`.
    Runs(&'a str),
    /// A program with tests, and a part of their names.
    Tests(&'a str),
    /// Arguments of `drill/run`.
    Drill(&'a str),
}

/// The failure that shows a bug.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct Found {
    /// The number of the run, from 1. `None` if a test found the bug.
    pub(crate) run: Option<u64>,
    /// The message of the failed check.
    pub(crate) said: String,
}

/// The end of a program.
#[derive(PartialEq, Eq, Debug)]
struct Exit {
    status: ExitStatus,
    /// Its standard output.
    said: String,
}

impl<'a> Search<'a> {
    /// All searches for these bugs.
    pub(crate) fn all(bugs: &'a [Bug]) -> Vec<Search<'a>> {
        let grounds = |bug: &'a Bug| {
            let runs = bug.runs.iter().map(|words| Ground::Runs(words));
            let tests = bug.tests.iter().map(|words| Ground::Tests(words));
            runs.chain(tests).chain(bug.drills.iter().map(|words| Ground::Drill(words)))
        };
        bugs.iter().flat_map(|bug| grounds(bug).map(move |ground| Search { bug, ground })).collect()
    }

    /// Looks for the bug. Runs begin with the one of the `hint`.
    pub(crate) fn go(&self, programs: &Programs, hint: u64) -> Result<Option<Found>, Trouble> {
        let mut program = self.ground.program(programs)?;
        if let Ground::Runs(_) = self.ground {
            program.args(["--first", &hint.to_string()]);
        }
        let exit = run(program.env("KNOWN_BUG", &self.bug.name), TIME_MAX).map_err(Trouble::Start)?;
        let Exit { status, said } = exit.ok_or_else(|| Trouble::Hangs(self.to_string()))?;
        Ok(match self.ground {
            // `runs` has compared with the same run without the bug.
            Ground::Runs(_) => {
                let parts = said.lines().next().and_then(|line| line.split_once(' '));
                parts.map(|(run, said)| Found { run: run.parse().ok(), said: said.to_owned() })
            }
            Ground::Drill(_) => {
                let violation = said.lines().find(|line| line.contains("violation")).unwrap_or_default();
                (status.code() == Some(VIOLATION)).then(|| Found { run: None, said: violation.to_owned() })
            }
            Ground::Tests(_) if status.success() => None,
            Ground::Tests(_) => {
                let panic = said.lines().skip_while(|line| !line.contains("panicked at")).nth(1);
                Some(Found { run: None, said: panic.unwrap_or("the program died").to_owned() })
            }
        })
    }
}

impl Display for Search<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.bug.name, self.ground)
    }
}

impl Display for Ground<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Ground::Runs(words) => write!(f, "runs {words}"),
            Ground::Tests(words) => f.write_str(words),
            Ground::Drill(words) => write!(f, "drill {words}"),
        }
    }
}

impl Display for Found {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.run.iter().try_for_each(|run| write!(f, "run {run}: "))?;
        f.write_str(&self.said)
    }
}

impl<'a> Ground<'a> {
    /// Checks that the tests exist, and pass without a bug. A test that always fails would seem to find every
    /// bug.
    pub(crate) fn check(&self, programs: &Programs) -> Result<(), Trouble> {
        match run(&mut self.program(programs)?, TIME_MAX).map_err(Trouble::Start)? {
            None => Err(Trouble::Hangs(self.to_string())),
            Some(Exit { status, said }) if !status.success() => {
                Err(Trouble::Fails { tests: self.to_string(), said })
            }
            Some(exit) if exit.said.contains("ok. 0 passed") => Err(Trouble::NoTest(self.to_string())),
            Some(_) => Ok(()),
        }
    }

    /// The name of the program that contains the bugs, and the arguments of the search.
    pub(crate) fn program_and_arguments(self) -> (&'a str, &'a str) {
        match self {
            Ground::Runs(words) => ("runs", words),
            Ground::Tests(words) => words.split_once(' ').unwrap_or((words, "")),
            Ground::Drill(words) => (COMMAND, words),
        }
    }

    fn program(&self, programs: &Programs) -> Result<Command, Trouble> {
        let (name, words) = self.program_and_arguments();
        let path = programs.get(name).ok_or_else(|| Trouble::NoProgram(name.to_owned()))?;
        let mut program = Command::new(path);
        if let Ground::Drill(_) = self {
            program = Command::new(crate::root().join("drill/run"));
            program.env("SMRCLOUD", path);
        }
        // With `RECORD`, a scenario would record the bug and pass.
        program.args(words.split(' ')).env_remove("KNOWN_BUG").env_remove("RECORD");
        Ok(program)
    }
}

/// Runs a program to its end. Returns `None` if it was killed after `time_max`.
fn run(program: &mut Command, time_max: Duration) -> io::Result<Option<Exit>> {
    let mut child = program.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let mut output = child.stdout.take().expect("it is piped");
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || {
        let mut said = Vec::new();
        sender.send(output.read_to_end(&mut said).map(|_| said))
    });
    let Ok(said) = ended.recv_timeout(time_max) else {
        child.kill()?;
        return child.wait().map(|_| None);
    };
    Ok(Some(Exit { status: child.wait()?, said: String::from_utf8_lossy(&said?).into_owned() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_hangs_is_killed() {
        assert_eq!(run(Command::new("sleep").arg("3600"), Duration::from_millis(10)).unwrap(), None);
    }

    #[test]
    fn a_filter_that_matches_no_test_is_an_error() {
        let programs = Programs::from([("own".to_owned(), std::env::current_exe().unwrap())]);
        Ground::Tests("own a_program_that_hangs_is_killed").check(&programs).unwrap();
        for tests in ["own no_test_has_this_name", "own every_known_bug_is_found"] {
            assert!(matches!(Ground::Tests(tests).check(&programs), Err(Trouble::NoTest(_))), "{tests}");
        }
    }

    #[test]
    fn a_test_that_fails_without_a_bug_is_an_error() {
        let programs = Programs::from([("failing".to_owned(), "false".into())]);
        assert!(matches!(Ground::Tests("failing test").check(&programs), Err(Trouble::Fails { .. })));
    }
}
