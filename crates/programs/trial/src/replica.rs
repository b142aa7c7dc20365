//! A replica as its trial sees it: a process that answers requests.

use std::io::{self, BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use borsh::BorshDeserialize;
use smr_exec::SlotWork;
use smr_state::Chunk;
use smr_wire::{Slot, Timestamp};

use crate::error::{NotStarted, TrialError};
use crate::interleavings::Schedule;
use crate::messages::{Endless, Executed, Hello, KnownChunks, Request, SEQUENTIAL, VARIABLE, VERSION};
use crate::processes;
use crate::program::{Limits, Machine, Printed, Program};

/// Pause between two looks at the limits, while a process owes an answer.
const LOOK: Duration = Duration::from_millis(100);

/// The job of a replica in its trial.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    First,
    Second,
    Spare(Schedule),
}

/// Dropping it ends its process.
pub(crate) struct Replica {
    pub(crate) hello: Hello,
    /// The time of the earliest delayed command or end of a wait.
    pub(crate) due: Option<Timestamp>,
    process: Child,
    socket: BufReader<UnixStream>,
    printed: Printed,
    pub(crate) limits: Option<Limits>,
    known: KnownChunks,
    /// Whether the process owes an answer.
    is_busy: bool,
}

impl Replica {
    /// Starts the first and the second replica at once.
    pub(crate) fn pair(program: &Program) -> Result<[Replica; 2], TrialError> {
        let [first, second] = [Role::First, Role::Second].map(|role| Replica::spawn(program, role));
        Ok([first?.greeted()?, second?.greeted()?])
    }

    pub(crate) fn start(program: &Program, role: Role) -> Result<Replica, TrialError> {
        Replica::spawn(program, role)?.greeted()
    }

    fn spawn(program: &Program, role: Role) -> Result<Replica, NotStarted> {
        let machine =
            program.fuzzing.as_ref().map(|it| it.machines[usize::from(role == Role::Second)].clone());
        let Machine { wrapper, variables, dir } = machine.unwrap_or_default();
        let mut arguments = wrapper.iter().chain(&program.command);
        let name = arguments.next().ok_or(NotStarted::new("its command is empty"))?;
        let cannot_run = |error| NotStarted::new(format!("cannot run `{}`: {error}", name.display()));
        let (socket, other_end) = UnixStream::pair().map_err(cannot_run)?;
        let printed = if role == Role::First { program.printed } else { Printed::Hidden };
        let output = || if printed == Printed::Shown { io::stderr().into() } else { Stdio::null() };
        let mut command = Command::new(name);
        smr_os::credentials::withhold(&mut command);
        command.args(arguments).stdin(OwnedFd::from(other_end)).stdout(output()).stderr(output());
        command.envs(variables).current_dir(dir.unwrap_or(".".into()));
        let schedule = if let Role::Spare(schedule) = role { schedule } else { program.schedule() };
        command.env(VARIABLE, if schedule == Schedule::Sequential { SEQUENTIAL } else { "auto" });
        Ok(Replica {
            hello: Hello::default(),
            due: None,
            process: command.env_remove("SMRCLOUD_TOKEN").spawn().map_err(cannot_run)?,
            socket: BufReader::new(socket),
            printed,
            limits: program.fuzzing.as_ref().map(|fuzzing| fuzzing.limits),
            known: KnownChunks::default(),
            is_busy: true,
        })
    }

    fn greeted(mut self) -> Result<Replica, TrialError> {
        self.wait(Duration::MAX)?;
        let exited = |error| NotStarted::new(format!("{error}. A Rust program must call `smr::main`"));
        let version: u32 = self.read().map_err(exited)?;
        if version != VERSION {
            return Err(NotStarted::new(if version < VERSION {
                "it is built with an earlier version of the crate `smr`; build it with that of this smrcloud"
            } else {
                "it is built with a later version of the crate `smr`; upgrade smrcloud"
            })
            .into());
        }
        self.hello = match self.read::<Result<Hello, NotStarted>>()? {
            Err(error) if self.printed == Printed::Shown => Err(NotStarted::new(error.why)),
            hello => hello,
        }?;
        self.is_busy = false;
        Ok(self)
    }

    /// Starts a slot. [`Replica::executed`] waits for it.
    pub(crate) fn give(&mut self, work: &SlotWork) -> Result<(), TrialError> {
        self.send(&Request::Execute(Box::new(work.clone())))
    }

    pub(crate) fn executed(&mut self) -> Result<Result<Executed, Endless>, TrialError> {
        let executed: Result<Executed, Endless> = self.answer()?;
        Ok(executed.inspect(|executed| self.due = executed.due))
    }

    pub(crate) fn checkpoint(&mut self, slot: Slot) -> Result<Vec<Chunk>, TrialError> {
        let sent = self.ask(&Request::Checkpoint(slot))?;
        self.known.receive(sent).map_err(TrialError::Failed)
    }

    pub(crate) fn restore(&mut self, slot: Slot, chunks: &[Chunk]) -> Result<(), TrialError> {
        let request = Request::Restore(slot, self.known.send(chunks));
        self.due = self.ask(&request)?;
        Ok(())
    }

    /// Leaves the applications without their hosts. Returns whether all exit by themselves in this time.
    pub(crate) fn close(replicas: &mut [Replica], time_limit: Duration) -> bool {
        let request = Request::Close { time_limit_ms: time_limit.as_secs() * 1000 };
        let idle = replicas.iter_mut().filter(|replica| !replica.is_busy);
        let asked: Vec<_> =
            idle.filter_map(|replica| replica.send(&request).ok().map(|()| replica)).collect();
        !asked.into_iter().map(Replica::answer).collect::<Vec<_>>().contains(&Ok(false))
    }

    /// `T` must be the answer that [`Request`] names.
    pub(crate) fn ask<T: BorshDeserialize>(&mut self, request: &Request) -> Result<T, TrialError> {
        self.send(request)?;
        self.answer()
    }

    fn send(&mut self, request: &Request) -> Result<(), TrialError> {
        assert!(!std::mem::replace(&mut self.is_busy, true), "the last request has no answer yet");
        let sent = borsh::to_vec(request).and_then(|bytes| self.socket.get_mut().write_all(&bytes));
        sent.map_err(|_| self.kill())
    }

    fn answer<T: BorshDeserialize>(&mut self) -> Result<T, TrialError> {
        self.wait(self.limits.map_or(Duration::MAX, |limits| limits.answer_timeout))?;
        let answer: Result<T, String> = self.read()?;
        self.is_busy = false;
        answer.map_err(TrialError::Failed)
    }

    pub(crate) fn process_ids(&self) -> Vec<u32> {
        smr_os::process::family(self.process.id())
    }

    pub(crate) fn application_bytes(&self) -> u64 {
        match self.hello.has_process {
            true => processes::resident_bytes_below(self.process.id()),
            false => processes::resident_bytes(self.process.id()),
        }
    }

    /// Waits until the process begins to answer or exits, unless it exceeds a limit first.
    fn wait(&mut self, timeout: Duration) -> Result<(), TrialError> {
        let Some(Limits { deadline, memory_bytes_max, .. }) = self.limits else { return Ok(()) };
        let failed = |error: io::Error| TrialError::Failed(error.to_string());
        self.socket.get_ref().set_read_timeout(Some(LOOK)).map_err(failed)?;
        // Time counts in looks, so a machine that slept takes no process for silent.
        let mut waited = Duration::ZERO;
        let is_quiet =
            |error: io::Error| matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted);
        while self.socket.fill_buf().is_err_and(is_quiet) {
            waited += LOOK;
            if processes::resident_bytes(self.process.id()) > memory_bytes_max {
                return Err(TrialError::Memory(memory_bytes_max));
            } else if waited >= timeout {
                return Err(TrialError::Silent(timeout));
            } else if Instant::now() >= deadline {
                return Err(TrialError::Deadline);
            }
        }
        self.socket.get_ref().set_read_timeout(None).map_err(failed)
    }

    fn read<T: BorshDeserialize>(&mut self) -> Result<T, TrialError> {
        T::deserialize_reader(&mut self.socket).map_err(|_| self.kill())
    }

    /// Returns how the process exited. One that has closed its socket keeps its own status.
    fn kill(&mut self) -> TrialError {
        if self.is_busy && matches!(self.process.try_wait(), Ok(None)) {
            processes::kill_groups_of(self.process.id());
        }
        let _ = self.process.kill();
        self.process.wait().map_or_else(|error| TrialError::Failed(error.to_string()), TrialError::Exited)
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        Replica::close(std::slice::from_mut(self), Duration::ZERO);
        // An idle process removes its files, and exits within a second.
        if !self.is_busy && self.socket.get_ref().shutdown(Shutdown::Write).is_ok() {
            let _ = self.process.wait();
        }
        self.kill();
    }
}
