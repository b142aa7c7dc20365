//! Lists, retries, cancels and parks the timers of a service. The comments on the types are also those of an
//! offer's OpenAPI document.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_exec::host::timers::{TimerAction, TimerChange, TimerSelection, TimerStateKind};
use smr_machines::Provider;
use smr_orchestrator::numbered::Sender;
use smr_orchestrator::timers::{TimerOrderError, complete, order, submit};
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::vitals::{RiskKind, Vitals};
use smr_state::Timer;
use tokio::time::{sleep, timeout};

use super::certified::{Certified, ReadError, read_service};

pub const LIMIT: usize = 20;

/// The commands of a program without verbs may all begin differently.
const GROUPS_MAX: usize = 100;

const COMMAND_CHARS_MAX: usize = 2000;

/// An action does not wait for a checkpoint behind commands that have computed for this long.
const STALLED_MS: u64 = 800;

const STALL_POLL: Duration = Duration::from_millis(100);

/// The wait for the last batch at a stalled service. Its open slots take 2 s of that.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(3);

/// Reports the timers that `request` affects in a certified state, and then orders its action.
/// `on_progress` gets the number of timers that the action has read. A stalled service gets the order without
/// a listing.
///
/// # Errors
/// [`TimersError`].
pub async fn run(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    request: &TimerRequest,
    on_progress: impl FnMut(u64),
) -> Result<TimerReport, TimersError> {
    let (selection, change) = (request.selection(), request.change()?);
    let (action, limit) = (change.clone(), request.limit.unwrap_or(LIMIT));
    let counts = move |timer: &Timer| {
        action.as_ref().map_or_else(|| selection.includes(timer), |it| it.affects(timer))
    };
    let listing = read_service(
        service,
        record,
        provider,
        |_, _| (),
        move |state| TimerReport::of(state, counts, limit),
    );
    let report = match &change {
        None => listing.await?,
        Some(change) => tokio::select! {
            found = listing => found?,
            () = stall(service, record) => return order_unlisted(service, record, change.clone()).await,
        },
    };
    if let Some(change) = change.filter(|_| report.total > 0) {
        order(service, record, change, on_progress).await?;
    }
    Ok(report)
}

/// Returns once f+1 replicas report that no checkpoint will form soon.
async fn stall(service: &ServiceDir, record: &Record) {
    let is_stalled = |it: &&Vitals| {
        let risks = [RiskKind::StatesDiffer, RiskKind::CheckpointLate];
        it.execution_wait_ms >= STALLED_MS || it.is_log_full || risks.into_iter().any(|risk| it.shows(risk))
    };
    let mut sender = Sender::new(service, record);
    loop {
        sleep(STALL_POLL).await;
        let reports = sender.vitals().await.unwrap_or_default();
        if reports.iter().filter(is_stalled).count() > record.blueprint.faults.into() {
            return;
        }
    }
}

async fn order_unlisted(
    service: &ServiceDir,
    record: &Record,
    change: TimerChange,
) -> Result<TimerReport, TimersError> {
    let number = submit(service, record, change).await?;
    let completed =
        timeout(COMPLETION_TIMEOUT, complete(service, record, number, drop)).await.ok().transpose()?;
    Ok(TimerReport { unlisted: true, unfinished: completed.is_none(), ..TimerReport::default() })
}

/// An action on the timers that meet all the given conditions.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TimerRequest {
    /// Without one, the timers are only listed.
    #[schemars(with = "Option<String>", extend("enum" = ["retry", "cancel", "park", null]))]
    pub action: Option<TimerAction>,
    pub name: Option<String>,
    /// The beginning of the name.
    pub prefix: String,
    /// The first word of the command is one of these.
    pub verbs: Vec<String>,
    /// With `waiting`, timers in either state.
    pub parked: bool,
    /// They wait for room in a stream or in the state, or for a paused verb.
    pub waiting: bool,
    /// An action without any condition needs this.
    pub all: bool,
    /// Most timers to list: 20 by default, and at most 1,000 at an offer.
    pub limit: Option<usize>,
}

impl TimerRequest {
    /// The change that it asks for.
    ///
    /// # Errors
    /// It would change all timers, and does not say so.
    pub fn change(&self) -> Result<Option<TimerChange>, TimersError> {
        let selection = self.selection();
        if self.action.is_some() && !self.all && selection == TimerSelection::default() {
            return Err(TimersError::NoSelection);
        }
        Ok(self.action.map(|action| TimerChange { action, selection }))
    }

    fn selection(&self) -> TimerSelection {
        let TimerRequest { name, prefix, verbs, parked, waiting, .. } = self.clone();
        let states = [parked.then_some(TimerStateKind::Parked), waiting.then_some(TimerStateKind::Waiting)];
        TimerSelection { name, prefix, verbs, states: states.into_iter().flatten().collect() }
    }
}

/// The timers that a request affects, in a certified state just before its action.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TimerReport {
    /// The last one in the state.
    pub slot: u64,
    /// The agreed time of that slot.
    pub time_ms: u64,
    pub total: u64,
    /// The first 100, by state, verb and reason.
    pub groups: Vec<TimerGroup>,
    /// The parked ones, the waiting ones and the scheduled ones, each by time.
    pub timers: Vec<ListedTimer>,
    /// The service is stalled, so the action was ordered without a listing. Numbers and lists are empty.
    pub unlisted: bool,
    /// The replicas still apply that action. No timer starts until they have finished.
    pub unfinished: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TimerGroup {
    /// `parked`, `waiting` or `scheduled`.
    #[schemars(with = "String")]
    pub state: TimerStateKind,
    pub verb: String,
    /// Why they wait or are parked.
    pub reason: Option<String>,
    pub count: u64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListedTimer {
    pub name: Option<String>,
    /// `parked`, `waiting` or `scheduled`.
    #[schemars(with = "String")]
    pub state: TimerStateKind,
    /// Why it waits or is parked.
    pub reason: Option<String>,
    pub due_ms: u64,
    /// Its first 2,000 characters. Bytes that are no text are in hex, after `0x`.
    pub command: String,
}

impl TimerReport {
    fn of(
        mut certified: Certified<'_>,
        counts: impl Fn(&Timer) -> bool,
        limit: usize,
    ) -> Result<TimerReport, ReadError> {
        let (mut total, mut groups, mut first) = (0, BTreeMap::new(), BTreeMap::new());
        certified.state.timers(&mut |timer| {
            if !counts(&timer) {
                return;
            }
            let state = TimerStateKind::of(&timer.state);
            total += 1;
            *groups.entry((state, timer.verb().into_owned(), timer.state.reason())).or_default() += 1;
            first.insert((state, timer.due, total), timer);
            if first.len() > limit {
                first.pop_last();
            }
        })?;
        let groups = groups.into_iter().take(GROUPS_MAX);
        Ok(TimerReport {
            slot: certified.system.slot.0,
            time_ms: certified.system.time.0,
            total,
            groups: groups
                .map(|((state, verb, reason), count)| TimerGroup { state, verb, reason, count })
                .collect(),
            timers: first.into_values().map(ListedTimer::from).collect(),
            ..TimerReport::default()
        })
    }
}

impl From<Timer> for ListedTimer {
    fn from(Timer { name, due, command, state, .. }: Timer) -> ListedTimer {
        let command =
            String::from_utf8(command).unwrap_or_else(|it| format!("0x{}", hex::encode(it.as_bytes())));
        ListedTimer {
            name: Some(name).filter(|name| !name.is_empty()),
            state: TimerStateKind::of(&state),
            reason: state.reason(),
            due_ms: due.0,
            command: command.chars().take(COMMAND_CHARS_MAX).collect(),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum TimersError {
    #[error("no condition selects the timers to change")]
    NoSelection,
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Order(#[from] TimerOrderError),
}
