//! Turns a symptom into a finding: repeats it in new processes, shrinks its history, and names a cause.

use std::mem::discriminant;
use std::time::{Duration, Instant};

use smr_trial::{Printed, TrialError};

use crate::calendar::{DAY_MS, Evidence, Sighting};
use crate::history::{Call, History, Renamed, Step, calls, printable, script};
use crate::lab::{ANSWER_TIMEOUT, Lab, Stop, Subject, Symptom};
use crate::report::{Finding, Kind};
use crate::shrink::{Effort, shrink};

/// While a history shrinks, a command counts as hanging after this time. The result gets the real limit.
const HASTY_TIMEOUT: Duration = Duration::from_secs(1);

/// A history that may differ by chance runs several times while it shrinks, for about this many steps.
const SHRINKING_STEPS: usize = 24;

/// Runs of a script in its first pair of processes.
const SCRIPT_RUNS: u32 = 12;

/// Pairs of processes in which a script runs, for a Rust program and for others. The order of a map may be
/// fixed for a process.
const SCRIPT_PAIRS: [u32; 2] = [6, 1];

/// A word of a reply with this length is an id, and no amount or name.
const ID_BYTES_MIN: usize = 12;

/// Time for a script.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(3600);

/// Runs a script as the fuzzer does. The output of its first run is shown.
///
/// # Errors
/// The program does not start.
pub fn repeat(subject: &Subject, history: &[Step]) -> Result<Option<Finding>, TrialError> {
    let mut lab = Lab::start(subject, Printed::Shown, Instant::now() + SCRIPT_TIMEOUT)?;
    let mut symptom = lab.attempt(history, None)?;
    lab.printed = Printed::Hidden;
    loop {
        let Some(found) = symptom.take().map_or_else(|| lab.run_script(history), |it| Ok(Some(it)))? else {
            return Ok(None);
        };
        if lab.weigh(&found)? == Evidence::Clock {
            return Ok(Some(lab.confirmed(&found)));
        }
    }
}

/// The result of an investigation.
pub(crate) enum Verdict {
    /// With the verbs of its last commands.
    Found(Finding, Vec<String>),
    /// A value has only looked like the real time.
    Coincidence,
    /// A value may be the real time. With the text of the warning.
    PossibleClock(String),
    Unrepeated,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Processes {
    Reused,
    New,
}

impl Lab<'_> {
    /// `earlier` is what only the first process has executed, if the second one was replaced since.
    pub(crate) fn investigate(
        &mut self,
        mut symptom: Symptom,
        earlier: &[Step],
    ) -> Result<Verdict, TrialError> {
        if let Some(verdict) = short_of_a_finding(self.weigh(&symptom), &symptom)? {
            return Ok(verdict);
        }
        let finding = match self.reduce(&mut symptom, earlier) {
            Ok(true) => self.confirmed(&symptom),
            // Other symptoms may stem from memory of earlier histories, or from a busy machine.
            Ok(false) if symptom.kind != Kind::Differs => return Ok(Verdict::Unrepeated),
            Ok(false) => finding(&symptom),
            Err(TrialError::Deadline) if !self.subject.is_cancelled() => finding(&symptom),
            Err(error) => return Err(error),
        };
        let last = symptom.history.iter().map(Step::calls).rfind(|calls| !calls.is_empty());
        Ok(Verdict::Found(finding, last.into_iter().flatten().map(|call| call.verb()).collect()))
    }

    /// Runs the history of a sighting at other real and agreed times. Other symptoms need no such evidence.
    fn weigh(&mut self, symptom: &Symptom) -> Result<Evidence, TrialError> {
        let Some(first) = &symptom.sighting else { return Ok(Evidence::Clock) };
        let mut evidence =
            if matches!(first, Sighting::Small(_)) { Evidence::Possible } else { Evidence::Clock };
        let mut last = first.clone();
        for days in [400, 900] {
            if matches!(last, Sighting::Time(_)) {
                let left = self.limits.deadline.saturating_duration_since(Instant::now());
                std::thread::sleep(left.min(Duration::from_secs(1)));
            }
            self.discard_processes();
            let later = [&[Step::PassMs(days * DAY_MS)], &symptom.history[..]].concat();
            let again = self.attempt(&later, Some(Renamed::default()))?;
            if again.as_ref().is_some_and(|again| again.kind == Kind::Differs) {
                break;
            }
            let next = again.and_then(|again| again.sighting);
            evidence =
                evidence.min(next.as_ref().map_or(Evidence::Coincidence, |next| last.followed_by(next)));
            let Some(next) = next.filter(|_| evidence > Evidence::Coincidence) else { break };
            last = next;
        }
        if evidence < Evidence::Clock {
            self.timeless
                .extend(calls(&symptom.history).next_back().map(|call| (call.verb(), discriminant(first))));
        }
        Ok(evidence)
    }

    /// Replaces `symptom` by one with a short history. Returns whether that repeats as a script.
    fn reduce(&mut self, symptom: &mut Symptom, earlier: &[Step]) -> Result<bool, TrialError> {
        let whole = symptom.history.clone();
        let plain: History = whole.iter().filter(|step| !step.replaces_a_process()).cloned().collect();
        let around_restart = |before: &[Step]| [before, &[Step::Restart], &plain].concat();
        let candidates = [
            (plain.clone(), Processes::Reused),
            (whole, Processes::New),
            (around_restart(&plain), Processes::New),
            (around_restart(earlier), Processes::New),
        ];
        for (history, processes) in candidates {
            let is_hasty = symptom.kind == Kind::Stall && processes == Processes::Reused;
            self.limits.answer_timeout = if is_hasty { HASTY_TIMEOUT } else { ANSWER_TIMEOUT };
            let shrunk = self.shrunk(&history, symptom.kind, processes);
            self.limits.answer_timeout = ANSWER_TIMEOUT;
            self.discard_processes();
            let Some(shrunk) = shrunk? else { continue };
            let repeated = match processes {
                Processes::New => Some(shrunk),
                Processes::Reused => {
                    self.run_script(&shrunk.history).inspect_err(|_| *symptom = shrunk.clone())?
                }
            };
            if let Some(repeated) = repeated {
                *symptom = repeated;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// `None` if the history shows no such symptom in new processes.
    fn shrunk(
        &mut self,
        history: &[Step],
        kind: Kind,
        processes: Processes,
    ) -> Result<Option<Symptom>, TrialError> {
        self.discard_processes();
        let Some(mut best) = self.shows(history, kind, processes)? else { return Ok(None) };
        let starts_processes = processes == Processes::New || kind == Kind::Crash || kind == Kind::Restore;
        let is_slow = kind == Kind::Stall || (starts_processes && self.starts_slowly);
        shrink(best.history.clone(), if is_slow { Effort::Steps } else { Effort::Words }, &mut |candidate| {
            best = self.shows(candidate, kind, processes).ok()??;
            Some(best.history.clone())
        });
        Ok(Some(best))
    }

    fn shows(
        &mut self,
        history: &[Step],
        kind: Kind,
        processes: Processes,
    ) -> Result<Option<Symptom>, TrialError> {
        let runs = if kind == Kind::Differs && processes == Processes::Reused {
            (SHRINKING_STEPS / history.len().max(1)).clamp(2, 6)
        } else {
            1
        };
        // A changed number in a reply may be no id, so a history also runs as it is written.
        let mut renames = true;
        for run in 0..=runs {
            if processes == Processes::New {
                self.discard_processes();
            }
            let symptom = self.attempt(history, renames.then(Renamed::default))?;
            let is_same = |it: &Symptom| it.kind == kind && !matches!(it.sighting, Some(Sighting::Small(_)));
            if let Some(symptom) = symptom.filter(is_same) {
                return Ok(Some(symptom));
            }
            let mut words =
                calls(&self.history).flat_map(Call::arguments).zip(calls(history).flat_map(Call::arguments));
            let is_renamed = words.any(|(ran, given)| ran != given && given.len() < ID_BYTES_MIN);
            if run + 1 == runs && !is_renamed {
                break;
            }
            renames = !is_renamed;
        }
        Ok(None)
    }

    /// Runs a history in new processes, and several times, since a difference may depend on chance.
    fn run_script(&mut self, history: &[Step]) -> Result<Option<Symptom>, TrialError> {
        let runs = if history.iter().any(Step::replaces_a_process) { 1 } else { SCRIPT_RUNS };
        for pair in 0..SCRIPT_PAIRS[usize::from(self.starts_slowly)] {
            self.discard_processes();
            for run in 0..if pair == 0 { runs } else { 1 } {
                if let Some(symptom) =
                    self.attempt(history, None)?.filter(|it| run == 0 || it.kind == Kind::Differs)
                {
                    return Ok(Some(symptom));
                }
            }
        }
        Ok(None)
    }

    fn attempt(&mut self, history: &[Step], renamed: Option<Renamed>) -> Result<Option<Symptom>, TrialError> {
        match self.run(history, renamed) {
            Ok(()) => Ok(None),
            Err(Stop::Symptom(symptom)) => Ok(Some(symptom)),
            Err(Stop::Trial(error)) => Err(error),
        }
    }

    fn confirmed(&mut self, symptom: &Symptom) -> Finding {
        let mut finding = Finding { repeats: true, ..finding(symptom) };
        if symptom.kind == Kind::Differs && !restores(&symptom.history) {
            let varied = std::mem::take(&mut self.varied);
            if matches!(self.run_script(&symptom.history), Ok(None)) {
                let culprit = varied.iter().find(|condition| {
                    self.varied = vec![**condition];
                    matches!(self.shows(&symptom.history, Kind::Differs, Processes::New), Ok(Some(_)))
                });
                let name = culprit.map_or("the machine", |condition| condition.name());
                finding.cause = format!("the result depends on {name}");
            }
            self.varied = varied;
        }
        finding
    }
}

/// `None` if the symptom deserves a finding. A sighting that there was no time to weigh is still reported.
fn short_of_a_finding(
    evidence: Result<Evidence, TrialError>,
    symptom: &Symptom,
) -> Result<Option<Verdict>, TrialError> {
    let doubt = match evidence {
        Ok(Evidence::Clock) => return Ok(None),
        Ok(Evidence::Coincidence) => return Ok(Some(Verdict::Coincidence)),
        Ok(Evidence::Possible) => "It may also be a constant or a computed number",
        Err(TrialError::Deadline) => "The time was up before a second run could confirm that",
        Err(error) => return Err(error),
    };
    let Finding { verb, message, .. } = finding(symptom);
    Ok(Some(Verdict::PossibleClock(format!(
        "`{verb}` may read the clock of the machine: {message}. {doubt}"
    ))))
}

/// Whether a process has lost its memory before the last step.
fn restores(history: &[Step]) -> bool {
    history.iter().rev().skip(1).any(|step| step.replaces_a_process() || *step == Step::Reload)
}

fn finding(Symptom { kind, message, history, .. }: &Symptom) -> Finding {
    let cause = match kind {
        Kind::Differs if restores(history) => {
            "state that no container or snapshot has, such as a global variable or a cache"
        }
        Kind::Differs => {
            "a global variable, a clock, random numbers, the order of a hash map, or the id, path or files of \
             the process"
        }
        Kind::Calendar => "it reads the clock of the machine; take the time from the context",
        Kind::Restore => {
            "`snapshot` and `restore` do not cover this state, or `restore` keeps earlier entries"
        }
        Kind::Crash => "an exit, or a recursion or allocation that an argument controls",
        Kind::Stall => "a loop, sleep or regular expression without a bound; limit the arguments",
        Kind::LostUpdate => "a read, and a write that depends on it, without a lock around both",
        Kind::Deadlock => "locks that are taken in different orders",
        Kind::Invariant => "the command makes only a part of its change, or lacks a check of its arguments",
    };
    Finding {
        kind: *kind,
        verb: calls(history)
            .next_back()
            .map(|call| printable(&call.verb()).chars().take(40).collect())
            .unwrap_or_default(),
        message: printable(message),
        cause: cause.to_owned(),
        script: script(history),
        commands: calls(history).count(),
        repeats: false,
        file: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::tests::slot;

    #[test]
    fn a_sighting_is_reported_if_the_time_is_up_before_it_is_confirmed() {
        let (history, sighting) = (vec![slot("issue", "")], Some(Sighting::Time(1)));
        let symptom = Symptom { kind: Kind::Calendar, message: String::new(), history, sighting };
        let verdict = short_of_a_finding(Err(TrialError::Deadline), &symptom);
        assert!(matches!(verdict, Ok(Some(Verdict::PossibleClock(text))) if text.contains("`issue`")));
    }
}
