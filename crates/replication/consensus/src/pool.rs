//! Entries that wait for ordering, bounded in number and bytes. Each replica that forwards entries has its
//! own queue, so none can fill the pool for the others.
//!
//! ```text
//!   own clients --- own queue, at most half a share ----\
//!   Forward of r1 - queue of r1, at most one share -----+-- in turns --> batch
//!   Forward of r2 - queue of r2, at most one share -----/
//! ```
//!
//! A share is the n-th part of the pool. A replica *watches* an entry: it shows the entry to others, and
//! votes for another view if the primary does not order it. It watches the entries of its own clients, and a
//! small part of those that each other replica forwards. All of them together are less than one share. So a
//! correct primary always has room for them, whatever other replicas forward. A replica that forwards old
//! requests again only delays its own queue.

use std::collections::{BTreeMap, BTreeSet};

use smr_crypto::Digest;
use smr_wire::{ClientId, ReplicaId, Timestamp};

use crate::batch::{BatchLimits, Entry, EntryBody};
use crate::config::Config;
use crate::refused::Refused;

/// Most waiting entries of one client at its contact. A greedy client reaches this limit before it fills the
/// queue.
pub const CLIENT_ENTRIES_MAX: u32 = 512;

/// Most waiting system commands of one author. A correct author has few, so they always find room. They count
/// against no share.
pub const SYSTEM_ENTRIES_MAX: usize = 8;

/// Most bytes of waiting system commands of one author.
pub const SYSTEM_BYTES_MAX: usize = 256 << 10;

/// Most bytes of entries in one forwarding message, unless it has a single entry.
pub const FORWARD_BYTES_MAX: usize = 4 << 20;

/// An entry that still waits is shown to all again after this many periods.
const RELAY_PERIODS: u32 = 4;

/// Waiting entries. Each has a number of strikes: how often [`Pool::age`] found it waiting.
#[derive(Clone, Debug)]
pub struct Pool {
    /// Limit of the queue of this replica's clients.
    own_max: Load,
    /// Limit of the queue of each other replica. A correct one watches less.
    peer_max: Load,
    /// The part of such a queue that this replica watches.
    passed_max: Load,
    limits: BatchLimits,
    arrivals: u64,
    /// Number of commands in the entries that have arrived.
    commands_arrived: u64,
    waiting: BTreeMap<Digest, Waiting>,
    queues: BTreeMap<Source, Queue>,
    authors: BTreeMap<ReplicaId, Author>,
    /// Number of waiting entries of each own client.
    clients: BTreeMap<ClientId, u32>,
    /// Entries in open proposals, even if they have not arrived here.
    proposed: BTreeSet<Digest>,
    /// Number of queues that a primary serves in turn: one for each replica, including itself.
    queues_max: usize,
    /// The queue that gave the last entry to a batch.
    turn: Source,
    /// Whether execution waits for system commands; see [`crate::protocol::EngineEvent::Hurry`].
    is_in_hurry: bool,
    /// Time of the last batch of system commands only.
    hurried: Timestamp,
}

/// Shortest time between two batches of system commands only, in ms, if a single slot is left. It is shorter
/// the more are left. So replicas that send many commands do not use up 16 slots within 20 s.
const HURRY_MS: u64 = 6400;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Source {
    /// A client of this replica, or the replica itself.
    Own,
    Peer(ReplicaId),
}

#[derive(Clone, Debug)]
struct Waiting {
    entry: Entry,
    source: Source,
    arrival: u64,
    strikes: u32,
    /// See the module's documentation.
    watched: bool,
    /// For a system command: how many commands of its author had been decided when it came.
    decided_before: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Load {
    entries: usize,
    bytes: usize,
}

#[derive(Clone, Debug, Default)]
struct Queue {
    /// Entries in no open proposal, by arrival.
    unproposed: BTreeSet<(u64, Digest)>,
    /// The system commands among them.
    urgent: BTreeSet<Digest>,
    /// The client requests in this queue.
    load: Load,
    /// The forwarded requests that this replica watches.
    passed: Load,
    /// The latest arrival among the decided entries of this queue.
    latest_decided: u64,
    /// Entries decided in this period.
    decided: Load,
}

#[derive(Clone, Copy, Debug, Default)]
struct Author {
    /// Commands that came from the author itself.
    own: Load,
    /// Commands that others forwarded. They may be old ones, so they take no room from new ones.
    relayed: Load,
    decided: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Added {
    New,
    Known,
    Full,
}

/// A period of the request timer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Period {
    /// Whether a slot was decided in it.
    pub progress: bool,
    /// Whether the slots take requests of clients, and not only system commands.
    pub takes_requests: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Aged {
    /// Entries to show to all, because they have waited for a whole period or for long.
    pub relay: Vec<Entry>,
    /// Whether an entry has waited even longer, so that the primary is suspected.
    pub overdue: bool,
}

impl Pool {
    pub fn new(config: &Config, size: usize) -> Pool {
        // Each part has room for the largest entry at least.
        let part = |parts: usize| Load {
            entries: (config.pool_entries_max as usize / (size * parts)).max(1),
            bytes: (config.pool_bytes_max as usize / (size * parts)).max(config.batch_bytes_max as usize),
        };
        let (share, own_max, passed_max) = (part(1), part(if size == 1 { 1 } else { 2 }), part(4 * size));
        let peer_max = Load {
            entries: share.entries.max(own_max.entries + size * passed_max.entries),
            bytes: share.bytes.max(own_max.bytes + size * passed_max.bytes),
        };
        Pool {
            own_max,
            peer_max,
            passed_max,
            limits: config.batch_limits(),
            arrivals: 0,
            commands_arrived: 0,
            waiting: BTreeMap::new(),
            queues: BTreeMap::new(),
            authors: BTreeMap::new(),
            clients: BTreeMap::new(),
            proposed: BTreeSet::new(),
            queues_max: size,
            turn: Source::Own,
            is_in_hurry: false,
            hurried: Timestamp(0),
        }
    }

    /// Adds an entry of an own client, or of this replica.
    pub fn add(&mut self, entry: Entry) -> Added {
        self.add_from(Source::Own, entry)
    }

    /// Adds entries that `from` forwarded. Returns the new ones that this replica watches, to be passed
    /// on to the primary.
    pub fn forwarded(&mut self, from: ReplicaId, entries: Vec<Entry>) -> Vec<Entry> {
        let mut fresh = Vec::new();
        for entry in entries {
            let digest = entry.digest();
            if self.add_from(Source::Peer(from), entry.clone()) == Added::New && self.watch(&digest) {
                fresh.push(entry);
            }
        }
        fresh
    }

    fn add_from(&mut self, source: Source, entry: Entry) -> Added {
        let digest = entry.digest();
        if entry.check_size(self.limits).is_err() {
            return Added::Full;
        }
        let known = self.waiting.get(&digest);
        // This replica may watch a known entry now, if an own client or a peer with more room offers it.
        if known.is_some_and(|known| known.watched || known.source == source) {
            return Added::Known;
        }
        if !self.has_room(source, &entry) {
            return if known.is_some() { Added::Known } else { Added::Full };
        }
        let (arrival, strikes) = match self.take_out(&digest) {
            Some(known) => (known.arrival, known.strikes),
            None => {
                self.commands_arrived += entry.commands();
                (self.arrivals + 1, 0)
            }
        };
        self.arrivals = self.arrivals.max(arrival);
        let bytes = entry.bytes();
        let queue = self.queues.entry(source).or_default();
        if !self.proposed.contains(&digest) {
            queue.line_up(arrival, &entry);
        }
        let (mut watched, mut decided_before) = (source == Source::Own, 0);
        match entry.body() {
            EntryBody::Client(request) => {
                queue.load.add(bytes);
                if source == Source::Own {
                    *self.clients.entry(request.client).or_default() += 1;
                }
            }
            EntryBody::System(command) => {
                let author = self.authors.entry(command.author).or_default();
                author.load_from(source, command.author).add(bytes);
                (watched, decided_before) = (true, author.decided);
            }
        }
        let waiting = Waiting { entry, source, arrival, strikes, watched, decided_before };
        self.waiting.insert(digest, waiting);
        Added::New
    }

    fn has_room(&self, source: Source, entry: &Entry) -> bool {
        let bytes = entry.bytes();
        match entry.body() {
            EntryBody::Client(request) => {
                let of_client = self.clients.get(&request.client).copied().unwrap_or(0);
                let max = if source == Source::Own { self.own_max } else { self.peer_max };
                let load = self.queues.get(&source).map(|queue| queue.load).unwrap_or_default();
                load.has_room(bytes, max) && (source != Source::Own || of_client < CLIENT_ENTRIES_MAX)
            }
            EntryBody::System(command) => {
                let mut author = self.authors.get(&command.author).copied().unwrap_or_default();
                let load = author.load_from(source, command.author);
                load.has_room(bytes, Load { entries: SYSTEM_ENTRIES_MAX, bytes: SYSTEM_BYTES_MAX })
            }
        }
    }

    /// Watches a waiting entry, if there is room. Returns whether this replica watches it.
    fn watch(&mut self, digest: &Digest) -> bool {
        let Some(waiting) = self.waiting.get_mut(digest) else {
            return false;
        };
        if let Some(queue) = self.queues.get_mut(&waiting.source).filter(|_| !waiting.watched) {
            waiting.watched = queue.pass(waiting.entry.bytes(), self.passed_max);
        }
        waiting.watched
    }

    /// Takes the entries of the next batch: system commands first, then one entry of each queue in turn, the
    /// oldest first. Entries in open proposals are skipped. The taken ones stay in the pool until
    /// [`Pool::remove`], in case the proposal fails.
    pub fn take(&mut self, limits: BatchLimits) -> Vec<Entry> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        // System commands come first, because a slot may be opened for them only.
        self.take_urgent(limits, &mut taken, &mut bytes);
        while let Some((source, (_, digest))) = self.next_in_turn()
            && self.take_one(&digest, limits, &mut taken, &mut bytes)
        {
            self.turn = source;
        }
        taken
    }

    fn take_urgent(&mut self, limits: BatchLimits, taken: &mut Vec<Entry>, bytes: &mut usize) {
        let urgent: Vec<Digest> =
            self.queues.values().flat_map(|queue| queue.urgent.iter().copied()).collect();
        for digest in urgent {
            if !self.take_one(&digest, limits, taken, bytes) {
                break;
            }
        }
    }

    /// Adds an entry to the next batch, if it fits. Returns whether it does. An entry alone always fits.
    fn take_one(
        &mut self,
        digest: &Digest,
        limits: BatchLimits,
        taken: &mut Vec<Entry>,
        bytes: &mut usize,
    ) -> bool {
        let Waiting { entry, source, arrival, .. } = &self.waiting[digest];
        let has_room = taken.is_empty() || *bytes + entry.bytes() <= limits.bytes_max;
        let fits = has_room && taken.len() < limits.entries_max;
        if let Some(queue) = self.queues.get_mut(source).filter(|_| fits) {
            *bytes += entry.bytes();
            taken.push(entry.clone());
            queue.step_out(*arrival, digest);
        }
        fits
    }

    /// Notes that these entries are in an open proposal, as after [`Pool::take`]. Unknown entries are noted
    /// too, because another replica may still forward them.
    pub fn proposed(&mut self, entries: &[Entry]) {
        for digest in entries.iter().map(Entry::digest) {
            self.proposed.insert(digest);
            if let Some(waiting) = self.waiting.get(&digest)
                && let Some(queue) = self.queues.get_mut(&waiting.source)
            {
                queue.step_out(waiting.arrival, &digest);
            }
        }
    }

    fn next_in_turn(&self) -> Option<(Source, (u64, Digest))> {
        let first = |(source, queue): (&Source, &Queue)| Some((*source, *queue.unproposed.first()?));
        let later = self.queues.iter().filter(|(source, _)| **source > self.turn).find_map(first);
        later.or_else(|| self.queues.iter().find_map(first))
    }

    pub fn commands_arrived(&self) -> u64 {
        self.commands_arrived
    }

    /// Whether the waiting requests would fill half of a batch. A larger one would gain little.
    pub fn fills_half_a_batch(&self) -> bool {
        let sum =
            |part: fn(&Load) -> usize| self.queues.values().map(|queue| part(&queue.load)).sum::<usize>();
        2 * sum(|load| load.entries) >= self.limits.entries_max
            || 2 * sum(|load| load.bytes) >= self.limits.bytes_max
    }

    /// Whether the entries that are in none of the `open_slots` fill a batch. The pool counts bytes until
    /// they are decided, so each open slot is taken to be full.
    pub fn fills_another_batch(&self, open_slots: u64) -> bool {
        let sum = |part: fn(&Queue) -> usize| self.queues.values().map(part).sum::<usize>();
        sum(|queue| queue.unproposed.len()) >= self.limits.entries_max
            || sum(|queue| queue.load.bytes) as u64 >= (open_slots + 1) * self.limits.bytes_max as u64
    }

    pub fn has_unproposed(&self) -> bool {
        self.queues.values().any(|queue| !queue.unproposed.is_empty())
    }

    /// Whether a system command is in no open proposal. Commands in open slots may depend on it, for example
    /// on a `Fill`, so it does not wait for those slots.
    pub fn is_urgent(&self) -> bool {
        self.queues.values().any(|queue| !queue.urgent.is_empty())
    }

    /// Sets whether execution waits for system commands.
    pub fn hurry(&mut self, hurries: bool) {
        self.is_in_hurry = hurries;
    }

    pub fn is_in_hurry(&self) -> bool {
        self.is_in_hurry
    }

    /// Takes only system commands, if there are some and the last such batch was not just now. Only
    /// `slots_left` can be proposed until execution continues, or the configuration ends.
    pub fn take_system(&mut self, clock: Timestamp, slots_left: u64, config: &Config) -> Option<Vec<Entry>> {
        let pause_ms = HURRY_MS / slots_left.max(1);
        if !self.is_urgent() || clock.0.abs_diff(self.hurried.0) < pause_ms {
            return None;
        }
        self.hurried = clock;
        Some(self.take_only_urgent(config.batch_limits()))
    }

    /// As [`Pool::take`], without the requests.
    pub fn take_only_urgent(&mut self, limits: BatchLimits) -> Vec<Entry> {
        let mut taken = Vec::new();
        self.take_urgent(limits, &mut taken, &mut 0);
        taken
    }

    /// Whether a client request waits that this replica watches. The primary knows such requests and has
    /// room for them.
    pub fn has_requests(&self) -> bool {
        self.queues.iter().any(|(source, queue)| {
            let watched = if *source == Source::Own { queue.load } else { queue.passed };
            watched.entries > 0
        })
    }

    pub fn has_system_entries(&self) -> bool {
        self.authors.values().any(|author| author.own.entries + author.relayed.entries > 0)
    }

    /// Whether a system command waits that came from `author` itself.
    pub fn has_command_of(&self, author: ReplicaId) -> bool {
        self.authors.get(&author).is_some_and(|author| author.own.entries > 0)
    }

    pub fn remove(&mut self, entry: &Entry) {
        if let Some(gone) = self.take_out(&entry.digest())
            && let Some(queue) = self.queues.get_mut(&gone.source)
        {
            queue.latest_decided = queue.latest_decided.max(gone.arrival);
            queue.decided.add(gone.entry.bytes());
        }
        self.proposed.remove(&entry.digest());
        if let EntryBody::System(command) = entry.body() {
            self.authors.entry(command.author).or_default().decided += 1;
        }
    }

    fn take_out(&mut self, digest: &Digest) -> Option<Waiting> {
        let gone = self.waiting.remove(digest)?;
        let bytes = gone.entry.bytes();
        let queue = self.queues.get_mut(&gone.source).expect("every waiting entry has a queue");
        queue.step_out(gone.arrival, digest);
        match gone.entry.body() {
            EntryBody::System(command) => {
                let author = self.authors.get_mut(&command.author).expect("counted when added");
                author.load_from(gone.source, command.author).subtract(bytes);
            }
            EntryBody::Client(request) => {
                queue.load.subtract(bytes);
                if gone.source != Source::Own {
                    if gone.watched {
                        queue.passed.subtract(bytes);
                    }
                } else if let Some(count) = self.clients.get_mut(&request.client) {
                    *count -= 1;
                    if *count == 0 {
                        self.clients.remove(&request.client);
                    }
                }
            }
        }
        Some(gone)
    }

    /// Returns every entry to the state of not being proposed, with no strikes: a new primary begins.
    pub fn reset(&mut self) {
        self.proposed.clear();
        for waiting in self.waiting.values_mut() {
            waiting.strikes = 0;
            let queue = self.queues.get_mut(&waiting.source).expect("every waiting entry has a queue");
            queue.line_up(waiting.arrival, &waiting.entry);
        }
    }

    /// Counts one more period for every entry that the primary could have ordered in it.
    pub fn age(&mut self, Period { progress, takes_requests }: Period) -> Aged {
        let mut aged = Aged::default();
        for waiting in self.waiting.values_mut() {
            if !takes_requests && matches!(waiting.entry.body(), EntryBody::Client(_)) {
                continue;
            }
            waiting.strikes = waiting.strikes.saturating_add(1);
            // The messages may have been lost, so the entry is shown again from time to time.
            let due = waiting.strikes == 2 || waiting.strikes.is_multiple_of(RELAY_PERIODS);
            if due && !waiting.watched {
                let queue = self.queues.get_mut(&waiting.source).expect("every waiting entry has a queue");
                waiting.watched = queue.pass(waiting.entry.bytes(), self.passed_max);
                // The primary knows the entry only from now on.
                waiting.strikes = if waiting.watched { 2 } else { waiting.strikes };
            }
            if !waiting.watched {
                continue;
            }
            if due {
                aged.relay.push(waiting.entry.clone());
            }
            let excused = match waiting.entry.body() {
                // If full batches serve this queue, a long wait only means load. Then an entry is overdue if
                // a whole batch of later entries was preferred to it.
                EntryBody::Client(_) => {
                    let queue = &self.queues[&waiting.source];
                    let overtaken = queue.latest_decided.saturating_sub(self.limits.entries_max as u64);
                    progress
                        && queue.is_crowded_and_served(self.limits, self.queues_max)
                        && waiting.arrival >= overtaken
                }
                // An author with too many commands may keep its room at the primary full, which is no fault
                // of the primary.
                EntryBody::System(command) => {
                    let decided = self.authors[&command.author].decided;
                    decided - waiting.decided_before >= SYSTEM_ENTRIES_MAX as u64
                }
            };
            aged.overdue |= waiting.strikes > 2 && !excused;
        }
        self.queues.values_mut().for_each(|queue| queue.decided = Load::default());
        aged
    }

    /// All entries that this replica watches, oldest first.
    pub fn all(&self) -> Vec<Entry> {
        let mut all: Vec<&Waiting> = self.waiting.values().filter(|waiting| waiting.watched).collect();
        all.sort_unstable_by_key(|waiting| waiting.arrival);
        all.into_iter().map(|waiting| waiting.entry.clone()).collect()
    }

    /// All waiting entries, oldest first, and whether each is in an open proposal.
    pub fn outline(&self) -> Vec<(Digest, bool)> {
        let mut all: Vec<(u64, Digest)> =
            self.waiting.iter().map(|(digest, w)| (w.arrival, *digest)).collect();
        all.sort_unstable();
        all.into_iter()
            .map(|place| (place.1, !self.queues.values().any(|queue| queue.unproposed.contains(&place))))
            .collect()
    }

    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

impl Load {
    fn has_room(self, bytes: usize, max: Load) -> bool {
        self.entries < max.entries && self.bytes + bytes <= max.bytes
    }

    fn add(&mut self, bytes: usize) {
        self.entries += 1;
        self.bytes += bytes;
    }

    fn subtract(&mut self, bytes: usize) {
        self.entries -= 1;
        self.bytes -= bytes;
    }
}

impl Author {
    /// The load that limits commands of `author`, which is this one, from `source`.
    fn load_from(&mut self, source: Source, author: ReplicaId) -> &mut Load {
        let is_own = source == Source::Own || source == Source::Peer(author);
        if is_own { &mut self.own } else { &mut self.relayed }
    }
}

impl Queue {
    /// Adds an entry that is in no open proposal.
    fn line_up(&mut self, arrival: u64, entry: &Entry) {
        self.unproposed.insert((arrival, entry.digest()));
        if matches!(entry.body(), EntryBody::System(_)) {
            self.urgent.insert(entry.digest());
        }
    }

    /// Takes out an entry that is in an open proposal or decided.
    fn step_out(&mut self, arrival: u64, digest: &Digest) {
        self.unproposed.remove(&(arrival, *digest));
        self.urgent.remove(digest);
    }

    /// Whether a primary that serves `queues` queues in turn serves this one, and it is still long. Long
    /// means more than its part of one batch. Served means that at least half of such a part was decided in
    /// this period.
    fn is_crowded_and_served(&self, batch: BatchLimits, queues: usize) -> bool {
        let exceeds = |load: Load, parts: usize| {
            load.entries * parts > batch.entries_max || load.bytes * parts > batch.bytes_max
        };
        exceeds(self.load, queues) && exceeds(self.decided, 2 * queues)
    }

    /// Watches one more forwarded entry, if there is room.
    fn pass(&mut self, bytes: usize, max: Load) -> bool {
        let fits = self.passed.has_room(bytes, max);
        if fits {
            self.passed.add(bytes);
        }
        fits
    }
}

/// Splits entries into parts that fit into one forwarding message each.
pub fn parcels(entries: Vec<Entry>, entries_max: usize) -> Vec<Vec<Entry>> {
    let mut parcels: Vec<Vec<Entry>> = Vec::new();
    let mut bytes = 0;
    for entry in entries {
        bytes += entry.bytes();
        match parcels.last_mut().filter(|p| p.len() < entries_max && bytes <= FORWARD_BYTES_MAX) {
            Some(parcel) => parcel.push(entry),
            None => {
                bytes = entry.bytes();
                parcels.push(vec![entry]);
            }
        }
    }
    parcels
}

/// Checks that forwarded entries fit into one message, and each of them into a batch.
pub fn check_parcel(entries: &[Entry], entries_max: usize, limits: BatchLimits) -> Result<(), Refused> {
    let bytes: usize = entries.iter().map(Entry::bytes).sum();
    if entries.len() > entries_max || (bytes > FORWARD_BYTES_MAX && entries.len() > 1) {
        return Err(Refused::Shape);
    }
    entries.iter().try_for_each(|entry| entry.check_size(limits))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use smr_crypto::IdentityKey;
    use smr_wire::{Access, Call, Command, RequestNumber, ServiceId, SessionId};

    fn period(progress: bool) -> Period {
        Period { progress, takes_requests: true }
    }

    /// A request of the client with `seed`, with command `number`.
    pub(crate) fn entry(seed: u8, number: u64) -> Entry {
        let commands = vec![Command { number: RequestNumber(number), bytes: vec![0; 10] }];
        let call = Call::Commands { session: SessionId(1), access: Access::Ordered, commands };
        let key = IdentityKey::from_seed(&[seed; 32]);
        Entry::new(EntryBody::Client(Request::sign(&key, ServiceId(Digest::default()), call)))
    }
    use smr_wire::Request;

    fn limits(entries_max: usize) -> BatchLimits {
        BatchLimits { entries_max, bytes_max: 1 << 20 }
    }

    #[test]
    fn entries_are_taken_once_in_order_of_arrival_and_again_after_a_restart() {
        let mut pool = Pool::new(&Config::default(), 4);
        let entries: Vec<Entry> = (1..=3).map(|n| entry(1, n)).collect();
        for entry in entries.iter().rev() {
            assert_eq!(pool.add(entry.clone()), Added::New);
            assert_eq!(pool.add(entry.clone()), Added::Known);
        }
        assert_eq!(pool.take(limits(2)), [entries[2].clone(), entries[1].clone()]);
        assert_eq!(pool.take(limits(2)), [entries[0].clone()]);
        assert!(!pool.has_unproposed());
        pool.remove(&entries[1]);
        pool.reset();
        assert_eq!(pool.take(limits(9)), [entries[2].clone(), entries[0].clone()]);
        pool.reset();
        pool.proposed(&entries[..2]);
        assert_eq!(pool.take(limits(9)), [entries[2].clone()]);
    }

    #[test]
    fn a_full_queue_and_a_client_with_too_many_entries_are_refused() {
        let mut pool = Pool::new(&Config { pool_entries_max: 16, ..Config::default() }, 4);
        assert_eq!([1, 2, 3].map(|n| pool.add(entry(1, n))), [Added::New, Added::New, Added::Full]);
        let mut pool = Pool::new(&Config::default(), 4);
        let greedy = u64::from(CLIENT_ENTRIES_MAX);
        assert!((1..=greedy).all(|n| pool.add(entry(1, n)) == Added::New));
        assert_eq!(pool.add(entry(1, greedy + 1)), Added::Full);
        assert_eq!(pool.add(entry(2, 1)), Added::New);
        pool.remove(&entry(1, 1));
        assert_eq!(pool.add(entry(1, greedy + 1)), Added::New);
    }

    #[test]
    fn forwarded_entries_take_no_room_from_own_clients() {
        let mut pool = Pool::new(&Config::default(), 4);
        let flood = u64::from(CLIENT_ENTRIES_MAX) * 16;
        pool.forwarded(ReplicaId(3), (1..=flood).map(|n| entry(1, n)).collect());
        assert!(pool.len() <= Config::default().pool_entries_max as usize / 4);
        assert_eq!(pool.add(entry(1, flood + 1)), Added::New, "the client whose old requests came again");
        let of_another = vec![entry(2, 1)];
        assert_eq!(pool.forwarded(ReplicaId(2), of_another.clone()), of_another);
    }

    #[test]
    fn each_source_gets_its_turn_in_a_batch() {
        let mut pool = Pool::new(&Config::default(), 4);
        pool.forwarded(ReplicaId(3), (1..=9).map(|n| entry(1, n)).collect());
        pool.forwarded(ReplicaId(2), vec![entry(2, 1), entry(2, 2)]);
        pool.add(entry(3, 1));
        let taken = pool.take(limits(4));
        assert_eq!(taken, [entry(2, 1), entry(1, 1), entry(3, 1), entry(2, 2)]);
    }

    #[test]
    fn few_forwarded_entries_are_passed_on_and_the_rest_makes_no_primary_overdue() {
        let config = Config { pool_entries_max: 256, ..Config::default() };
        let mut pool = Pool::new(&config, 4);
        let passed = pool.forwarded(ReplicaId(3), (1..=64).map(|n| entry(1, n)).collect());
        assert_eq!(passed.len(), 256 / 4 / 16);
        assert_eq!(pool.all(), passed);
        passed.iter().for_each(|entry| pool.remove(entry));
        assert!(!pool.age(period(false)).overdue);
        let shown = pool.age(period(false));
        assert_eq!((shown.relay.len(), shown.overdue), (passed.len(), false));
        shown.relay.iter().for_each(|entry| pool.remove(entry));
        assert!(!pool.age(period(false)).overdue, "this replica did not show the others to the primary");
    }

    #[test]
    fn an_entry_that_a_bad_replica_forwarded_first_is_still_watched_when_its_client_comes() {
        let mut pool = Pool::new(&Config { pool_entries_max: 64, ..Config::default() }, 4);
        pool.forwarded(ReplicaId(3), (1..=9).map(|n| entry(1, n)).collect());
        assert_eq!(pool.add(entry(1, 9)), Added::New);
        assert!(pool.all().contains(&entry(1, 9)));
        assert_eq!(pool.add(entry(1, 9)), Added::Known);
    }

    fn command(author: u16, bytes: usize, mark: u8) -> Entry {
        let signature = smr_crypto::Signature([0; 64]);
        let payload = vec![mark; bytes];
        Entry::new(EntryBody::System(crate::SystemEntry { author: ReplicaId(author), payload, signature }))
    }

    #[test]
    fn commands_to_the_system_are_bounded_for_each_author_and_find_room_in_a_full_pool() {
        let mut pool = Pool::new(&Config { pool_entries_max: 16, ..Config::default() }, 4);
        assert_eq!([1, 2, 3].map(|n| pool.add(entry(1, n))), [Added::New, Added::New, Added::Full]);
        let many: Vec<Entry> = (0..100).map(|mark| command(3, 9, mark)).collect();
        assert_eq!(pool.forwarded(ReplicaId(3), many).len(), SYSTEM_ENTRIES_MAX);
        let large = (0..100).map(|mark| command(2, 60 << 10, mark)).collect();
        assert_eq!(pool.forwarded(ReplicaId(3), large).len(), SYSTEM_BYTES_MAX / (60 << 10));
        assert_eq!(pool.add(command(1, 100 << 10, 0)), Added::Full, "larger than any may be");
        assert_eq!(pool.add(command(0, 9, 0)), Added::New);
    }

    #[test]
    fn old_commands_that_another_replica_forwards_again_take_no_room_from_their_author() {
        let mut pool = Pool::new(&Config::default(), 4);
        pool.forwarded(ReplicaId(2), (0..100).map(|mark| command(3, 9, mark)).collect());
        assert_eq!(pool.len(), SYSTEM_ENTRIES_MAX);
        assert!(!pool.has_command_of(ReplicaId(3)));
        assert_eq!(pool.forwarded(ReplicaId(3), vec![command(3, 9, 200)]), [command(3, 9, 200)]);
        assert!(pool.has_command_of(ReplicaId(3)));
    }

    #[test]
    fn an_author_that_keeps_its_room_full_cannot_have_the_primary_blamed() {
        let mut pool = Pool::new(&Config::default(), 4);
        pool.forwarded(ReplicaId(3), vec![command(3, 9, 0)]);
        for mark in 1..=8 {
            pool.remove(&command(3, 9, mark));
        }
        assert!((0..9).all(|_| !pool.age(period(false)).overdue));
        pool.forwarded(ReplicaId(2), vec![command(2, 9, 0)]);
        assert_eq!((0..3).map(|_| pool.age(period(false)).overdue).collect::<Vec<_>>(), [false, false, true]);
    }

    #[test]
    fn parcels_keep_their_entries_and_bytes() {
        let large: Vec<Entry> = (0..100).map(|mark| command(0, 60 << 10, mark)).collect();
        let cut = parcels(large.clone(), 1024);
        assert!(cut.iter().all(|p| p.iter().map(Entry::bytes).sum::<usize>() <= FORWARD_BYTES_MAX));
        assert_eq!(cut.concat(), large);
        assert_eq!(parcels(large, 1).len(), 100);
    }

    #[test]
    fn a_batch_keeps_its_bytes_but_always_has_one_entry() {
        let mut pool = Pool::new(&Config::default(), 4);
        pool.add(entry(1, 1));
        pool.add(entry(1, 2));
        assert_eq!(pool.take(BatchLimits { entries_max: 9, bytes_max: 1 }).len(), 1);
    }

    #[test]
    fn under_load_only_entries_that_were_passed_over_are_overdue() {
        let config = Config { batch_entries_max: 2, ..Config::default() };
        let mut pool = Pool::new(&config, 1);
        (1..=30).for_each(|number| assert_eq!(pool.add(entry(1, number)), Added::New));
        let decide = |pool: &mut Pool, numbers: [u64; 2]| {
            numbers.iter().for_each(|number| pool.remove(&entry(1, *number)));
            pool.age(period(true)).overdue
        };
        for first in (1..10).step_by(2) {
            assert!(!decide(&mut pool, [first, first + 1]), "the queue is long, and it moves");
        }
        assert!(!decide(&mut pool, [12, 13]), "orders differ a little between replicas");
        assert!(decide(&mut pool, [14, 15]), "the eleventh was passed over");
        assert!(!decide(&mut pool, [11, 16]));
        assert!(pool.age(period(true)).overdue, "no entry of this queue was decided in a whole period");
        let mut idle = Pool::new(&config, 1);
        idle.add(entry(1, 1));
        assert_eq!([true; 3].map(|progress| idle.age(period(progress)).overdue), [false, false, true]);
    }

    #[test]
    fn an_entry_is_relayed_after_a_period_and_overdue_after_two() {
        let mut pool = Pool::new(&Config::default(), 4);
        pool.add(entry(1, 1));
        assert_eq!(pool.age(period(false)), Aged::default());
        assert_eq!(pool.age(period(false)), Aged { relay: vec![entry(1, 1)], overdue: false });
        assert_eq!(pool.age(period(false)), Aged { relay: vec![], overdue: true });
        pool.reset();
        assert_eq!(pool.age(period(false)), Aged::default());
    }
}
