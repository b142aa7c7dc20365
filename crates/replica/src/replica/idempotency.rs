//! Admits commands with idempotency keys, and answers their repeats; see [`crate::idempotency`].

use smr_exec::reply_room::ReplyRoom;
use smr_wire::client::CommandId;
use smr_wire::idempotency::{Acknowledgement, KeyHeader};
use smr_wire::{Call, ClientId, Outcome, Refusal, Timestamp};

use super::Replica;
use super::envelopes::Unexecuted;
use super::execution::Commands;
use crate::parameters::config::IDLE_MS;
use crate::replies::{Member, MemberState};
use crate::state::idempotency::{Finding, Keyed, Resolution};
use crate::state::sessions::{Verdict, bytes_of};

/// The commands of a slot that do not run, and get their outcomes when it ends.
#[derive(Clone, Debug, Default)]
pub(super) struct Lookups {
    pub(super) keys: Vec<Lookup>,
    pub(super) envelopes: Vec<Unexecuted>,
}

/// A command with a key that does not run.
#[derive(Clone, Debug)]
pub(super) struct Lookup {
    keyed: Keyed,
    finding: Finding,
    /// Whether the log has had this number before.
    is_resent: bool,
}

impl Replica {
    /// Judges a command with a key. `None` if it has become a [`Lookup`].
    #[inline(never)]
    pub(super) fn judge_keyed(
        &mut self,
        client: ClientId,
        about: CommandId,
        (header, bytes): (KeyHeader, &[u8]),
        commands: &mut Commands,
    ) -> Option<MemberState> {
        let is_listed = self.system.rights.of(client).is_some();
        if header == KeyHeader::acknowledging() {
            let state = self.judge(client, about, bytes, Some(Timestamp(0)), commands);
            if matches!(state, MemberState::Expired) {
                Acknowledgement::all_in(bytes).for_each(|it| self.system.idempotency.acknowledge(client, it));
            }
            return Some(state);
        }
        let keyed = Keyed::new(client, about, header.key, bytes);
        let finding = self.system.idempotency.find(client, &header, self.system.steady_time(), &self.config);
        let verdict = if finding == Finding::Free || (finding == Finding::Full && !is_listed) {
            let deadline = self.system.sessions.deadline(about.session, header.deadline_ms);
            match self.judge(client, about, bytes, Some(deadline), commands) {
                MemberState::Repeat => Verdict::Repeat,
                runs @ (MemberState::Running(_) | MemberState::RunningOverLimit(_)) => {
                    self.system.idempotency.begin(keyed, header.kept_ms, &self.config);
                    return Some(runs);
                }
                refused => return Some(refused),
            }
        } else {
            self.take_number(client, about)
        };
        if let Verdict::Refused(refusal) = verdict {
            return Some(MemberState::Ended(Outcome::Refused(refusal)));
        }
        commands.lookups.keys.push(Lookup { keyed, finding, is_resent: verdict == Verdict::Repeat });
        None
    }

    /// Whether a checkpoint follows the slot with these lookups. Only a checkpoint frees the room of keys.
    pub(super) fn lacks_room_for_keys(&self, Lookups { keys, envelopes }: &Lookups) -> bool {
        (keys.iter().any(|lookup| lookup.finding == Finding::Full)
            || envelopes.iter().any(Unexecuted::lacks_room))
            && self.system.time.since(self.system.size.time()) >= IDLE_MS
    }

    /// Whether the log would know none of the keys in `call`, so that its reads need no slot.
    pub(super) fn has_only_new_keys(&self, client: ClientId, call: &Call) -> bool {
        let Call::TimedCommands { commands, .. } = call else { return true };
        commands.iter().filter_map(|timed| timed.keyed()).all(|(header, _)| {
            let finding =
                self.system.idempotency.find(client, &header, self.system.steady_time(), &self.config);
            header != KeyHeader::acknowledging() && matches!(finding, Finding::Free | Finding::Full)
        })
    }

    /// Records the outcomes of the `members` of a slot with the steady time `now`. Adds the replies to its
    /// `lookups`, and to earlier ones that have joined these members.
    pub(super) fn end_keys(&mut self, now: Timestamp, mut lookups: Vec<Lookup>, members: &mut Vec<Member>) {
        if lookups.is_empty() && !self.system.idempotency.has_attempts() {
            return;
        }
        let mut all = Vec::new();
        for member in members.iter().filter(|member| member.ran.is_some()) {
            let joined = self.system.idempotency.end(member.about, member.outcome(), now, &self.config);
            if let Some((_, Some(share))) = self.system.web.running.get(&(member.client, member.about)) {
                self.system.idempotency.limit_reply(member.about, *share);
            }
            let finding = Finding::Attempt(member.about);
            all.extend(joined.into_iter().map(|keyed| Lookup { keyed, finding, is_resent: false }));
        }
        all.append(&mut lookups);
        let mut room = ReplyRoom::new(self.config.slot_reply_bytes_max.into());
        for lookup in all {
            let Some(outcome) = self.look_up(&lookup, now) else { continue };
            let ((client, about), index) = (lookup.keyed.id(), members.len());
            let crowded_out = room.take_in(index, bytes_of(&outcome));
            members.push(Member { client, about, state: MemberState::Ended(outcome), ran: None });
            for index in crowded_out {
                members[index].state = MemberState::Ended(Outcome::Refused(Refusal::Stale));
            }
        }
    }

    /// The outcome of a lookup. `None` while the command with its key waits.
    ///
    /// The session stores no copy. A resent number reads the key again.
    fn look_up(&mut self, lookup: &Lookup, now: Timestamp) -> Option<Outcome> {
        let id @ (client, CommandId { session, number }) = lookup.keyed.id();
        let stale = Outcome::Refused(Refusal::Stale);
        if lookup.is_resent {
            if self.system.parked.contains(&id) {
                return None;
            }
            let stored = self.system.sessions.outcome(session, number);
            if stored != stale {
                return Some(stored);
            }
        }
        match self.system.idempotency.resolve(&lookup.keyed, lookup.finding, now) {
            Resolution::Copy(outcome) => Some(outcome),
            Resolution::Joined { displaced } => {
                self.forget(displaced.map(|about| (client, about)).as_slice());
                self.report_parked(id);
                None
            }
            // This number may have run while it held the key.
            Resolution::Refused(_) if lookup.is_resent => Some(stale),
            Resolution::Refused(outcome) => {
                self.system.sessions.ended(session, number, &outcome, &self.config);
                Some(outcome)
            }
        }
    }
}
