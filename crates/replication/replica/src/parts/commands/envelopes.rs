//! Admits envelopes, and binds each outcome to its question; see [`smr_wire::web`].
//!
//! The gateway chooses session, number and order, and may repeat an envelope or reuse a number. So:
//!
//! - Caller, idempotency key and its time come from the signed bytes alone.
//! - Only the command that has run gets the question that was stored for it. A number that the log has had
//!   before gets [`Refusal::Stale`], which names no question.
//! - A repeat of an idempotency key gets the earlier outcome only if the commands are equal.

use smr_crypto::{Digest, PublicKey};
use smr_exec::reply_room::ReplyRoom;
use smr_exec::{CommandFault, HostCommand};
use smr_scheduler::Fault;
use smr_wire::client::{CommandId, EXPIRED, NO_RIGHTS, READS_ONLY, TRY_LATER};
use smr_wire::idempotency::KeyHeader;
use smr_wire::web::{
    Content, Denial, Envelope, Identity, Once, Reason, Sealed, Sender, Standing, Visitor, sign_in_nonce,
};
use smr_wire::{ClientId, Outcome, Refusal, Timestamp, encode};

use super::{Commands, run, take_number};
use crate::parts::context::Context;
use crate::parts::key_fetching::Fetching;
use crate::parts::lookups::{Cause, Unexecuted};
use crate::replies::{Member, MemberState, Questions};
use crate::state::idempotency::{Finding, Keyed, Resolution, Share};
use crate::state::import::granted;
use crate::state::rights::Right;
use crate::state::sessions::{Key, Verdict, bytes_of};
use crate::state::web::{KeyTerms, NoLogin, Purpose, Question};

const SHARE_FULL: &str = "the idempotency keys of recent writes fill their room, of which a user has 1 MiB; \
                          write again when some have expired, or use an API key";

/// Most tokens that a slot verifies. The event loop does that.
const SIGN_INS_MAX: usize = 32;

/// `None` if the envelope has become an [`Unexecuted`].
#[inline(never)]
pub(super) fn judge_envelope(
    key @ (client, about): Key,
    sealed: &Sealed,
    deadline: Option<Timestamp>,
    commands: &mut Commands,
    fetching: &mut Fetching,
    cx: &mut Context,
) -> Option<MemberState> {
    let question = Question { digest: sealed.envelope.digest(), wants_proof: sealed.envelope.wants_proof };
    let judged = match take_number(client, about, cx) {
        Verdict::Refused(refusal) => return Some(MemberState::Ended(Outcome::Refused(refusal))),
        Verdict::Repeat => Err(Cause::Resent),
        Verdict::Run => check_envelope(client, (sealed, question.digest), cx.system.time, cx)
            .map_err(Cause::Ended)
            .and_then(|()| judge_content(key, &sealed.envelope, deadline, commands, fetching, cx)),
    };
    let unexecuted = |cause| commands.lookups.envelopes.push(Unexecuted { key, question, cause });
    let (state, share) = judged.map_err(unexecuted).ok()?;
    cx.system.web.running.insert(key, (question, share));
    Some(state)
}

fn check_envelope(
    client: ClientId,
    sealed: (&Sealed, Digest),
    now: Timestamp,
    cx: &Context,
) -> Result<(), Outcome> {
    match cx.system.rights.of(client) {
        None => Err(Outcome::Fault(NO_RIGHTS.into())),
        Some(Right::Read) if sealed.0.envelope.sender != Sender::Client => {
            Err(Outcome::Fault(READS_ONLY.into()))
        }
        Some(_) => Ok(cx.system.web.check(sealed, cx.service, cx.system.steady(now), &cx.local.verifier)?),
    }
}

fn judge_content(
    key: Key,
    envelope: &Envelope,
    deadline: Option<Timestamp>,
    commands: &mut Commands,
    fetching: &mut Fetching,
    cx: &mut Context,
) -> Result<(MemberState, Option<Share>), Cause> {
    match (&envelope.content, envelope.sender) {
        (Content::Call { once, command }, _) => {
            return judge_call(key, envelope, (once.as_ref(), command), deadline, commands, cx);
        }
        (Content::Status, _) => {}
        (Content::SignIn(token), Sender::Login(key)) => {
            sign_in(key, (token, &Purpose::Bound(sign_in_nonce(cx.service, key))), commands, fetching, cx)?;
        }
        (Content::SignInAsBearer(token), Sender::Login(key)) => {
            sign_in(key, (token, &Purpose::Bearer), commands, fetching, cx)?;
        }
        (Content::SignOut, Sender::Login(key)) => cx.system.web.logins.sign_out(&key),
        _ => return Err(Reason::Invalid.because("only the key of a login signs in or out").into()),
    }
    let Standing { user, until, .. } = cx.system.web.standing(envelope.sender, cx.system.time);
    let (time, until) = (cx.system.steady_time(), until.map(|until| cx.system.steady(until)));
    Err(Cause::Ended(Outcome::Answer(encode(&Standing { time, user, until }))))
}

fn sign_in(
    key: PublicKey,
    token: (&str, &Purpose),
    commands: &mut Commands,
    fetching: &mut Fetching,
    cx: &mut Context,
) -> Result<(), Denial> {
    commands.sign_ins += 1;
    if commands.sign_ins > SIGN_INS_MAX {
        return Err(Reason::Later.because("too many users sign in at once"));
    }
    let group = cx.system.configurations.current().group(cx.service);
    cx.system.web.sign_in(key, token, cx.system.time, &group).map_err(|NoLogin { denial, outdated }| {
        outdated.into_iter().for_each(|issuer| fetching.note_outdated(issuer));
        denial
    })
}

fn judge_call(
    (client, about): Key,
    envelope: &Envelope,
    (once, command): (Option<&Once>, &[u8]),
    deadline: Option<Timestamp>,
    commands: &mut Commands,
    cx: &mut Context,
) -> Result<(MemberState, Option<Share>), Cause> {
    let visitor = cx.system.web.visitor(envelope.sender, cx.system.time)?;
    let not_after =
        visitor.is_some().then(|| cx.system.time.plus_ms(envelope.not_after.since(cx.system.steady_time())));
    let right = match (&visitor, once) {
        (None, _) => cx.system.rights.of(client),
        (Some(_), Some(_)) => Some(Right::All),
        (Some(_), None) => Some(Right::Read),
    };
    if command.len() > cx.config.command_bytes_max as usize {
        return Err(Cause::Ended(Outcome::Refused(Refusal::TooLarge)));
    }
    if deadline.is_some_and(|deadline| deadline <= cx.system.time) {
        return Err(Cause::Ended(Outcome::Fault(EXPIRED.into())));
    }
    let (now, mut share) = (cx.system.time, None);
    if let Some(once) = once.filter(|_| right != Some(Right::Relay)) {
        let terms = match &visitor {
            Some(it) => KeyTerms::of_visitor(
                &it.identity,
                (once, envelope.not_after),
                cx.system.steady_time(),
                &cx.config,
            )?,
            None => KeyTerms::of_client(client, once, now, &cx.config),
        };
        take_idempotency_key(about, &terms, once.replaces, command, cx)?;
        share = terms.share;
    }
    let deadline = deadline.into_iter().chain(not_after).min();
    Ok((run(host_command(client, visitor, command, cx), deadline, right, commands, cx), share))
}

/// Fails unless the key is new and has room.
fn take_idempotency_key(
    about: CommandId,
    &KeyTerms { owner, key, kept_ms, share }: &KeyTerms,
    replaces: Option<CommandId>,
    command: &[u8],
    cx: &mut Context,
) -> Result<(), Cause> {
    let (keyed, mut header) = (Keyed::new(owner, about, key, command), KeyHeader::new(key, kept_ms));
    header.replaces = replaces.unwrap_or(header.replaces);
    let (now, keys) = (cx.system.steady_time(), &mut cx.system.idempotency);
    let finding = match keys.find(owner, &header, now, &cx.config) {
        Finding::Free if share.is_none_or(|share| keys.has_room_within(owner, share)) => {
            keys.begin(keyed, kept_ms, &cx.config);
            return Ok(());
        }
        Finding::Free => return Err(Cause::ShareFull),
        taken => taken,
    };
    Err(Cause::Keyed(Box::new(keyed), finding))
}

/// The host lets a visitor reach only what the program exposes. A public gateway is one too.
pub(super) fn host_command(
    client: ClientId,
    visitor: Option<Visitor>,
    command: &[u8],
    cx: &Context,
) -> HostCommand {
    match visitor.or_else(|| is_relay(client, cx).then(|| Visitor::new(Identity::Relay))) {
        Some(visitor) => HostCommand::of_visitor(&visitor, command),
        None => granted(&cx.system, cx.service, client, command)
            .unwrap_or_else(|| HostCommand { caller: client, command: command.to_vec() }),
    }
}

pub(crate) fn is_relay(client: ClientId, cx: &Context) -> bool {
    cx.system.rights.of(client) == Some(Right::Relay)
}

/// The command for a read without a slot, or its denial. `None` if only the log can answer.
pub(crate) fn read_of(client: ClientId, bytes: &[u8], cx: &Context) -> Option<Result<HostCommand, Outcome>> {
    let Some(sealed) = Sealed::of(bytes) else { return Some(Ok(host_command(client, None, bytes, cx))) };
    let (envelope, now) = (&sealed.envelope, cx.clock.max(cx.system.time));
    let command = envelope.plain_read()?;
    let checked = check_envelope(client, (&sealed, envelope.digest()), now, cx);
    let visitor = checked.and_then(|()| Ok(cx.system.web.visitor(envelope.sender, now)?));
    Some(visitor.map(|visitor| host_command(client, visitor, command, cx)))
}

/// A wait beyond a quota has had no effect, and is no failure of the program. So its key is free again.
pub(crate) fn excuse_waits(members: &mut [Member], cx: &Context) {
    let is_denied = |why: &str| why == CommandFault::Task(Fault::TooManyWaiting).to_string();
    for Member { client, about, state, .. } in members.iter_mut().filter(|member| member.ran.is_some()) {
        if let MemberState::Ended(Outcome::Fault(why)) = state
            && cx.system.web.running.contains_key(&(*client, *about))
            && is_denied(why)
        {
            *why = format!("{TRY_LATER}too many commands wait already");
        }
    }
}

/// Adds the replies to the envelopes of a slot that did not run, after
/// [`end_keys`](crate::parts::commands::idempotency::end_keys). Returns the questions of these, and of the
/// `members` that have run.
pub(crate) fn end_envelopes(
    now: Timestamp,
    envelopes: Vec<Unexecuted>,
    members: &mut Vec<Member>,
    cx: &mut Context,
) -> Questions {
    let ran = members.iter().enumerate().filter(|(_, member)| member.ran.is_some());
    let running = &mut cx.system.web.running;
    let mut questions: Questions = ran
        .filter_map(|(index, member)| Some((index, running.remove(&(member.client, member.about))?.0)))
        .collect();
    let mut room = ReplyRoom::new(cx.config.slot_reply_bytes_max.into());
    for Unexecuted { key: key @ (client, about), question, cause } in envelopes {
        let outcome = match cause {
            Cause::Resent if cx.system.parked.contains(&key) => continue,
            Cause::Resent => Outcome::Refused(Refusal::Stale),
            Cause::Ended(outcome) => outcome,
            Cause::ShareFull => Reason::Limit.because(SHARE_FULL).into(),
            Cause::Keyed(keyed, finding) => repeat_of(&keyed, finding, now, cx),
        };
        let index = members.len();
        let crowded_out = room.take_in(index, bytes_of(&outcome));
        questions.insert(index, question);
        members.push(Member { client, about, state: MemberState::Ended(outcome), ran: None });
        for index in crowded_out {
            members[index].state = MemberState::Ended(Outcome::Refused(Refusal::Stale));
        }
    }
    questions
}

/// The outcome for a key that is taken.
fn repeat_of(keyed: &Keyed, finding: Finding, now: Timestamp, cx: &mut Context) -> Outcome {
    let keys = &mut cx.system.idempotency;
    let denial = match (!keys.is_pending(finding)).then(|| keys.resolve(keyed, finding, now)) {
        Some(Resolution::Copy(Outcome::Refused(_))) => {
            Reason::Lost.because("the command has run, and its reply is no longer kept")
        }
        Some(Resolution::Copy(outcome) | Resolution::Refused(outcome)) => return outcome,
        Some(Resolution::Joined { .. }) | None => {
            Reason::Later.because("the command with this key still runs")
        }
    };
    denial.into()
}
