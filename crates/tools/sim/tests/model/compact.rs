//! Compact hash tables with open addressing for millions of numbers. A table grows by half, and consists of
//! many small ones. So threads rarely contend, and growing copies little.

use std::sync::Mutex;

/// Number of small tables.
pub(crate) const SHARDS: u64 = 256;

/// Marks an empty place. No key may have this value.
const NOTHING: u64 = u64::MAX;

/// Number of places in a new table.
const PLACES: usize = 16;

/// Values by number, shared by all threads.
#[derive(Debug)]
pub(crate) struct Compact<V>(Vec<Mutex<Places<V>>>);

/// A set of numbers.
pub(crate) type Marks = Compact<()>;

/// A table for one thread.
#[derive(Debug)]
pub(crate) struct Places<V> {
    keys: Vec<u64>,
    values: Vec<V>,
    held: usize,
}

impl<V: Copy + Default> Compact<V> {
    pub(crate) fn new() -> Compact<V> {
        Compact((0..SHARDS).map(|_| Mutex::new(Places::new())).collect())
    }

    /// Inserts `value` unless `key` exists. Returns whether it was inserted.
    pub(crate) fn add(&self, key: u64, value: V) -> bool {
        self.0[shard(key)].lock().unwrap().add(key, value)
    }

    pub(crate) fn get(&self, key: u64) -> Option<V> {
        self.0[shard(key)].lock().unwrap().get(key)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|shard| shard.lock().unwrap().held).sum()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(|shard| shard.lock().unwrap().bytes()).sum()
    }
}

impl<V: Copy + Default> Places<V> {
    pub(crate) fn new() -> Places<V> {
        Places { keys: vec![NOTHING; PLACES], values: vec![V::default(); PLACES], held: 0 }
    }

    /// Inserts `value` unless `key` exists. Returns whether it was inserted.
    pub(crate) fn add(&mut self, key: u64, value: V) -> bool {
        assert!(key != NOTHING, "this number marks an empty place");
        let place = self.find(key);
        if self.keys[place] == key {
            return false;
        }
        (self.keys[place], self.values[place]) = (key, value);
        self.held += 1;
        if self.held * 5 > self.keys.len() * 4 {
            self.grow();
        }
        true
    }

    pub(crate) fn get(&self, key: u64) -> Option<V> {
        let place = self.find(key);
        (self.keys[place] == key).then(|| self.values[place])
    }

    pub(crate) fn bytes(&self) -> usize {
        self.keys.len() * (size_of::<u64>() + size_of::<V>())
    }

    /// The place of `key`, or the empty place where it belongs.
    fn find(&self, key: u64) -> usize {
        let places = self.keys.len();
        let mut place = usize::try_from((u128::from(spread(key)) * places as u128) >> u64::BITS).unwrap();
        while self.keys[place] != key && self.keys[place] != NOTHING {
            place += 1;
            if place == places {
                place = 0;
            }
        }
        place
    }

    fn grow(&mut self) {
        let places = self.keys.len() + self.keys.len() / 2;
        let keys = std::mem::replace(&mut self.keys, vec![NOTHING; places]);
        let values = std::mem::replace(&mut self.values, vec![V::default(); places]);
        for (key, value) in keys.into_iter().zip(values).filter(|(key, _)| *key != NOTHING) {
            let place = self.find(key);
            (self.keys[place], self.values[place]) = (key, value);
        }
    }
}

/// The small table of a number.
pub(crate) fn shard(key: u64) -> usize {
    usize::try_from(spread(key) % SHARDS).unwrap()
}

/// Distributes similar numbers over the whole range. Different numbers stay different.
fn spread(key: u64) -> u64 {
    smr_sim::rng::Rng::new(key).draw()
}

#[test]
fn a_table_contains_exactly_the_added_keys() {
    let table = Compact::new();
    let keys = || (0..10_000_u64).map(|number| number * number);
    assert!(keys().all(|key| table.add(key, key + 1)), "all are new");
    assert!(keys().all(|key| !table.add(key, 0)), "none is new");
    assert!(keys().all(|key| table.get(key) == Some(key + 1)));
    assert_eq!((table.get(2), table.len()), (None, 10_000));
    assert!(table.bytes() < 30 * 10_000, "{} bytes", table.bytes());
}
