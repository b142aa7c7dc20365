//! The logins of users. No token is stored.
//!
//! Keys are random, so logins lie in pages by their age. A checkpoint then encodes the newest page, the
//! oldest, and those with a sign-out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::PublicKey;
use smr_state::{Chunk, Section};
use smr_wire::web::{Denial, Identity, Reason, Visitor};
use smr_wire::{ClientId, Timestamp};

use crate::state::sections::{read_first, sections_of};
use crate::state::shared::Shared;

/// Most current logins of a user. The oldest gives way.
pub(super) const USER_LOGINS_MAX: usize = 16;

/// The same with those that have ended lately.
pub(super) const USER_ENTRIES_MAX: usize = 4 * USER_LOGINS_MAX;

/// Most bytes of all logins. Each counts with its encoding and its entries in the index.
const BYTES_MAX: usize = 128 << 20;
const INDEX_BYTES: usize = 256;

const PAGE_LOGINS: u64 = 256;

/// Logins have ascending numbers. No page is empty.
type Page = BTreeMap<u64, Login>;

#[derive(Debug, Default)]
pub(crate) struct Logins {
    pages: BTreeMap<u64, Shared<Page>>,
    /// Follows from the pages, and is built at its first use. The clone for a checkpoint needs none.
    index: OnceLock<Index>,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Login {
    pub(super) key: PublicKey,
    pub(super) user: ClientId,
    /// `None` once the login was ended. It stays until `stale`, since a gateway could repeat the sign-in.
    pub(super) visitor: Option<Visitor>,
    pub(super) until: Timestamp,
    pub(super) stale: Timestamp,
}

#[derive(Debug, Default)]
struct Index {
    by_key: BTreeMap<PublicKey, u64>,
    by_user: BTreeSet<(ClientId, u64)>,
    by_end: BTreeSet<(Timestamp, u64)>,
    bytes: usize,
}

impl Logins {
    /// The user of `key`, and the end of its login.
    pub(super) fn current(&self, key: &PublicKey, now: Timestamp) -> Option<(&Visitor, Timestamp)> {
        let login = self.get(*self.index().by_key.get(key)?);
        login.visitor.as_ref().filter(|_| now < login.until).map(|visitor| (visitor, login.until))
    }

    pub(super) fn add(&mut self, login: Login, now: Timestamp) -> Result<(), Denial> {
        self.expire(now);
        if let Some(known) = self.index().by_key.get(&login.key).map(|number| self.get(*number)) {
            let is_repeat = known.user == login.user && known.visitor.is_some();
            return is_repeat
                .then_some(())
                .ok_or_else(|| Reason::SignedOut.because("this key has had its login"));
        }
        let mut own = self.of_user(login.user);
        if own.len() >= USER_ENTRIES_MAX {
            return Err(Reason::Limit.because("the user has signed in too often; wait for five minutes"));
        }
        if self.index().bytes + login.bytes() > BYTES_MAX {
            return Err(Reason::Limit.because("the service has no room for another login"));
        }
        own.retain(|number| self.get(*number).visitor.is_some());
        if own.len() >= USER_LOGINS_MAX {
            // A gateway signs a bearer in again by itself, and such a login is stale at once.
            own.sort_by_key(|number| self.get(*number).stale);
            self.end(own[0]);
        }
        let last = self.pages.values().next_back().and_then(|page| page.keys().next_back());
        self.insert(last.map_or(0, |last| last + 1), login);
        Ok(())
    }

    pub(crate) fn sign_out(&mut self, key: &PublicKey) {
        if let Some(number) = self.index().by_key.get(key) {
            self.end(*number);
        }
    }

    pub(super) fn end_user(&mut self, user: ClientId) {
        self.of_user(user).into_iter().for_each(|number| self.end(number));
    }

    pub(super) fn end_issuer(&mut self, name: &str) {
        let is_its =
            |user: &Visitor| matches!(&user.identity, Identity::Subject { issuer, .. } if issuer == name);
        let its = self.all().filter(|(_, login)| login.visitor.as_ref().is_some_and(is_its));
        Vec::from_iter(its.map(|(number, _)| *number)).into_iter().for_each(|number| self.end(number));
    }

    /// Drops the logins whose time is over.
    pub(crate) fn expire(&mut self, now: Timestamp) {
        while let Some(&(_, number)) = self.index().by_end.first().filter(|(until, _)| *until <= now) {
            self.remove(number);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    pub(super) fn count(&self) -> u64 {
        self.index().by_key.len() as u64
    }

    /// The sections for a checkpoint: the number of pages, then each page.
    pub(crate) fn sections(&self) -> Vec<Section> {
        let mut sections = sections_of(&self.pages.len());
        sections.extend(self.pages.values().flat_map(Shared::sections));
        sections
    }

    /// Decodes the logins at the start of `chunks`. Also returns the chunks after them.
    pub(crate) fn read(chunks: &[Chunk]) -> Result<(Logins, &[Chunk]), String> {
        let ((count, mut others), mut logins) = (read_first::<u64>(chunks)?, Logins::default());
        for _ in 0..count {
            let page: Page;
            (page, others) = read_first(others)?;
            page.into_iter().for_each(|(number, login)| logins.insert(number, login));
        }
        Ok((logins, others))
    }

    fn end(&mut self, number: u64) {
        let login = self.remove(number);
        self.insert(number, Login { visitor: None, until: login.stale, ..login });
    }

    fn of_user(&self, user: ClientId) -> Vec<u64> {
        self.index().by_user.range((user, 0)..=(user, u64::MAX)).map(|(_, number)| *number).collect()
    }

    fn all(&self) -> impl Iterator<Item = (&u64, &Login)> {
        self.pages.values().flat_map(|page| page.iter())
    }

    fn get(&self, number: u64) -> &Login {
        &self.pages[&(number / PAGE_LOGINS)][&number]
    }

    fn insert(&mut self, number: u64, login: Login) {
        self.index.get_mut().into_iter().for_each(|index| index.add(number, &login));
        self.pages
            .entry(number / PAGE_LOGINS)
            .or_insert_with(|| Shared::new(Page::new()))
            .change()
            .insert(number, login);
    }

    fn remove(&mut self, number: u64) -> Login {
        let page = self.pages.get_mut(&(number / PAGE_LOGINS)).expect("the login has a page").change();
        let login = page.remove(&number).expect("the page has the login");
        if page.is_empty() {
            self.pages.remove(&(number / PAGE_LOGINS));
        }
        self.index.get_mut().into_iter().for_each(|index| index.remove(number, &login));
        login
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| {
            let mut index = Index::default();
            self.all().for_each(|(number, login)| index.add(*number, login));
            index
        })
    }
}

impl Clone for Logins {
    fn clone(&self) -> Logins {
        Logins { pages: self.pages.clone(), index: OnceLock::new() }
    }
}

impl PartialEq for Logins {
    fn eq(&self, other: &Logins) -> bool {
        self.pages == other.pages
    }
}

impl Eq for Logins {}

impl Login {
    fn bytes(&self) -> usize {
        INDEX_BYTES + smr_wire::encoded_len(self)
    }
}

impl Index {
    fn add(&mut self, number: u64, login: &Login) {
        self.by_key.insert(login.key, number);
        self.by_user.insert((login.user, number));
        self.by_end.insert((login.until, number));
        self.bytes += login.bytes();
    }

    fn remove(&mut self, number: u64, login: &Login) {
        self.by_key.remove(&login.key);
        self.by_user.remove(&(login.user, number));
        self.by_end.remove(&(login.until, number));
        self.bytes -= login.bytes();
    }
}
