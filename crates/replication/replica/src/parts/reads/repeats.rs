//! Limits how often a contact has one signed read run. It could otherwise replay a costly one for ever.

use std::collections::BTreeMap;

use smr_wire::client::SESSION_WINDOW_MAX;
use smr_wire::{Call, ClientId, ReplicaId, SessionId};

use super::{Read, Reading, request_of};
use crate::parts::context::Context;
use crate::state::sessions::Key;

/// A client repeats a read whose run was interrupted.
const RUNS_MAX: u8 = 3;

const WINDOW: usize = SESSION_WINDOW_MAX as usize;

/// One entry for each contact and open session.
#[derive(Clone, Debug, Default)]
pub(super) struct Repeats(BTreeMap<(ReplicaId, ClientId, SessionId), Runs>);

#[derive(Clone, Debug)]
struct Runs {
    highest: u64,
    /// By the distance of a command's number from the highest.
    counts: [u8; WINDOW],
}

impl Repeats {
    /// Counts a run, and returns how many came before it. `None` if it is one too many, or if the client has
    /// moved its window past the command.
    fn count(&mut self, contact: ReplicaId, (client, id): Key) -> Option<u8> {
        let new = Runs { highest: 0, counts: [0; WINDOW] };
        let Runs { highest, counts } = self.0.entry((contact, client, id.session)).or_insert(new);
        let ahead = usize::try_from(id.number.0.saturating_sub(*highest)).map_or(WINDOW, |it| it.min(WINDOW));
        counts.rotate_right(ahead);
        counts[..ahead].fill(0);
        *highest = id.number.0.max(*highest);
        let count = counts.get_mut(usize::try_from(*highest - id.number.0).ok()?)?;
        let earlier = *count;
        *count = RUNS_MAX.min(earlier + 1);
        (earlier < RUNS_MAX).then_some(earlier)
    }

    pub(super) fn retain(&mut self, is_open: impl Fn(ClientId, SessionId) -> bool) {
        self.0.retain(|(_, client, session), _| is_open(*client, *session));
    }
}

impl Reading {
    /// As [`Repeats::count`], if a peer asks. The deadline also stops a read that restarts this replica.
    pub(super) fn count_run(&mut self, read: &Read, key: Key, cx: &Context) -> Option<u8> {
        let Some(peer) = read.asker.contact().filter(|it| *it != cx.local.me) else { return Some(0) };
        if let Call::TimedCommands { session, commands, .. } = &request_of(&read.entry)?.call {
            let timed = commands.iter().find(|timed| timed.command.number == key.1.number)?;
            let deadline_ms = timed.keyed().map_or(timed.deadline_ms, |(header, _)| header.deadline_ms);
            if cx.system.sessions.deadline(*session, deadline_ms) <= cx.system.time {
                return None;
            }
        }
        self.repeats.count(peer, key)
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_wire::client::CommandId;
    use smr_wire::{ClientId, ReplicaId};

    use super::Repeats;

    #[test]
    fn a_contact_uses_up_only_its_own_runs_and_gets_none_below_the_window() {
        let (mut repeats, client) = (Repeats::default(), ClientId(PublicKey([1; 32])));
        let mut run =
            |contact, number| repeats.count(ReplicaId(contact), (client, CommandId::opening(number)));
        assert_eq!([5, 9, 5, 5, 5].map(|it| run(1, it)), [Some(0), Some(0), Some(1), Some(2), None]);
        assert_eq!(run(2, 5), Some(0));
        assert_eq!([264, 9, 8, u64::MAX, 264].map(|it| run(1, it)), [Some(0), Some(1), None, Some(0), None]);
    }
}
