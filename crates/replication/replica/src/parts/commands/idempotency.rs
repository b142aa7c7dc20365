//! Admits commands with idempotency keys, and answers their repeats; see [`crate::idempotency`].

use smr_exec::reply_room::ReplyRoom;
use smr_genesis::parameters::config::IDLE_MS;
use smr_wire::client::CommandId;
use smr_wire::idempotency::{Acknowledgement, KeyHeader};
use smr_wire::{Call, ClientId, Outcome, Refusal, Timestamp};

use super::{Commands, judge, take_number};
use crate::parts::context::Context;
use crate::parts::lookups::{Lookup, Lookups, Unexecuted};
use crate::parts::replies::Replies;
use crate::replies::{Member, MemberState};
use crate::state::idempotency::{Finding, Keyed, Resolution};
use crate::state::sessions::{Verdict, bytes_of};

/// Judges a command with a key. `None` if it has become a [`Lookup`].
#[inline(never)]
pub(super) fn judge_keyed(
    client: ClientId,
    about: CommandId,
    (header, bytes): (KeyHeader, &[u8]),
    commands: &mut Commands,
    cx: &mut Context,
) -> Option<MemberState> {
    let is_listed = cx.system.rights.of(client).is_some();
    if header == KeyHeader::acknowledging() {
        let state = judge(client, about, bytes, Some(Timestamp(0)), commands, cx);
        if matches!(state, MemberState::Expired) {
            Acknowledgement::all_in(bytes).for_each(|it| cx.system.idempotency.acknowledge(client, it));
        }
        return Some(state);
    }
    let keyed = Keyed::new(client, about, header.key, bytes);
    let finding = cx.system.idempotency.find(client, &header, cx.system.steady_time(), &cx.config);
    let verdict = if finding == Finding::Free || (finding == Finding::Full && !is_listed) {
        let deadline = cx.system.sessions.deadline(about.session, header.deadline_ms);
        match judge(client, about, bytes, Some(deadline), commands, cx) {
            MemberState::Repeat => Verdict::Repeat,
            runs @ (MemberState::Running(_) | MemberState::RunningOverLimit(_)) => {
                cx.system.idempotency.begin(keyed, header.kept_ms, &cx.config);
                return Some(runs);
            }
            refused => return Some(refused),
        }
    } else {
        take_number(client, about, cx)
    };
    if let Verdict::Refused(refusal) = verdict {
        return Some(MemberState::Ended(Outcome::Refused(refusal)));
    }
    commands.lookups.keys.push(Lookup { keyed, finding, is_resent: verdict == Verdict::Repeat });
    None
}

/// Whether a checkpoint follows the slot with these lookups. Only a checkpoint frees the room of keys.
pub(crate) fn lacks_room_for_keys(Lookups { keys, envelopes }: &Lookups, cx: &Context) -> bool {
    (keys.iter().any(|lookup| lookup.finding == Finding::Full)
        || envelopes.iter().any(Unexecuted::lacks_room))
        && cx.system.time.since(cx.system.size.time()) >= IDLE_MS
}

/// Whether the log would know none of the keys in `call`, so that its reads need no slot.
pub(crate) fn has_only_new_keys(client: ClientId, call: &Call, cx: &Context) -> bool {
    let Call::TimedCommands { commands, .. } = call else { return true };
    commands.iter().filter_map(|timed| timed.keyed()).all(|(header, _)| {
        let finding = cx.system.idempotency.find(client, &header, cx.system.steady_time(), &cx.config);
        header != KeyHeader::acknowledging() && matches!(finding, Finding::Free | Finding::Full)
    })
}

/// Records the outcomes of the `members` of a slot with the steady time `now`. Adds the replies to its
/// `lookups`, and to earlier ones that have joined these members.
pub(crate) fn end_keys(
    now: Timestamp,
    mut lookups: Vec<Lookup>,
    members: &mut Vec<Member>,
    replies: &mut Replies,
    cx: &mut Context,
) {
    if lookups.is_empty() && !cx.system.idempotency.has_attempts() {
        return;
    }
    let mut all = Vec::new();
    for member in members.iter().filter(|member| member.ran.is_some()) {
        let joined = cx.system.idempotency.end(member.about, member.outcome(), now, &cx.config);
        if let Some((_, Some(share))) = cx.system.web.running.get(&(member.client, member.about)) {
            cx.system.idempotency.limit_reply(member.about, *share);
        }
        let finding = Finding::Attempt(member.about);
        all.extend(joined.into_iter().map(|keyed| Lookup { keyed, finding, is_resent: false }));
    }
    all.append(&mut lookups);
    let mut room = ReplyRoom::new(cx.config.slot_reply_bytes_max.into());
    for lookup in all {
        let Some(outcome) = look_up(&lookup, now, replies, cx) else { continue };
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
fn look_up(lookup: &Lookup, now: Timestamp, replies: &mut Replies, cx: &mut Context) -> Option<Outcome> {
    let id @ (client, CommandId { session, number }) = lookup.keyed.id();
    let stale = Outcome::Refused(Refusal::Stale);
    if lookup.is_resent {
        if cx.system.parked.contains(&id) {
            return None;
        }
        let stored = cx.system.sessions.outcome(session, number);
        if stored != stale {
            return Some(stored);
        }
    }
    match cx.system.idempotency.resolve(&lookup.keyed, lookup.finding, now) {
        Resolution::Copy(outcome) => Some(outcome),
        Resolution::Joined { displaced } => {
            replies.forget(displaced.map(|about| (client, about)).as_slice());
            replies.report_parked(id, cx);
            None
        }
        // This number may have run while it held the key.
        Resolution::Refused(_) if lookup.is_resent => Some(stale),
        Resolution::Refused(outcome) => {
            cx.system.sessions.ended(session, number, &outcome, &cx.config);
            Some(outcome)
        }
    }
}
