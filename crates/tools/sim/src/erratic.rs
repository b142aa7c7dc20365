//! A program with mistakes, for services under the setting `confirm`. Each command appends its unique number
//! to one journal, so the journal shows every effect.
//!
//! | command | does |
//! | --- | --- |
//! | `note N` | nothing else |
//! | `reply N ODDS`, `value N ODDS`, `key N ODDS`, `delay N ODDS` | differs in that part |
//! | `hang N ODDS`, `exit N ODDS` | never ends, or kills its process |
//! | `slow N ODDS` | exceeds its time, and ends after that |
//! | `after N COMMAND` | sets a timer |
//! | `wait N COMMAND` | runs the command after an `open` with a higher number |
//! | `audit` | returns the journal |
//!
//! The mistake occurs `always`, on the `first` replica, on the `others`, or by `luck` in each execution.

pub(crate) mod build;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_exec::host::tentative::Root;
use smr_exec::{AnyHost, Application, Context, EventSink, Host, HostConfig};
use smr_replica::confirmation::{Mistake, Observed, Suspect};
use smr_state::call::Call;
use smr_state::{RestoreError, State, Table};

use self::build::{Build, Rows};
use crate::rng::Rng;

/// The name of this application in a setting.
pub const ERRATIC: &str = "erratic";

/// The same with a snapshot of its own. It needs the sequential scheduler, and its commands do not wait. No
/// result covers the value that a timer writes, so only a checkpoint shows such a difference.
pub const ERRATIC_SNAPSHOT: &str = "erratic-snapshot";

/// The same in builds with migrations. Its runs make no mistake but `hang`, so replicas must not differ.
pub(crate) const VERSIONED: &str = "versioned";

/// The same, and atomic. So its `audit` may run on a snapshot.
pub(crate) const VERSIONED_ATOMIC: &str = "versioned-atomic";

/// The number of a timer is that of the command that has set it, plus this.
pub(crate) const TIMER: u64 = 10_000;

const DELAY_MS: u64 = 200;

pub(crate) struct Erratic {
    store: Store,
    rows: Option<Rows>,
    process: Process,
    is_atomic: bool,
}

/// All that differs between executions.
pub(crate) struct Process {
    pub(crate) replica: usize,
    pub(crate) program: smr_crypto::Digest,
    pub(crate) luck: Mutex<Rng>,
    /// The command ends at once all the same. The simulated runtime holds its result back.
    pub(crate) stall: Arc<dyn Fn(Stall) + Send + Sync>,
}

/// A command that does not end in time.
#[derive(Debug)]
pub(crate) struct Stall {
    pub(crate) observed: Observed,
    pub(crate) ends: bool,
}

enum Store {
    Tables { state: State, journal: Table<u64, Vec<u8>>, numbers: Table<u64, u64> },
    Own(Mutex<Vec<u8>>),
}

pub fn is_erratic(application: &str) -> bool {
    [ERRATIC, ERRATIC_SNAPSHOT].contains(&application)
}

impl Erratic {
    /// A host with a new instance.
    pub(crate) fn start(
        name: &str,
        process: Process,
        config: HostConfig,
        sink: EventSink,
    ) -> Box<dyn AnyHost> {
        let mut state = State::new();
        let rows = name
            .starts_with(VERSIONED)
            .then(|| Build::of(process.program).declare(&mut state, process.replica));
        let store = match name {
            ERRATIC | VERSIONED | VERSIONED_ATOMIC => {
                Store::Tables { journal: state.table("journal"), numbers: state.table("numbers"), state }
            }
            _ => Store::Own(Mutex::default()),
        };
        Box::new(
            Host::new(Erratic { store, rows, process, is_atomic: name == VERSIONED_ATOMIC }, config, sink)
                .expect("the default settings are valid"),
        )
    }

    /// Returns the whole journal.
    async fn append(&self, text: &str) -> Vec<u8> {
        let extended = |journal: &mut Vec<u8>| {
            journal.extend(text.bytes());
            journal.clone()
        };
        match &self.store {
            Store::Tables { journal, .. } => extended(journal.lock(&0_u64).await.get_or_insert_default()),
            Store::Own(journal) => extended(&mut lock(journal)),
        }
    }

    /// 0 unless the mistake occurs in this execution.
    fn deviation(&self, odds: &str) -> u64 {
        let mut luck = lock(&self.process.luck);
        match odds {
            "always" => luck.within(1, 999),
            "first" => (self.process.replica == 0).into(),
            "others" => self.process.replica as u64,
            "luck" => luck.chance(300).into(),
            _ => 0,
        }
    }

    fn stall(&self, context: &Context, command: &[u8], verb: &str) {
        let root = Root { place: context.place().clone(), call: Call::of(context.caller(), command) };
        let mistake = if verb == "exit" { Mistake::Exit } else { Mistake::Hang };
        let observed = Observed { mistake, suspects: vec![Suspect { root, entries: Vec::new() }] };
        (self.process.stall)(Stall { observed, ends: verb == "slow" });
    }
}

impl Application for Erratic {
    /// The reply has the position of the command's entry in the journal, and the entry.
    async fn execute(&self, context: &Context, command: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(command);
        let (mut verb, number, mut rest) = parts(&text);
        if verb == "wait" {
            if let Store::Tables { numbers, .. } = &self.store {
                drop(numbers.lock(&0_u64).await.wait_while(|opened| *opened < Some(number)).await);
            }
            (verb, _, rest) = parts(rest);
        }
        if let ("audit", Some(rows)) = (verb, &self.rows) {
            return rows.journal().await;
        }
        let deviation = self.deviation(rest);
        match (verb, &self.store) {
            ("audit", _) => return self.append("").await,
            ("open", Store::Tables { numbers, .. }) => {
                let mut opened = numbers.lock(&0_u64).await;
                *opened = Some(number).max(*opened);
                opened.notify_all().await;
            }
            ("key", Store::Tables { numbers, .. }) => numbers.insert(&(1 + deviation), &number).await,
            ("after" | "delay", _) => {
                let timer =
                    if verb == "after" { rest.to_owned() } else { format!("note {}", TIMER + number) };
                context.after(DELAY_MS + deviation, timer.into_bytes()).await.expect("timers have room");
            }
            ("hang" | "exit" | "slow", _) if deviation > 0 => self.stall(context, command, verb),
            _ => {}
        }
        let only_in = |part| if verb == part { deviation } else { 0 };
        let entry = format!("{number}={:03} ", only_in("value"));
        let position = self.append(&entry).await.len() - entry.len();
        if let Some(rows) = &self.rows {
            rows.insert(position, &entry).await;
        }
        format!("{position} {entry}{}", only_in("reply")).into_bytes()
    }

    fn atomic(&self) -> bool {
        self.is_atomic
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        self.is_atomic && command.starts_with(b"audit")
    }

    fn state(&self) -> Option<&State> {
        if let Store::Tables { state, .. } = &self.store { Some(state) } else { None }
    }

    fn snapshot(&self) -> Vec<u8> {
        let Store::Own(journal) = &self.store else { unreachable!("the host stores tables") };
        lock(journal).clone()
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let Store::Own(journal) = &self.store else { unreachable!("the host restores tables") };
        *lock(journal) = snapshot.to_vec();
        Ok(())
    }
}

/// The verb of a command, its number, and the rest.
pub(crate) fn parts(command: &str) -> (&str, u64, &str) {
    let mut parts = command.splitn(3, ' ');
    let mut next = || parts.next().unwrap_or_default();
    (next(), next().parse().unwrap_or_default(), next())
}

/// A random command, whose mistake has one of these `odds`.
pub(crate) fn draw(rng: &mut Rng, number: u64, odds: &[&str]) -> String {
    let verb = *rng.pick(&["reply", "value", "key", "delay", "hang", "exit", "slow"]);
    let (verb, odds) = if rng.chance(400) { (verb, *rng.pick(odds)) } else { ("note", "never") };
    match rng.within(0, 4) {
        0 => format!("after {number} {verb} {} {odds}", TIMER + number),
        1 => format!("wait {number} {verb} {number} {odds}"),
        _ => format!("{verb} {number} {odds}"),
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
