//! The loop of a run: it generates histories until its budget is used up.

use std::time::{Duration, Instant};

use smr_plan::ProgramCost;
use smr_trial::{Printed, TrialError};

use crate::callers::Callers;
use crate::cost::CostMeter;
use crate::generator::{Generator, Verbs};
use crate::history::{Call, History, Renamed, Step, calls, shown};
use crate::investigation::Verdict;
use crate::lab::{Lab, NO_VERB, Stop, Subject, Symptom};
use crate::machines::Condition;
use crate::report::{Report, Warning, WarningKind};
use crate::warnings::Warnings;

/// Generated steps of a history, and of each part of one with a restart.
const STEPS: u32 = 24;

/// A run ends this many commands after its first finding, since the author has work to do.
const COMMANDS_AFTER_A_FINDING: u64 = 500;

const FINDINGS_MAX: usize = 10;

/// When a run ends.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// It begins no step after this many commands.
    pub commands: u64,
    /// Nor after this time.
    pub time: Duration,
    /// Further time to finish the last step, and to shrink its history.
    pub grace: Duration,
}

/// The progress of a run.
#[derive(Clone, Copy, Debug)]
pub enum News {
    /// This many commands have run.
    Commands(u64),
    /// A history shows a symptom, and is being repeated and shrunk.
    Shrinking,
}

/// A run of the fuzzer.
pub struct Campaign<'a> {
    lab: Lab<'a>,
    generator: Generator,
    warnings: Warnings,
    report: Report,
    commands_max: u64,
    end: Instant,
    /// The steps that the current second process has missed.
    before_restart: History,
}

impl Campaign<'_> {
    /// Starts the program, and finds out which commands it has.
    ///
    /// # Errors
    /// It does not start, or not in time.
    pub fn start(subject: &Subject, seed: u64, budget: Budget) -> Result<Campaign<'_>, TrialError> {
        let deadline = Instant::now() + budget.time + budget.grace;
        let mut lab = Lab::start(subject, Printed::Hidden, deadline)?;
        let catalog = lab.catalog()?;
        let [help, unknown] = [b"help".as_slice(), NO_VERB.as_bytes()].map(|it| lab.ask([0; 32], it));
        let callers = Callers::new(catalog.as_ref(), &subject.sources);
        let verbs = Verbs::new(catalog, &help?, unknown?, &subject.sources.words);
        let mut generator = Generator::new(seed, verbs, callers, subject);
        lab.invariants.iter().for_each(|verb| generator.avoid(verb));
        Ok(Campaign {
            report: Report { seed, invariants: lab.invariants.clone(), ..Report::default() },
            lab,
            generator,
            warnings: Warnings::default(),
            commands_max: budget.commands,
            end: Instant::now() + budget.time,
            before_restart: Vec::new(),
        })
    }

    /// Runs the `examples`, and then generated histories.
    ///
    /// # Errors
    /// A further process of the program does not start.
    pub fn run(&mut self, examples: &[History], on_news: &mut dyn FnMut(News)) -> Result<Report, TrialError> {
        examples.iter().for_each(|example| self.generator.study(example));
        let mut examples = examples.iter();
        while self.has_budget() {
            let result = match self.run_history(examples.next()) {
                Ok(()) => Ok(()),
                Err(Stop::Trial(error)) => Err(error),
                Err(Stop::Symptom(symptom)) => {
                    on_news(News::Shrinking);
                    self.investigate(symptom)
                }
            };
            on_news(News::Commands(self.report.commands));
            match result {
                Ok(()) => {}
                Err(_) if !self.report.findings.is_empty() => break,
                Err(TrialError::Deadline) => return Ok(self.cut_short()),
                Err(error) => return Err(error),
            }
        }
        Ok(self.finish())
    }

    /// Measures the verbs that have succeeded in the run, for about `time` and at most until `deadline`.
    #[must_use]
    pub fn measure(mut self, time: Duration, deadline: Instant) -> Option<ProgramCost> {
        let meter = CostMeter::in_lab(&mut self.lab, self.generator.callers.clone(), deadline).ok()?;
        meter.generated(&mut self.generator, time)
    }

    fn has_budget(&self) -> bool {
        !self.report.is_cut_short
            && self.report.commands < self.commands_max
            && self.report.findings.len() < FINDINGS_MAX
            && Instant::now() < self.end
    }

    fn run_history(&mut self, example: Option<&History>) -> Result<(), Stop> {
        let number = self.report.histories;
        self.report.histories += 1;
        let restarts = has_restart(number, self.lab.starts_slowly);
        // Only a history that begins in new processes shows all that they have in their memory.
        if restarts && number > 0 {
            self.discard_processes();
        }
        self.lab.begin().map_err(Stop::Trial)?;
        self.warnings.note_memory(self.lab.trial().application_bytes());
        self.generator.begin();
        example.into_iter().flatten().try_for_each(|step| self.step(step.clone()))?;
        for _ in 0..if restarts { 2 } else { 1 } {
            let mut renamed = Renamed::default();
            for step in self.generator.kept_history() {
                self.step(renamed.apply(&step))?;
                renamed.note(&step, self.lab.last());
            }
        }
        self.generate()?;
        if restarts {
            self.generator.encores().into_iter().try_for_each(|step| self.step(step))?;
            self.generate()?;
            self.before_restart.clone_from(&self.lab.history);
            let restart = self.generator.restart(number);
            self.step(restart)?;
            self.generator.encores().into_iter().try_for_each(|step| self.step(step))?;
            self.generate()?;
        }
        self.step(Step::Reload)
    }

    fn generate(&mut self) -> Result<(), Stop> {
        for _ in 0..STEPS {
            if self.has_budget() {
                let step = self.generator.next_step();
                self.step(step)?;
            }
        }
        Ok(())
    }

    fn step(&mut self, step: Step) -> Result<(), Stop> {
        self.report.commands += step.calls().len() as u64;
        let tried = self.lab.step(step)?;
        self.warnings.observe(self.lab.last(), &tried);
        self.generator.observe(self.lab.last(), &tried);
        Ok(())
    }

    fn investigate(&mut self, symptom: Symptom) -> Result<(), TrialError> {
        let message = format!("this did not happen again in new processes: {}", symptom.message);
        let verb = calls(&symptom.history).next_back().map(Call::verb).unwrap_or_default();
        match self.lab.investigate(symptom, &self.before_restart)? {
            Verdict::Coincidence => {}
            Verdict::PossibleClock(text) => self.warnings.add(WarningKind::Calendar, &verb, &text),
            Verdict::Unrepeated => self.warnings.add(WarningKind::Unrepeated, "", &message),
            Verdict::Found(finding, verbs) => {
                verbs.iter().for_each(|verb| self.generator.avoid(verb));
                let is_known = self.report.findings.iter().any(|known| known.verb == finding.verb);
                let further = if is_known { 0 } else { COMMANDS_AFTER_A_FINDING };
                self.commands_max = self.commands_max.min(self.report.commands + further);
                self.report.findings.extend((!is_known).then_some(finding));
            }
        }
        if self.lab.check_deadline().is_err() {
            self.report.is_cut_short = true;
            let message = format!(
                "the time was up while a history of {} was repeated or shrunk",
                shown(verb.as_bytes())
            );
            self.warnings.add(WarningKind::Incomplete, "", &message);
        }
        self.discard_processes();
        Ok(())
    }

    fn discard_processes(&mut self) {
        self.lab.discard_processes();
        self.warnings.end_process();
    }

    fn cut_short(&mut self) -> Report {
        let waited_s = self.lab.step_began.elapsed().as_secs();
        if let Some(call) =
            self.lab.history.last().and_then(|step| step.calls().last()).filter(|_| waited_s > 0)
        {
            let message = format!("{} had run for {waited_s} s when the time was up", shown(&call.command));
            self.warnings.add(WarningKind::Incomplete, &call.verb(), &message);
        }
        Report { is_cut_short: true, ..self.finish() }
    }

    fn finish(&mut self) -> Report {
        let (verbs, never_succeeded) = self.generator.tallies();
        let mut warnings = std::mem::take(&mut self.warnings).into_list();
        let equal = Condition::ALL.into_iter().filter(|condition| !self.lab.varied.contains(condition));
        let mut gaps: Vec<String> =
            equal.map(|it| format!("the two processes could not differ in {}", it.name())).collect();
        if self.report.findings.is_empty() && verbs.values().all(|tally| tally.succeeded == 0) {
            gaps.push(
                "no verb succeeded, so the run shows little; declare the commands, or give examples".into(),
            );
        }
        warnings.extend(gaps.into_iter().map(|message| Warning {
            kind: WarningKind::Incomplete,
            verb: String::new(),
            message,
        }));
        Report { warnings, verbs, never_succeeded, ..self.report.clone() }
    }
}

/// Restarts take time, and hide memory that grows, so they become rarer. No clock decides, so a seed repeats.
fn has_restart(history: u64, starts_slowly: bool) -> bool {
    match starts_slowly {
        true => history.is_multiple_of(64) || (history >= 4 && history.is_power_of_two()),
        false => history % 256 < 64 && history.is_multiple_of(4),
    }
}
