//! The application as the host of Rust applications sees it. Each command is a task that takes turns with
//! its run in the process.

use std::panic::resume_unwind;
use std::sync::Arc;

use smr_app::state::State;
use smr_app::{Application, Context, RestoreError};
use smr_proto::v1::memory::Outcome;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{Nothing, Start, from_host};

use crate::broken::Broken;
use crate::commands::Call;
use crate::declaration::{Declared, Keeper};
use crate::link::{Link, Progress};
use crate::preview::Previewed;
use crate::run::{Container, Run};

/// Learns why a command has failed.
pub(crate) type Failed = Box<dyn Fn(String) + Send + Sync>;

pub(crate) struct Relay {
    declared: Arc<Declared>,
    state: State,
    containers: Vec<Container>,
    link: Arc<Link>,
    failed: Failed,
}

impl Relay {
    pub(crate) fn new(declared: Arc<Declared>, link: Arc<Link>, failed: Failed) -> Relay {
        let mut state = State::new();
        let containers = declared.containers.iter().map(|one| Container::new(one, &mut state)).collect();
        Relay { declared, state, containers, link, failed }
    }

    async fn run(&self, ctx: &Context, call: Call) -> Result<Vec<u8>, Broken> {
        let mut run = Run::new(&self.containers, &self.declared, ctx, &call);
        let mut remote = self.link.open(ctx.place().clone());
        let mut turn = Turn::Start(start(ctx, call));
        loop {
            let (mut answer, mut previewed) = (remote.send(turn), Previewed::default());
            let mut step = loop {
                match smr_uds::compute_elsewhere(remote.progress(answer)).await {
                    Progress::Step(step) => break step,
                    Progress::Preview(operations, rest) => {
                        // Boxed, so that each task does not carry the future of an operation twice.
                        Box::pin(previewed.perform(&mut run, &operations)).await;
                        answer = rest;
                    }
                }
            };
            let mut result = previewed.deduct(&mut step)?;
            for operation in step.operations {
                result = Some(run.perform(operation).await?);
            }
            turn = match step.end {
                None => Turn::Result(result.ok_or(Broken::Unknown)?),
                Some(End::Reply(reply)) => return Ok(reply),
                Some(End::Failure(why)) => return Err(Broken::Failed(why)),
                Some(End::Result(_) | End::Converted(_)) => return Err(Broken::Unknown),
            };
        }
    }

    /// Ends the command or snapshot as a panic does, but without the message and backtrace of this program.
    fn fail(&self, why: String) -> ! {
        (self.failed)(why);
        resume_unwind(Box::new(()))
    }
}

impl Application for Relay {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        match self.declared.commands.call(command) {
            Ok(call) => self.run(ctx, call).await.unwrap_or_else(|broken| self.fail(broken.to_string())),
            Err(why) => format!("error: {why}").into_bytes(),
        }
    }

    fn atomic(&self) -> bool {
        self.declared.is_atomic
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        self.declared.commands.call(command).ok().is_none_or(|call| call.reads_only)
    }

    fn frees_space(&self, command: &[u8]) -> bool {
        self.declared.commands.call(command).is_ok_and(|call| call.frees_space)
    }

    fn state(&self) -> Option<&State> {
        (self.declared.keeper == Keeper::Host).then_some(&self.state)
    }

    fn snapshot(&self) -> Vec<u8> {
        match self.link.ask(from_host::Memory::Snapshot(Nothing {})) {
            Outcome::Snapshot(bytes) => bytes,
            other => self.fail(format!("`snapshot` failed: {}", reason(other))),
        }
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        match self.link.ask(from_host::Memory::Restore(snapshot.to_vec())) {
            Outcome::Restored(_) => Ok(()),
            other => Err(RestoreError::new(reason(other))),
        }
    }
}

fn reason(outcome: Outcome) -> String {
    if let Outcome::Failure(why) = outcome { why } else { "the process answered another question".to_owned() }
}

fn start(ctx: &Context, Call { handler, arguments, .. }: Call) -> Start {
    let mut seed = vec![0; 32];
    ctx.rng().fill(&mut seed);
    let (caller, now_ms, decided_ms) = (ctx.caller().0.0.to_vec(), ctx.now().0, ctx.decided().0);
    Start {
        handler: Some(handler),
        arguments,
        caller,
        now_ms,
        decided_ms,
        seed,
        typed_arguments: String::new(),
    }
}
