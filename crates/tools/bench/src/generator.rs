//! The operations of a workload, one after the other. The same seed gives the same operations.
//!
//! Source: Cooper et al., SoCC 2010, with the distributions of YCSB's `CoreWorkload`, so that results are
//! comparable. We differ in:
//!
//! - Popular records stay popular while records are inserted. YCSB sizes its key space in advance.
//! - `uniform` also chooses inserted records.
//! - The keys of records are other numbers.

use std::sync::atomic::{AtomicU64, Ordering};

use smr_sim::rng::Rng;

use super::chance::{Zipfian, below, float, fraction, whole};
use super::record::Record;
use super::workload::{Distribution, KeyOrder, Workload};

/// The operations of one client. Concurrent clients need different seeds.
#[derive(Clone, Debug)]
pub(crate) struct Generator {
    workload: Workload,
    rng: Rng,
    popularity: Zipfian,
    recency: Zipfian,
}

impl Generator {
    pub(crate) fn new(workload: Workload, seed: u64) -> Generator {
        let (popularity, recency) = (Zipfian::new(POPULARITY_ITEMS), Zipfian::new(workload.records));
        Generator { workload, rng: Rng::new(seed), popularity, recency }
    }

    /// The next operation, if the records 0 to `records` - 1 exist. There is at least one. `turn` counts the
    /// records that all clients together have accessed in sequence.
    pub(crate) fn next(&mut self, records: u64, turn: &AtomicU64) -> Operation {
        assert!(records > 0, "a workload is loaded before it is run, and has at least one record");
        let mix = self.workload.mix;
        // The terms are added in the order of the limits below. Otherwise rounding could choose an operation
        // without a share.
        let sum = mix.insert + mix.update + mix.scan + mix.read_modify_write + mix.read;
        let draw = fraction(&mut self.rng) * sum;
        let mut border = mix.insert;
        if draw < border {
            return Operation::Insert;
        }
        let record = self.choose(records, turn);
        border += mix.update;
        if draw < border {
            return Operation::Update { record };
        }
        border += mix.scan;
        if draw < border {
            let records = self.workload.scan_records.draw(&mut self.rng);
            return Operation::Scan { record, records };
        }
        border += mix.read_modify_write;
        if draw < border { Operation::ReadModifyWrite { record } } else { Operation::Read { record } }
    }

    pub(crate) fn key(&self, record: u64) -> String {
        match self.workload.keys {
            KeyOrder::Hashed => format!("user{}", scrambled(record)),
            KeyOrder::Ordered => format!("user{record:012}"),
        }
    }

    /// The value of a new record, in printable ASCII.
    pub(crate) fn value(&mut self) -> Vec<u8> {
        let fields: Vec<Vec<u8>> = (0..self.workload.layout().fields).map(|_| self.field()).collect();
        self.workload.layout().join(&fields)
    }

    /// Parses `value` as a record. Returns the value itself if it is not a record of this workload.
    pub(crate) fn read(&self, value: Vec<u8>) -> Result<Record, Vec<u8>> {
        self.workload.layout().read(value)
    }

    /// The value of a record after an update.
    pub(crate) fn updated(&mut self, record: Record) -> Vec<u8> {
        if self.workload.writes_all_fields {
            return self.value();
        }
        let field = below(&mut self.rng, self.workload.layout().fields.into());
        record.with(usize::try_from(field).expect("below a number of that size"), self.field())
    }

    fn choose(&mut self, records: u64, turn: &AtomicU64) -> u64 {
        match self.workload.distribution {
            Distribution::Uniform => below(&mut self.rng, records),
            Distribution::Zipfian => {
                let item = self.popularity.draw(&mut self.rng);
                consistent_bucket(scrambled(item), records)
            }
            Distribution::Latest => {
                self.recency.resize(records);
                records - 1 - self.recency.draw(&mut self.rng)
            }
            Distribution::Hotspot { of_records, of_operations } => {
                let hot = whole(float(self.workload.records) * of_records);
                let cold = self.workload.records - hot;
                let is_hot = fraction(&mut self.rng) < of_operations;
                if (is_hot && hot > 0) || cold == 0 {
                    below(&mut self.rng, hot)
                } else {
                    hot + below(&mut self.rng, cold)
                }
            }
            Distribution::Exponential { percentile, of_records } => {
                let rate = -(1.0 - percentile / 100.0).ln() / (float(self.workload.records) * of_records);
                // Draws only among existing records. YCSB draws again until it finds one.
                let share_there = 1.0 - (-rate * float(records)).exp();
                let age = -(1.0 - fraction(&mut self.rng) * share_there).ln() / rate;
                records - 1 - whole(age).min(records - 1)
            }
            Distribution::Sequential => turn.fetch_add(1, Ordering::Relaxed) % self.workload.records,
        }
    }

    fn field(&mut self) -> Vec<u8> {
        let bytes = self.workload.field_bytes.draw(&mut self.rng);
        self.text(bytes as usize)
    }

    /// Each random number gives eight characters.
    fn text(&mut self, bytes: usize) -> Vec<u8> {
        const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
        let mut text = Vec::with_capacity(bytes.next_multiple_of(8));
        while text.len() < bytes {
            let draw = self.rng.draw().to_le_bytes();
            text.extend(draw.map(|byte| ALPHABET[usize::from(byte) % ALPHABET.len()]));
        }
        text.truncate(bytes);
        text
    }
}

/// The next operation. Records are numbers from 0, and [`Generator::key`] gives their keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Operation {
    Read {
        record: u64,
    },
    /// Replaces a record by [`Generator::updated`].
    Update {
        record: u64,
    },
    /// Adds a record. The caller chooses its number, because concurrent clients share the count of records.
    Insert,
    /// Reads records in the order of their keys.
    Scan {
        record: u64,
        records: u32,
    },
    /// Reads a record and then updates it.
    ReadModifyWrite {
        record: u64,
    },
}

/// Number of items from which popular records are drawn, as in YCSB. It exceeds the number of records, so
/// each record stands for many items.
const POPULARITY_ITEMS: u64 = 10_000_000_000;

/// Separates neighbouring numbers. Source: FNV-1a, 64 bit, over the little-endian bytes.
fn scrambled(value: u64) -> u64 {
    value.to_le_bytes().iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// A bucket below `buckets` for `key`. If buckets are added, keys only move to the new ones. Source: Lamping
/// and Veach, A Fast, Minimal Memory, Consistent Hash Algorithm, 2014.
fn consistent_bucket(mut key: u64, buckets: u64) -> u64 {
    let mut bucket = 0;
    let mut next = 0;
    while next < buckets {
        bucket = next;
        key = key.wrapping_mul(2_862_933_555_777_941_757).wrapping_add(1);
        next = whole(float(bucket + 1) * (float(1 << 31) / float((key >> 33) + 1)));
    }
    bucket
}

#[cfg(test)]
mod tests;
