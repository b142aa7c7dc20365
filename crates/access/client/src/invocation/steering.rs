//! Follows the [ranking](super::ranking): with new requests, and with the channels that the client keeps.

use smr_wire::Timestamp;

use super::Invocation;
use super::contacts::{Choice, Link};
use super::event::{ContactId, Effect};

impl Invocation {
    /// Reports the network's round trip to a contact, before [`Event::Connected`](super::Event::Connected).
    /// It must not include the time of busy processors. Without these reports, the client keeps a random
    /// contact until that fails.
    pub fn measured(&mut self, clock: Timestamp, contact: ContactId, round_trip_ms: u64) {
        self.ranking.measured(clock, contact, round_trip_ms);
    }

    pub(super) fn moved(&mut self, contact: ContactId) {
        self.contacts.moved(contact);
        if self.contacts.link(contact) == Link::Down {
            self.ranking.moved(contact);
        }
    }

    /// The contact for a request that `last` has failed, or for a new one.
    pub(super) fn choose(&mut self, last: Option<ContactId>) -> Choice {
        if last.is_none() {
            if let Some(quickest) = self.ranking.choose(self.clock, &self.contacts) {
                return Choice::Ask(quickest);
            }
            // Neither a command that waits nor a channel that has ended in an idle time is a reason to dial a
            // contact of unknown distance.
            let link = |id| self.contacts.link(id);
            if self.contacts.ids().next().is_some_and(|preferred| link(preferred) != Link::Up)
                && let Some(best) = self.ranking.best(self.clock, &self.contacts)
            {
                if link(best) == Link::Up {
                    return Choice::Ask(best);
                }
                if self.contacts.ids().all(|id| link(id) == Link::Down) {
                    self.contacts.prefer(best);
                }
            }
        } else if let Some(last) = last.filter(|_| self.ranking.has_distant()) {
            // The ranking has chosen the first contact. Repeats go round from there, and meet none twice.
            self.contacts.prefer(last);
            self.contacts.demote(self.clock, last);
        }
        self.contacts.choose(self.clock, last)
    }

    /// Closes the channels that the ranking has no use for, and opens those that it wants.
    pub(super) fn tend_channels(&mut self) {
        for contact in self.ranking.spare(self.clock, &self.contacts) {
            if self.exchanges.values().all(|exchange| exchange.contact != Some(contact)) {
                self.contacts.closed(contact);
                self.effects.push(Effect::Disconnect(contact));
            }
        }
        for contact in self.ranking.wanted(self.clock, &self.contacts) {
            self.contacts.connecting(contact);
            self.background_dials.insert(contact);
            self.effects.push(Effect::Connect(contact));
        }
    }
}
