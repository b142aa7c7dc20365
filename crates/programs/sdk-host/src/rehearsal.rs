//! The part of a rehearsal in which the process decodes all stored data with its types: rows, waiting events,
//! and the arguments of pending commands. The host checks only a subset of JSON Schema. A type of the program
//! may refuse more, such as a text that is no UUID.

mod absent;
mod fields;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::time::UNIX_EPOCH;

use smr_crypto::Digest;
use smr_exec::Origin;
use smr_exec::host::HostState;
use smr_exec::host::release::{Report, UnknownField, not_taken};
use smr_proto::v1::container::Kind;
use smr_proto::v1::start::Handler;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{Container, Entry, Sample, Start};
use smr_schema::{Arguments, Call, Meaning};
use smr_state::{State, Unconverted, entry_name, is_event_key, stream_entry};
use smr_wire::Timestamp;
use tokio::runtime::Handle;

use crate::broken::Broken;
use crate::declaration::Declared;
use crate::limits::TURNS_MAX;
use crate::link::Link;
use crate::migration::{self, failed, summary};
use fields::Fields;

/// The collections and fields that the types of a program have, and that a stored row lacks.
pub(crate) type AbsentFields = Mutex<BTreeSet<(String, String)>>;

/// Its calls block, and no command runs meanwhile.
pub(crate) struct Reader<'a> {
    pub(crate) declared: &'a Declared,
    pub(crate) link: &'a Arc<Link>,
    pub(crate) runtime: &'a Handle,
    /// Of the runs. A type may compare a date with the agreed clock.
    pub(crate) time: Timestamp,
    pub(crate) on_read: &'a dyn Fn(u64),
    pub(crate) absent_fields: &'a AbsentFields,
}

impl Reader<'_> {
    pub(crate) fn read_all(&self, pending: &HostState, state: Option<&State>) -> Result<Report, String> {
        let mut report = self.read_pending(pending)?;
        let Some(state) = state else { return Ok(report) };
        for (index, container) in (0..).zip(&self.declared.containers) {
            match container.kind() {
                Kind::Table | Kind::Cell => {
                    report.unknown_fields.extend(self.read_rows(state, index, container)?);
                }
                Kind::Stream => self.read_events(state, index, container)?,
                Kind::Counter | Kind::Mutex => {}
            }
        }
        Ok(report)
    }

    /// Decodes encoded entries, if they are of a table or a cell.
    pub(crate) fn read_batch(&self, name: &str, batch: Vec<(Vec<u8>, Vec<u8>)>) -> Result<(), String> {
        let has_rows = |it: &Container| it.name == name && matches!(it.kind(), Kind::Table | Kind::Cell);
        let Some((index, container)) = (0..).zip(&self.declared.containers).find(|(_, it)| has_rows(it))
        else {
            return Ok(());
        };
        let read = migration::decoded(batch).and_then(|entries| self.decode(index, &entries));
        read.map_err(|failure| unreadable(container, failure))
    }

    fn read_pending(&self, state: &HostState) -> Result<Report, String> {
        let waiting = state.waiting_of_clients().map(|waiting| (Origin::Client, waiting.command.to_vec()));
        let mut pending =
            waiting.chain(state.timers().map(|timer| (Origin::Program, timer.command))).peekable();
        let mut report = Report::default();
        while pending.peek().is_some() {
            let some = Vec::from_iter(pending.by_ref().take(TURNS_MAX));
            let runs =
                Vec::from_iter(some.iter().map(|(origin, command)| self.decode_arguments(command, *origin)));
            for ((origin, command), run) in some.iter().zip(runs) {
                match run.map_err(failed).and_then(|run| run.map_or(Ok(()), Running::taken)) {
                    Ok(()) => {}
                    Err(failure) if *origin == Origin::Client => {
                        return Err(not_taken("waiting", command, &failure.why));
                    }
                    Err(failure) if failure.is_local => {
                        return Err(not_taken("delayed", command, &failure.why));
                    }
                    Err(failure) => report.strand(command, &failure.why)?,
                }
            }
            (self.on_read)(some.len() as u64);
        }
        Ok(report)
    }

    /// `None` if the command has no typed arguments.
    fn decode_arguments(&self, command: &[u8], origin: Origin) -> Result<Option<Running>, String> {
        Ok(match self.declared.commands.read(command, origin.into())? {
            Meaning::Call(Call {
                handler: smr_schema::Handler::Command(index),
                arguments: Arguments::Typed(typed_arguments),
                ..
            }) => Some(self.run(Handler::Command(index), |start| Start {
                typed_arguments,
                only_decodes: true,
                ..start
            })),
            _ => None,
        })
    }

    fn read_rows(
        &self,
        state: &State,
        index: u32,
        container: &Container,
    ) -> Result<Vec<UnknownField>, String> {
        let encode_again = |value| {
            let entries = vec![Entry { key: Vec::new(), value: Some(value) }];
            self.encode_again(index, entries)?.pop()?.value
        };
        let mut fields = Fields::new(encode_again, self.declared.row_schemas.whole(&container.name));
        let mut compare = |rows: &[Entry]| {
            let again = container.json.then(|| self.encode_again(index, rows.to_vec()))??;
            rows.iter().zip(again).for_each(|(row, again)| fields.compare(row.value(), again.value()));
            Some(())
        };
        let mut read = |batch| {
            let entries = migration::decoded(batch)?;
            if compare(&entries).is_none() {
                // A type may read a value that it cannot write. That hides the fields of no other row.
                self.decode(index, &entries)?;
                entries.chunks(1).for_each(|row| _ = compare(row));
            }
            (self.on_read)(entries.len() as u64);
            Ok(())
        };
        let all = state.with_batches(&container.name, |batches| batches.map(&mut read).find_map(Result::err));
        all.map_or(Ok(()), |failure| Err(unreadable(container, failure)))?;
        let absent = fields.absent().map(|field| (container.name.clone(), field.clone()));
        self.absent_fields.lock().unwrap_or_else(PoisonError::into_inner).extend(absent);
        let unknown = |(field, rows)| {
            let mut unknown = UnknownField::default();
            unknown.collection.clone_from(&container.name);
            (unknown.field, unknown.rows, unknown.kept) = (field, rows, self.declared.keeps_fields);
            unknown
        };
        Ok(fields.unknown().map(unknown).collect())
    }

    /// Reads the events that a consumer has yet to acknowledge.
    fn read_events(&self, state: &State, index: u32, container: &Container) -> Result<(), String> {
        let consumers = state.consumers().into_iter().filter(|consumer| consumer.stream == container.name);
        let awaits_one = container.stream.as_ref().is_some_and(|stream| stream.until_acknowledged);
        let Some(acknowledged) =
            consumers.map(|consumer| consumer.acknowledged).min().or(awaits_one.then_some(0))
        else {
            return Ok(());
        };
        let waiting = |(key, value): (Vec<u8>, Vec<u8>)| {
            let (number, event) = stored_event(&key, &value).filter(|(number, _)| *number > acknowledged)?;
            Some(Entry { key: number.to_string().into(), value: Some(event) })
        };
        let read = |batch: Vec<_>| {
            let events = Vec::from_iter(batch.into_iter().filter_map(waiting));
            (self.on_read)(events.len() as u64);
            self.decode(index, &events)
        };
        match state.with_batches(&container.name, |batches| batches.map(read).find_map(Result::err)) {
            Some(Unconverted { key, why, .. }) => {
                let event =
                    key.map_or("an event".to_owned(), |number| format!("event {}", number.escape_ascii()));
                Err(format!(
                    "it cannot read {event} of `{}`, which waits for a consumer: {why}",
                    container.name
                ))
            }
            None => Ok(()),
        }
    }

    /// The values as the type encodes them. `None` if it fails at one.
    fn encode_again(&self, container: u32, entries: Vec<Entry>) -> Option<Vec<Entry>> {
        let count = entries.len();
        match self.sample(Sample { container, entries, encodes_again: true }) {
            Ok(End::Converted(again)) if again.entries.len() == count => Some(again.entries),
            _ => None,
        }
    }

    /// The process reports a failure for a whole run. To name the entry, the host repeats each one alone.
    fn decode(&self, container: u32, entries: &[Entry]) -> Result<(), Unconverted> {
        let decode = |entries| self.sample(Sample { container, entries, encodes_again: false });
        let Err(failure) = decode(entries.to_vec()) else { return Ok(()) };
        let mut suspects = Vec::from_iter(entries.iter().filter(|_| !failure.is_local));
        suspects.sort_by_key(|entry| &entry.key);
        for entry in suspects {
            decode(vec![entry.clone()])
                .map_err(|failure| Unconverted { key: Some(entry.key.clone()), ..failure })?;
        }
        Err(failure)
    }

    fn sample(&self, sample: Sample) -> Result<End, Unconverted> {
        self.run(Handler::Sample(sample), |start| start).end()
    }

    fn run(&self, handler: Handler, complete: impl FnOnce(Start) -> Start) -> Running {
        let ((answer, answered), link) = (mpsc::channel(), Arc::clone(self.link));
        let ctx = migration::context(0, self.time, Digest::default());
        let (place, turn) = (ctx.place().clone(), Turn::Start(complete(migration::start(&ctx, handler))));
        self.runtime.spawn(async move {
            let step = migration::step(&mut link.open(place), turn).await;
            drop(answer.send(step.map(|step| step.end)));
        });
        Running(answered)
    }
}

fn unreadable(container: &Container, Unconverted { key, why, .. }: Unconverted) -> String {
    format!("it cannot read {}: {why}", entry_name(&container.name, &key.unwrap_or_default()))
}

/// The agreed time of a state, or else that of this machine.
pub(crate) fn time_of(state: &HostState) -> Timestamp {
    let local_ms = || UNIX_EPOCH.elapsed().ok().and_then(|time| u64::try_from(time.as_millis()).ok());
    state.time().unwrap_or_else(|| Timestamp(local_ms().unwrap_or_default()))
}

/// A run of one step.
struct Running(mpsc::Receiver<Result<Option<End>, Unconverted>>);

impl Running {
    fn end(self) -> Result<End, Unconverted> {
        match self.0.recv().expect("the runtime never ends")? {
            Some(End::Failure(why)) => Err(failed(summary(&why))),
            end => end.ok_or_else(|| failed(Broken::Unknown)),
        }
    }

    /// Fails if the process refuses the arguments of a command.
    fn taken(self) -> Result<(), Unconverted> {
        let End::Reply(reply) = self.end()? else { return Err(failed(Broken::Unknown)) };
        String::from_utf8_lossy(&reply)
            .strip_prefix("error: ")
            .map_or(Ok(()), |why| Err(failed(summary(why))))
    }
}

/// The number and the value of the event in an entry of a stream. A gap has no value in JSON.
fn stored_event(key: &[u8], value: &[u8]) -> Option<(u64, Vec<u8>)> {
    let number = u64::from_be_bytes(*key.last_chunk().filter(|_| is_event_key(key))?);
    let (_, event) = stream_entry(key, value)?;
    (!event.starts_with(b"(")).then_some((number, event))
}
