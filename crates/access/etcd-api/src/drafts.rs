//! The encoded responses of one stream, until their revisions are complete.
//!
//! A watcher gets a revision in one response, or in fragments with no other response between them: Go's
//! client would drop that one. Encoded messages merge by concatenation, so no event is kept in another form.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use axum::body::Bytes;
use prost::Message;
use smr_proto::etcd::WatchResponse;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::pieces::with_room;

/// Most bytes of drafts in all streams, beyond those that are free.
pub(crate) const DRAFTS_BYTES_MAX: usize = 1 << 30;

/// So many bytes of a stream need no room, so a large revision of other streams cancels none of its watchers.
const FREE_BYTES: usize = 4 << 20;

pub(crate) struct Drafts {
    room: Arc<Semaphore>,
    by_id: BTreeMap<i64, Vec<Draft>>,
    /// Of `by_id`.
    bytes: usize,
    complete: VecDeque<Draft>,
}

impl Drafts {
    /// `room` has a permit for each byte.
    pub(crate) fn new(room: Arc<Semaphore>) -> Drafts {
        Drafts { room, by_id: BTreeMap::new(), bytes: 0, complete: VecDeque::new() }
    }

    pub(crate) fn pop(&mut self) -> Option<Bytes> {
        self.complete.pop_front().map(|draft| with_room(draft.bytes, draft.room))
    }

    /// Joins the fragments of a watcher into responses of up to `bytes_max`.
    pub(crate) fn push(&mut self, mut response: WatchResponse, bytes_max: usize) -> Result<(), NoRoom> {
        if response.canceled && !response.created {
            self.take(response.watch_id);
        }
        if response.events.is_empty() {
            self.complete.push_back(Draft { bytes: response.encode_to_vec(), room: Vec::new() });
            return Ok(());
        }
        let events = std::mem::take(&mut response.events);
        let bytes = WatchResponse { events, ..WatchResponse::default() }.encode_to_vec();
        let room = if response.fragment { self.reserve(bytes.len())? } else { None };
        self.bytes += bytes.len();
        let drafts = self.by_id.entry(response.watch_id).or_default();
        match drafts.last_mut() {
            Some(last) if last.bytes.len() + bytes.len() <= bytes_max => {
                last.bytes.extend(bytes);
                last.room.extend(room);
            }
            _ => drafts.push(Draft { bytes, room: Vec::from_iter(room) }),
        }
        if !response.fragment {
            self.finish(response);
        }
        Ok(())
    }

    fn reserve(&self, bytes: usize) -> Result<Option<OwnedSemaphorePermit>, NoRoom> {
        let acquire = || Arc::clone(&self.room).try_acquire_many_owned(bytes.try_into().ok()?).ok();
        (self.bytes + bytes > FREE_BYTES).then(|| acquire().ok_or(NoRoom)).transpose()
    }

    fn finish(&mut self, mut response: WatchResponse) {
        let mut drafts = self.take(response.watch_id).into_iter();
        while let Some(mut draft) = drafts.next() {
            response.fragment = drafts.len() > 0;
            draft.bytes.reserve_exact(response.encoded_len());
            response.encode(&mut draft.bytes).expect("a vector grows");
            self.complete.push_back(draft);
        }
    }

    fn take(&mut self, id: i64) -> Vec<Draft> {
        let drafts = self.by_id.remove(&id).unwrap_or_default();
        self.bytes -= drafts.iter().map(|draft| draft.bytes.len()).sum::<usize>();
        drafts
    }
}

/// The drafts of all streams have reached their limit.
#[derive(Debug)]
pub(crate) struct NoRoom;

struct Draft {
    bytes: Vec<u8>,
    room: Vec<OwnedSemaphorePermit>,
}

#[cfg(test)]
mod tests {
    use smr_proto::etcd::{Event, KeyValue};

    use super::*;

    fn fragment(watch_id: i64, bytes: usize) -> WatchResponse {
        let kv = Some(KeyValue { value: vec![0; bytes], ..KeyValue::default() });
        let events = vec![Event { kv, ..Event::default() }];
        WatchResponse { watch_id, fragment: true, events, ..WatchResponse::default() }
    }

    #[test]
    fn a_revision_is_split_only_into_fragments_that_follow_each_other() {
        let mut drafts = Drafts::new(Arc::new(Semaphore::new(0)));
        for continues in [true, true, false] {
            for (id, bytes_max) in [(1, usize::MAX), (2, 250)] {
                drafts.push(WatchResponse { fragment: continues, ..fragment(id, 100) }, bytes_max).unwrap();
            }
        }
        let sent = std::iter::from_fn(|| drafts.pop()).map(|it| WatchResponse::decode(&it[..]).unwrap());
        let sent = Vec::from_iter(sent.map(|it| (it.watch_id, it.events.len(), it.fragment)));
        assert_eq!(sent, [(1, 3, false), (2, 2, true), (2, 1, false)]);
    }

    #[test]
    fn only_large_drafts_share_the_room_and_a_cancellation_frees_it() {
        let room = Arc::new(Semaphore::new(FREE_BYTES + 100));
        let (mut one, mut other) = (Drafts::new(Arc::clone(&room)), Drafts::new(room));
        one.push(fragment(0, FREE_BYTES), 0).unwrap();
        other.push(fragment(0, 1000), 0).unwrap();
        other.push(fragment(1, FREE_BYTES), 0).unwrap_err();
        one.push(WatchResponse { canceled: true, ..WatchResponse::default() }, 0).unwrap();
        other.push(fragment(1, FREE_BYTES), 0).unwrap();
    }
}
