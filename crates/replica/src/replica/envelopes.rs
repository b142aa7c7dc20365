//! Admits envelopes, and binds each outcome to its question; see [`smr_wire::web`].
//!
//! The gateway chooses session, number and order, and may repeat an envelope or reuse a number. So:
//!
//! - Caller, idempotency key and its time come from the signed bytes alone.
//! - Only the command that has run gets the question that was stored for it. A number that the log has had
//!   before gets [`Refusal::Stale`], which names no question.
//! - A repeat of an idempotency key gets the earlier outcome only if the commands are equal.

use smr_app::HostCommand;
use smr_app::reply_room::ReplyRoom;
use smr_crypto::PublicKey;
use smr_wire::client::{CommandId, EXPIRED, NO_RIGHTS, READS_ONLY};
use smr_wire::idempotency::{IdempotencyKey, KeyHeader};
use smr_wire::web::{
    Content, Denial, Envelope, Identity, Once, Reason, Sealed, Sender, Visitor, sign_in_nonce,
};
use smr_wire::{ClientId, Outcome, Refusal, Timestamp, encode};

use super::Replica;
use super::execution::Commands;
use crate::parameters::version::Version;
use crate::replies::{Copies, Member, MemberState, Questions};
use crate::state::idempotency::{Finding, Keyed, Resolution};
use crate::state::rights::Right;
use crate::state::sessions::{Key, Verdict, bytes_of};
use crate::state::web::{NoLogin, Purpose, Question};

/// Most bytes of a user's idempotency keys.
const USER_KEYS_BYTES_MAX: u64 = 1 << 20;

/// Browsers without a login cost nothing to make. So their keys have one owner, which no client can be, and
/// this fraction of `idempotency_bytes_max`.
const ANONYMOUS: ClientId = ClientId(PublicKey([0; 32]));
const ANONYMOUS_FRACTION: u64 = 8;

/// Most tokens that a slot verifies. The event loop does that.
const SIGN_INS_MAX: usize = 32;

/// An envelope whose command does not run. It is answered when its slot ends.
#[derive(Clone, Debug)]
pub(super) struct Unexecuted {
    key: Key,
    question: Question,
    cause: Cause,
}

#[derive(Clone, Debug)]
enum Cause {
    /// The log has had this number before.
    Resent,
    Ended(Outcome),
    /// Its idempotency key is taken, or has no room.
    Keyed(Box<Keyed>, Finding),
}

impl Replica {
    /// The envelope in a command, if the service knows envelopes.
    pub(super) fn envelope_in(&self, command: &[u8]) -> Option<Sealed> {
        Sealed::of(command).filter(|_| self.system.version >= Version::V0_4_0)
    }

    /// `None` if the envelope has become an [`Unexecuted`].
    #[inline(never)]
    pub(super) fn judge_envelope(
        &mut self,
        key @ (client, about): Key,
        sealed: &Sealed,
        deadline: Option<Timestamp>,
        commands: &mut Commands,
    ) -> Option<MemberState> {
        let question =
            Question { digest: sealed.envelope.digest(), wants_proof: sealed.envelope.wants_proof };
        let judged = match self.take_number(client, about) {
            Verdict::Refused(refusal) => return Some(MemberState::Ended(Outcome::Refused(refusal))),
            Verdict::Repeat => Err(Cause::Resent),
            Verdict::Run => self
                .check_envelope(client, sealed, question, self.system.time)
                .and_then(|()| self.judge_content(key, &sealed.envelope, deadline, commands)),
        };
        if judged.is_ok() {
            self.system.web.running.insert(key, question);
        }
        judged.map_err(|cause| commands.lookups.envelopes.push(Unexecuted { key, question, cause })).ok()
    }

    fn check_envelope(
        &self,
        client: ClientId,
        sealed: &Sealed,
        question: Question,
        now: Timestamp,
    ) -> Result<(), Cause> {
        match self.system.rights.of(client) {
            None => Err(Cause::fault(NO_RIGHTS)),
            Some(Right::Read) if sealed.envelope.sender != Sender::Client => Err(Cause::fault(READS_ONLY)),
            Some(_) => Ok(self.system.web.check(
                (sealed, question.digest),
                self.service,
                now,
                &self.local.verifier,
            )?),
        }
    }

    fn judge_content(
        &mut self,
        key: Key,
        envelope: &Envelope,
        deadline: Option<Timestamp>,
        commands: &mut Commands,
    ) -> Result<MemberState, Cause> {
        match (&envelope.content, envelope.sender) {
            (Content::Call { once, command }, _) => {
                return self.judge_call(key, envelope, (once.as_ref(), command), deadline, commands);
            }
            (Content::Status, _) => {}
            (Content::SignIn(token), Sender::Login(key)) => {
                self.sign_in(key, (token, &Purpose::Bound(sign_in_nonce(self.service, key))), commands)?;
            }
            (Content::SignInAsBearer(token), Sender::Login(key)) => {
                self.sign_in(key, (token, &Purpose::Bearer), commands)?;
            }
            (Content::SignOut, Sender::Login(key)) => self.system.web.logins.sign_out(&key),
            _ => return Err(Reason::Invalid.because("only the key of a login signs in or out").into()),
        }
        Err(Cause::Ended(Outcome::Answer(encode(
            &self.system.web.standing(envelope.sender, self.system.time),
        ))))
    }

    fn sign_in(
        &mut self,
        key: PublicKey,
        token: (&str, &Purpose),
        commands: &mut Commands,
    ) -> Result<(), Denial> {
        commands.sign_ins += 1;
        if commands.sign_ins > SIGN_INS_MAX {
            return Err(Reason::Later.because("too many users sign in at once"));
        }
        let group = self.system.configurations.current().group(self.service);
        self.system.web.sign_in(key, token, self.system.time, &group).map_err(
            |NoLogin { denial, outdated }| {
                outdated.into_iter().for_each(|issuer| self.fetching.note_outdated(issuer));
                denial
            },
        )
    }

    fn judge_call(
        &mut self,
        (client, about): Key,
        envelope: &Envelope,
        (once, command): (Option<&Once>, &[u8]),
        deadline: Option<Timestamp>,
        commands: &mut Commands,
    ) -> Result<MemberState, Cause> {
        let visitor = self.system.web.visitor(envelope.sender, self.system.time)?;
        let not_after = visitor.is_some().then_some(envelope.not_after);
        let right = match (&visitor, once) {
            (None, _) => self.system.rights.of(client),
            (Some(_), Some(_)) => Some(Right::All),
            (Some(_), None) => Some(Right::Read),
        };
        if command.len() > self.config.command_bytes_max as usize {
            return Err(Cause::Ended(Outcome::Refused(Refusal::TooLarge)));
        }
        if deadline.is_some_and(|deadline| deadline <= self.system.time) {
            return Err(Cause::fault(EXPIRED));
        }
        if let Some(once) = once.filter(|_| right != Some(Right::Relay)) {
            let keyed = self.free_key((client, about), visitor.as_ref(), once, command)?;
            self.system.idempotency.begin(keyed, self.kept_ms(once, not_after), &self.config);
        }
        let deadline = deadline.into_iter().chain(not_after).min();
        Ok(self.run(self.host_command(client, visitor, command), deadline, right, commands))
    }

    /// The idempotency key of a call, if it is new and has room.
    fn free_key(
        &self,
        (client, about): Key,
        visitor: Option<&Visitor>,
        once: &Once,
        command: &[u8],
    ) -> Result<Keyed, Cause> {
        let (owner, key, bytes_max) = match visitor.map(|visitor| &visitor.identity) {
            None => (client, once.key, None),
            Some(Identity::Anonymous(browser)) => {
                let bytes_max = self.config.idempotency_bytes_max / ANONYMOUS_FRACTION;
                (ANONYMOUS, IdempotencyKey::of(&encode(&(browser, once.key))), Some(bytes_max))
            }
            Some(holder @ Identity::ApiKey(_)) => (holder.id(), once.key, None),
            Some(user) => (user.id(), once.key, Some(USER_KEYS_BYTES_MAX)),
        };
        let (keys, mut header) = (&self.system.idempotency, KeyHeader::new(key, 0));
        header.replaces = once.replaces.unwrap_or(header.replaces);
        let keyed = Keyed::new(owner, about, key, command);
        let finding = match keys.find(owner, &header, self.system.steady_time(), &self.config) {
            Finding::Free if bytes_max.is_none_or(|max| keys.has_room_within(owner, max, &self.config)) => {
                return Ok(keyed);
            }
            Finding::Free => Finding::Full,
            taken => taken,
        };
        Err(Cause::Keyed(Box::new(keyed), finding))
    }

    /// The key outlasts its envelope, or a gateway could run the command again.
    fn kept_ms(&self, once: &Once, not_after: Option<Timestamp>) -> u64 {
        let least = not_after.unwrap_or(self.system.time);
        let until = once.kept_until.unwrap_or(least.plus_ms(self.config.idempotency_ms));
        until.max(least).since(self.system.time).max(1)
    }

    /// The host lets a visitor reach only what the program exposes. A public gateway is one too.
    pub(super) fn host_command(
        &self,
        client: ClientId,
        visitor: Option<Visitor>,
        command: &[u8],
    ) -> HostCommand {
        match visitor.or_else(|| self.is_relay(client).then(|| Visitor::new(Identity::Relay))) {
            Some(visitor) => HostCommand::of_visitor(&visitor, command),
            None => HostCommand { caller: client, command: command.to_vec() },
        }
    }

    pub(super) fn is_relay(&self, client: ClientId) -> bool {
        self.system.rights.of(client) == Some(Right::Relay)
    }

    /// The command for a read without a slot. `None` if only the log can answer, as with each denial.
    pub(super) fn read_of(&self, client: ClientId, bytes: &[u8]) -> Option<HostCommand> {
        let Some(sealed) = self.envelope_in(bytes) else {
            return Some(self.host_command(client, None, bytes));
        };
        let (envelope, now) = (&sealed.envelope, self.clock.max(self.system.time));
        let (command, question) =
            (envelope.plain_read()?, Question { digest: envelope.digest(), wants_proof: false });
        self.check_envelope(client, &sealed, question, now).ok()?;
        Some(self.host_command(client, self.system.web.visitor(envelope.sender, now).ok()?, command))
    }

    /// Adds the replies to the envelopes of a slot that did not run, after [`Replica::end_keys`]. Returns the
    /// questions of these, and of the `members` that have run.
    pub(super) fn end_envelopes(
        &mut self,
        now: Timestamp,
        envelopes: Vec<Unexecuted>,
        members: &mut Vec<Member>,
        copies: &mut Copies,
    ) -> Questions {
        let ran = members.iter().enumerate().filter(|(_, member)| member.ran.is_some());
        let running = &mut self.system.web.running;
        let mut questions: Questions = ran
            .filter_map(|(index, member)| Some((index, running.remove(&(member.client, member.about))?)))
            .collect();
        let mut room = ReplyRoom::new(self.config.slot_reply_bytes_max.into());
        for Unexecuted { key: key @ (client, about), question, cause } in envelopes {
            let (outcome, original) = match cause {
                Cause::Resent if self.system.parked.contains(&key) => continue,
                Cause::Resent => (Outcome::Refused(Refusal::Stale), None),
                Cause::Ended(outcome) => (outcome, None),
                Cause::Keyed(keyed, finding) => self.repeat_of(&keyed, finding, now),
            };
            let index = members.len();
            let crowded_out = room.take_in(index, bytes_of(&outcome));
            copies.extend(original.map(|original| (index, original)));
            questions.insert(index, question);
            members.push(Member { client, about, state: MemberState::Ended(outcome), ran: None });
            for index in crowded_out {
                members[index].state = MemberState::Ended(Outcome::Refused(Refusal::Stale));
            }
        }
        questions
    }

    /// The outcome for a key that is taken, and the command whose outcome it copies.
    fn repeat_of(&mut self, keyed: &Keyed, finding: Finding, now: Timestamp) -> (Outcome, Option<CommandId>) {
        let keys = &mut self.system.idempotency;
        let denial = match (!keys.is_pending(finding)).then(|| keys.resolve(keyed, finding, now)) {
            Some(Resolution::Copy { outcome: Outcome::Refused(_), .. }) => {
                Reason::Lost.because("the command has run, and its reply is no longer kept")
            }
            Some(Resolution::Copy { of, outcome }) => return (outcome, Some(of)),
            Some(Resolution::Refused(outcome)) => return (outcome, None),
            Some(Resolution::Joined { .. }) | None => {
                Reason::Later.because("the command with this key still runs")
            }
        };
        (denial.into(), None)
    }
}

impl Unexecuted {
    pub(super) fn lacks_room(&self) -> bool {
        matches!(self.cause, Cause::Keyed(_, Finding::Full))
    }
}

impl Cause {
    fn fault(text: &str) -> Cause {
        Cause::Ended(Outcome::Fault(text.into()))
    }
}

impl From<Denial> for Cause {
    fn from(denial: Denial) -> Cause {
        Cause::Ended(denial.into())
    }
}
