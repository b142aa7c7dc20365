//! The room of one block for the replies and writes of atomic commands.
//!
//! A replica keeps both until the slot is confirmed. So a command takes its room before it commits, under a
//! lock of the scheduler, and all replicas decide alike. Without room it is undone, and waits for a later
//! slot. There it takes the room before it runs, so it is not executed in vain again.

use smr_scheduler::Mutex;

/// Bytes of writes from which a block takes no further large ones.
pub const BLOCK_WRITTEN_BYTES_MAX: u64 = 32 << 20;

/// Writes of up to this size take no room, and so no turn.
const SMALL_WRITTEN_BYTES: u64 = 64 << 10;

/// The same holds for a reply of this fraction of the room for replies.
const SMALL_REPLIES: u64 = 4096;

/// All commands of a slot start at once, and hold their writes until their turn. So only this many may write
/// more than [`UNANNOUNCED_BYTES_MAX`] before they have room.
const UNANNOUNCED_COMMANDS: u32 = 16;
const UNANNOUNCED_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug)]
pub(super) struct Room {
    reply_bytes_max: u64,
    /// 0 if the state has no limit.
    pub(super) state_bytes_max: u64,
    taken: Mutex<Need>,
}

/// The room that a command needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Need {
    pub(super) reply: u64,
    pub(super) written: u64,
}

impl Room {
    pub(super) fn new(reply_bytes_max: u64, state_bytes_max: u64) -> Room {
        Room { reply_bytes_max, state_bytes_max, taken: Mutex::default() }
    }

    /// What counts of a reply and of writes with so many bytes.
    pub(super) fn counted(&self, Need { reply, written }: Need) -> Need {
        Need {
            reply: if reply > self.reply_bytes_max / SMALL_REPLIES { reply } else { 0 },
            written: if written > SMALL_WRITTEN_BYTES { written } else { 0 },
        }
    }

    /// Returns whether the command has got its room. The last one may exceed it, so that a large command
    /// does not wait for ever behind smaller ones.
    pub(super) async fn take(&self, need: Need) -> bool {
        let mut taken = self.taken.lock().await;
        let is_full = (need.reply > 0 && taken.reply >= self.reply_bytes_max)
            || (need.written > 0 && taken.written >= BLOCK_WRITTEN_BYTES_MAX);
        if !is_full {
            taken.add(need);
        }
        !is_full
    }

    /// Counts what a command needs beyond the room that it has `reserved`.
    pub(super) async fn exceed(&self, reserved: Need, need: Need) {
        let (reply, written) =
            (need.reply.saturating_sub(reserved.reply), need.written.saturating_sub(reserved.written));
        self.taken.lock().await.add(Need { reply, written });
    }
}

impl Need {
    fn add(&mut self, more: Need) {
        self.reply += more.reply;
        self.written += more.written;
    }
}

/// The most that the command at this position of its slot may write without room.
pub(super) fn unannounced_bytes_max(position: u32) -> Option<u64> {
    (position >= UNANNOUNCED_COMMANDS).then_some(UNANNOUNCED_BYTES_MAX)
}
