//! A block: up to 64 adjacent pages of a tree, and a [section](crate::Section) of a checkpoint.
//!
//! ```text
//!   Block: first key, digest, sizes --> Pages: a record of each, in memory     one of the two, or both
//!                                   \-> PageList: the same in a file
//! ```
//!
//! The [cache](crate::cache) evicts the records as it evicts the bytes of a page. So a large state costs a
//! few hundred bytes of memory for each block, and none for each page. A block keeps its address then. Its
//! pages get new ones when they return, and only their digests show which of them another block shares.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_crypto::Digest;

use crate::cache::{self, Backing, Cache, Charge, Resident, Turn};
use crate::load::Load;
use crate::page::{Page, Stamp};
use crate::page_list::{Listed, PageList, Summary};
use crate::pages::Pages;
use crate::run::First;
use crate::spilled_list::SpilledList;

/// It has at least one page. A block that is shared never changes.
#[derive(Debug)]
pub(super) struct Block {
    first_key: Box<[u8]>,
    body: Mutex<Body>,
}

#[derive(Debug, Default)]
struct Body {
    count: usize,
    /// Without them and without a list, the block is being edited.
    pages: Option<Arc<Pages>>,
    charge: Charge,
    list: Option<Arc<dyn PageList>>,
    /// These three are computed on request, and before an eviction.
    digest: Option<Digest>,
    bytes: Option<u64>,
    load: Option<Load>,
    /// The first byte of the digest of each page in memory. A separate array keeps them in a cache line.
    turns: Option<Box<[u8]>>,
    /// A check that all pages are known to pass.
    stamp: Option<Stamp>,
    /// Whether it was read since the cache has last looked at it.
    is_used: bool,
}

impl Block {
    pub(super) fn new(pages: Pages) -> Arc<Block> {
        Block::admitted(Arc::new(pages))
    }

    fn admitted(pages: Arc<Pages>) -> Arc<Block> {
        let (cache, count, first_key) = (cache::current(), pages.len(), pages.read(0).first_key().into());
        let charge = cache.as_ref().map_or_else(Charge::default, |cache| cache.charge(pages.size()));
        let body = Body { count, pages: Some(pages), charge, is_used: true, ..Body::default() };
        let block = Arc::new(Block { first_key, body: Mutex::new(body) });
        cache.inspect(|cache| cache.admit(&block));
        block
    }

    /// A block of the replica's own checkpoint, of which nothing was read.
    pub(super) fn unread(summary: Summary, list: Arc<dyn PageList>) -> Arc<Block> {
        let Summary { digest, count, bytes, first_key, load } = summary;
        let (digest, bytes, load, stamp) = (Some(digest), Some(bytes), Some(load), Some(Stamp::UNREAD));
        let body = Body { count, list: Some(list), digest, bytes, load, stamp, ..Body::default() };
        Arc::new(Block { first_key, body: Mutex::new(body) })
    }

    /// The number of its pages.
    pub(super) fn count(&self) -> usize {
        self.body().count
    }

    /// Bytes of all pages.
    pub(super) fn bytes(&self) -> u64 {
        self.computed(|body| &mut body.bytes, Pages::bytes)
    }

    /// Zero unless all are well-formed pages.
    pub(super) fn load(&self) -> Load {
        self.computed(|body| &mut body.load, |pages| load_of(pages.iter().map(|page| page.load())))
    }

    /// The digest of its section. It hashes the pages that have none.
    pub(super) fn digest(&self) -> Digest {
        self.computed(|body| &mut body.digest, |pages| digest_of(pages.iter().map(|page| page.digest())))
    }

    /// Computes a missing value without the lock, for which commands would wait.
    fn computed<T: Copy>(&self, value: fn(&mut Body) -> &mut Option<T>, compute: fn(&Pages) -> T) -> T {
        let mut body = self.body();
        if let Some(known) = *value(&mut body) {
            return known;
        }
        let pages = body.pages.clone().expect(EVICTED);
        drop(body);
        let computed = compute(&pages);
        *value(&mut self.body()).insert(computed)
    }

    pub(super) fn has(&self, stamp: Stamp) -> bool {
        self.body().stamp == Some(stamp)
    }

    /// Its pages get the stamp too, and keep it when one of them is written.
    pub(super) fn stamp(&self, stamp: Stamp) {
        let mut body = self.body();
        if body.stamp.replace(stamp) != Some(stamp) {
            body.pages.iter().flat_map(|pages| pages.iter()).for_each(|page| page.stamp(stamp));
        }
    }

    pub(super) fn restamp_unread(&self, stamp: Stamp) {
        if self.has(Stamp::UNREAD) {
            self.stamp(stamp);
        }
    }

    /// The pages, for a command. An evicted list returns to the cache, and this thread waits for it.
    #[inline]
    pub(super) fn pages(self: &Arc<Block>) -> Arc<Pages> {
        let mut body = self.body();
        body.is_used = true;
        let resident = body.pages.clone();
        drop(body);
        resident.unwrap_or_else(|| self.miss())
    }

    #[cold]
    fn miss(self: &Arc<Block>) -> Arc<Pages> {
        let Some(cache) = cache::current() else { return self.peek() };
        let _waiting = cache.waiting();
        // Other threads that need this block wait for the same read.
        let mut body = self.body();
        if let Some(pages) = &body.pages {
            return Arc::clone(pages);
        }
        let pages = body.reader()(Some(&cache));
        (body.charge, body.pages, body.is_used) = (cache.charge(pages.size()), Some(pages.clone()), false);
        drop(body);
        cache.admit(self);
        pages
    }

    /// The pages, for work that visits each block once. It leaves the cache as it is.
    pub(super) fn peek(&self) -> Arc<Pages> {
        let body = self.body();
        if let Some(pages) = &body.pages {
            return Arc::clone(pages);
        }
        let read = body.reader();
        drop(body);
        read(None)
    }

    /// The same, one by one.
    pub(super) fn each_page(&self) -> impl Iterator<Item = Arc<Page>> + use<> {
        let pages = self.peek();
        (0..pages.len()).map(move |index| Arc::clone(pages.read(index)))
    }

    /// The pages with a record in memory that a checkpoint has to hash: those without a digest, and those for
    /// whose first byte of the digest `is_turn` holds.
    pub(super) fn to_hash(&self, is_turn: impl Fn(u8) -> bool) -> Vec<Arc<Page>> {
        let Body { pages: Some(pages), digest, turns, .. } = &mut *self.body() else { return Vec::new() };
        if digest.is_none() {
            let is_due = |page: &&Arc<Page>| page.known_digest().is_none_or(|digest| is_turn(digest.0[0]));
            return pages.iter().filter(is_due).cloned().collect();
        }
        let turns = turns.get_or_insert_with(|| pages.iter().map(|page| page.digest().0[0]).collect());
        pages.iter().zip(turns).filter(|(_, turn)| is_turn(**turn)).map(|(page, _)| page.clone()).collect()
    }

    /// Changes the pages, of which one must stay. A shared block is copied first.
    pub(super) fn edit<R>(block: &mut Arc<Block>, change: impl FnOnce(&mut Pages) -> R) -> R {
        // The change may evict blocks, so it must not hold the lock of this one.
        let own = (Arc::strong_count(block) == 1).then(|| block.body().begin_edit()).flatten();
        let is_in_place = own.is_some();
        let mut pages = own.unwrap_or_else(|| block.pages());
        let result = change(Arc::make_mut(&mut pages));
        if is_in_place && *pages.read(0).first_key() == *block.first_key {
            let mut body = block.body();
            (body.count, body.pages, body.is_used) = (pages.len(), Some(pages), true);
        } else {
            *block = Block::admitted(pages);
        }
        result
    }

    /// From now on, the block is read from `list`, and its pages from their places in it. A list that
    /// cannot be read, or names other pages, changes nothing.
    pub(super) fn move_to(&self, list: Arc<dyn PageList>) {
        let (digest, resident) = (self.digest(), self.body().pages.clone());
        if let Some(pages) = resident {
            let Ok(listed) = read_list(&*list, digest) else { return };
            pages.iter().zip(listed).for_each(|(page, listed)| page.move_to(listed.home));
        }
        // Closing a removed file frees its blocks, which takes time.
        let _before = self.body().list.replace(list);
    }

    #[inline]
    fn body(&self) -> MutexGuard<'_, Body> {
        self.body.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl First for Block {
    fn first_key(&self) -> &[u8] {
        &self.first_key
    }
}

impl Resident for Block {
    fn take_turn(&self, backing: &dyn Backing) -> Turn {
        let mut body = self.body();
        if std::mem::take(&mut body.is_used) {
            return Turn::Stays;
        }
        let Some(pages) = body.pages.clone() else {
            return if body.list.is_none() { Turn::Stays } else { Turn::Leaves };
        };
        if body.list.is_none() {
            let listed = match pages.iter().map(|page| page.listed(backing)).collect::<Result<Vec<_>, _>>() {
                Ok(listed) => listed,
                Err(turn) => return turn,
            };
            body.digest.get_or_insert_with(|| digest_of(listed.iter().map(|page| page.digest)));
            body.load = Some(load_of(listed.iter().map(|page| page.load)));
            let Some(list) = SpilledList::write(listed, backing) else { return Turn::NoRoom };
            body.list = Some(Arc::new(list));
        }
        body.bytes.get_or_insert_with(|| pages.bytes());
        body.load.get_or_insert_with(|| load_of(pages.iter().map(|page| page.load())));
        (body.pages, body.turns, body.charge) = Default::default();
        Turn::Leaves
    }
}

impl Body {
    /// Takes the pages, if they are in memory, and forgets all that follows from them.
    fn begin_edit(&mut self) -> Option<Arc<Pages>> {
        let pages = self.pages.take()?;
        (self.list, self.digest, self.bytes, self.load, self.turns, self.stamp) = Default::default();
        Some(pages)
    }

    /// Reads an evicted list, and checks its digest. It needs no lock.
    fn reader(&self) -> impl FnOnce(Option<&Arc<Cache>>) -> Arc<Pages> + use<> {
        let ((list, digest), stamp) = (self.list.clone().zip(self.digest).expect(EVICTED), self.stamp);
        move |cache| {
            let listed = read_list(&*list, digest).unwrap_or_else(|error| list.abandon(&error));
            Arc::new(Pages::new(listed.into_iter().map(|page| Page::evicted(page, stamp, cache)).collect()))
        }
    }
}

fn load_of(pages: impl Iterator<Item = Load>) -> Load {
    pages.map(|load| (load.entries > 0).then_some(load)).sum::<Option<Load>>().unwrap_or_default()
}

fn read_list(list: &dyn PageList, digest: Digest) -> io::Result<Vec<Listed>> {
    let listed = list.read()?;
    let is_right = digest_of(listed.iter().map(|page| page.digest)) == digest;
    if is_right { Ok(listed) } else { Err(io::Error::other("it does not match its digest")) }
}

/// The digest of a section whose chunks have these digests.
pub(super) fn digest_of(leaves: impl Iterator<Item = Digest>) -> Digest {
    let leaves = Vec::from_iter(leaves.map(|leaf| leaf.0));
    Digest::of("SMRCLOUD-SECTION-V1", &[leaves.as_flattened()])
}

const EVICTED: &str = "a block loses its pages only with its digest, its sizes and a list";
