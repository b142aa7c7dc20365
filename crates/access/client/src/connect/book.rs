//! The addresses of the service: from the descriptor, from the newest certificate, and from contacts that
//! know where other replicas are now.
//!
//! Each address of the descriptor and of the certificate names a contact. Replicas may have moved since, and
//! no certificate says where to. So each contact may report it, and the client tries the reported addresses
//! beside the old one. It does not wait until f+1 contacts agree, since perhaps only one is left where the
//! descriptor looks for it. One lying replica can nevertheless lead no client away from the correct ones:
//!
//! - The old address of a contact stays, and is tried as well.
//! - What one replica reports never replaces what another one reported.
//! - A reported address leads to a known contact, never to a further one, and counts only if the certified
//!   key of that replica answers there.

use std::collections::BTreeMap;

use smr_crypto::PublicKey;
use smr_wire::client::{Contact, EndpointCertificate};
use smr_wire::{Epoch, Timestamp};

use super::link::Route;
use crate::invocation::ContactId;

pub(super) struct AddressBook {
    given: Vec<String>,
    certified: Vec<String>,
    /// From the URL of the service. They come last, so the limit of contacts cuts them first.
    hints: Vec<String>,
    /// All replicas in the newest certificate.
    members: Vec<Contact>,
    /// Epoch and time of issue of the newest certificate.
    newest: (Epoch, Timestamp),
    /// What each replica last reported, the newest last.
    reported: Vec<(PublicKey, Vec<Contact>)>,
    /// Ids of the addresses in use. An id is never reused for another address.
    names: BTreeMap<String, ContactId>,
    /// Number of ids used so far.
    named: u32,
    /// Channel keys found behind addresses.
    keys: BTreeMap<ContactId, PublicKey>,
}

impl AddressBook {
    pub(super) fn new(given: Vec<String>) -> AddressBook {
        let mut book = AddressBook {
            given,
            certified: Vec::new(),
            hints: Vec::new(),
            members: Vec::new(),
            newest: (Epoch(0), Timestamp(0)),
            reported: Vec::new(),
            names: BTreeMap::new(),
            named: 0,
            keys: BTreeMap::new(),
        };
        book.name_all();
        book
    }

    /// All contacts, those of the descriptor first.
    pub(super) fn contacts(&self) -> Vec<ContactId> {
        self.addresses().filter_map(|address| self.names.get(address).copied()).collect()
    }

    /// Where to look for a contact. Its first address comes last; there is none if it is no longer a contact.
    pub(super) fn routes(&self, contact: ContactId) -> Vec<Route> {
        let Some(own) = self.addresses().find(|address| self.names.get(*address) == Some(&contact)) else {
            return Vec::new();
        };
        let at_own = || self.members.iter().find(|member| member.address == *own).map(|member| member.key);
        let mut routes: Vec<Route> = Vec::new();
        if let Some(key) = self.keys.get(&contact).copied().or_else(at_own) {
            for now in self.reported.iter().rev().flat_map(|(_, now)| now).filter(|now| now.key == key) {
                if now.address != *own && routes.iter().all(|route| route.address != now.address) {
                    routes.push(Route { address: now.address.clone(), key: Some(key) });
                }
            }
        }
        routes.push(Route { address: own.clone(), key: None });
        routes
    }

    /// Takes the addresses that a connected contact reported. Returns the contacts with other routes than
    /// before.
    pub(super) fn hear(&mut self, contact: ContactId, mut now: Vec<Contact>) -> Vec<ContactId> {
        let Some(reporter) = self.keys.get(&contact).copied() else { return Vec::new() };
        // One address for each replica, so that a contact cannot report more than there is.
        let mut wanted: Vec<PublicKey> = self.members.iter().map(|member| member.key).collect();
        now.retain(|now| {
            let place = wanted.iter().position(|key| *key == now.key);
            place.map(|place| wanted.swap_remove(place)).is_some()
        });
        let contacts = self.contacts();
        let before: Vec<_> = contacts.iter().map(|contact| self.routes(*contact)).collect();
        self.reported.retain(|(known, _)| *known != reporter);
        self.reported.push((reporter, now));
        let changed = contacts.into_iter().zip(before);
        changed
            .filter(|(contact, before)| self.routes(*contact) != *before)
            .map(|(contact, _)| contact)
            .collect()
    }

    /// Takes the addresses of a verified certificate. Returns whether the contacts changed.
    pub(super) fn learn(
        &mut self,
        contact: ContactId,
        key: PublicKey,
        certificate: &EndpointCertificate,
    ) -> bool {
        let before = self.contacts();
        // The other hints may all lead to one faulty replica, which would then count as a majority.
        self.hints.retain(|hint| self.names.get(hint) == Some(&contact));
        let endpoints = &certificate.endpoints;
        let is_known_key = self.keys.insert(contact, key) == Some(key);
        if (endpoints.epoch, endpoints.issued) < self.newest
            || (is_known_key && (endpoints.epoch, endpoints.issued) == self.newest)
        {
            return self.contacts() != before;
        }
        self.newest = (endpoints.epoch, endpoints.issued);
        self.members.clone_from(&endpoints.contacts);
        self.reported.retain(|(reporter, _)| endpoints.contacts.iter().any(|member| member.key == *reporter));
        // Skip the certified address of a contact that already answered at an address of the descriptor. The
        // latter is known to be reachable from here.
        let given = |key: &PublicKey| {
            let named = self.given.iter().filter_map(|address| self.names.get(address));
            named.filter_map(|name| self.keys.get(name)).any(|at| at == key)
        };
        let fresh = endpoints.contacts.iter().filter(|c| !self.given.contains(&c.address) && !given(&c.key));
        self.certified = fresh.map(|c| c.address.clone()).collect();
        self.certified.sort_unstable();
        self.certified.dedup();
        self.name_all();
        self.contacts() != before
    }

    /// Replaces the hints. The previous ones stay if the URL has not answered.
    pub(super) fn suggest(&mut self, hints: Vec<String>) {
        if !hints.is_empty() {
            self.hints = hints;
            self.name_all();
        }
    }

    fn addresses(&self) -> impl Iterator<Item = &String> {
        let known = || self.given.iter().chain(&self.certified);
        known().chain(self.hints.iter().filter(move |hint| known().all(|address| address != *hint)))
    }

    /// Gives an id to each new address in use, and forgets addresses out of use.
    fn name_all(&mut self) {
        let used: Vec<&String> = self.given.iter().chain(&self.certified).chain(&self.hints).collect();
        self.names.retain(|address, _| used.contains(&address));
        for address in used {
            if !self.names.contains_key(address) {
                self.names.insert(address.clone(), ContactId(self.named));
                self.named += 1;
            }
        }
        self.keys.retain(|name, _| self.names.values().any(|used| used == name));
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;
    use smr_crypto::threshold::ServiceSignature;
    use smr_wire::ServiceId;
    use smr_wire::client::{Endpoints, FaultModel};

    use super::*;

    fn contact(key: u8, address: &str) -> Contact {
        Contact { address: address.to_owned(), key: PublicKey([key; 32]) }
    }

    fn addresses(book: &AddressBook, contact: u32) -> Vec<String> {
        book.routes(ContactId(contact)).into_iter().map(|route| route.address).collect()
    }

    /// The descriptor names four replicas, of which the first two have answered.
    fn book() -> AddressBook {
        let members = [contact(0, "a:1"), contact(1, "b:1"), contact(2, "c:1"), contact(3, "d:1")];
        let mut book = AddressBook::new(members.iter().map(|member| member.address.clone()).collect());
        let endpoints = Endpoints {
            service: ServiceId(Digest::default()),
            epoch: Epoch(1),
            contacts: members.to_vec(),
            model: FaultModel::Byzantine,
            issued: Timestamp(1),
            expires: Timestamp(9),
        };
        let certificate = EndpointCertificate { endpoints, signature: ServiceSignature([0; 96]) };
        for answered in 0..2u8 {
            book.learn(ContactId(answered.into()), PublicKey([answered; 32]), &certificate);
        }
        book
    }

    #[test]
    fn a_replica_is_looked_for_where_others_say_that_it_is_and_where_it_was() {
        let mut book = book();
        let reported = vec![contact(0, "a:1"), contact(2, "c:2"), contact(3, "d:1")];
        assert_eq!(book.hear(ContactId(0), reported), [ContactId(2)]);
        assert_eq!(addresses(&book, 2), ["c:2", "c:1"]);
        assert_eq!(book.routes(ContactId(2))[0].key, Some(PublicKey([2; 32])));
        assert_eq!(addresses(&book, 3), ["d:1"]);
        assert_eq!(book.hear(ContactId(0), vec![contact(2, "c:3")]), [ContactId(2)]);
        assert_eq!(addresses(&book, 2), ["c:3", "c:1"], "it moved once more");
    }

    #[test]
    fn hints_follow_the_known_addresses_and_replace_only_each_other() {
        let mut book = book();
        for hints in [&["x:1"][..], &["b:1", "y:1"], &[]] {
            book.suggest(hints.iter().map(ToString::to_string).collect());
        }
        let all = book.contacts().into_iter().flat_map(|contact| addresses(&book, contact.0));
        assert_eq!(Vec::from_iter(all), ["a:1", "b:1", "c:1", "d:1", "y:1"]);
    }

    #[test]
    fn a_liar_hides_no_address_that_another_replica_reported_and_adds_no_contact() {
        let mut book = book();
        book.hear(ContactId(0), vec![contact(2, "c:2")]);
        let before = book.contacts();
        let lies = [contact(1, "x:1"), contact(2, "x:2"), contact(2, "x:3"), contact(9, "x:4")];
        assert_eq!(book.hear(ContactId(1), lies.to_vec()), [ContactId(1), ContactId(2)]);
        assert_eq!(addresses(&book, 2), ["x:2", "c:2", "c:1"]);
        assert_eq!(addresses(&book, 1), ["x:1", "b:1"]);
        assert_eq!(book.contacts(), before);
    }
}
