//! A page: the unit of a tree, of a checkpoint and of the [cache](crate::cache).
//!
//! ```text
//!   Page: first key, digest --> Frame: its bytes in memory     always one of the two, or both
//!                           \-> Home: its bytes in a file
//! ```
//!
//! This record stays in memory for as long as a [block](crate::block) has its list there.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use smr_crypto::Digest;

use crate::cache::{self, Backing, Cache, Charge, Home, Resident, Turn};
use crate::frame::{Edit, Frame};
use crate::load::Load;
use crate::page_list::Listed;
use crate::writes::hashed;

#[derive(Debug)]
pub(super) struct Page {
    /// Empty for a chunk that is no page.
    first_key: Box<[u8]>,
    /// The [`Stamp`] of a check that the bytes are known to pass, or 0.
    stamp: AtomicU64,
    body: Mutex<Body>,
    /// For this record. The frame has its own.
    _charge: Charge,
}

/// With the counts of its `Arc`.
const RECORD_BYTES: usize = size_of::<(Page, [usize; 2])>();

#[derive(Debug, Default)]
struct Body {
    frame: Option<Arc<Frame>>,
    /// Only a page with a digest has one.
    home: Option<Home>,
    /// `None` after a write, until the digest is requested.
    digest: Option<Digest>,
    /// The length and the [`Load`] of the frame, while there is none.
    len: u32,
    load: Load,
    /// Whether it was read since the cache has last looked at it.
    is_used: bool,
}

/// One way to check a page, within this process. A restore skips the check of a page with its stamp.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Stamp(u64);

impl Stamp {
    /// Of the replica's own checkpoint. Its program has checked or written all entries before the restart.
    pub(super) const UNREAD: Stamp = Stamp(2);

    /// The same, but perhaps another program has.
    pub(super) const PLACED: Stamp = Stamp(4);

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
        let page = Page::of_body(first_key, body, None, cache.as_ref());
        cache.inspect(|cache| cache.admit(&page));
        page
    }

    /// A page whose bytes are on disk.
    pub(super) fn evicted(listed: Listed, stamp: Option<Stamp>, cache: Option<&Arc<Cache>>) -> Arc<Page> {
        let Listed { digest, len, first_key, load, home } = listed;
        let body = Body { home: Some(home), digest: Some(digest), len, load, ..Body::default() };
        Page::of_body(first_key, body, stamp, cache)
    }

    fn of_body(key: Box<[u8]>, body: Body, stamp: Option<Stamp>, cache: Option<&Arc<Cache>>) -> Arc<Page> {
        let charge = cache.map_or_else(Charge::default, |cache| cache.charge(RECORD_BYTES + key.len()));
        let stamp = AtomicU64::new(stamp.map_or(0, |Stamp(stamp)| stamp));
        Arc::new(Page { first_key: key, stamp, body: Mutex::new(body), _charge: charge })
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

    /// Zero for a chunk that is no page.
    pub(super) fn load(&self) -> Load {
        self.body().load()
    }

    /// Whether both have equal bytes. It reads neither from the disk.
    pub(super) fn equals(&self, other: &Page) -> bool {
        std::ptr::eq(self, other) || (self.len() == other.len() && self.digest() == other.digest())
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
        let mut frame = body.reader()(&self.first_key);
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
        Arc::new(read(&self.first_key))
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

    /// Its entry in the list of a block that is evicted. It is spilled if it has no home.
    pub(super) fn listed(&self, backing: &dyn Backing) -> Result<Listed, Turn> {
        let mut body = self.body();
        body.settle(backing)?;
        let (home, digest) = body.home.clone().zip(body.digest).expect(EVICTED);
        Ok(Listed { digest, len: body.len, first_key: self.first_key.clone(), load: body.load, home })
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
        body.settle(backing).map(|()| body.frame = None).err().unwrap_or(Turn::Leaves)
    }
}

impl Body {
    /// Prepares the page for the loss of its frame. The error is the result of its turn otherwise.
    fn settle(&mut self, backing: &dyn Backing) -> Result<(), Turn> {
        let Some(frame) = &self.frame else { return Ok(()) };
        if self.home.is_none() {
            let digest = frame.digest();
            // A damaged page stays in memory, where the next checkpoints find it.
            if *self.digest.get_or_insert(digest) != digest {
                return Err(Turn::Leaves);
            }
            self.home = Some(backing.spill(frame.bytes()).ok_or(Turn::NoRoom)?);
        }
        (self.len, self.load) = (u32::try_from(frame.bytes().len()).expect("a chunk is small"), self.load());
        Ok(())
    }

    fn load(&self) -> Load {
        let of_frame = |frame: &Frame| if frame.is_well_formed() { frame.load() } else { Load::default() };
        self.frame.as_deref().map_or(self.load, of_frame)
    }

    fn digest(&mut self) -> Digest {
        *self.digest.get_or_insert_with(|| self.frame.as_ref().expect(EVICTED).digest())
    }

    /// Reads an evicted page. It needs no lock.
    fn reader(&self) -> impl FnOnce(&[u8]) -> Frame + use<> {
        let ((home, digest), len) = (self.home.clone().zip(self.digest).expect(EVICTED), self.len as usize);
        move |first_key| read_frame(&home, len, digest, first_key)
    }
}

/// Ends the process unless the bytes, or another copy of them, have this digest.
pub(super) fn read_frame(
    Home { file, offset }: &Home,
    len: usize,
    digest: Digest,
    first_key: &[u8],
) -> Frame {
    let error = match file.read(*offset, len).map(Frame::of_bytes) {
        Ok(frame) if frame.digest() == digest => return frame,
        Ok(_) => io::Error::other("it does not match its digest"),
        Err(error) => error,
    };
    let copy = file.other_copy(digest, first_key).map(Frame::of_bytes);
    copy.filter(|copy| copy.digest() == digest).unwrap_or_else(|| file.abandon(*offset, &error))
}

const EVICTED: &str = "a page loses its frame only with a digest and a home";
