//! Turns what the host reports of a slot into the outcomes of its commands.

use smr_exec::declared::decode;
use smr_exec::reply_room::ReplyRoom;
use smr_exec::{CommandFault, CommandOutcome, LateOutcome};
use smr_wire::client::{CommandId, EXPIRED, NO_RIGHTS, READS_ONLY, STATE_FULL, TRY_LATER};
use smr_wire::{Outcome, Refusal, Slot};

use crate::parts::context::Context;
use crate::parts::replies::Replies;
use crate::parts::slots::Slots;
use crate::replies::{Member, MemberState};
use crate::state::confirmation::Stop;
use crate::state::sessions::{Key, bytes_of};

/// The replies of a slot's block: of its own commands, except those that wait on a condition, and of
/// earlier commands that were woken in it.
pub(crate) fn end_members(
    slot: Slot,
    members: Vec<Member>,
    (outcomes, late): (Vec<Option<CommandOutcome>>, Vec<LateOutcome>),
    stops: &[Stop],
    slots: &Slots,
    replies: &Replies,
    cx: &mut Context,
) -> Vec<Member> {
    let waits: Vec<bool> = outcomes.iter().map(Option::is_none).collect();
    let mut own = outcomes.into_iter().flatten().map(outcome_of);
    let mut woken = Vec::new();
    for late in late {
        let (client, about) = key_of(slot, &members, &late, slots, cx);
        let stop = stops.iter().find(|it| (it.place.slot, it.place.position) == (late.slot, late.position));
        let outcome = match (stop, late.outcome) {
            // A faulty replica may have named a place that the host does not know.
            (Some(stop), CommandOutcome::Fault(CommandFault::Endless)) => Outcome::Fault(stop.why.clone()),
            // It was allowed when it began to wait.
            (_, CommandOutcome::Fault(CommandFault::ReadsOnly)) => {
                Outcome::Fault(format!("{TRY_LATER}its verb was paused while it waited"))
            }
            (_, outcome) => outcome_of(outcome),
        };
        cx.system.sessions.ended(about.session, about.number, &outcome, &cx.config);
        let ran = Some((late.slot, late.position));
        woken.push(Member { client, about, state: MemberState::Ended(outcome), ran });
    }
    let mut repeats = ReplyRoom::new(cx.config.slot_reply_bytes_max.into());
    let mut kept: Vec<Member> = Vec::with_capacity(members.len() + woken.len());
    for Member { client, about, state, .. } in members {
        let CommandId { session, number } = about;
        let mut ran = None;
        if state.position().is_some() || matches!(state, MemberState::Stopped(_)) {
            cx.system.parked.start(&(client, about));
        }
        let outcome = match state {
            MemberState::Ended(_) => {
                kept.push(Member { client, about, state, ran });
                continue;
            }
            MemberState::Running(command) | MemberState::RunningOverLimit(command) if waits[command] => {
                let position = u32::try_from(command).expect("a batch has fewer commands");
                cx.system.parked.park(slot, position, (client, about));
                replies.report_parked((client, about), cx);
                continue;
            }
            MemberState::Running(command) | MemberState::RunningOverLimit(command) => {
                ran = Some((slot, u32::try_from(command).expect("a batch has fewer commands")));
                match (own.next().expect("each command is one member's, in their order"), state) {
                    // The host has one fault for all commands that it does not allow.
                    (Outcome::Fault(why), MemberState::RunningOverLimit(_)) if why == READS_ONLY => {
                        Outcome::Fault(STATE_FULL.into())
                    }
                    (outcome, _) => outcome,
                }
            }
            MemberState::Carried => {
                cx.system.parked.carry((client, about));
                continue;
            }
            // It has begun an attempt of its idempotency key, like a command that has run.
            MemberState::Stopped(why) => {
                ran = Some((slot, u32::MAX));
                Outcome::Fault(why)
            }
            MemberState::TooLarge => Outcome::Refused(Refusal::TooLarge),
            MemberState::Expired => Outcome::Fault(EXPIRED.into()),
            MemberState::Unlisted => Outcome::Fault(NO_RIGHTS.into()),
            // The command still waits. Its client will get the reply when it is woken.
            MemberState::Repeat if cx.system.parked.contains(&(client, about)) => continue,
            MemberState::Repeat => {
                let outcome = cx.system.sessions.outcome(session, number);
                let crowded_out = repeats.take_in(kept.len(), bytes_of(&outcome));
                kept.push(Member { client, about, state: MemberState::Ended(outcome), ran });
                for index in crowded_out {
                    kept[index].state = MemberState::Ended(Outcome::Refused(Refusal::Stale));
                }
                continue;
            }
        };
        cx.system.sessions.ended(session, number, &outcome, &cx.config);
        kept.push(Member { client, about, state: MemberState::Ended(outcome), ran });
    }
    kept.append(&mut woken);
    kept
}

/// The command that was woken in `slot`, given the slot's `members`. It may belong to the same slot, or
/// even to a later one that is still being executed.
fn key_of(slot: Slot, members: &[Member], late: &LateOutcome, slots: &Slots, cx: &mut Context) -> Key {
    if let Some(key) = cx.system.parked.take(late.slot, late.position) {
        return key;
    }
    cx.system.parked.ends_early(late.slot, late.position);
    let later = slots.executing(&late.slot).map(|executing| executing.members.as_slice());
    let of_slot = if late.slot == slot { members } else { later.unwrap_or_default() };
    let command = late.position as usize;
    let states = [MemberState::Running(command), MemberState::RunningOverLimit(command)];
    let found = of_slot.iter().find(|member| states.contains(&member.state));
    let Member { client, about, .. } = found.expect("the host executes what it was given");
    (*client, *about)
}

pub(crate) fn outcome_of(outcome: CommandOutcome) -> Outcome {
    match outcome {
        CommandOutcome::Answer(bytes) => decode(bytes).map_or_else(Outcome::Fault, Outcome::Answer),
        CommandOutcome::Fault(fault) => Outcome::Fault(fault_text(fault)),
    }
}

/// The text that the client of a command gets for `fault`. It is part of the replicated result.
pub(crate) fn fault_text(fault: CommandFault) -> String {
    match fault {
        CommandFault::ReadsDiffering => format!(
            "{fault}. Take time and random values from ctx, or use uuid4 or randomUUID; cryptographic sources \
             always differ"
        ),
        _ => fault.to_string(),
    }
}
