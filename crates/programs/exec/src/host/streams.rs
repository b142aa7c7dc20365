//! The host's part in streams: it appends the events of a commit, and reports those of a block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smr_state::Write;
use smr_state::hosting::{Events, Room, event_bytes, event_key};
use smr_wire::stream::{Appended, Push, Record};
use smr_wire::{Slot, Timestamp, encode, encoded_len};

use super::activity::Activity;
use super::{CommandOutcome, LateOutcome};
use crate::application::Application;

/// Most bytes of the events in a push. Subscribers read the others.
const PUSH_BYTES_MAX: usize = 64 << 10;

/// Most bytes of the events in a page, unless it has only one.
const PAGE_BYTES_MAX: usize = 256 << 10;

/// What a reply needs besides its events, also for one that was set aside.
const REPLY_BYTES: usize = 512;

/// The reason why a stream does not take the events of a command. The texts are replies.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoRoom {
    #[error("the stream `{stream}` is full: its consumers have to catch up, or it needs more bytes")]
    Full { stream: Arc<str>, bytes: u64 },
    #[error("the events of this command have more bytes than `bytes_max` of the stream `{0}`")]
    TooMany(Arc<str>),
    #[error("an event of the stream `{0}` does not fit into a reply of `reply_bytes_max`")]
    TooLong(Arc<str>),
}

/// The events of a commit, for which all streams have room. The lock of commits must be held from
/// [`Admitted::check`] to [`Admitted::append`].
pub(super) struct Admitted(Vec<(Events, Room)>);

impl Admitted {
    pub(super) fn check(all: Vec<Events>, reply_bytes_max: u32) -> Result<Admitted, NoRoom> {
        let admit = |events: Events| {
            let name = || Arc::clone(events.stream.name());
            if events.values.iter().any(|value| value.len() + REPLY_BYTES > reply_bytes_max as usize) {
                return Err(NoRoom::TooLong(name()));
            }
            if !events.stream.can_take(&events.values) {
                return Err(NoRoom::TooMany(name()));
            }
            let full = || NoRoom::Full { stream: name(), bytes: event_bytes(&events.values) };
            let room = events.stream.room_for(&events.values).ok_or_else(full)?;
            Ok((events, room))
        };
        all.into_iter().map(admit).collect::<Result<_, _>>().map(Admitted)
    }

    /// Replicas compare events without their digests, so a difference counts only against its own command.
    pub(super) fn append(self, activity: &Activity, time: Timestamp) {
        for (Events { stream, values }, room) in self.0 {
            let records =
                values.into_iter().map(|value| Record { slot: activity.block(), time, value: Some(value) });
            let appended = stream.with(|log| log.append(room, records));
            let write = |event: &Appended| Write {
                table: Arc::clone(stream.name()),
                key: event_key(event.number),
                value: Some(encode(&event.record)),
            };
            activity.writes().all().extend(appended.iter().map(write));
            if stream.is_readable() {
                activity.writes().appended().push((Arc::clone(stream.name()), appended));
            }
        }
    }
}

/// The bytes that the events of a reply may take.
pub(super) fn page_room(reply_bytes_max: u32) -> usize {
    (reply_bytes_max as usize).saturating_sub(REPLY_BYTES).min(PAGE_BYTES_MAX)
}

/// A push for each readable stream to which the commands of a block have appended.
pub(super) fn pushes(
    slot: Slot,
    activities: &[Arc<Activity>],
    exposed: &BTreeSet<String>,
) -> Vec<LateOutcome> {
    let mut streams: BTreeMap<Arc<str>, Vec<Appended>> = BTreeMap::new();
    for (stream, appended) in activities.iter().flat_map(|it| std::mem::take(&mut *it.writes().appended())) {
        streams.entry(stream).or_default().extend(appended);
    }
    let push = |(stream, mut events): (Arc<str>, Vec<Appended>)| {
        events.sort_unstable_by_key(|event| event.number);
        let (last, mut bytes) = (events.last().map_or(0, |event| event.number), 0);
        events.retain(|event| {
            bytes += encoded_len(event);
            bytes <= PUSH_BYTES_MAX
        });
        let outcome = CommandOutcome::Answer(encode(&Push { stream: stream.to_string(), events, last }));
        let position = if exposed.contains(&*stream) { LateOutcome::EXPOSED_PUSH } else { LateOutcome::PUSH };
        LateOutcome { slot, position, outcome }
    };
    streams.into_iter().map(push).collect()
}

/// Whether a timer that waits for so many bytes in `stream` should start again.
pub(super) fn has_room(application: &impl Application, stream: &str, bytes: u64) -> bool {
    application.state().is_none_or(|state| !state.lacks_room(stream, bytes))
}
