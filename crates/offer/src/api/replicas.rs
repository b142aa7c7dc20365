//! The routes that ask the replicas of a service: for their status, their logs, their data, or an answer.

use std::time::{Duration, Instant};

use smr_client::{Client, Config, Failure, IdempotencyKey, KEY_REUSED};
use smr_cloud::health;
use smr_cloud::inspect::{self, Direction, Listing, Selection, Shown, Subject, inspect};
use smr_cloud::logs::Line;
use smr_gateway::{Proof, SpelledKey};
use smr_offer_state::commands::Repeatable;
use smr_offer_state::{Reason, Refusal, Status};
use smr_wire::client::{ProofKind, STATE_FULL};
use smr_wire::{ClientId, ReplicaId};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::backend::{Backend, Opened};
use super::call::Call;
use super::input::{HEAVY, Query, within};
use super::reply::{Json, internal};
use crate::documents::{
    Consumer, Container, Data, DataQuery, Entry, Error, LOG_LINES_MAX, LogLine, LogQuery, Logs, TrialAnswer,
    TrialCall, Verb,
};
use crate::views;

/// A console asks once a second. A replica that takes longer shows as down.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

const CALL_TIMEOUT: Duration = Duration::from_secs(10);

const LOG_LINES: u64 = 100;

const ENTRIES_MAX: usize = 100;
const TEXT_CHARS_MAX: usize = 2000;

/// Each one transfers a whole state.
pub(super) static INSPECTIONS: Semaphore = Semaphore::const_new(2);

pub(super) async fn look(
    Opened { dir, record, provider, shown, .. }: &Opened,
) -> Result<(Status, Vec<Verb>, Vec<Consumer>), Error> {
    let diagnosis = health(dir, record, provider, ASK_TIMEOUT).await.map_err(internal)?;
    let (verbs, consumers) = (views::verbs(&diagnosis), views::consumers(&diagnosis));
    Ok((views::status(dir, record, diagnosis, shown), verbs, consumers))
}

pub(super) async fn get_logs<B: Backend>(
    call: Call<B>,
    Query(query): Query<LogQuery>,
) -> Result<Json<Logs>, Error> {
    within("lines", query.lines, &(0..=LOG_LINES_MAX))?;
    let opened = B::open(&call, "read the logs of").await?;
    if let Some(replica) =
        query.replica.filter(|replica| usize::from(*replica) >= opened.record.replicas.len())
    {
        return Err(Reason::NotFound.because(format!("{} has no replica {replica}", call.subject)).into());
    }
    let mut logs = smr_cloud::logs::Logs::new(opened.dir.clone(), query.replica.map(ReplicaId));
    let lines_max = usize::try_from(query.lines.unwrap_or(LOG_LINES)).expect("it is small");
    let lines = logs.read(&opened.provider, lines_max).await.map_err(internal)?;
    let line =
        |it: Line| LogLine { timestamp: it.time, replica: it.replica.0, line: (opened.shown)(&it.text) };
    let out_of_reach = logs.out_of_reach.iter().map(|replica| replica.0).collect();
    Ok(Json(Logs { lines: lines.into_iter().map(line).collect(), out_of_reach }))
}

pub(super) async fn get_data<B: Backend>(
    call: Call<B>,
    Query(query): Query<DataQuery, HEAVY>,
) -> Result<Json<Data>, Error> {
    let opened = B::open(&call, "read the data of").await?;
    let query = inspect::Query {
        subject: query.container.map_or(Subject::Overview, Subject::Container),
        selection: Selection::Prefix(query.prefix.unwrap_or_default().into()),
        direction: Direction::Forward,
        limit: ENTRIES_MAX,
    };
    let turn = INSPECTIONS.acquire().await;
    // It hashes the state without yielding.
    let inspected = spawn_blocking(move || {
        let (_turn, opened) = (turn, opened);
        let found = Handle::current().block_on(inspect(
            &opened.dir,
            &opened.record,
            &opened.provider,
            &query,
            |_, _| (),
        ));
        found.map_err(|error| Reason::Conflict.because((opened.shown)(&error.to_string())))
    });
    let found = inspected.await.map_err(internal)??;
    let container =
        |it: inspect::Container| Container { name: it.name, entries: it.entries, bytes: it.bytes };
    let (total, entries) = match (found.entries, found.timers) {
        (Some(entries), _) => {
            listed(entries, |it| Entry { key: text(it.key), value: text(it.value), due_ms: None })
        }
        (None, Some(timers)) => listed(timers, |it| Entry {
            key: it.name.unwrap_or_default(),
            value: text(it.command),
            due_ms: Some(it.due_ms),
        }),
        (None, None) => (0, Vec::new()),
    };
    let containers = found.containers.into_iter().flatten().map(container).collect();
    Ok(Json(Data { slot: found.slot.0, containers, entries, total }))
}

/// The service itself keeps the idempotency key.
pub(super) async fn call<B: Backend>(
    call: Call<B>,
    Json(trial): Json<TrialCall>,
) -> Result<Json<TrialAnswer>, Error> {
    let (Opened { record, .. }, key) = (B::open(&call, "call").await?, B::trial_client(&call));
    let keyless = || Reason::Conflict.because(format!("{} is stopped, or has no key yet", call.subject));
    let mut descriptor = record.descriptor.filter(|_| !record.stopped).ok_or_else(keyless)?;
    if record.blueprint.settings.is_some_and(|settings| settings.get("certified_replies") == Some(&1)) {
        descriptor.proofs.retain(|kind| *kind != ProofKind::Channel);
    }
    let (id, once, command) = (ClientId(key.public()), call.spellings()?, trial.command.into_bytes());
    let client = Client::connect(descriptor.clone(), key, Config::default()).map_err(internal)?;
    let began = Instant::now();
    let answer = match once {
        Some((bare, literal)) => {
            let key = |request: Repeatable| IdempotencyKey::of(request.key.as_bytes());
            let spelled = SpelledKey { bare: key(bare), literal: literal.map(key) };
            match spelled.resolve(&client, None, CALL_TIMEOUT).await {
                Ok(key) => client.call_once_within(key, None, command, CALL_TIMEOUT).await,
                Err(failure) => Err(failure),
            }
        }
        None => client.call_within(command, CALL_TIMEOUT).await,
    };
    let took_us = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
    tokio::spawn(async move { client.close().await });
    let answer = answer.map_err(|failure| refusal(&failure, id))?;
    let (reply, slot) = (String::from_utf8_lossy(&answer.outcome).into_owned(), answer.slot.0);
    let proof = (!descriptor.proofs.contains(&ProofKind::Channel))
        .then(|| Proof::new(descriptor.service, descriptor.service_key, id, answer).json());
    Ok(Json(TrialAnswer { reply, slot, took_us, proof }))
}

fn refusal(failure: &Failure, ClientId(key): ClientId) -> Refusal {
    match failure {
        Failure::Forbidden { why: KEY_REUSED } => Reason::KeyReused.because(failure.to_string()),
        Failure::Forbidden { why: STATE_FULL | smr_client::UNAVAILABLE } => {
            Reason::Conflict.because(failure.to_string())
        }
        Failure::Forbidden { .. } | Failure::Unwelcome { .. } => Reason::Conflict.because(format!(
            "the service does not allow this to the client of trial calls. Its key is {key}"
        )),
        Failure::Unknown(_) => {
            Reason::Conflict.because("no answer came in time, and the command may have run")
        }
        _ => Reason::Conflict.because(failure.to_string()),
    }
}

fn listed<T>(listing: Listing<T>, entry: impl Fn(T) -> Entry) -> (u64, Vec<Entry>) {
    (listing.total, listing.items.into_iter().map(entry).collect())
}

fn text(shown: Shown) -> String {
    let whole = match shown {
        Shown::Json(text) | Shown::Text(text) => text,
        Shown::Hex { hex, .. } => format!("0x{hex}"),
        Shown::Differs => "(the replicas had different values)".to_owned(),
    };
    match whole.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{} (cut off)", &whole[..end]),
        None => whole,
    }
}
