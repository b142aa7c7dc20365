//! Chooses the contact for each request.
//!
//! One contact is preferred, so that the requests of a client stay together. It loses the preference when it
//! is silent, gives a hint, sends a wrong reply or disconnects. The next contact of a shuffled list takes its
//! place. After a wrong reply or a broken connection, the client avoids a contact for a while.
//!
//! If some contacts are distant, the ranking chooses the first contact of each request instead.

use smr_wire::Timestamp;
use smr_wire::client::ProofKind;
use smr_wire::reply_keys::CertifiedKeys;

use super::event::ContactId;
use crate::chance::Chance;
use crate::config::Config;

/// Number of broken connections in a row before the pause after them grows. A replica that restarts is back
/// in less time.
const STEADY_BREAKS: u32 = 8;

/// The known contacts, in the order in which the client tries them.
#[derive(Clone, Debug)]
pub(super) struct Contacts {
    order: Vec<Contact>,
    preferred: usize,
    /// The place of the first preferred contact among the ids, unless it is random.
    pub(super) first: Option<u64>,
}

#[derive(Clone, Debug)]
struct Contact {
    id: ContactId,
    link: Link,
    free_from: Timestamp,
    breaks: u32,
    lies: u32,
    heard: Timestamp,
    /// Whether the contact proved to belong to another service, and has not connected since.
    is_stranger: bool,
    /// Whether it last refused to open a session.
    refuses: bool,
    /// The proof that replies of this contact need.
    proof: ProofKind,
    form: Form,
    /// Whether it relies on the client to check the signatures of replies.
    hears_doubts: bool,
    cosigning: Cosigning,
}

/// Whether a channel carries cosigned replies.
#[derive(Clone, Debug)]
enum Cosigning {
    No,
    /// With the keys of the last certificate on it.
    Yes(Option<CertifiedKeys>),
}

/// The form in which a contact takes commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Form {
    Plain,
    /// With deadlines.
    Timed,
    /// With deadlines, and without a signature: the contact knows the client by its channel.
    Known,
}

/// State of the channel to a contact.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Link {
    Down,
    Connecting,
    Up,
}

/// The next contact for a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Choice {
    Ask(ContactId),
    /// The client avoids all contacts until this time.
    Later(Timestamp),
}

impl Contacts {
    pub(super) fn new() -> Contacts {
        Contacts { order: Vec::new(), preferred: 0, first: None }
    }

    /// Replaces the set of contacts and returns the removed ones. Contacts that stay keep their state. New
    /// ones follow in random order.
    pub(super) fn set(&mut self, ids: &[ContactId], config: &Config, chance: &mut Chance) -> Vec<ContactId> {
        let ids = &ids[..ids.len().min(usize::from(config.contacts_max))];
        let first = || ids.get(usize::try_from(self.first?.checked_rem(ids.len() as u64)?).ok()?).copied();
        let preferred = self.order.get(self.preferred).map(|contact| contact.id).or_else(first);
        let gone = self.order.iter().map(|c| c.id).filter(|id| !ids.contains(id)).collect();
        self.order.retain(|contact| ids.contains(&contact.id));
        let mut newcomers: Vec<ContactId> = Vec::new();
        for id in ids {
            if self.position(*id).is_none() && !newcomers.contains(id) {
                let place = chance.below(newcomers.len() as u64 + 1);
                newcomers.insert(usize::try_from(place).unwrap_or(0), *id);
            }
        }
        self.order.extend(newcomers.into_iter().map(Contact::new));
        self.preferred = preferred.and_then(|id| self.position(id)).unwrap_or(0);
        gone
    }

    /// Chooses a contact at `clock`, if possible another one than `other_than`.
    pub(super) fn choose(&self, clock: Timestamp, other_than: Option<ContactId>) -> Choice {
        let free = |contact: &&Contact| contact.free_from <= clock;
        let preferred = self.order.get(self.preferred).filter(free).filter(|c| Some(c.id) != other_than);
        let start = other_than.and_then(|id| self.position(id)).map_or(self.preferred, |at| at + 1);
        let around = || (0..self.order.len()).map(|step| &self.order[(start + step) % self.order.len()]);
        let next = || around().filter(free).find(|contact| Some(contact.id) != other_than);
        if let Some(contact) = preferred.or_else(next).or_else(|| around().find(free)) {
            return Choice::Ask(contact.id);
        }
        let soonest = self.order.iter().map(|contact| contact.free_from).min();
        Choice::Later(soonest.unwrap_or(Timestamp(u64::MAX)))
    }

    /// Prefers another contact than `id`, if there is one to ask.
    pub(super) fn demote(&mut self, clock: Timestamp, id: ContactId) {
        if self.order.get(self.preferred).is_some_and(|contact| contact.id == id)
            && let Choice::Ask(other) = self.choose(clock, Some(id))
            && let Some(at) = self.position(other)
        {
            self.preferred = at;
        }
    }

    /// State of the channel to `id`; [`Link::Down`] for an unknown contact.
    pub(super) fn link(&self, id: ContactId) -> Link {
        self.position(id).map_or(Link::Down, |at| self.order[at].link)
    }

    /// A connected contact; the preferred one if possible.
    pub(super) fn connected_one(&self) -> Option<ContactId> {
        self.ids().find(|id| self.link(*id) == Link::Up)
    }

    /// All contacts, from the preferred one on.
    pub(super) fn ids(&self) -> impl Iterator<Item = ContactId> {
        (0..self.order.len()).map(|step| self.order[(self.preferred + step) % self.order.len()].id)
    }

    pub(super) fn prefer(&mut self, id: ContactId) {
        self.preferred = self.position(id).unwrap_or(self.preferred);
    }

    /// The time until which the client avoids `id`.
    pub(super) fn free_from(&self, id: ContactId) -> Timestamp {
        self.position(id).map_or(Timestamp(0), |at| self.order[at].free_from)
    }

    /// Notes that the client has closed a channel that it did not need.
    pub(super) fn closed(&mut self, id: ContactId) {
        self.with(id, |contact| contact.link = Link::Down);
    }

    pub(super) fn connecting(&mut self, id: ContactId) {
        self.with(id, |contact| {
            (contact.link, contact.form, contact.hears_doubts) = (Link::Connecting, Form::Plain, false);
            contact.cosigning = Cosigning::No;
        });
    }

    pub(super) fn reads_deadlines(&mut self, id: ContactId) {
        self.with(id, |contact| contact.form = Form::Timed);
    }

    /// Notes whether `id` knows this client by its channel. Returns whether that is new.
    pub(super) fn knows(&mut self, id: ContactId, is_known: bool) -> bool {
        let form = if is_known { Form::Known } else { Form::Timed };
        let before = self.form(id);
        self.with(id, |contact| (contact.form, contact.hears_doubts) = (form, true));
        before != form
    }

    /// Whether `id` sends a reply again if its signature is wrong.
    pub(super) fn hears_doubts(&self, id: ContactId) -> bool {
        self.position(id).is_some_and(|at| self.order[at].hears_doubts)
    }

    pub(super) fn will_cosign(&mut self, id: ContactId) {
        self.with(id, |contact| contact.cosigning = Cosigning::Yes(None));
    }

    pub(super) fn cosigns(&self, id: ContactId) -> bool {
        self.position(id).is_some_and(|at| matches!(self.order[at].cosigning, Cosigning::Yes(_)))
    }

    pub(super) fn set_reply_keys(&mut self, id: ContactId, keys: CertifiedKeys) {
        self.with(id, |contact| contact.cosigning = Cosigning::Yes(Some(keys)));
    }

    pub(super) fn reply_keys(&self, id: ContactId) -> Option<&CertifiedKeys> {
        let Cosigning::Yes(keys) = &self.order[self.position(id)?].cosigning else { return None };
        keys.as_ref()
    }

    pub(super) fn have_reply_keys(&self) -> bool {
        self.order.iter().any(|contact| matches!(contact.cosigning, Cosigning::Yes(Some(_))))
    }

    pub(super) fn form(&self, id: ContactId) -> Form {
        self.position(id).map_or(Form::Plain, |at| self.order[at].form)
    }

    pub(super) fn connected(&mut self, clock: Timestamp, id: ContactId, proof: ProofKind) {
        self.with(id, |contact| {
            contact.link = Link::Up;
            contact.heard = clock;
            contact.is_stranger = false;
            contact.proof = proof;
        });
    }

    /// Notes that the channels to contacts without deadlines are closed, and returns these contacts.
    pub(super) fn leave_plain(&mut self) -> Vec<ContactId> {
        let plain =
            self.order.iter_mut().filter(|contact| contact.link == Link::Up && contact.form == Form::Plain);
        plain.map(|contact| (contact.link = Link::Down, contact.id).1).collect()
    }

    /// Whether replies of `id` need no signature, because the service tolerates only crashes.
    pub(super) fn is_believed(&self, id: ContactId) -> bool {
        self.order.iter().any(|contact| contact.id == id && contact.proof == ProofKind::Channel)
    }

    /// Notes that `id` sent any frame.
    pub(super) fn heard(&mut self, clock: Timestamp, id: ContactId) {
        self.with(id, |contact| contact.heard = clock);
    }

    /// Notes a certified reply of `id`. Its next broken connection counts as the first again.
    pub(super) fn was_good(&mut self, id: ContactId) {
        self.with(id, |contact| (contact.breaks, contact.refuses) = (0, false));
    }

    /// Milliseconds since `id` sent a frame or connected.
    pub(super) fn silent_ms(&self, clock: Timestamp, id: ContactId) -> u64 {
        self.position(id).map_or(0, |at| clock.since(self.order[at].heard))
    }

    /// Notes that the channel to `id` broke or could not be made.
    pub(super) fn broke(&mut self, clock: Timestamp, id: ContactId, config: &Config, chance: &mut Chance) {
        let jitter = chance.below(config.reconnect_ms);
        self.with(id, |contact| {
            let failures = contact.breaks.saturating_sub(STEADY_BREAKS);
            let pause = doubled(config.reconnect_ms, failures, config.retry_max_ms) + jitter;
            contact.breaks = contact.breaks.saturating_add(1);
            contact.leave_alone(clock.plus_ms(pause));
        });
        self.demote(clock, id);
    }

    /// Notes that `id` may be reached in another way, so that earlier failures to connect count no longer.
    pub(super) fn moved(&mut self, id: ContactId) {
        self.with(id, |contact| {
            contact.breaks = 0;
            if contact.lies == 0 {
                contact.free_from = Timestamp(0);
            }
        });
    }

    /// Notes that `id` belongs to another service. That holds until a channel to it is made.
    pub(super) fn estranged(&mut self, id: ContactId) {
        self.with(id, |contact| contact.is_stranger = true);
    }

    /// Whether no contact is connected, and more than half of them belong to another service or key.
    ///
    /// Fewer than half of a service's replicas can be faulty, so the descriptor must be wrong. A contact that
    /// is down does not prevent this conclusion.
    pub(super) fn are_mostly_strangers(&self) -> bool {
        let strangers = self.order.iter().filter(|contact| contact.is_stranger).count();
        2 * strangers > self.order.len() && self.order.iter().all(|contact| contact.link != Link::Up)
    }

    /// Notes that `id` refused to open a session. Returns whether more than half of the contacts did, hence a
    /// correct one. Then all count as willing again.
    pub(super) fn refused(&mut self, id: ContactId) -> bool {
        self.with(id, |contact| contact.refuses = true);
        let refuse = 2 * self.order.iter().filter(|contact| contact.refuses).count() > self.order.len();
        self.order.iter_mut().for_each(|contact| contact.refuses &= !refuse);
        refuse
    }

    /// Notes that `id` sent a wrong reply.
    pub(super) fn lied(&mut self, clock: Timestamp, id: ContactId, config: &Config) {
        self.with(id, |contact| {
            let pause = doubled(config.avoid_ms, contact.lies, config.avoid_max_ms);
            contact.lies = contact.lies.saturating_add(1);
            contact.leave_alone(clock.plus_ms(pause));
        });
        self.demote(clock, id);
    }

    fn with(&mut self, id: ContactId, change: impl FnOnce(&mut Contact)) {
        if let Some(at) = self.position(id) {
            change(&mut self.order[at]);
        }
    }

    fn position(&self, id: ContactId) -> Option<usize> {
        self.order.iter().position(|contact| contact.id == id)
    }
}

impl Contact {
    fn new(id: ContactId) -> Contact {
        let never = Timestamp(0);
        Contact {
            id,
            link: Link::Down,
            free_from: never,
            breaks: 0,
            lies: 0,
            heard: never,
            is_stranger: false,
            refuses: false,
            proof: ProofKind::Certified,
            form: Form::Plain,
            hears_doubts: false,
            cosigning: Cosigning::No,
        }
    }

    fn leave_alone(&mut self, until: Timestamp) {
        self.link = Link::Down;
        self.free_from = self.free_from.max(until);
    }
}

/// `first`, doubled `times` times, but at most `max`.
pub(super) fn doubled(first: u64, times: u32, max: u64) -> u64 {
    first.saturating_mul(1 << times.min(32)).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDS: [ContactId; 3] = [ContactId(0), ContactId(1), ContactId(2)];

    fn three() -> (Contacts, Config, Chance) {
        let (config, mut chance) = (Config::default(), Chance::new(&[1; 32]));
        let mut contacts = Contacts::new();
        contacts.set(&IDS, &config, &mut chance);
        (contacts, config, chance)
    }

    fn asked(contacts: &Contacts, clock: u64, other_than: Option<ContactId>) -> ContactId {
        match contacts.choose(Timestamp(clock), other_than) {
            Choice::Ask(id) => id,
            Choice::Later(at) => panic!("no contact until {at}"),
        }
    }

    #[test]
    fn silence_goes_round_all_contacts() {
        let (mut contacts, ..) = three();
        let mut seen = Vec::new();
        let mut at = asked(&contacts, 1, None);
        for _ in 0..3 {
            seen.push(at);
            contacts.demote(Timestamp(1), at);
            at = asked(&contacts, 1, Some(at));
        }
        assert_eq!(at, seen[0]);
        seen.sort_unstable();
        assert_eq!(seen, IDS);
    }

    #[test]
    fn a_contact_is_avoided_for_longer_after_each_wrong_reply() {
        let (mut contacts, config, _) = three();
        let liar = asked(&contacts, 0, None);
        contacts.lied(Timestamp(0), liar, &config);
        contacts.lied(Timestamp(0), liar, &config);
        let others: Vec<ContactId> = IDS.into_iter().filter(|id| *id != liar).collect();
        contacts.demote(Timestamp(0), others[0]);
        for clock in [0, config.avoid_ms, 2 * config.avoid_ms - 1] {
            for other in &others {
                assert_ne!(asked(&contacts, clock, Some(*other)), liar);
            }
        }
    }

    #[test]
    fn when_all_are_to_be_left_alone_the_answer_is_when_that_ends() {
        let (mut contacts, config, _) = three();
        for (wait, id) in IDS.into_iter().enumerate() {
            contacts.lied(Timestamp(wait as u64), id, &config);
        }
        assert_eq!(contacts.choose(Timestamp(9), None), Choice::Later(Timestamp(config.avoid_ms)));
        assert_eq!(asked(&contacts, config.avoid_ms, Some(IDS[0])), IDS[0]);
        assert_eq!(Contacts::new().choose(Timestamp(9), None), Choice::Later(Timestamp(u64::MAX)));
    }

    #[test]
    fn a_contact_that_moved_is_tried_at_once_unless_it_lied() {
        let (mut contacts, config, mut chance) = three();
        let [moved, liar, gone] = IDS;
        for _ in 0..9 {
            IDS.iter().for_each(|id| contacts.broke(Timestamp(0), *id, &config, &mut chance));
        }
        contacts.lied(Timestamp(0), liar, &config);
        [moved, liar].into_iter().for_each(|id| contacts.moved(id));
        assert_eq!(asked(&contacts, 1, Some(gone)), moved);
        assert_eq!(asked(&contacts, 1, Some(moved)), moved, "the others are left alone");
    }

    #[test]
    fn a_new_list_keeps_the_links_of_remaining_contacts() {
        let (mut contacts, config, mut chance) = three();
        contacts.connected(Timestamp(1), IDS[1], ProofKind::Certified);
        let gone = contacts.set(&[ContactId(1), ContactId(7)], &config, &mut chance);
        assert_eq!(gone.len(), 2);
        assert_eq!(contacts.link(IDS[1]), Link::Up);
        assert_eq!(contacts.link(ContactId(7)), Link::Down);
        assert_eq!(contacts.order.len(), 2);
    }
}
