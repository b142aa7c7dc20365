//! A page: the unit of a tree, of a checkpoint and of the [cache](crate::cache).
//!
//! ```text
//!   Page: first key, digest --> Frame: its bytes in memory     always one of the two, or both
//!                           \-> Home: its bytes in a file
//! ```
//!
//! A page keeps its address when it is evicted. So trees and snapshots that share it still do.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_crypto::Digest;

use crate::cache::{self, Backing, Cache, Home, Resident, Turn};
use crate::frame::{Edit, Frame};
use crate::load::Load;
use crate::writes::hashed;

#[derive(Debug)]
pub(super) struct Page {
    /// Empty for a chunk that is no page.
    first_key: Box<[u8]>,
    /// The [`Stamp`] of a check that the bytes are known to pass, or 0.
    stamp: AtomicU64,
    body: Mutex<Body>,
}

// With the counts of its `Arc`, it fills a size class of the allocator. A large state has millions.
const _: () = assert!(size_of::<Page>() <= 112);

#[derive(Debug, Default)]
struct Body {
    frame: Option<Arc<Frame>>,
    /// Only a page with a digest has one.
    home: Option<Home>,
    /// `None` after a write, until the digest is requested.
    digest: Option<Digest>,
    /// The length and the [`Load`] of the frame, while there is none.
    len: u32,
    entries: u16,
    entry_bytes: u32,
    /// Whether it was read since the cache has last looked at it.
    is_used: bool,
}

/// One way to check a page, within this process. A restore skips the check of a page with its stamp.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp(u64);

impl Stamp {
    /// For entries that pass `fits`, in this stripe of so many. Functions with one address are equal.
    pub(super) fn of(fits: Fits, stripe: usize, stripes: usize) -> Stamp {
        let parts = [fits as usize, stripe, stripes];
        Stamp(parts.iter().fold(0, |hash, part| hashed(hash, &part.to_le_bytes())) | 1)
    }
}

/// Whether a key and a value are of the expected types.
pub(super) type Fits = fn(&[u8], &[u8]) -> bool;

impl Page {
    /// A page of a well-formed frame.
    pub(super) fn new(frame: Frame) -> Arc<Page> {
        Page::admitted(frame.first_key().into(), frame, None)
    }

    /// A page of any bytes, for a chunk.
    pub(super) fn of_bytes(bytes: Vec<u8>) -> Arc<Page> {
        let frame = Frame::of_bytes(bytes);
        if frame.is_well_formed() { Page::new(frame) } else { Page::admitted(Box::default(), frame, None) }
    }

    /// As many pages as these ascending keys and their values need.
    pub(super) fn all_of(rows: &[(&[u8], &[u8])]) -> Vec<Arc<Page>> {
        Frame::all_of(rows).into_iter().map(Page::new).collect()
    }

    fn admitted(first_key: Box<[u8]>, mut frame: Frame, digest: Option<Digest>) -> Arc<Page> {
        let cache = cache::current().inspect(|cache| frame.charge = cache.charge(frame.size()));
        let body = Body { frame: Some(Arc::new(frame)), digest, is_used: true, ..Body::default() };
        let page = Arc::new(Page { first_key, stamp: AtomicU64::new(0), body: Mutex::new(body) });
        cache.inspect(|cache| cache.admit(&page));
        page
    }

    pub(super) fn stamp(&self, Stamp(stamp): Stamp) {
        self.stamp.store(stamp, Ordering::Relaxed);
    }

    pub(super) fn has(&self, Stamp(stamp): Stamp) -> bool {
        self.stamp.load(Ordering::Relaxed) == stamp
    }

    pub(super) fn first_key(&self) -> &[u8] {
        &self.first_key
    }

    pub(super) fn len(&self) -> usize {
        let body = self.body();
        body.frame.as_ref().map_or(body.len as usize, |frame| frame.bytes().len())
    }

    /// That of a well-formed page.
    pub(super) fn load(&self) -> Load {
        let body = self.body();
        let stored = Load { entries: body.entries.into(), bytes: body.entry_bytes.into() };
        body.frame.as_deref().map_or(stored, Frame::load)
    }

    pub(super) fn digest(&self) -> Digest {
        self.body().digest()
    }

    /// The digest, if it has been computed.
    pub(super) fn known_digest(&self) -> Option<Digest> {
        self.body().digest
    }

    /// False if the bytes in memory no longer match the computed digest, which means a memory error. Those in
    /// a file are checked when they are read.
    pub(super) fn is_sound(&self) -> bool {
        let both = Some(self.body()).and_then(|body| body.frame.clone().zip(body.digest));
        both.is_none_or(|(frame, digest)| frame.digest() == digest)
    }

    /// The bytes, for a command. An evicted page returns to the cache, and this thread waits for it.
    #[inline]
    pub(super) fn frame(self: &Arc<Page>) -> Arc<Frame> {
        let mut body = self.body();
        body.is_used = true;
        let resident = body.frame.clone();
        drop(body);
        resident.unwrap_or_else(|| self.miss())
    }

    #[cold]
    fn miss(self: &Arc<Page>) -> Arc<Frame> {
        let Some(cache) = cache::current() else { return self.peek() };
        let _waiting = cache.waiting();
        // Other threads that need this page wait for the same read.
        let mut body = self.body();
        if let Some(frame) = &body.frame {
            return Arc::clone(frame);
        }
        let mut frame = body.reader()();
        frame.charge = cache.charge(frame.size());
        let frame = Arc::new(frame);
        // A page that only one scan reads is the first to go.
        (body.frame, body.is_used) = (Some(Arc::clone(&frame)), false);
        drop(body);
        cache.note_miss();
        cache.admit(self);
        frame
    }

    /// The bytes, for work that reads each page once. It leaves the cache as it is.
    pub(super) fn peek(&self) -> Arc<Frame> {
        let body = self.body();
        if let Some(frame) = &body.frame {
            return Arc::clone(frame);
        }
        let read = body.reader();
        drop(body);
        Arc::new(read())
    }

    /// Edits a page whose bytes are `frame`, and returns its new length. A shared page is copied first.
    pub(super) fn edit(page: &mut Arc<Page>, frame: Arc<Frame>, edit: Edit<'_>) -> usize {
        if Arc::strong_count(page) == 1 && !edit.changes_first_key() {
            let mut body = page.body();
            if let Body { frame: Some(resident), home, digest, .. } = &mut *body
                && Arc::ptr_eq(resident, &frame)
                && Arc::strong_count(resident) == 2
            {
                drop(frame);
                (*home, *digest) = (None, None);
                page.stamp.store(0, Ordering::Relaxed);
                let own = Arc::get_mut(resident).expect("a further reference needs the lock");
                own.apply(edit);
                let (len, grown) = (own.bytes().len(), own.charge.set(own.size()));
                drop(body);
                grown.as_deref().map(Cache::trim);
                return len;
            }
        }
        let copy = frame.edited(edit);
        let len = copy.bytes().len();
        *page = Page::new(copy);
        len
    }

    /// From now on, the page is read from `home`, which has its bytes.
    pub(super) fn move_to(&self, home: Home) {
        let mut body = self.body();
        body.digest();
        // Closing a removed file frees its blocks, which takes time.
        let _before = body.home.replace(home);
        drop(body);
    }

    /// For tests: a copy with one flipped bit and the digest of the original, as a memory error leaves it.
    /// `bit` counts modulo the length.
    pub(super) fn flipped(&self, bit: usize) -> Arc<Page> {
        let mut bytes = self.peek().bytes().to_vec();
        let place = (bit / 8) % bytes.len();
        bytes[place] ^= 1 << (bit % 8);
        Page::admitted(self.first_key.clone(), Frame::of_bytes(bytes), self.known_digest())
    }

    #[inline]
    fn body(&self) -> MutexGuard<'_, Body> {
        self.body.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Resident for Page {
    fn take_turn(&self, backing: &dyn Backing) -> Turn {
        let mut body = self.body();
        if std::mem::take(&mut body.is_used) {
            return Turn::Stays;
        }
        let Some(frame) = body.frame.clone() else { return Turn::Leaves };
        if body.home.is_none() {
            let digest = frame.digest();
            // A damaged page stays in memory, where the next checkpoints find it.
            if *body.digest.get_or_insert(digest) != digest {
                return Turn::Leaves;
            }
            let Some(home) = backing.spill(frame.bytes()) else { return Turn::NoRoom };
            body.home = Some(home);
        }
        let load = if frame.is_well_formed() { frame.load() } else { Load::default() };
        body.len = u32::try_from(frame.bytes().len()).expect("a chunk is small");
        body.entries = u16::try_from(load.entries).expect("their number has 16 bits");
        body.entry_bytes = u32::try_from(load.bytes).expect("a chunk is small");
        body.frame = None;
        Turn::Leaves
    }
}

impl Body {
    fn digest(&mut self) -> Digest {
        *self.digest.get_or_insert_with(|| self.frame.as_ref().expect(EVICTED).digest())
    }

    /// Reads an evicted page, and checks its digest. It needs no lock.
    fn reader(&self) -> impl FnOnce() -> Frame + use<> {
        let (Home { file, offset }, digest) = self.home.clone().zip(self.digest).expect(EVICTED);
        let len = self.len as usize;
        move || match file.read(offset, len).map(Frame::of_bytes) {
            Ok(frame) if frame.digest() == digest => frame,
            Ok(_) => file.abandon(offset, &io::Error::other("it does not match its digest")),
            Err(error) => file.abandon(offset, &error),
        }
    }
}

const EVICTED: &str = "a page loses its frame only with a digest and a home";
