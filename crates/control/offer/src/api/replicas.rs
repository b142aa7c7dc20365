//! The routes that ask the replicas of a service: for their status, their logs or their data.

use std::time::Duration;

use smr_admin::logs::Filter;
use smr_admin::operations::inspect::find;
use smr_offer_state::{Reason, Status};
use smr_orchestrator::health;
use smr_orchestrator::logs::Line;
use smr_orchestrator::problem::Watch;
use smr_recovery::inspect::{self, Direction, Listing, Selection, Shown, Subject};
use smr_wire::ReplicaId;

use super::backend::{Backend, Opened};
use super::call::Call;
use super::input::{HEAVY, Query, within};
use super::reply::{Json, internal};
use crate::documents::{
    Consumer, Container, Data, DataQuery, Entry, Error, LOG_LINES_MAX, LogLine, LogQuery, Logs, Verb,
};
use crate::views;

/// A console asks once a second. A replica that takes longer shows as down.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

const LOG_LINES: u64 = 100;

/// The lines among which those of one source are sought. Each replica sends as many.
const SEARCHED_LINES: usize = 4000;

const ENTRIES_MAX: usize = 100;
const TEXT_CHARS_MAX: usize = 2000;

pub(super) async fn look(
    Opened { dir, record, provider, shown, .. }: &Opened,
    watch: Watch,
) -> Result<(Status, Vec<Verb>, Vec<Consumer>), Error> {
    let mut diagnosis = health(dir, record, provider, ASK_TIMEOUT).await.map_err(internal)?;
    // The supervisor of an offered service may run on another server.
    diagnosis.watch = watch;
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
    let mut logs = smr_orchestrator::logs::Logs::new(opened.dir.clone(), query.replica.map(ReplicaId));
    let lines_max = usize::try_from(query.lines.unwrap_or(LOG_LINES)).expect("it is small");
    let searched = if query.only.is_some() { SEARCHED_LINES } else { lines_max };
    let mut lines = logs.read(&opened.provider, searched).await.map_err(internal)?;
    if let Some(source) = query.only {
        lines = Filter::new(source).select(lines, lines_max);
    }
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
    let found = opened.administer(true, async move |service| find(service, &query).await).await?;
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
