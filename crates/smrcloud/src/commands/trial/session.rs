//! Carries out the actions of `smrcloud try`, and words their results.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Serialize;
use smr_exec::declared::decode;
use smr_exec::{CommandFault, CommandOutcome, HostCommand};
use smr_recovery::timers::ListedTimer;
use smr_trial::interleavings::{Anomaly, Findings};
use smr_trial::{Caller, Event, Program, Trial, TrialError, Tried};
use smr_wire::ClientId;
use smr_wire::answer::{self, Decoded};
use smr_wire::client::{Refusal, STATE_FULL, is_error};

use super::script::Action;

/// Most commands in one slot.
const BESIDE_MAX: usize = 4096;

pub(super) struct Session {
    trial: Trial,
    /// The first version, if further arguments reach it.
    program: Option<Program>,
    command_bytes_max: usize,
    caller: Caller,
    interleaves: bool,
    beside: Vec<HostCommand>,
}

/// The result of an action.
#[derive(Serialize, Default)]
pub(super) struct Report {
    /// The replies of the other commands that ran in the same slot.
    beside: Vec<Reply>,
    #[serde(flatten)]
    reply: Reply,
    /// The id of the caller that the action has selected.
    #[serde(skip_serializing_if = "Option::is_none")]
    caller: Option<ClientId>,
    /// The replies of waiting commands that have ended.
    woken: Vec<Reply>,
    /// The events that were appended to streams.
    events: Vec<Event>,
    /// The timers that were parked.
    pub(super) parked: Vec<ListedTimer>,
    /// What differs between the two processes.
    pub(super) differences: Vec<String>,
    /// Lost updates and deadlocks.
    pub(super) anomalies: Vec<Anomaly>,
    /// The checks for those that had no result.
    pub(super) undecided: Vec<String>,
}

#[derive(Serialize, Default)]
struct Reply {
    /// The answer of the command.
    reply: Option<String>,
    /// Its exact bytes, in Base64.
    reply_base64: Option<String>,
    /// Whether it is a refusal. A result may begin with `error: ` too.
    refused: bool,
    /// The program's own code of that refusal.
    refusal_code: Option<String>,
    /// The fault with which it ended instead.
    fault: Option<String>,
    /// Whether it still waits.
    waits: bool,
}

impl Session {
    pub(super) fn new(trial: Trial, program: Option<Program>, command_bytes_max: usize) -> Session {
        Session {
            trial,
            program,
            command_bytes_max,
            caller: Caller::Client(0),
            interleaves: false,
            beside: Vec::new(),
        }
    }

    pub(super) fn act(&mut self, action: Action) -> Result<Report, TrialError> {
        let mut tried = Tried::default();
        match action {
            Action::Command(command) => {
                self.add(&command, 1)?;
                return self.execute();
            }
            Action::Together(commands) => {
                commands.into_iter().try_for_each(|command| self.add(&command, 1))?;
                return self.act(Action::Flush);
            }
            Action::Interleave => self.interleave(),
            Action::Flush if self.beside.is_empty() => {}
            Action::Flush => return self.execute(),
            Action::Full(command) => {
                self.trial.exceed_limit();
                return self.act(Action::Command(command));
            }
            Action::Beside { command, times } => self.add(&command, times.into())?,
            Action::PassMs(time_ms) => tried = self.trial.pass(time_ms)?,
            Action::As(caller) => {
                self.caller = caller;
                return Ok(Report { caller: Some(self.caller.id()), ..Report::default() });
            }
            Action::KillAfter(steps) => self.trial.kill_after(steps)?,
            Action::Restore => tried = self.trial.restore()?,
            Action::Restart => tried = self.trial.restart()?,
            Action::Reload => tried = self.trial.reload()?,
            Action::Fuzz => {
                return Err(TrialError::Failed("`!fuzz` must be the first line of a --script".into()));
            }
            Action::Release(further) => {
                let no_command =
                    || TrialError::Failed("`!release` needs a command, not a description".into());
                let mut program = self.program.clone().ok_or_else(no_command)?;
                program.command.extend(further.into_iter().map(Into::into));
                let released = self.trial.release(program)?;
                let reply = released.as_ref().map_or_else(|why| format!("error: {why}"), |_| "ok".to_owned());
                tried = released.unwrap_or_default();
                tried.outcomes.push(Some(CommandOutcome::Answer(reply.into())));
            }
            Action::Digest => {
                tried.outcomes.push(Some(CommandOutcome::Answer(self.trial.digest().to_string().into())));
            }
        }
        Ok(Report::new(tried, &[]))
    }

    pub(super) fn interleave(&mut self) {
        self.interleaves = true;
        self.trial.interleave();
    }

    pub(super) fn interleaves(&self) -> bool {
        self.interleaves
    }

    /// Whether commands wait for [`Action::Flush`] or a further command.
    pub(super) fn has_pending(&self) -> bool {
        !self.beside.is_empty()
    }

    /// Executes the added commands in one slot. As in a service, the host never gets one that is too large.
    fn execute(&mut self) -> Result<Report, TrialError> {
        let mut commands = std::mem::take(&mut self.beside);
        let fits = |command: &HostCommand| command.split().1.len() <= self.command_bytes_max;
        let too_large: Vec<usize> = (0..commands.len()).filter(|index| !fits(&commands[*index])).collect();
        commands.retain(fits);
        Ok(Report::new(self.trial.execute(commands)?, &too_large))
    }

    fn add(&mut self, command: &[u8], times: usize) -> Result<(), TrialError> {
        if self.beside.len() + times > BESIDE_MAX {
            return Err(TrialError::Failed(format!("at most {BESIDE_MAX} commands can run side by side")));
        }
        self.beside.extend(std::iter::repeat_n(self.caller.command(command), times));
        Ok(())
    }
}

impl Report {
    /// `too_large` has the ascending positions of the commands that were not executed.
    fn new(tried: Tried, too_large: &[usize]) -> Report {
        let mut beside: Vec<Reply> = tried.outcomes.into_iter().map(Reply::of).collect();
        for position in too_large {
            beside
                .insert(*position, Reply { fault: Some(Refusal::TooLarge.to_string()), ..Reply::default() });
        }
        let woken = tried.woken.into_iter().map(Some).map(Reply::of).collect();
        let (reply, Findings { anomalies, undecided }) = (beside.pop().unwrap_or_default(), tried.findings);
        let parked = tried.parked.into_iter().map(ListedTimer::from).collect();
        Report {
            reply,
            beside,
            caller: None,
            woken,
            events: tried.events,
            parked,
            differences: tried.differences,
            anomalies,
            undecided,
        }
    }

    /// What people read, and what scripts expect.
    pub(super) fn lines(&self) -> Vec<String> {
        let replies = self.beside.iter().chain([&self.reply]).filter_map(Reply::text);
        let woken = self.woken.iter().filter_map(Reply::text).map(|text| format!("woken: {text}"));
        let differences = self.differences.iter().map(|text| format!("differs: {text}"));
        let split =
            |text: String| text.trim_end_matches('\n').split('\n').map(str::to_owned).collect::<Vec<_>>();
        replies.chain(woken).chain(differences).flat_map(split).collect()
    }
}

impl Reply {
    fn of(outcome: Option<CommandOutcome>) -> Reply {
        let none = Reply::default();
        match outcome {
            Some(CommandOutcome::Answer(bytes)) => match decode(bytes) {
                Ok(bytes) => {
                    let Decoded { bytes, is_refusal: refused, code: refusal_code, .. } =
                        answer::decode(bytes);
                    let reply = Some(String::from_utf8_lossy(&bytes).into_owned());
                    Reply {
                        reply,
                        reply_base64: Some(BASE64_STANDARD.encode(bytes)),
                        refused,
                        refusal_code,
                        ..none
                    }
                }
                Err(fault) => Reply { fault: Some(fault), ..none },
            },
            // All clients of a trial may write.
            Some(CommandOutcome::Fault(CommandFault::ReadsOnly)) => {
                Reply { fault: Some(STATE_FULL.into()), ..none }
            }
            Some(CommandOutcome::Fault(fault)) => Reply { fault: Some(fault.to_string()), ..none },
            None => Reply { waits: true, ..none },
        }
    }

    fn text(&self) -> Option<String> {
        let fault = self.fault.as_ref().map(|fault| format!("fault: {fault}"));
        let reply = self.reply.as_ref().map(|reply| match &self.refusal_code {
            Some(code) => format!("{reply}\ncode: {code}"),
            None if !self.refused && is_error(reply.as_bytes()) => format!("result: {reply}"),
            None => reply.clone(),
        });
        reply.or(fault).or_else(|| self.waits.then(|| "(waits)".to_owned()))
    }
}
