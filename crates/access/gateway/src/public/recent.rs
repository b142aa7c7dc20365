//! A map of bounded size for keys that strangers choose.

use std::collections::BTreeMap;
use std::mem::take;

/// An entry stays until at least this many others were used after it.
const GENERATION: usize = 16 << 10;

/// Two generations of entries. The older one is dropped when the younger one is full.
pub(super) struct Recent<K, V> {
    young: BTreeMap<K, V>,
    old: BTreeMap<K, V>,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Recent { young: BTreeMap::new(), old: BTreeMap::new() }
    }
}

impl<K: Ord, V> Recent<K, V> {
    pub(super) fn get(&mut self, key: K) -> Option<&mut V> {
        match self.old.remove(&key) {
            Some(value) => Some(self.get_or(key, || value)),
            None => self.young.get_mut(&key),
        }
    }

    pub(super) fn get_or(&mut self, key: K, first: impl FnOnce() -> V) -> &mut V {
        let old = self.old.remove(&key);
        if self.young.len() >= GENERATION && !self.young.contains_key(&key) {
            self.old = take(&mut self.young);
        }
        self.young.entry(key).or_insert_with(|| old.unwrap_or_else(first))
    }

    pub(super) fn remove(&mut self, key: &K) {
        self.young.remove(key);
        self.old.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_keys_takes_bounded_room_and_spares_an_entry_in_use() {
        let mut recent = Recent::default();
        for key in 0..3 * GENERATION {
            recent.get_or(key, || key + 7);
            assert_eq!(recent.get(0), Some(&mut 7));
            assert!(recent.young.len() + recent.old.len() <= 2 * GENERATION);
        }
        assert_eq!(recent.get(1), None);
    }
}
