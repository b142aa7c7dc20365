//! Lets the programs of an archive execute its log; see [`smr_node::replay::conversation`].
//!
//! A process stops at the end of a configuration, and where a replica of the service was restarted with
//! another program. The next process begins with its last checkpoint.

use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread;

use smr_archive::{Archive, Point, Route};
use smr_crypto::Digest;
use smr_machines::spawn;
use smr_node::replay::conversation::{Call, Conversation, Mandate, STREAM, Task};
use smr_node::replay::{DIFFERS, VERB};
use smr_orchestrator::salvage::execution::exit_reason;
use smr_os::files::FileError;
use smr_records::refusal::CAUSE;
use smr_replica::Snapshot;

use super::copies::Copies;
use super::log::{Chain, Log};
use super::{Step, Unrecovered, builds_of, unusable};
use crate::archiver::stored::Header;

/// The end of a program's standard error that is kept. It may print for each command of the log.
const TAIL_BYTES: usize = 16 << 10;

pub(super) struct Replay<'a> {
    pub(super) archive: &'a Archive,
    pub(super) route: &'a Route,
    pub(super) header: &'a Header,
    pub(super) copies: &'a Copies<'a>,
    /// The program that stands for all of the log, if the application is built-in.
    pub(super) builtin: Option<&'a Path>,
}

/// The state at which a process has stopped, and the program that it asks for.
type Stopped = (Snapshot, Option<Vec<Digest>>);

/// Why a conversation has ended early.
#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error(transparent)]
    Process(#[from] io::Error),
    #[error(transparent)]
    Archive(#[from] Unrecovered),
}

impl Replay<'_> {
    /// The state after `target`, given that of the base.
    pub(super) fn run(
        &self,
        mut state: Snapshot,
        target: Point,
        on_step: &mut dyn FnMut(Step),
    ) -> Result<Snapshot, Unrecovered> {
        let (base, mut asked, mut attempts) = (self.route.base.point, None, Attempts::default());
        loop {
            let system = smr_migrate::state(&state, &self.header.genesis).map_err(unusable)?.0;
            let chain =
                Chain { end: Point { slot: system.slot, time: system.time }, history: system.history };
            if system.slot == target.slot {
                return Ok(state);
            }
            let builds = asked.take().unwrap_or_else(|| builds_of(&system, self.header));
            let mut passed = chain.end;
            let mut pass = |point: Point| {
                passed = point;
                on_step(Step::Replaying {
                    done: point.slot.since(base.slot),
                    of: target.slot.since(base.slot),
                });
            };
            pass(chain.end);
            let stopped = attempts.next(chain.end, first(&builds)).and_then(|(build, mandate)| {
                let (program, mandate) = match self.builtin {
                    Some(program) => (program.to_owned(), Mandate::Builtin),
                    None => (self.copies.file(build)?, mandate),
                };
                let task = Task { genesis: self.header.genesis.bytes().to_vec(), last: target.slot, mandate };
                let log = Log::after(chain, self.archive, self.route, target.slot);
                self.in_process(&program, |program| self.converse(program, (&task, state), log, &mut pass))
            });
            (state, asked) = stopped.map_err(|why| why.between(self.archive, passed, target.slot.next()))?;
        }
    }

    fn in_process(
        &self,
        program: &Path,
        converse: impl FnOnce(Conversation) -> Result<Stopped, Broken>,
    ) -> Result<Stopped, Unrecovered> {
        let failed = |error| FileError::io(program, error);
        let (mut child, socket) = start(program, &self.copies.workplace()?).map_err(failed)?;
        let errors = child.stderr.take().expect("it is piped");
        let errors = thread::spawn(|| tail(errors));
        // The process exits when its socket closes.
        let stopped = converse(Conversation::new(socket));
        let status = child.wait().map_err(failed)?;
        stopped.map_err(|broken| match broken {
            Broken::Archive(error) => error,
            Broken::Process(_) => {
                let why = exit_reason(&errors.join().unwrap_or_default(), status);
                let differs = status.code() == Some(DIFFERS.into());
                Unrecovered::Replay(if differs {
                    format!("{why}. {}", CAUSE.trim_end_matches('.'))
                } else {
                    why
                })
            }
        })
    }

    fn converse(
        &self,
        mut program: Conversation,
        (task, state): (&Task, Snapshot),
        mut log: Log<'_>,
        pass: &mut dyn FnMut(Point),
    ) -> Result<Stopped, Broken> {
        program.send(task)?;
        program.send_state(&state)?;
        drop(state);
        loop {
            match program.receive()? {
                Call::Slots => program.send(&log.read()?)?,
                Call::Passed(slot, time) => pass(Point { slot, time }),
                Call::Program(builds) => {
                    self.copies.file(first(&builds))?;
                    program.send(&first(&builds))?;
                }
                Call::Stopped(next) => return Ok((program.receive_state()?, next)),
            }
        }
    }
}

/// The programs that have begun with one checkpoint.
#[derive(Default)]
struct Attempts(Vec<(Point, Digest, Mandate)>);

impl Attempts {
    /// The program that continues from `start`, if the log asks for `build`. Two programs ask for each other
    /// if the second one took over without a checkpoint, by `--replace-program`.
    fn next(&mut self, start: Point, build: Digest) -> Result<(Digest, Mandate), Unrecovered> {
        self.0.retain(|(earlier, ..)| *earlier == start);
        let (build, mandate) = match self.0.last().filter(|_| self.0.iter().any(|tried| tried.1 == build)) {
            None => (build, Mandate::Named),
            Some(&(_, second, Mandate::Named)) => (second, Mandate::Replacement),
            Some(_) => return Err(Unrecovered::Replay("no release executes the next slot".to_owned())),
        };
        self.0.push((start, build, mandate));
        Ok((build, mandate))
    }
}

/// All builds of a release give equal answers.
fn first(builds: &[Digest]) -> Digest {
    builds.first().copied().unwrap_or_default()
}

fn start(program: &Path, dir: &Path) -> io::Result<(Child, UnixStream)> {
    let (own, other) = UnixStream::pair()?;
    let mut command = smr_os::engine::command(program);
    command.arg(VERB).arg(dir).arg(STREAM);
    command.stdin(OwnedFd::from(other)).stdout(Stdio::null()).stderr(Stdio::piped());
    smr_os::credentials::withhold(&mut command);
    Ok((spawn::once_closed(|| command.spawn())?, own))
}

fn tail(mut output: impl Read) -> Vec<u8> {
    let mut tail = Vec::new();
    while let Ok(1..) = output.by_ref().take(TAIL_BYTES as u64).read_to_end(&mut tail) {
        tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
    }
    tail
}

#[cfg(test)]
mod tests {
    use smr_wire::{Slot, Timestamp};

    use super::*;

    #[test]
    fn programs_that_ask_for_each_other_do_not_alternate_for_ever() {
        let mut attempts = Attempts::default();
        let chosen = [(8, 1), (8, 2), (8, 1), (8, 1), (9, 1)].map(|(slot, build)| {
            let next = attempts.next(Point { slot: Slot(slot), time: Timestamp(0) }, Digest([build; 32]));
            next.ok().map(|(build, mandate)| (build.0[0], mandate))
        });
        let named = |build| Some((build, Mandate::Named));
        assert_eq!(chosen, [named(1), named(2), Some((2, Mandate::Replacement)), None, named(1)]);
    }
}
