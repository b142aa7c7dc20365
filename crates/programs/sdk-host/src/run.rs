//! Carries out the operations of one command, as a task of the deterministic scheduler.

mod query;
mod read_bytes;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use smr_exec::{Context, Origin};
use smr_proto::v1::container::Kind;
use smr_proto::v1::operation::Operation;
use smr_proto::v1::{self, Entry, ListTimers, Scan, SetTimer, Spawn};
use smr_schema::{Call, json};
use smr_state::text::{Words, write_word};
use smr_state::{
    Cell, Index, JsonRange, KEY_BYTES_MAX, Many, Sequence, State, Stream, Table, Timer, VALUE_BYTES_MAX,
    Whole,
};
use smr_wire::Timestamp;
use smr_wire::stream::EVENT_BYTES_MAX;

use self::read_bytes::{ENTRY_BYTES, ReadBytes};
use crate::broken::Broken;
use crate::declaration::indexes;
use crate::declaration::{Declared, stream_options};
use crate::limits::{COUNT_MAX, OPERATIONS_MAX};

type Bytes = Vec<u8>;

/// A container that the host keeps for the application.
pub(crate) enum Container {
    Entries(Box<Entries>),
    Counter(Cell<u64>),
    Sequence(Sequence),
    Stream(Stream<str>),
}

/// A table. A cell and a mutex are tables with one key.
pub(crate) struct Entries {
    declared: v1::Container,
    table: Table<Bytes, Bytes>,
    indexes: Vec<Index<JsonRange, Bytes, Bytes>>,
}

impl Container {
    pub(crate) fn new(
        declared: &v1::Container,
        exposed: &[smr_schema::Stream],
        state: &mut State,
    ) -> Container {
        let table = match declared.kind() {
            Kind::Counter if declared.has_gaps() => {
                return Container::Sequence(state.sequence(&declared.name));
            }
            Kind::Counter => return Container::Counter(state.counting_cell(&declared.name)),
            Kind::Stream => {
                let stream = state.stream(&declared.name, stream_options(declared));
                if let Some(exposed) = exposed.iter().find(|exposed| exposed.name == declared.name) {
                    stream.expose(exposed.allow.clone());
                }
                return Container::Stream(stream);
            }
            Kind::Table => state.table(&declared.name),
            Kind::Cell | Kind::Mutex => state.table_in_stripes(&declared.name, 1),
        };
        let definitions = indexes::definitions(declared).expect("the declaration was checked");
        let indexes = definitions.into_iter().map(|index| state.json_index(&table, index)).collect();
        Container::Entries(Box::new(Entries { declared: declared.clone(), table, indexes }))
    }
}

impl Entries {
    fn check_key(&self, key: &[u8]) -> Result<(), Broken> {
        match key.len() {
            1.. if self.declared.kind() != Kind::Table => Err(Broken::Unknown),
            0..=KEY_BYTES_MAX => Ok(()),
            bytes => Err(Broken::KeyTooLong(bytes)),
        }
    }

    /// The form in which the table stores `value`.
    fn stored(&self, mut value: Bytes) -> Result<Bytes, Broken> {
        if self.declared.json {
            value = json::canonical(&value).map_err(|error| Broken::Json(error.to_string()))?;
        }
        // The table stores the length too.
        let bytes = size_of::<u32>() + value.len();
        if bytes <= VALUE_BYTES_MAX { Ok(value) } else { Err(Broken::ValueTooLong(bytes)) }
    }

    fn name(&self) -> &str {
        &self.declared.name
    }

    fn not_locked(&self) -> Broken {
        Broken::NotLocked(self.name().to_owned())
    }
}

/// One execution of a command. Dropping it releases its locks.
pub(crate) struct Run<'a> {
    containers: &'a [Container],
    declared: &'a Declared,
    ctx: &'a Context,
    reads_only: bool,
    /// By the name of the container.
    held: BTreeMap<&'a str, Held<'a>>,
    operations: usize,
    read: ReadBytes,
}

enum Held<'a> {
    Keys(Many<'a, Bytes, Bytes>),
    All(Whole<'a, Bytes, Bytes>),
}

impl<'a> Run<'a> {
    pub(crate) fn new(
        containers: &'a [Container],
        declared: &'a Declared,
        ctx: &'a Context,
        call: &Call,
    ) -> Run<'a> {
        Run { reads_only: call.reads_only, ..Run::writing(containers, declared, ctx) }
    }

    pub(crate) fn writing(containers: &'a [Container], declared: &'a Declared, ctx: &'a Context) -> Run<'a> {
        let held = BTreeMap::new();
        Run { containers, declared, ctx, reads_only: false, held, operations: 0, read: ReadBytes::new() }
    }

    pub(crate) async fn perform(&mut self, mut operation: v1::Operation) -> Result<v1::Result, Broken> {
        self.operations += 1;
        if self.operations > OPERATIONS_MAX {
            return Err(Broken::TooManyOperations);
        }
        let before = self.read.bytes;
        loop {
            let again = reads(&operation).then(|| operation.clone());
            match (self.attempt(operation).await, again) {
                (Err(Broken::ReadTooMuch), Some(again)) => operation = again,
                (result, _) => return result,
            }
            self.read.bytes = before;
            // Boxed, so that the tasks of other commands do not carry its future.
            Box::pin(self.read.widen(self.ctx)).await?;
        }
    }

    /// The time for which it has waited for other reads.
    pub(crate) fn waited(&self) -> Duration {
        self.read.waited
    }

    async fn attempt(&mut self, operation: v1::Operation) -> Result<v1::Result, Broken> {
        let container = self.containers.get(operation.container as usize);
        let operation = operation.operation.ok_or(Broken::Unknown)?;
        let changes = matches!(operation, Operation::Write(_) | Operation::Append(_) | Operation::Spawn(_) | Operation::Count(..=-1 | 1..) | Operation::SetTimer(_) | Operation::CancelTimer(_));
        if self.reads_only && changes {
            return Err(Broken::ReadsOnly);
        }
        let mut result = v1::Result::default();
        match (operation, container) {
            (Operation::Spawn(spawn), _) => self.spawn(spawn).await?,
            (Operation::SetTimer(SetTimer { name, words, delay_ms, json_words }), _) => {
                self.ctx.set_timer(&name, delay_ms, self.command(words, &json_words)?).await?;
            }
            (Operation::CancelTimer(name), _) => {
                result.count = Some(self.ctx.cancel_timer(&name).await?.into());
            }
            (Operation::ListTimers(list), _) => result.timers = self.timers(list).await?,
            (Operation::Count(more), Some(Container::Counter(cell))) => {
                result.count = count(cell, more).await;
            }
            (Operation::Count(1), Some(Container::Sequence(sequence))) => {
                result.count = Some(sequence.next().await).filter(|next| *next <= COUNT_MAX);
            }
            (Operation::Append(value), Some(Container::Stream(stream))) => stream.append_json(event(&value)?),
            // Boxed, so that the tasks of other commands do not carry its future.
            (Operation::Query(query), Some(Container::Entries(of))) => {
                result = Box::pin(self.query(of, query)).await?;
            }
            (operation, Some(Container::Entries(of))) => result.entries = self.access(of, operation).await?,
            _ => return Err(Broken::Unknown),
        }
        Ok(result)
    }

    /// Whether it holds a lock of the container with this index.
    pub(crate) fn has_locked(&self, container: u32) -> bool {
        let container = self.containers.get(container as usize);
        matches!(container, Some(Container::Entries(of)) if self.held.contains_key(of.name()))
    }

    async fn access(&mut self, of: &'a Entries, operation: Operation) -> Result<Vec<Entry>, Broken> {
        match operation {
            Operation::Lock(_) | Operation::LockAll(_) if self.held.contains_key(of.name()) => {
                return Err(Broken::Relock(of.name().to_owned()));
            }
            Operation::Lock(lock) => return self.lock(of, &lock.keys).await,
            Operation::Read(key) => return self.read(of, &key).await,
            Operation::Scan(scan) => return self.scan(of, scan, Direction::Forward).await,
            Operation::ScanBack(scan) => return self.scan(of, scan, Direction::Backward).await,
            Operation::LockAll(_) => drop(self.held.insert(of.name(), Held::All(of.table.lock_all().await))),
            Operation::Unlock(_) => drop(self.held.remove(of.name()).ok_or_else(|| of.not_locked())?),
            Operation::Write(entry) if of.declared.kind() != Kind::Mutex => self.write(of, entry).await?,
            Operation::Wait(wait) => self.wait(of, wait.until_ms.map(Timestamp)).await?,
            Operation::Notify(key) => of.table.notify_all(&key).await,
            _ => return Err(Broken::Unknown),
        }
        Ok(Vec::new())
    }

    async fn lock(&mut self, of: &'a Entries, keys: &[Bytes]) -> Result<Vec<Entry>, Broken> {
        keys.iter().try_for_each(|key| of.check_key(key))?;
        if keys.is_empty() || keys.iter().collect::<BTreeSet<_>>().len() < keys.len() {
            return Err(Broken::Keys);
        }
        let locked = of.table.lock_many(keys).await;
        let entries = self.read.all(keys.iter().map(|key| (Vec::new(), locked.get(key))))?;
        self.held.insert(of.name(), Held::Keys(locked));
        Ok(entries)
    }

    async fn read(&mut self, of: &Entries, key: &[u8]) -> Result<Vec<Entry>, Broken> {
        let value = match self.lock_of(of, key)? {
            None => of.table.get(key).await,
            Some(Held::Keys(locked)) => locked.get(key),
            Some(Held::All(locked)) => locked.get(key),
        };
        self.read.all([(Vec::new(), value)])
    }

    async fn write(&mut self, of: &Entries, Entry { key, value }: Entry) -> Result<(), Broken> {
        let value = value.map(|value| of.stored(value)).transpose()?;
        match (self.lock_of(of, &key)?, &value) {
            (None, Some(value)) => of.table.insert(&key, value).await,
            (None, None) => _ = of.table.remove(&key).await,
            (Some(Held::Keys(locked)), value) => locked.set(&key, value.as_ref()),
            (Some(Held::All(locked)), Some(value)) => locked.insert(&key, value),
            (Some(Held::All(locked)), None) => _ = locked.remove(&key),
        }
        Ok(())
    }

    async fn scan(&mut self, of: &Entries, scan: Scan, direction: Direction) -> Result<Vec<Entry>, Broken> {
        let Scan { start, end, limit } = scan;
        let range = (Bound::Included(start), end.map_or(Bound::Unbounded, Bound::Excluded));
        match self.held.get_mut(of.name()) {
            Some(Held::All(locked)) => self.read.scan(locked.range(range), direction, limit),
            Some(Held::Keys(_)) if !self.declared.is_atomic => Err(of.not_locked()),
            _ => self.read.scan(of.table.range(range).await.iter(), direction, limit),
        }
    }

    async fn timers(&mut self, ListTimers { prefix, limit }: ListTimers) -> Result<Vec<v1::Timer>, Broken> {
        let timers = self.ctx.timers(&prefix).await?;
        let listed = |Timer { name, due, command, .. }| {
            let words = words_of(&command);
            // Each word takes memory like an entry.
            self.read.add(name.len() + command.len() + words.len() * ENTRY_BYTES)?;
            Ok(v1::Timer { name, due_ms: due.0, words })
        };
        timers.iter().take(at_most(limit)).map(listed).collect()
    }

    async fn wait(&mut self, of: &Entries, until: Option<Timestamp>) -> Result<(), Broken> {
        match self.held.get_mut(of.name()) {
            Some(Held::Keys(locked)) if locked.count() == 1 => locked.wait(until).await,
            _ => return Err(Broken::Wait(of.name().to_owned())),
        }
        Ok(())
    }

    async fn spawn(&mut self, Spawn { words, delay_ms, json_words }: Spawn) -> Result<(), Broken> {
        let command = self.command(words, &json_words)?;
        Ok(match delay_ms {
            Some(delay_ms) => self.ctx.after(delay_ms, command).await,
            None => self.ctx.spawn(command).await,
        }?)
    }

    /// A further command, if the application takes it.
    fn command(&self, mut words: Vec<String>, json_words: &[u32]) -> Result<Bytes, Broken> {
        self.declared.commands.quote_texts(&mut words, json_words);
        let mut command = Vec::new();
        for word in words {
            write_word(&mut command, word.as_bytes());
            command.push(b' ');
        }
        command.pop();
        // Its reply is dropped, so a later refusal would go unnoticed.
        self.declared.commands.check(&command, Origin::Program).map_err(Broken::Refused)?;
        Ok(command)
    }

    /// The lock that covers `key`, or `None` if the run holds none of this container. Another key may share
    /// the lock that the run holds. So it is always refused, not only for some keys. An atomic run has a lock
    /// for each key.
    fn lock_of(&mut self, of: &Entries, key: &[u8]) -> Result<Option<&mut Held<'a>>, Broken> {
        of.check_key(key)?;
        match self.held.get_mut(of.name()) {
            Some(Held::Keys(locked)) if !locked.has_locked(key) => {
                if self.declared.is_atomic {
                    Ok(None)
                } else {
                    Err(of.not_locked())
                }
            }
            held => Ok(held),
        }
    }
}

/// Whether the operation returns entries or timers, and changes nothing.
fn reads(operation: &v1::Operation) -> bool {
    use Operation::{ListTimers, Lock, Query, Read, Scan, ScanBack};
    matches!(operation.operation, Some(Lock(_) | Read(_) | Scan(_) | ScanBack(_) | ListTimers(_) | Query(_)))
}

/// The form in which a stream stores `value`.
fn event(value: &[u8]) -> Result<Bytes, Broken> {
    let value = json::canonical(value).map_err(|error| Broken::Json(error.to_string()))?;
    if value.len() <= EVENT_BYTES_MAX { Ok(value) } else { Err(Broken::EventTooLong(value.len())) }
}

async fn count(counter: &Cell<u64>, more: i64) -> Option<u64> {
    let mut number = counter.lock().await;
    let sum = number.checked_add_signed(more).filter(|sum| *sum <= COUNT_MAX)?;
    if more != 0 {
        *number = sum;
    }
    Some(sum)
}

fn words_of(command: &[u8]) -> Vec<String> {
    let mut words = Words::new(command);
    let words = std::iter::from_fn(|| words.word().ok().flatten());
    words.map(|word| String::from_utf8_lossy(&word.bytes).into_owned()).collect()
}

fn at_most(limit: Option<u32>) -> usize {
    limit.map_or(usize::MAX, |limit| limit as usize)
}

#[derive(Clone, Copy)]
enum Direction {
    Forward,
    Backward,
}

impl ReadBytes {
    fn all(
        &mut self,
        entries: impl IntoIterator<Item = (Bytes, Option<Bytes>)>,
    ) -> Result<Vec<Entry>, Broken> {
        let counted = |(key, value): (Bytes, Option<Bytes>)| {
            self.add(key.len() + value.as_ref().map_or(0, Vec::len))?;
            Ok(Entry { key, value })
        };
        entries.into_iter().map(counted).collect()
    }

    fn scan(
        &mut self,
        entries: impl DoubleEndedIterator<Item = (Bytes, Bytes)>,
        direction: Direction,
        limit: Option<u32>,
    ) -> Result<Vec<Entry>, Broken> {
        let entries = entries.map(|(key, value)| (key, Some(value)));
        match direction {
            Direction::Forward => self.all(entries.take(at_most(limit))),
            Direction::Backward => self.all(entries.rev().take(at_most(limit))),
        }
    }
}
