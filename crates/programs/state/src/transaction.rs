//! One attempt of an atomic command: its key locks, and the effects that it keeps back until the commit.
//!
//! The containers of an atomic application find the transaction through the thread that polls the command.
//! They lock each key or range at its first use. Reads then need no turn of the scheduler: the key lock fixes
//! the value, and [`smr_scheduler::Mutex::unordered`] protects the pages.
//!
//! A transaction on a snapshot reads only that, and locks nothing.

mod indexes;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use smr_scheduler::{Access, KeyRequest, Span};
use smr_wire::Timestamp;

use crate::events::Shared;
use crate::index_definition::is_index;
use crate::key_range::{EVERYTHING, Interval, KeyRange, beginning_with, key_in};
use crate::load::Load;
use crate::place::Place;
use crate::read_ranges::ReadRanges;
use crate::stored::Stored;
use crate::stripes::Stripes;
use crate::timer::Timer;
use crate::timer_pages::TimerChanges;
use crate::tree::Tree;
use crate::value::{TOO_LONG, Value, fits};
use crate::writes::Write;
use crate::written::Written;

/// Most ranges that a command locks in one table. For a further one it locks the whole table, since the
/// scheduler compares each request with all ranges.
const RANGES_MAX: usize = 64;

/// A view gets a copy of up to this many writes in its range. Otherwise it shares all writes to the table,
/// which the next write copies while the view exists.
const COPIED_MAX: usize = 16;

/// Stands for a table in the key locks of timers' names. It is no UTF-8, so no table has this name.
const TIMER_NAMES: &[u8] = &[0xfd];

/// The same for the places of commands that read much.
const PLACES: &[u8] = &[0xfc];

thread_local! {
    static CURRENT: RefCell<Option<Arc<Transaction>>> = const { RefCell::new(None) };
}

#[derive(Debug)]
#[doc(hidden)]
pub struct Transaction {
    access: Access,
    now: Timestamp,
    snapshot: Option<Arc<Stored>>,
    /// Only on a snapshot, and only if the reader has asked for them.
    ranges: Option<ReadRanges>,
    /// The lock under which it draws from sequences. A conversion has none: there they behave as counters.
    commits: Option<Arc<smr_scheduler::Mutex<()>>>,
    /// Only the task of the command uses it.
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    tables: BTreeMap<Arc<str>, Used>,
    notified: BTreeSet<Vec<u8>>,
    further: Vec<Further>,
    events: Vec<Events>,
    timer_names: Locked,
    /// Shared with views. `None` saves most commands an allocation.
    timers: Option<Arc<TimerChanges>>,
    interrupt: Option<Interrupt>,
    has_queried: bool,
    /// Of all its writes, also the replaced ones.
    written_bytes: u64,
    written_bytes_max: Option<u64>,
}

/// What a command has done to one table.
#[derive(Debug)]
struct Used {
    locked: Locked,
    /// Keys whose values are in a guard, which may have changed them.
    guarded: BTreeSet<Vec<u8>>,
    /// Shared with views.
    written: Arc<Written>,
    /// `None` until the command asks for the load of the table.
    load: Option<RunningLoad>,
    /// Rows whose entries in indexes are those of an earlier value; `None` for the committed one.
    unindexed: BTreeMap<Vec<u8>, Option<Option<Vec<u8>>>>,
    /// In a unique index, the fields of the entries that it has added or removed.
    unique_fields: BTreeSet<Vec<u8>>,
}

/// The key locks of a command in one table. A second request would queue behind the commands that wait for
/// the first.
#[derive(Debug, Default)]
struct Locked {
    keys: BTreeSet<Vec<u8>>,
    ranges: Vec<Interval>,
}

/// The load of a locked table, kept so that no write is counted twice.
#[derive(Debug)]
struct RunningLoad {
    counted: Load,
    /// Keys that were written since, each with its load in `counted`; `None` for that of the committed entry.
    uncounted: BTreeMap<Vec<u8>, Option<Load>>,
}

/// The reason why an attempt ends before its command does. It has no effect then.
#[derive(Debug)]
#[doc(hidden)]
pub enum Interrupt {
    /// It was the victim of a deadlock.
    Undone,
    /// It waits until a command notifies this [`lock_key`], or until this time.
    Waits(Vec<u8>, Option<Timestamp>),
    /// It writes at least so many bytes, which exceeds its [limit](Transaction::limit_writes).
    NeedsRoom(u64),
}

/// All effects of an attempt.
#[derive(Debug)]
#[doc(hidden)]
pub struct Effects {
    written: Vec<Arc<Written>>,
    /// The [`lock_key`] of each entry whose waiting commands start again.
    pub notified: BTreeSet<Vec<u8>>,
    pub further: Vec<Further>,
    pub events: Vec<Events>,
    pub timers: Option<Arc<TimerChanges>>,
    /// Whether it has read an index.
    pub has_queried: bool,
}

/// What a command appends to one stream.
#[derive(Debug)]
#[doc(hidden)]
pub struct Events {
    pub stream: Arc<Shared>,
    pub values: Vec<Vec<u8>>,
}

/// A command that another one starts.
#[derive(Debug)]
#[doc(hidden)]
pub struct Further {
    /// `None` to start it at once.
    pub due: Option<Timestamp>,
    pub place: Place,
    pub command: Vec<u8>,
}

#[doc(hidden)]
impl Transaction {
    /// Runs `command` as a new transaction at the agreed time `now`.
    pub fn attempt<T>(
        access: Access,
        now: Timestamp,
        commits: Option<Arc<smr_scheduler::Mutex<()>>>,
        command: impl Future<Output = T>,
    ) -> impl Future<Output = Result<(T, Effects), Interrupt>> {
        Transaction::run(
            Arc::new(Transaction {
                access,
                now,
                snapshot: None,
                ranges: None,
                commits,
                progress: Mutex::default(),
            }),
            command,
        )
    }

    /// The same on a snapshot that has all tables of the command.
    pub fn on_snapshot<T>(
        snapshot: Arc<Stored>,
        ranges: Option<ReadRanges>,
        now: Timestamp,
        command: impl Future<Output = T>,
    ) -> impl Future<Output = Result<(T, Effects), Interrupt>> {
        let (access, snapshot, progress) = (Access::Read, Some(snapshot), Mutex::default());
        Transaction::run(
            Arc::new(Transaction { access, now, snapshot, ranges, commits: None, progress }),
            command,
        )
    }

    async fn run<T>(
        transaction: Arc<Transaction>,
        command: impl Future<Output = T>,
    ) -> Result<(T, Effects), Interrupt> {
        let mut command = pin!(command);
        let output = poll_fn(|cx| {
            let _current = Current::set(&transaction);
            let polled = command.as_mut().poll(cx);
            transaction.progress().interrupt.take().map_or(polled.map(Ok), |why| Poll::Ready(Err(why)))
        });
        let output = output.await?;
        let Progress { tables, notified, further, events, timers, has_queried, .. } =
            std::mem::take(&mut *transaction.progress());
        let written = tables.into_values().map(|used| used.written);
        let written = written.filter(|written| !written.entries.is_empty()).collect();
        Ok((output, Effects { written, notified, further, events, timers, has_queried }))
    }

    /// The transaction of the command that this thread polls.
    #[inline]
    pub fn current() -> Option<Arc<Transaction>> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// # Panics
    /// If the command only reads. No key lock protects a sequence, so its number would depend on timing.
    pub(super) fn lock_of_draws(&self) -> Option<Arc<smr_scheduler::Mutex<()>>> {
        assert!(self.access == Access::Write, "the command is declared to only read, but it drew a number");
        self.commits.clone()
    }

    /// Ends the attempt as soon as it has written more.
    pub fn limit_writes(&self, bytes_max: u64) {
        self.progress().written_bytes_max = Some(bytes_max);
    }

    /// Returns only if further writes of so many `bytes` keep the [limit](Transaction::limit_writes).
    pub async fn expect_writes(&self, bytes: u64) {
        if self.progress().exceeds_limit(bytes) {
            pending::<()>().await;
        }
    }

    /// Waits until no other command has this place, and keeps it until the command ends.
    pub async fn take_place(&self, place: &[u8]) {
        let request = KeyRequest::new(vec![Span::Key(key_in(PLACES, place))], Access::Write);
        if smr_scheduler::lock_keys(request).await.is_err() {
            self.interrupt(Interrupt::Undone).await;
        }
    }

    /// Starts another command at the commit.
    #[inline]
    pub fn start(&self, further: Further) {
        self.progress().further.push(further);
    }

    /// Appends an event at the commit.
    pub(super) fn append(&self, stream: &Arc<Shared>, value: Vec<u8>) {
        let all = &mut self.progress().events;
        match all.iter_mut().find(|events| Arc::ptr_eq(&events.stream, stream)) {
            Some(events) => events.values.push(value),
            None => all.push(Events { stream: Arc::clone(stream), values: vec![value] }),
        }
    }

    /// Locks those of `keys` that it has not locked yet, in one turn.
    pub(super) async fn lock(&self, table: &Arc<Stripes>, keys: &[impl AsRef<[u8]> + Sync]) {
        if self.snapshot.is_some() {
            if let Some(ranges) = &self.ranges {
                keys.iter().for_each(|key| ranges.note(&table.name, Interval::of_key(key.as_ref())));
            }
            return;
        }
        let keys = keys.iter().map(AsRef::as_ref);
        let new: Vec<&[u8]> =
            self.using(table, |used| keys.filter(|key| !used.locked.contains(key)).collect());
        if !new.is_empty() {
            self.request(new.iter().map(|key| Span::Key(lock_key(&table.name, key))).collect()).await;
            self.using(table, |used| used.locked.keys.extend(new.into_iter().map(<[u8]>::to_vec)));
        }
    }

    /// Locks all keys in `range`, also the absent ones.
    pub(super) async fn lock_range(&self, table: &Arc<Stripes>, range: &KeyRange) {
        if let Some(ranges) = &self.ranges {
            ranges.note(&table.name, Interval::of(range));
        }
        if self.snapshot.is_none()
            && let Some(interval) = self.using(table, |used| used.locked.missing(range))
        {
            self.request(vec![interval.span(table.name.as_bytes())]).await;
            self.using(table, |used| used.locked.ranges.push(interval));
        }
    }

    /// Sets or cancels a timer at the commit. Returns the earlier change of this command, if there is one.
    pub async fn change_timer(&self, name: &str, timer: Option<Timer>) -> Option<Option<Timer>> {
        if !self.progress().timer_names.contains(name.as_bytes()) {
            self.request(vec![Span::Key(key_in(TIMER_NAMES, name.as_bytes()))]).await;
            self.progress().timer_names.keys.insert(name.into());
        }
        Arc::make_mut(self.progress().timers.get_or_insert_default()).insert(name.to_owned(), timer)
    }

    /// Locks the names of timers that begin with `prefix`. Returns its changes of timers so far.
    pub async fn lock_timers(&self, prefix: &str) -> Arc<TimerChanges> {
        let missing = self.progress().timer_names.missing(&beginning_with(prefix.as_bytes()));
        if let Some(interval) = missing {
            self.request(vec![interval.span(TIMER_NAMES)]).await;
            self.progress().timer_names.ranges.push(interval);
        }
        self.progress().timers.clone().unwrap_or_default()
    }

    /// The encoded value of a locked key.
    pub(super) fn read(&self, table: &Arc<Stripes>, key: &[u8]) -> Option<Vec<u8>> {
        let written = self.using(table, |used| used.unguarded(key).entries.get(key).cloned());
        written.unwrap_or_else(|| self.committed(table, key))
    }

    fn committed(&self, table: &Stripes, key: &[u8]) -> Option<Vec<u8>> {
        let copy = |tree: &Tree| tree.get(key).as_deref().map(<[u8]>::to_vec);
        match &self.snapshot {
            Some(snapshot) => copy(&snapshot.tables[&table.name][table.place_of(key)]),
            None => table.of(key).tree.unordered(|tree| copy(tree)),
        }
    }

    /// The committed entries of a table.
    pub(super) fn trees(&self, table: &Stripes) -> Vec<Tree> {
        self.snapshot.as_ref().map_or_else(|| table.unordered(), |it| it.tables[&table.name].clone())
    }

    /// Sets or removes the value of a locked key.
    ///
    /// # Panics
    /// If the value cannot be stored, unless the command panics already.
    pub(super) fn write<V: Value>(&self, table: &Arc<Stripes>, key: &[u8], value: Option<&V>) {
        let value = value.map(borsh::to_vec).transpose();
        if let Ok(value) = &value {
            let mut progress = self.progress();
            progress.written_bytes += Load::of(key, value.as_deref()).bytes;
            progress.exceeds_limit(0);
        }
        match value {
            Ok(value) if value.as_deref().is_none_or(fits) => self.using(table, |used| {
                let previous = Arc::make_mut(used.unguarded(key)).entries.insert(key.to_vec(), value);
                if let Some(load) = &mut used.load {
                    let previous = previous.as_ref().map(|value| Load::of(key, value.as_deref()));
                    load.uncounted.entry(key.to_vec()).or_insert(previous);
                }
                if !table.indexes().is_empty() {
                    used.unindexed.entry(key.to_vec()).or_insert(previous);
                }
            }),
            Ok(_) => assert!(smr_scheduler::executor::is_panicking(), "{TOO_LONG}"),
            Err(error) => {
                assert!(smr_scheduler::executor::is_panicking(), "a value cannot be encoded: {error}");
            }
        }
    }

    /// Removes the value of a locked key. Returns whether there was one.
    pub(super) fn remove(&self, table: &Arc<Stripes>, key: &[u8]) -> bool {
        let was_there = self.read(table, key).is_some();
        self.write::<()>(table, key, None);
        was_there
    }

    /// Its writes to a table so far, for a view of `range`.
    pub(super) fn written(&self, table: &Arc<Stripes>, range: &KeyRange) -> Arc<Written> {
        let interval = Interval::of(range);
        self.using(table, |used| {
            assert!(!used.guarded.iter().any(|key| interval.contains(key)), "{GUARDED}");
            let within = used
                .written
                .entries
                .range(interval.start.clone()..)
                .take_while(|(key, _)| interval.contains(key));
            if within.clone().nth(COPIED_MAX).is_some() {
                return Arc::clone(&used.written);
            }
            let entries = within.map(|(key, value)| (key.clone(), value.clone())).collect();
            Arc::new(Written { stripes: Arc::clone(table), entries })
        })
    }

    /// The load of a table with its writes. It has locked the whole table, whose entries are `trees`.
    pub(super) fn load(&self, table: &Arc<Stripes>, trees: &[Tree]) -> Load {
        self.using(table, |Used { guarded, written, load, .. }| {
            assert!(guarded.is_empty(), "{GUARDED}");
            let RunningLoad { counted, uncounted } = load.get_or_insert_with(|| RunningLoad {
                counted: trees.iter().map(Tree::load).sum(),
                uncounted: written.entries.keys().map(|key| (key.clone(), None)).collect(),
            });
            for (key, old) in std::mem::take(uncounted) {
                let old =
                    old.unwrap_or_else(|| Load::of(&key, trees[table.place_of(&key)].get(&key).as_deref()));
                counted.replace(old, Load::of(&key, written.entries[&key].as_deref()));
            }
            *counted
        })
    }

    /// A guard has the value of a key. Other uses of the key fail until [`Transaction::unguard`].
    pub(super) fn guard(&self, table: &Arc<Stripes>, key: &[u8]) {
        self.using(table, |used| used.guarded.insert(key.to_vec()));
    }

    pub(super) fn unguard(&self, table: &Arc<Stripes>, key: &[u8]) {
        self.using(table, |used| used.guarded.remove(key));
    }

    /// Wakes the commands that wait at a key, at the commit.
    pub(super) fn notify(&self, table: &Stripes, key: &[u8]) {
        self.progress().notified.insert(lock_key(&table.name, key));
    }

    /// Ends the attempt to wait at a key. Returns only if the time `until` has come.
    pub(super) async fn wait(&self, table: &Stripes, key: &[u8], until: Option<Timestamp>) {
        if until.is_none_or(|until| self.now < until) {
            self.interrupt(Interrupt::Waits(lock_key(&table.name, key), until)).await;
        }
    }

    async fn request(&self, spans: Vec<Span>) {
        if smr_scheduler::lock_keys(KeyRequest::new(spans, self.access)).await.is_err() {
            self.interrupt(Interrupt::Undone).await;
        }
    }

    async fn interrupt(&self, why: Interrupt) {
        self.progress().interrupt.get_or_insert(why);
        pending::<()>().await;
    }

    fn using<R>(&self, table: &Arc<Stripes>, work: impl FnOnce(&mut Used) -> R) -> R {
        let mut progress = self.progress();
        work(progress.tables.entry(Arc::clone(&table.name)).or_insert_with(|| Used::new(table)))
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        // Guards are dropped after a panic too.
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Stripes {
    /// The transaction of the running command, if the application is atomic.
    ///
    /// # Panics
    /// In a task that is no command.
    #[inline]
    pub(super) fn transaction(&self) -> Option<Arc<Transaction>> {
        const OUTSIDE: &str = "only commands of an atomic application use containers; start one with \
                               `Context::spawn`, or let `Application::atomic` return false";
        self.is_atomic().then(|| Transaction::current().expect(OUTSIDE))
    }
}

const GUARDED: &str = "a command used an entry while it had a guard of that entry; use the guard, or drop it";

impl Progress {
    /// Ends the attempt if its writes and `more` bytes exceed their limit.
    fn exceeds_limit(&mut self, more: u64) -> bool {
        let bytes = self.written_bytes + more;
        let exceeds = self.written_bytes_max.is_some_and(|bytes_max| bytes > bytes_max);
        if exceeds {
            self.interrupt.get_or_insert(Interrupt::NeedsRoom(bytes));
        }
        exceeds
    }
}

impl Used {
    fn new(table: &Arc<Stripes>) -> Used {
        let written = Arc::new(Written { stripes: Arc::clone(table), entries: BTreeMap::new() });
        Used {
            locked: Locked::default(),
            guarded: BTreeSet::new(),
            written,
            load: None,
            unindexed: BTreeMap::new(),
            unique_fields: BTreeSet::new(),
        }
    }

    /// The writes, to use `key`. Two guards of one entry would each write their own value back.
    fn unguarded(&mut self, key: &[u8]) -> &mut Arc<Written> {
        assert!(!self.guarded.contains(key), "{GUARDED}");
        &mut self.written
    }
}

impl Locked {
    fn contains(&self, key: &[u8]) -> bool {
        self.keys.contains(key) || self.ranges.iter().any(|range| range.contains(key))
    }

    /// The interval to lock for `range`, unless it is locked.
    fn missing(&self, range: &KeyRange) -> Option<Interval> {
        let wanted = Interval::of(range);
        let is_locked = self.ranges.iter().any(|locked| locked.covers(&wanted));
        (!is_locked).then(|| if self.ranges.len() < RANGES_MAX { wanted } else { Interval::default() })
    }
}

#[doc(hidden)]
impl Effects {
    #[inline]
    pub fn has_writes(&self) -> bool {
        !self.written.is_empty()
    }

    /// Whether it does anything but notify.
    #[inline]
    pub fn has_changes(&self) -> bool {
        self.has_writes() || !self.further.is_empty() || !self.events.is_empty() || self.timers.is_some()
    }

    /// The bytes of its new entries, events and further commands.
    pub fn bytes(&self) -> u64 {
        let entries = self.written.iter().flat_map(|written| &written.entries);
        let entries = entries.map(|(key, value)| Load::of(key, value.as_deref()).bytes);
        let events = self.events.iter().flat_map(|events| &events.values).map(|value| value.len() as u64);
        entries.chain(events).chain(self.commands()).sum()
    }

    /// The bytes of its timers and spawned commands, one by one.
    pub fn commands(&self) -> impl Iterator<Item = u64> {
        let named = self.timers.iter().flat_map(|all| all.values().flatten()).map(|timer| &timer.command);
        named.chain(self.further.iter().map(|further| &further.command)).map(|command| command.len() as u64)
    }

    /// By how many bytes it grows the state. If a timer has caused it, one further command takes the place of
    /// that timer's own.
    pub fn growth(&self, is_of_timer: bool) -> u64 {
        let replaced = self.written.iter().flat_map(|written| {
            let load = |key: &Vec<u8>| {
                written.stripes.of(key).tree.unordered(|it| Load::of(key, it.get(key).as_deref()).bytes)
            };
            written.entries.keys().map(load)
        });
        self.bytes().saturating_sub(replaced.chain(self.commands().take(is_of_timer.into())).sum())
    }

    /// Stores the writes, by table and key, and appends them to `log`. Pages depend on the order of writes,
    /// so the caller must hold the lock of commits. Replicas vote on the log, so it has no derived entries.
    pub fn store(&mut self, log: &mut Vec<Write>) {
        for Written { stripes, entries } in self.written.drain(..).map(Arc::unwrap_or_clone) {
            for (key, value) in entries {
                stripes.of(&key).tree.unordered(|tree| tree.store(&key, value.as_deref()));
                if !is_index(&stripes.name) {
                    log.push(Write { table: Arc::clone(&stripes.name), key, value });
                }
            }
        }
    }
}

/// The key of an entry among the keys of all tables.
#[inline]
#[doc(hidden)]
pub fn lock_key(table: &str, key: &[u8]) -> Vec<u8> {
    key_in(table.as_bytes(), key)
}

/// Locks the names of all timers until the current task ends. The task must hold no other lock.
#[doc(hidden)]
pub async fn lock_timer_names() {
    let all = KeyRequest::new(vec![Interval::of(&EVERYTHING).span(TIMER_NAMES)], Access::Write);
    smr_scheduler::lock_keys(all).await.expect("the first request of a task never undoes it");
}

/// Makes a transaction the current one of this thread, until it is dropped.
struct Current;

impl Current {
    fn set(transaction: &Arc<Transaction>) -> Current {
        CURRENT.set(Some(Arc::clone(transaction)));
        Current
    }
}

impl Drop for Current {
    fn drop(&mut self) {
        CURRENT.set(None);
    }
}
