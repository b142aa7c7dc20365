//! Answers the commands of `smrcloud import`.

use std::sync::{Arc, OnceLock};

use smr_crypto::Digest;
use smr_scheduler::{Access, KeyRequest, Span};
use smr_state::call::{VERB_BYTES_MAX, verb_of};
use smr_state::hosting::Imports;
use smr_state::import::*;
use smr_state::{State, TimerState};
use smr_wire::answer;

use super::CommandFault;
use super::activity::{Activity, watched};
use super::atomic::Atomic;
use super::pending::Allowed;
use crate::application::declared::{self, Declared, Origin};
use crate::application::{Application, Context};

#[inline]
pub(super) fn is_request(command: &[u8], context: &Context) -> bool {
    Request::is_in(command) && context.visitor().is_none() && Origin::of(context.place()) == Origin::Client
}

pub(super) async fn serve<A: Application>(
    application: &Arc<A>,
    atomic: Option<&Atomic>,
    context: &Context,
    activity: &Activity,
) -> Result<Vec<u8>, CommandFault> {
    let Some((head, request)) = Request::of(&activity.pending().command) else {
        return Ok(Answer::Refused(Refusal::Malformed).reply());
    };
    if !is_allowed(activity.pending().allowed, &request) {
        return Err(CommandFault::ReadsOnly);
    }
    let (Some(atomic), Some(state), Some(program)) = (atomic, application.state(), application.commands())
    else {
        return Ok(Answer::Refused(Refusal::Unsupported).reply());
    };
    let imports = Imports { state, now: context.now(), release: head };
    let task = Task { application, program, atomic, imports, context };
    let reply = |answer: Result<Answer, Refusal>| answer.unwrap_or_else(Answer::Refused).reply();
    Ok(match request {
        _ if request.needs_grant() != (context.caller() == GRANTED) => reply(Err(Refusal::NotGranted)),
        _ if !is_well_formed(&request, head) => reply(Err(Refusal::Malformed)),
        Request::Step(id, Step::Run { position, line, mark }) => {
            reply(task.run(activity, id, Position { position, line, mark }, head).await.map(Answer::Progress))
        }
        _ => watched(activity, async { reply(task.answer(request).await) }).await,
    })
}

/// A full state still takes the end of an import, which frees space.
fn is_allowed(allowed: Allowed, request: &Request) -> bool {
    let grows = match request {
        Request::Step(id, Step::Begin { .. }) => id.target.table().is_none(),
        Request::Step(_, step) => matches!(step, Step::Add { .. } | Step::Run { .. } | Step::Skip { .. }),
        _ => false,
    };
    allowed == Allowed::All || (allowed == Allowed::ReadingOrFreeing && !grows)
}

fn is_well_formed(request: &Request, head: &[u8]) -> bool {
    match request {
        Request::Step(Id { target: Target::Verb(verb), .. }, step) => match step {
            Step::Add { .. } | Step::Commit { .. } | Step::Advance { .. } => false,
            Step::Run { .. } => verb_of(head) == **verb,
            _ => (1..=VERB_BYTES_MAX).contains(&verb.len()),
        },
        Request::Step(_, Step::Run { .. } | Step::Skip { .. }) => false,
        Request::Check(rows) | Request::Step(_, Step::Add { rows, .. }) => rows.len() <= ROWS_MAX,
        Request::Recall(marks) | Request::Unmark(marks) => marks.len() <= ROWS_MAX,
        _ => true,
    }
}

struct Task<'a, A> {
    application: &'a Arc<A>,
    program: &'a dyn Declared<A>,
    atomic: &'a Atomic,
    imports: Imports<'a>,
    context: &'a Context,
}

#[derive(Clone, Copy)]
struct Position {
    position: u64,
    line: u64,
    mark: Option<Digest>,
}

impl<A: Application> Task<'_, A> {
    async fn answer(&self, request: Request) -> Result<Answer, Refusal> {
        Ok(match request {
            Request::List => Answer::Imports(self.lock([]).await.list()),
            Request::Cancel(target) => Answer::Imports(Vec::from_iter(self.lock([]).await.cancel(&target))),
            Request::Describe(table) => {
                self.imports.spans_of(&table)?;
                Answer::Shape(self.program.shape(&table))
            }
            Request::Counters(_) => {
                let imports = self.lock(self.imports.spans_of_counters()).await;
                let _commits = self.atomic.commits.lock().await;
                Answer::Counters(imports.counters())
            }
            Request::Recall(marks) => Answer::Marked(self.lock([]).await.recall(&marks)),
            Request::Unmark(marks) => Answer::Marked(self.lock([]).await.unmark(&marks)),
            Request::Check(rows) => Answer::Problems(self.check(rows).await),
            Request::Step(id, step) => self.step(&id, step).await?,
        })
    }

    async fn step(&self, id: &Id, step: Step) -> Result<Answer, Refusal> {
        let table = || id.target.table().map_or(Ok(Vec::new()), |table| self.imports.spans_of(table));
        let progress = match step {
            Step::Begin { rows, existing } => self.lock(table()?).await.begin(id, rows, existing),
            Step::Add { position, rows, form } => {
                table()?;
                // Before the lock, so that the program decodes a batch while the host stores the previous.
                let rows = self.program.encode_rows(self.context, id.target.name(), rows, form).await;
                self.lock([]).await.add(id, position, rows)
            }
            Step::Advance { counter, existing } => {
                let imports = self.lock([table()?, self.imports.spans_of_counters()].concat()).await;
                let _commits = self.atomic.commits.lock().await;
                imports.raise(id, &counter, existing)
            }
            Step::Commit { existing } => {
                let imports = self.lock(table()?).await;
                let _commits = self.atomic.commits.lock().await;
                imports.commit(id, existing)
            }
            Step::Skip { position, problem } => {
                self.lock([]).await.pass(id, position, &[Problem::new(problem.line, problem.reason)])
            }
            Step::Close => self.lock([]).await.close(id),
            Step::Problems { after_line } => {
                return self.lock([]).await.problems(id, after_line).map(Answer::Problems);
            }
            Step::Forget => return Ok(Answer::Imports(Vec::from_iter(self.lock([]).await.forget(id)))),
            Step::Run { .. } => unreachable!("`serve` runs it as a transaction"),
        };
        progress.map(Answer::Progress)
    }

    async fn check(&self, commands: Vec<Row>) -> Vec<Problem> {
        let mut problems = Vec::new();
        for Row { line, value, .. } in commands {
            let checked = match self.program.has_reading_verb(&value) {
                true => Err("the command only reads".to_owned()),
                false => self.program.decode_command(self.context, &value).await,
            };
            problems.extend(checked.err().map(|why| Problem::new(line, why)));
        }
        problems
    }

    /// The task keeps its key locks after the commit, and no snapshot is taken while it runs. So the effects
    /// of the command and the next position are stored together.
    async fn run(
        &self,
        activity: &Activity,
        id: Id,
        at: Position,
        command: &[u8],
    ) -> Result<Progress, Refusal> {
        let Position { position, line, mark } = at;
        let (application, command) = (Arc::clone(self.application), command.to_vec());
        let row = Numbered { application, id, position, command, declined: OnceLock::new() };
        let reply = self.atomic.execute(&row, self.context, activity).await;
        if activity.fault().is_some() {
            // The execution queue replaces the reply by the fault.
            return Err(Refusal::Malformed);
        }
        let reason = declared::fault_in(&reply).or_else(|| answer::decode(reply).reason());
        match (row.declined.into_inner(), reason.map(|reason| Problem::new(line, reason))) {
            (Some(answer), _) => answer,
            (_, Some(problem)) if matches!(activity.obstacle(), Some(TimerState::Waiting { .. })) => {
                Err(Refusal::NoRoom(problem))
            }
            (_, problem) => {
                mark.iter().filter(|_| problem.is_none()).for_each(|mark| self.imports.mark(mark));
                self.imports.pass(&row.id, position, problem.as_slice())
            }
        }
    }

    async fn lock(&self, further: impl IntoIterator<Item = Span>) -> &Imports<'_> {
        let spans = further.into_iter().chain([Imports::span()]).collect();
        let locked = smr_scheduler::lock_keys(KeyRequest::new(spans, Access::Write)).await;
        locked.expect("the first request of a task never undoes it");
        &self.imports
    }
}

/// Executes a command of `application` if it is the next row of an import. Each attempt checks that again,
/// since the victim of a deadlock loses all its locks.
struct Numbered<A> {
    application: Arc<A>,
    id: Id,
    position: u64,
    command: Vec<u8>,
    /// The answer if it is not.
    declined: OnceLock<Result<Progress, Refusal>>,
}

impl<A: Application> Application for Numbered<A> {
    async fn execute(&self, ctx: &Context, _: &[u8]) -> Vec<u8> {
        let state = self.application.state().expect("it is atomic");
        Imports::lock_in_transaction().await;
        let open = Imports { state, now: ctx.now(), release: &[] }.open(&self.id);
        if open.as_ref().is_ok_and(|open| open.expects(self.position)) {
            return declared::execute(&*self.application, ctx, &self.command).await;
        }
        self.declined.get_or_init(|| open);
        Vec::new()
    }

    fn state(&self) -> Option<&State> {
        self.application.state()
    }
}
