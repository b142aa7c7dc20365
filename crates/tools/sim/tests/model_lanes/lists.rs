//! A cache of lists of numbers with limited memory.

use std::sync::Mutex;

use crate::model::compact::{Places, SHARDS, shard};

/// The lists are distributed over tables. A table that exceeds its share of the memory is cleared.
#[derive(Debug)]
pub(crate) struct Lists {
    part_bytes_max: usize,
    parts: Vec<Mutex<Part>>,
}

#[derive(Debug)]
struct Part {
    /// The beginning of each list.
    begin: Places<u32>,
    /// The length of each list, followed by its items.
    lists: Vec<u32>,
}

impl Lists {
    pub(crate) fn new(bytes_max: usize) -> Lists {
        let parts: Vec<Mutex<Part>> = (0..SHARDS).map(|_| Mutex::new(Part::new())).collect();
        Lists { part_bytes_max: bytes_max / parts.len(), parts }
    }

    /// Appends the list of this key to `all`. Returns false if it is not cached.
    pub(crate) fn get(&self, key: u64, all: &mut Vec<u32>) -> bool {
        let part = self.parts[shard(key)].lock().unwrap();
        let Some(begin) = part.begin.get(key) else { return false };
        let list = &part.lists[begin as usize..];
        all.extend_from_slice(&list[1..=list[0] as usize]);
        true
    }

    pub(crate) fn put(&self, key: u64, list: &[u32]) {
        let mut part = self.parts[shard(key)].lock().unwrap();
        if part.bytes() > self.part_bytes_max {
            *part = Part::new();
        }
        let begin = u32::try_from(part.lists.len()).unwrap();
        if part.begin.add(key, begin) {
            part.lists.push(u32::try_from(list.len()).unwrap());
            part.lists.extend_from_slice(list);
        }
    }
}

impl Part {
    fn new() -> Part {
        Part { begin: Places::new(), lists: Vec::new() }
    }

    fn bytes(&self) -> usize {
        self.begin.bytes() + self.lists.capacity() * size_of::<u32>()
    }
}
