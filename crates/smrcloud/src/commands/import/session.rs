//! Sends the requests of an import. A repeat has no second effect, so it is safe after any failure.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use smr_admin::operations::import::{GRANT_MS, Grant, GrantImport};
use smr_client::{Client, Config, Failure, UNAVAILABLE};
use smr_crypto::PublicKey;
use smr_exec::declared::UNDECLARED;
use smr_state::import::{Answer, HEAD, Problem, Progress, Refusal, Request, Step};
use smr_wire::client::{NO_RIGHTS, READS_ONLY};

use super::Import;
use crate::administration::Administration;
use crate::callee::Callee;
use crate::client_key::ClientKey;
use crate::output::{Code, Output, Trouble};
use crate::runtime::Runtime;
use crate::services;

/// Most failures in a row. Each may take the time limit of a call.
const ATTEMPTS_MAX: u32 = 4;
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// Attempts to get a session. They outlast the 30 s for which those of an ended process stay in use.
const ROOM_ATTEMPTS_MAX: u32 = 80;

/// Further requests wait while this many bytes have no answer. More would delay other clients.
const WINDOW_BYTES: usize = 256 << 10;

/// What a command or a request needs beside its rows.
const FRAME_BYTES: u32 = 1024;

pub(super) struct Session<'a> {
    administration: &'a dyn Administration,
    name: &'a str,
    key: PublicKey,
    client: Client,
    runtime: Runtime,
    grant: Option<(Grant, Instant)>,
    /// Most bytes of the rows in a request.
    pub(super) bytes_max: usize,
}

/// A request that moves an import to the position `end`.
pub(super) struct Numbered {
    pub(super) end: u64,
    pub(super) request: Request,
    /// The command of [`Step::Run`].
    pub(super) row: Option<Vec<u8>>,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        import: &Import,
        administration: &'a dyn Administration,
        name: &'a str,
    ) -> Result<Self, Trouble> {
        let Callee { descriptor, command_bytes_max, .. } = Callee::that_answers(&import.service)?;
        let (key, runtime) = (ClientKey::to_call(&descriptor, import.key.as_deref())?, services::runtime()?);
        let usual = Config::default();
        let config = Config { request_bytes_max: usual.request_bytes_max.max(command_bytes_max), ..usual };
        let client = runtime.block_on(async { services::client(descriptor, &key, config) })?;
        let (key, bytes_max) =
            (key.identity().public(), command_bytes_max.saturating_sub(FRAME_BYTES) as usize);
        Ok(Session { administration, name, key, client, runtime, grant: None, bytes_max })
    }

    pub(super) fn ask(&mut self, request: &Request) -> Result<Answer, Trouble> {
        accepted(self.try_ask(request)?)
    }

    /// A refusal counts as an answer.
    pub(super) fn try_ask(&mut self, request: &Request) -> Result<Answer, Trouble> {
        let command = request.after(&self.head(request)?);
        Answer::of(&self.call(&command)?).ok_or_else(unexpected)
    }

    pub(super) fn call(&self, command: &[u8]) -> Result<Vec<u8>, Trouble> {
        let mut failures = 0;
        loop {
            match self.runtime.block_on(self.client.call(command.to_vec())) {
                Ok(reply) if reply.outcome == UNDECLARED => return Err(refused(&Refusal::Unsupported)),
                Ok(reply) => return Ok(reply.outcome),
                Err(failure) => tolerate(&failure, &mut failures)?,
            }
        }
    }

    /// Sends up to `window` requests ahead. If one is lost or overtaken, it sends them again from there.
    pub(super) fn stream(
        &mut self,
        window: usize,
        mut next: impl FnMut() -> Result<Option<Numbered>, Trouble>,
        mut on_progress: impl FnMut(Progress) -> ControlFlow<()>,
    ) -> Result<(), Trouble> {
        let (mut waiting, mut flights) = (VecDeque::new(), FuturesOrdered::new());
        let (mut bytes, mut failures) = (0, 0);
        loop {
            while flights.len() < window && bytes < WINDOW_BYTES {
                let Some(part) = waiting.pop_front().map_or_else(&mut next, |it| Ok(Some(it)))? else {
                    break;
                };
                let head = part.row.clone().map_or_else(|| self.head(&part.request), Ok)?;
                let (client, command) = (self.client.clone(), part.request.after(&head));
                bytes += command.len();
                flights.push_back(async move { (part, command.len(), client.call(command).await) });
            }
            let Some((mut part, length, result)) = self.runtime.block_on(flights.next()) else {
                return Ok(());
            };
            bytes -= length;
            match (result.map(|reply| progress(answer(&reply.outcome)?)), &part.request) {
                (Ok(Ok(reached)), _) if reached.position >= part.end => {
                    failures = 0;
                    match on_progress(reached) {
                        ControlFlow::Continue(()) => continue,
                        ControlFlow::Break(()) => return Ok(()),
                    }
                }
                (Ok(Ok(_)), _) if failures < ATTEMPTS_MAX => failures += 1,
                (Ok(Ok(_)), _) => {
                    return Err(Trouble::new("the import has begun again elsewhere").help(REPEAT));
                }
                (Ok(Err(trouble)), _) => return Err(trouble),
                (Err(Failure::Fault(why)), &Request::Step(ref id, Step::Run { position, line, .. })) => {
                    let skip = Step::Skip { position, problem: Problem::new(line, why) };
                    (part.request, part.row) = (Request::Step(id.clone(), skip), None);
                }
                (Err(failure), _) => tolerate(&failure, &mut failures)?,
            }
            let later: Vec<_> = self.runtime.block_on(flights.by_ref().map(|(part, ..)| part).collect());
            (waiting, bytes) = ([part].into_iter().chain(later).chain(waiting).collect(), 0);
        }
    }

    /// Renews the grant long before it expires.
    fn head(&mut self, request: &Request) -> Result<Vec<u8>, Trouble> {
        let is_fresh = |since: &Instant| since.elapsed() < Duration::from_millis(GRANT_MS / 4);
        match &self.grant {
            _ if !request.needs_grant() => Ok(HEAD.to_vec()),
            Some((grant, since)) if is_fresh(since) && grant.table.as_deref() == request.table() => {
                Ok(grant.head())
            }
            _ if services::is_file(self.name) => Err(Trouble::new("only the administrator may do this")
                .help(
                    "give the name of the service, on its administrator's machine or with --at; or use --via",
                )),
            _ => {
                let wanted = GrantImport { key: self.key, table: request.table().map(str::to_owned) };
                let answer = self.administration.submit(self.name, &wanted, Output { json: true })?;
                let grant: Grant = serde_json::from_str(&answer.document).map_err(Trouble::new)?;
                Ok(self.grant.insert((grant, Instant::now())).0.head())
            }
        }
    }
}

const REPEAT: &str = "repeat the command; it continues where it has stopped";

/// Pauses before the next attempt, or fails.
fn tolerate(failure: &Failure, failures: &mut u32) -> Result<(), Trouble> {
    if matches!(failure, Failure::Refused(smr_wire::Refusal::Full)) && *failures < ROOM_ATTEMPTS_MAX {
        *failures += 1;
        std::thread::sleep(RETRY_AFTER);
        return Ok(());
    }
    let may_pass = match failure {
        Failure::Fault(_) => false,
        Failure::Forbidden { why } => *why == UNAVAILABLE,
        Failure::Expired | Failure::Unreachable { .. } => true,
        _ => failure.may_have_executed(),
    };
    *failures += 1;
    if may_pass && *failures < ATTEMPTS_MAX {
        std::thread::sleep(RETRY_AFTER * *failures);
        return Ok(());
    }
    let code = if may_pass && failure.may_have_executed() { Code::Unknown } else { Code::Failed };
    Err(failed(failure).code(code))
}

fn failed(failure: &Failure) -> Trouble {
    Trouble::new(failure).help(match failure {
        Failure::Unwelcome { .. } | Failure::Forbidden { why: NO_RIGHTS | READS_ONLY } => {
            "the service has a list of clients; give --key FILE with a key that may write".to_owned()
        }
        _ => format!("remove the cause and {REPEAT}"),
    })
}

pub(super) fn progress(answer: Answer) -> Result<Progress, Trouble> {
    if let Answer::Progress(progress) = answer { Ok(progress) } else { Err(unexpected()) }
}

pub(super) fn problems(answer: Answer) -> Result<Vec<Problem>, Trouble> {
    if let Answer::Problems(problems) = answer { Ok(problems) } else { Err(unexpected()) }
}

pub(super) fn unexpected() -> Trouble {
    Trouble::new("the service has answered another question")
}

fn answer(reply: &[u8]) -> Result<Answer, Trouble> {
    accepted(Answer::of(reply).ok_or_else(unexpected)?)
}

pub(super) fn accepted(answer: Answer) -> Result<Answer, Trouble> {
    if let Answer::Refused(why) = &answer { Err(refused(why)) } else { Ok(answer) }
}

fn refused(why: &Refusal) -> Trouble {
    Trouble::new(why).help(match why {
        Refusal::NotEmpty => "--append adds to its rows, and --replace deletes them",
        Refusal::OtherInput { .. } => {
            "finish it with its file, or end it: the same command with --cancel and no file. With --via, \
             leave the rows that have run out of the next file"
        }
        Refusal::TooMany => "--list shows them, and --cancel ends one",
        Refusal::Released => {
            "the table is unchanged; repeat the command, so that this program checks all rows"
        }
        Refusal::NotGranted => "compare the clock of the administrator's machine with those of the replicas",
        Refusal::NoRoom(_) => REPEAT,
        _ => "see docs/operating/import-export.md",
    })
}
