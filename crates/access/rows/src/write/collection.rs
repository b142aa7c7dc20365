//! Tables, cells, counters, streams and timers, all as rows with a key and a value.

use smr_exec::declared::MARK;
use smr_exec::host::timers::TimerStateKind;
use smr_state::outline::StreamItem;
use smr_state::{Timer, stream_entry};

use super::WriteError;
use super::lines::Object;
use crate::state::{Container, Keys, State, StateError};
use crate::{Datum, Encoding};

pub(super) enum Collection {
    Entries {
        container: Container,
        kind: Kind,
        encoding: Encoding,
    },
    Timers,
    /// The pieces of an own snapshot, by their offsets.
    Snapshot,
}

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Table,
    Cell,
    Counter,
    Stream,
}

type Visitor<'a> = &'a mut dyn FnMut(&Datum<'_>, &Datum<'_>) -> Result<(), WriteError>;

impl Collection {
    /// A state does not record the kind of a container, but its entries show it.
    pub(super) fn of(
        state: &mut State<'_>,
        container: Container,
        encoding: Encoding,
    ) -> Result<Collection, StateError> {
        let kind = state.first_unstriped(&container)?.map_or(Kind::Table, |page| match page.entry(0) {
            (key, value) if stream_entry(key, value).is_some() => Kind::Stream,
            (key, _) if !key.is_empty() || page.count() > 1 || container.pages() > 1 => Kind::Table,
            (key, value) if encoding.number(key, value).is_some() => Kind::Counter,
            _ => Kind::Cell,
        });
        Ok(Collection::Entries { container, kind, encoding })
    }

    pub(super) fn name(&self) -> &str {
        match self {
            Collection::Entries { container, .. } => container.name(),
            Collection::Timers => "_timers",
            Collection::Snapshot => "_snapshot",
        }
    }

    pub(super) fn pages(&self, state: &State<'_>) -> usize {
        match self {
            Collection::Entries { container, .. } => container.pages(),
            Collection::Timers => state.timer_pages(),
            Collection::Snapshot => state.application_pages(),
        }
    }

    pub(super) fn rows(&self, state: &mut State<'_>, visit: Visitor<'_>) -> Result<(), WriteError> {
        match self {
            Collection::Entries { container, kind, encoding } => {
                state.try_scan(container, &Keys::default(), |key, value| match kind {
                    Kind::Stream if let Some((name, _)) = stream_entry(key, value) => {
                        StreamItem::of(key, value)
                            .map_or(Ok(()), |item| visit(&Datum::Text(&name), &of_item(&item)))
                    }
                    _ => visit(&encoding.key(key), &encoding.value(key, value)),
                })
            }
            Collection::Timers => {
                state.try_timers(|timer| visit(&Datum::Text(&timer.name), &of_timer(&timer)))
            }
            Collection::Snapshot => {
                let mut offset = 0;
                state.snapshot(|piece| {
                    visit(&literal(&offset), &Datum::Bytes(piece)).map(|()| offset += piece.len())
                })
            }
        }
    }
}

fn of_item(item: &StreamItem) -> Datum<'static> {
    object(|object| {
        let object = object
            .with("number", &literal(&item.number))
            .with_some("consumer", item.consumer.as_deref())
            .with_some("reason", item.reason.as_deref());
        let Some(record) = &item.record else { return object };
        object
            .with("slot", &literal(&record.slot.0))
            .with("time_ms", &literal(&record.time.0))
            .with("event", &record.value.as_deref().map_or(Datum::Differs, Datum::json))
    })
}

fn of_timer(timer: &Timer) -> Datum<'static> {
    let declared = timer.command.strip_prefix(MARK);
    object(|object| {
        object
            .with("due_ms", &literal(&timer.due.0))
            .with("state", &Datum::Text(TimerStateKind::of(&timer.state).name()))
            .with_some("reason", timer.state.reason().as_deref())
            .with("caller", &Datum::Json(serde_json::json!(timer.caller).to_string().into()))
            .with("declared", &literal(&declared.is_some()))
            .with("command", &Datum::text(declared.unwrap_or(&timer.command)))
    })
}

fn object(fill: impl FnOnce(Object<'_>) -> Object<'_>) -> Datum<'static> {
    let mut json = Vec::new();
    fill(Object::begin(&mut json)).end();
    Datum::Json(String::from_utf8(json).expect("JSON is text").into())
}

fn literal(value: &impl ToString) -> Datum<'static> {
    Datum::Json(value.to_string().into())
}
