//! Decides what becomes of each command of an admitted slot. These rules keep nothing outside the
//! replicated state, so they are functions.

pub(crate) mod ending;
pub(crate) mod envelopes;
pub(crate) mod idempotency;

use std::collections::BTreeSet;

use smr_exec::{Deadlines, HostCommand};
use smr_wire::client::{CommandId, NO_RIGHTS, TimedCommand};
use smr_wire::web::Sealed;
use smr_wire::{Call, ClientId, Outcome, Request, Slot, Timestamp};

use self::envelopes::{host_command, is_relay, judge_envelope};
use self::idempotency::judge_keyed;
use super::context::Context;
use super::key_fetching::Fetching;
use super::lookups::Lookups;
use crate::replies::{Member, MemberState};
use crate::state::rights::Right;
use crate::state::sessions::{Key, Opening, Verdict, fresh_id};

const RELAY_SESSIONS_MAX: u32 = 128;

/// The commands of a slot that run, with the deadlines of some, and those whose clients may only read.
#[derive(Default)]
pub(crate) struct Commands {
    pub(crate) commands: Vec<HostCommand>,
    pub(crate) deadlines: Deadlines,
    pub(crate) readers: BTreeSet<u32>,
    pub(crate) over_limit: BTreeSet<u32>,
    pub(crate) lookups: Lookups,
    pub(crate) sign_ins: usize,
}

impl Commands {
    /// Adds a command, and returns its position.
    fn push(&mut self, command: HostCommand, deadline: Option<Timestamp>, right: Option<Right>) -> usize {
        let position = self.commands.len();
        let key = u32::try_from(position).expect("a batch has fewer commands");
        self.deadlines.extend(deadline.map(|deadline| (key, deadline)));
        self.readers.extend((right != Some(Right::All)).then_some(key));
        self.commands.push(command);
        position
    }
}

/// `commands` precede the order in its batch.
pub(crate) fn set_time_back(to: Timestamp, commands: &mut Commands, cx: &mut Context) {
    if cx.system.set_time_back(to) {
        commands.deadlines.values_mut().for_each(|deadline| *deadline = to);
    }
}

/// Whether no slot can follow `slot` without a checkpoint.
pub(crate) fn is_last_with_room(slot: Slot, cx: &Context) -> bool {
    cx.system.configurations.barrier().is_some_and(|barrier| barrier.slot == slot)
        || slot.since(cx.system.size.slot()) >= cx.config.consensus.log_slots_max
}

/// Checks each command of a request. These checks are the decisive ones, since a faulty primary can put
/// any request into the log. They have the same result on all replicas.
pub(crate) fn admit_request(
    slot: Slot,
    index: u16,
    request: &Request,
    members: &mut Vec<Member>,
    commands: &mut Commands,
    fetching: &mut Fetching,
    cx: &mut Context,
) {
    // Without a service key, no reply could be certified.
    if cx.system.key.is_none() {
        return;
    }
    let client = request.client;
    match &request.call {
        Call::Open { nonce, .. } if cx.system.rights.of(client).is_none() => {
            let state = MemberState::Ended(Outcome::Fault(NO_RIGHTS.into()));
            members.push(Member { client, about: CommandId::opening(*nonce), state, ran: None });
        }
        Call::Open { nonce, window } => {
            let fresh = fresh_id(slot, &cx.system.history, index);
            let opening = Opening { nonce: *nonce, window: *window, fresh };
            let place = cx.system.place();
            let mut config = cx.config.clone();
            if is_relay(client, cx) {
                // All public gateways share one key.
                config.client_sessions_max =
                    config.client_sessions_max.max(RELAY_SESSIONS_MAX.min(config.sessions_max / 2));
            }
            let opened = cx.system.sessions.open(client, opening, place, &config);
            let state = MemberState::Ended(opened.map_or_else(Outcome::Refused, Outcome::Opened));
            members.push(Member { client, about: CommandId::opening(*nonce), state, ran: None });
        }
        Call::Commands { session, commands: asked, .. } => {
            for command in asked {
                let about = CommandId { session: *session, number: command.number };
                let state = judge_any((client, about), &command.bytes, None, commands, fetching, cx);
                members.extend(state.map(|state| Member { client, about, state, ran: None }));
            }
        }
        Call::TimedCommands { session, commands: asked, .. } => {
            for timed @ TimedCommand { command, deadline_ms } in asked {
                let about = CommandId { session: *session, number: command.number };
                // A public gateway has no keys of its own, so such a command of it expires.
                if let Some(keyed) = timed.keyed().filter(|_| !is_relay(client, cx)) {
                    let state = judge_keyed(client, about, keyed, commands, cx);
                    members.extend(state.map(|state| Member { client, about, state, ran: None }));
                    continue;
                }
                let deadline = cx.system.sessions.deadline(*session, *deadline_ms);
                let state =
                    judge_any((client, about), &command.bytes, Some(deadline), commands, fetching, cx);
                members.extend(state.map(|state| Member { client, about, state, ran: None }));
            }
        }
        Call::Close { session } => cx.system.sessions.close(client, *session, slot),
    }
}

fn judge_any(
    key: Key,
    bytes: &[u8],
    deadline: Option<Timestamp>,
    commands: &mut Commands,
    fetching: &mut Fetching,
    cx: &mut Context,
) -> Option<MemberState> {
    match Sealed::of(bytes) {
        Some(sealed) => judge_envelope(key, &sealed, deadline, commands, fetching, cx),
        None => Some(judge(key.0, key.1, bytes, deadline, commands, cx)),
    }
}

fn take_number(client: ClientId, CommandId { session, number }: CommandId, cx: &mut Context) -> Verdict {
    let (place, sessions) = (cx.system.place(), &mut cx.system.sessions);
    match cx.system.rights.of(client) {
        Some(_) => sessions.admit(client, session, number, place, &cx.config),
        None => sessions.admit_unlisted(client, session, number),
    }
}

fn judge(
    client: ClientId,
    about: CommandId,
    bytes: &[u8],
    deadline: Option<Timestamp>,
    commands: &mut Commands,
    cx: &mut Context,
) -> MemberState {
    let (place, right) = (cx.system.place(), cx.system.rights.of(client));
    match take_number(client, about, cx) {
        Verdict::Refused(refusal) => MemberState::Ended(Outcome::Refused(refusal)),
        Verdict::Repeat => MemberState::Repeat,
        Verdict::Run if right.is_none() => MemberState::Unlisted,
        Verdict::Run if bytes.len() > cx.config.command_bytes_max as usize => MemberState::TooLarge,
        Verdict::Run if deadline.is_some_and(|deadline| deadline <= place.now) => MemberState::Expired,
        Verdict::Run => run(host_command(client, None, bytes, cx), deadline, right, commands, cx),
    }
}

fn run(
    command: HostCommand,
    deadline: Option<Timestamp>,
    right: Option<Right>,
    commands: &mut Commands,
    cx: &Context,
) -> MemberState {
    let position = commands.push(command, deadline, right);
    if right == Some(Right::All) && cx.system.size.exceeds(&cx.config) {
        commands.over_limit.insert(u32::try_from(position).expect("a batch has fewer commands"));
        return MemberState::RunningOverLimit(position);
    }
    MemberState::Running(position)
}
