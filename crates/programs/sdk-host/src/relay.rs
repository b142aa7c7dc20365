//! The application as the host of Rust applications sees it. Each command is a task that takes turns with
//! its run in the process.

use std::ops::ControlFlow::{self, Break, Continue};
use std::panic::resume_unwind;
use std::sync::Arc;

use smr_exec::declared::{self, Decoding, Executing};
use smr_exec::host::snapshot_reads::Abandoned;
use smr_exec::{Application, Context, Origin};
use smr_proto::v1::memory::Outcome;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{self, Nothing, Start, Step, from_host, start};
use smr_schema::form::Form;
use smr_schema::{Arguments, Builds, Call, Handler, json};
use smr_state::hosting::Transaction;
use smr_state::{Place, RestoreError, State, import};
use smr_wire::answer;
use smr_wire::client::{ERROR_PREFIX, is_error};
use tokio::time::Instant;

use crate::broken::Broken;
use crate::declaration::{Declared, Keeper};
use crate::dispatcher::NO_SLOT;
use crate::import::{Decoder, shape};
use crate::link::Progress;
use crate::migration;
use crate::pool::Pool;
use crate::preview::Previewed;
use crate::run::{Container, Run};

/// All turns of a read may take this many times the limit of one. It may wait twice for a read that hangs.
const READ_LIMITS_MAX: u32 = 3;

/// Learns why a command has failed.
pub(crate) type Failed = Box<dyn Fn(String) + Send + Sync>;

pub(crate) struct Relay {
    declared: Arc<Declared>,
    state: State,
    containers: Arc<[Container]>,
    pool: Arc<Pool>,
    failed: Failed,
}

impl Relay {
    pub(crate) fn new(declared: Arc<Declared>, pool: Arc<Pool>, failed: Failed) -> Relay {
        let mut state = State::new();
        let containers = declared
            .containers
            .iter()
            .map(|one| Container::new(one, &declared.exposed, &mut state))
            .collect();
        migration::declare(&mut state, &declared, &containers, &pool.first);
        Relay { declared, state, containers, pool, failed }
    }

    async fn run(&self, ctx: &Context, call: Call) -> Result<Vec<u8>, Broken> {
        let mut run = Run::new(&self.containers, &self.declared, ctx, &call);
        let link = self.pool.for_command();
        let mut remote = link.open(ctx.place().clone());
        let form = call.form;
        let mut turn = Turn::Start(start(ctx, call));
        loop {
            let (mut answer, mut previewed) = (remote.send(turn), Previewed::default());
            let mut step = loop {
                match smr_scheduler::compute_elsewhere(remote.progress(answer)).await {
                    Progress::Step(step) => break step,
                    Progress::Preview(operations, rest) => {
                        // Boxed, so that each task does not carry the future of an operation twice.
                        Box::pin(previewed.perform(&mut run, &operations)).await;
                        answer = rest;
                    }
                }
            };
            let result = previewed.deduct(&mut step)?;
            match take_step(&mut run, step, result, form).await? {
                Continue(next) => turn = next,
                Break(reply) => return Ok(reply),
            }
        }
    }

    /// As [`Relay::run`], on a snapshot.
    async fn read(&self, ctx: &Context, call: Call) -> Result<Result<Vec<u8>, Broken>, Abandoned> {
        let mut run = Run::new(&self.containers, &self.declared, ctx, &call);
        let link = self.pool.for_read()?;
        let mut remote = link.open(Place { slot: NO_SLOT, ..ctx.place().clone() });
        let (form, mut ends) = (call.form, None);
        let mut turn = Turn::Start(start(ctx, call));
        loop {
            match take_step(&mut run, remote.step(turn).await?, None, form).await {
                Ok(Continue(next)) => turn = next,
                Ok(Break(reply)) => return Ok(Ok(reply)),
                Err(broken) => return Ok(Err(broken)),
            }
            let now = Instant::now() - run.waited() - smr_state::cache::excused();
            if now > *ends.get_or_insert_with(|| now + READ_LIMITS_MAX * self.pool.read_limit()) {
                return Err(Abandoned::Lingers);
            }
        }
    }

    /// A process refuses arguments that it cannot decode just as a handler refuses. Only the first parks a
    /// timer, so the process decodes them once more.
    async fn check_arguments(&self, ctx: &Context, command: &[u8]) {
        if self.declared.reads_samples
            && let Ok(call @ Call { arguments: Arguments::Typed(_), .. }) =
                self.declared.commands.call(ctx, command)
        {
            let mut remote = self.pool.first.open(ctx.place().clone());
            let answer = remote.send(Turn::Start(Start { only_decodes: true, ..start(ctx, call) }));
            if let Progress::Step(step) = smr_scheduler::compute_elsewhere(remote.progress(answer)).await
                && matches!(step.end, Some(End::Reply(reply)) if is_error(&reply))
            {
                smr_state::note_undecodable();
            }
        }
    }

    /// Ends a command with a fault, which names the exception if all replicas have the same name for it.
    fn fault(&self, broken: &Broken) -> Vec<u8> {
        if let Broken::Failed { exception, .. } = broken
            && self.declared.commands.builds() == Builds::One
            && let Some(reply) = declared::raised(exception)
        {
            (self.failed)(broken.to_string());
            return reply;
        }
        self.fail(broken.to_string())
    }

    /// Ends the command or snapshot as a panic does, but without the message and backtrace of this program.
    fn fail(&self, why: String) -> ! {
        (self.failed)(why);
        resume_unwind(Box::new(()))
    }
}

impl declared::Declared<Relay> for Relay {
    fn execute<'a>(&'a self, _: &'a Relay, ctx: &'a Context, command: &'a [u8]) -> Executing<'a> {
        Box::pin(async move {
            let ran = match self.declared.commands.call(ctx, command) {
                Ok(call) => match ctx.reading() {
                    None => self.run(ctx, call).await,
                    Some(reading) => Box::pin(self.read(ctx, call)).await.unwrap_or_else(|why| {
                        reading.abandon(why);
                        Ok(Vec::new())
                    }),
                },
                Err(reply) => return reply,
            };
            if ran.as_deref().is_ok_and(is_error) && Origin::of(ctx.place()) == Origin::Program {
                Box::pin(self.check_arguments(ctx, command)).await;
            }
            ran.unwrap_or_else(|broken| match broken {
                // A timer has no client. Its fault parks it.
                Broken::Query(why) if Origin::of(ctx.place()) == Origin::Client => {
                    [ERROR_PREFIX, why.as_bytes()].concat()
                }
                _ => self.fault(&broken),
            })
        })
    }

    fn only_reads(&self, ctx: &Context, command: &[u8]) -> bool {
        self.declared.commands.only_reads(ctx, command)
    }

    fn has_reading_verb(&self, command: &[u8]) -> bool {
        self.declared.commands.has_reading_verb(command)
    }

    fn enforces_allow(&self) -> bool {
        true
    }

    fn shape(&self, table: &str) -> import::Shape {
        shape(&self.declared, table)
    }

    fn encode_rows<'a>(
        &'a self,
        ctx: &'a Context,
        table: &'a str,
        rows: Vec<import::Row>,
        form: import::Form,
    ) -> Decoding<'a, Vec<Result<import::Row, import::Problem>>> {
        Box::pin(Decoder { declared: &self.declared, link: &self.pool.first, ctx }.rows(table, rows, form))
    }

    fn decode_command<'a>(&'a self, ctx: &'a Context, command: &'a [u8]) -> Decoding<'a, Result<(), String>> {
        Box::pin(Decoder { declared: &self.declared, link: &self.pool.first, ctx }.command(command))
    }

    fn frees_space(&self, ctx: &Context, command: &[u8]) -> bool {
        self.declared.commands.frees_space(ctx, command)
    }

    fn check(&self, command: &[u8], origin: Origin) -> Result<(), String> {
        self.declared.commands.check(command, origin)
    }
}

impl Application for Relay {
    fn commands(&self) -> Option<&dyn declared::Declared<Relay>> {
        Some(self)
    }

    fn atomic(&self) -> bool {
        self.declared.is_atomic
    }

    fn state(&self) -> Option<&State> {
        (self.declared.keeper == Keeper::Host).then_some(&self.state)
    }

    fn snapshot(&self) -> Vec<u8> {
        match self.pool.first.ask(from_host::Memory::Snapshot(Nothing {})) {
            Outcome::Snapshot(bytes) => bytes,
            other => self.fail(format!("`snapshot` failed: {}", reason(other))),
        }
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        match self.pool.first.ask(from_host::Memory::Restore(snapshot.to_vec())) {
            Outcome::Restored(_) => Ok(()),
            other => Err(RestoreError::new(reason(other))),
        }
    }
}

/// Performs the operations of a step, and returns the next turn or the reply. `result` is that of a preview.
async fn take_step(
    run: &mut Run<'_>,
    step: Step,
    mut result: Option<v1::Result>,
    form: Form,
) -> Result<ControlFlow<Vec<u8>, Turn>, Broken> {
    let (wants_earlier, mut earlier) = (step.wants_earlier(), Vec::new());
    if let Some(transaction) = Transaction::current() {
        transaction.expect_writes(step.operations.iter().map(written_bytes).sum()).await;
    }
    for operation in step.operations {
        earlier.extend(result.replace(run.perform(operation).await?).filter(|_| wants_earlier));
    }
    match step.end {
        None => Ok(Continue(Turn::Result(v1::Result { earlier, ..result.ok_or(Broken::Unknown)? }))),
        Some(End::Reply(reply)) => match (reply.strip_prefix(ERROR_PREFIX), step.refusal_code) {
            (Some(reason), Some(code)) if answer::is_code(&code) => {
                Ok(Break(answer::of_refusal(&String::from_utf8_lossy(reason), Some(&code))))
            }
            (_, Some(_)) => Err(Broken::Code),
            (Some(_), None) => Ok(Break(reply)),
            (None, None) => Ok(Break(match String::from_utf8(reply) {
                Ok(text) => form.text(text),
                Err(other) => form.bytes(other.into_bytes()),
            })),
        },
        Some(End::Text(text)) => Ok(Break(form.text(text))),
        Some(End::Data(bytes)) => Ok(Break(form.bytes(bytes))),
        Some(End::Result(value)) => {
            let stored = json::canonical(value.as_bytes());
            stored.map(Break).map_err(|error| Broken::Result(error.to_string()))
        }
        Some(End::Failure(traceback)) => Err(Broken::Failed { traceback, exception: step.failure_type }),
        Some(End::Converted(_)) => Err(Broken::Unknown),
    }
}

fn written_bytes(operation: &v1::Operation) -> u64 {
    let Some(v1::operation::Operation::Write(entry)) = &operation.operation else { return 0 };
    (entry.key.len() + entry.value().len()) as u64
}

fn reason(outcome: Outcome) -> String {
    if let Outcome::Failure(why) = outcome { why } else { "the process answered another question".to_owned() }
}

fn start(ctx: &Context, Call { handler, arguments, .. }: Call) -> Start {
    let mut seed = vec![0; 32];
    ctx.rng().fill(&mut seed);
    let (caller, now_ms, decided_ms) = (ctx.caller().0.0.to_vec(), ctx.now().0, ctx.decided().0);
    let handler = match handler {
        Handler::Command(index) => start::Handler::Command(index),
        Handler::Fallback(command) => start::Handler::Raw(command),
    };
    let (arguments, typed_arguments) = match arguments {
        Arguments::Words(words) => (words, String::new()),
        Arguments::Typed(object) => (Vec::new(), object),
    };
    Start {
        handler: Some(handler),
        arguments,
        typed_arguments,
        caller,
        now_ms,
        decided_ms,
        seed,
        only_decodes: false,
        user: ctx.user().map(|user| v1::User {
            id: user.id().0.0.to_vec(),
            roles: user.roles().map(str::to_owned).collect(),
            claims: user.claims().to_owned(),
        }),
    }
}
