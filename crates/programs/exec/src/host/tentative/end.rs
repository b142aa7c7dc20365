//! The end of a tentative slot: a digest of its changes, hashes of its roots, and its state by reference.

use std::fmt;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_state::hosting::Stored;
use smr_state::{Chunk, Place, State};
use smr_wire::{Slot, Timestamp};

use super::{Call, Root};
use crate::host::activity::Activity;
use crate::host::kept::HostState;
use crate::host::pending::{PendingCommand, TIMERS_POSITION};
use crate::host::shared_list::SharedList;
use crate::timers::Timers;

/// Most entries that [`SlotEnd::root`] names.
const ENTRIES_MAX: usize = 4;

/// It cuts their keys to this length.
const KEY_BYTES_MAX: usize = 64;

/// The end of a [tentative](super::SlotMode::Tentative) slot.
#[derive(Clone, Default)]
pub struct SlotEnd {
    /// Covers all that the slot has changed in a checkpoint, except an application's own snapshot.
    pub changes: Digest,
    /// One for each root that ran in the slot, sorted by place.
    pub hashes: Vec<RootHash>,
    /// Sorted by place, so each root precedes what it has spawned.
    activities: Arc<[Arc<Activity>]>,
    after: Option<Arc<After>>,
}

/// A collection and a key.
type EntryName = (String, Vec<u8>);

impl SlotEnd {
    /// No command may run meanwhile.
    pub(in crate::host) fn new(ending: Ending, state: Option<&State>, timers: &Timers) -> SlotEnd {
        let Ending { slot, coverage, time, ended, waited, waiting, carried, dormant } = ending;
        let after = After {
            host: HostState::new(carried, timers).at(time),
            waiting,
            is_dormant: dormant.is_some(),
            stored: dormant.or_else(|| state.map(State::stored)).map(Arc::new),
        };
        let changes = match coverage {
            Coverage::Changes => {
                let tables = after.stored.as_deref().map(Stored::journals);
                let woken: Vec<_> = ended
                    .iter()
                    .map(|it| it.place())
                    .filter(|it| it.slot != slot && it.path.is_empty())
                    .collect();
                let waits: Vec<_> =
                    waited.iter().map(|it| (it.place(), it.pending().times, it.reply_hash())).collect();
                Digest::of_value("SMRCLOUD-SLOT-CHANGES-V1", &(time, tables, timers.journals(), woken, waits))
            }
            Coverage::WholeState => {
                let chunks = after.chunks();
                Digest::of_value("SMRCLOUD-SLOT-STATE-V1", &Vec::from_iter(chunks.iter().map(Chunk::digest)))
            }
        };
        let mut activities = ended;
        activities.extend(waited);
        activities.sort_by(|one, other| one.place().cmp(other.place()));
        let hashes = by_root(&activities).map(RootHash::of).collect();
        SlotEnd { changes, hashes, activities: activities.into(), after: Some(Arc::new(after)) }
    }

    /// The state with which a program begins.
    pub(in crate::host) fn of_state(host: HostState, stored: Option<Stored>) -> SlotEnd {
        let after =
            After { host, waiting: SharedList::new(), stored: stored.map(Arc::new), is_dormant: false };
        SlotEnd { after: Some(Arc::new(after)), ..SlotEnd::default() }
    }

    /// The root with this index in `hashes`, and the first entries that it wrote: collection and key.
    #[must_use]
    pub fn root(&self, index: usize) -> Option<(Root, Vec<EntryName>)> {
        let (members, mut entries) = (by_root(&self.activities).nth(index)?, Vec::new());
        for member in members {
            for write in member.writes().all().iter() {
                if entries.len() == ENTRIES_MAX {
                    break;
                }
                let entry =
                    (write.table.to_string(), write.key[..write.key.len().min(KEY_BYTES_MAX)].to_vec());
                if !entries.contains(&entry) {
                    entries.push(entry);
                }
            }
        }
        Some((root(members[0].pending()), entries))
    }

    /// `None` unless they have the types of the program.
    pub(in crate::host) fn tables(&self) -> Option<Arc<Stored>> {
        self.after.as_deref().filter(|after| !after.is_dormant)?.stored.clone()
    }

    /// The chunks of a checkpoint after the slot. `None` if the application has its own snapshot.
    #[must_use]
    pub fn chunks(&self) -> Option<Vec<Chunk>> {
        let after = self.after.as_deref()?;
        let stored = after.stored.as_ref()?;
        after.host.pages.stamp_pages();
        if !after.is_dormant {
            stored.stamp_pages();
        }
        Some(after.chunks())
    }
}

/// The state after a slot, by reference.
struct After {
    /// Without the commands in `waiting`.
    host: HostState,
    waiting: SharedList<Arc<PendingCommand>>,
    /// `None` if the application has its own snapshot.
    stored: Option<Arc<Stored>>,
    is_dormant: bool,
}

impl After {
    fn chunks(&self) -> Vec<Chunk> {
        let application = self.stored.as_deref().map(Stored::chunks).unwrap_or_default();
        self.host.with_waiting(self.waiting.iter()).before(&application)
    }
}

/// Compares what replicas compare.
impl PartialEq for SlotEnd {
    fn eq(&self, other: &SlotEnd) -> bool {
        self.changes == other.changes && self.hashes == other.hashes
    }
}

impl Eq for SlotEnd {}

impl fmt::Debug for SlotEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SlotEnd")
            .field("changes", &self.changes)
            .field("hashes", &self.hashes)
            .finish_non_exhaustive()
    }
}

/// Hashes of what a [`Root`] did in a slot. They only name suspects, so they are short.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct RootHash {
    /// Of its place, and its outcome or its wait.
    pub reply: u32,
    /// Of its place, and its writes, events, timers and spawned commands.
    pub changes: u32,
}

impl RootHash {
    fn of(members: &[Arc<Activity>]) -> RootHash {
        let short = |hash: u64| u32::try_from((hash ^ (hash << 32)) >> 32).expect("32 bits are left");
        let changes = members.iter().fold(0, |hash, member| member.with_changes(hash));
        RootHash { reply: short(members[0].reply_hash()), changes: short(changes) }
    }
}

/// What the execution queue knows of a tentative slot in which no command runs any more.
#[derive(Debug)]
pub(in crate::host) struct Ending {
    pub(in crate::host) slot: Slot,
    pub(in crate::host) coverage: Coverage,
    pub(in crate::host) time: Timestamp,
    /// The commands that ended or were spawned in it, sorted by place.
    pub(in crate::host) ended: Vec<Arc<Activity>>,
    /// The commands that ran in it and wait now, the last wait first.
    pub(in crate::host) waited: Vec<Arc<Activity>>,
    /// All commands that wait in the scheduler.
    pub(in crate::host) waiting: SharedList<Arc<PendingCommand>>,
    /// Those that wait outside of it, while the state is dormant or after a reversal.
    pub(in crate::host) carried: Vec<Arc<PendingCommand>>,
    pub(in crate::host) dormant: Option<Stored>,
}

/// What [`SlotEnd::changes`] is computed from.
#[derive(Clone, Copy, Debug)]
pub(in crate::host) enum Coverage {
    Changes,
    /// Migrations write before or after the slot, so no journal has their changes.
    WholeState,
}

pub(in crate::host) fn root(PendingCommand { place, caller, command, .. }: &PendingCommand) -> Root {
    Root { place: place.clone(), call: Call::of(*caller, command) }
}

/// The length of the path of the root of the command at `place`.
pub(in crate::host) fn root_depth(place: &Place) -> usize {
    usize::from(place.position == TIMERS_POSITION)
}

fn by_root(sorted: &[Arc<Activity>]) -> impl Iterator<Item = &[Arc<Activity>]> {
    sorted.chunk_by(|_, next| next.place().path.len() > root_depth(next.place()))
}
