//! A value that the current state shares with checkpoints. A change makes a copy if a checkpoint has the
//! value. Unchanged values share memory between checkpoints.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};

use borsh::BorshSerialize;
use smr_state::{SOUND_WITHIN_CUTS, Section};

use crate::state::sections;

/// Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Shared<T>(Arc<Inner<T>>);

#[derive(Debug)]
struct Inner<T> {
    value: T,
    /// Encoded by the first checkpoint of this content.
    written: Mutex<Option<Written>>,
}

#[derive(Debug)]
struct Written {
    sections: Vec<Section>,
    /// Number of checkpoints that may reuse the sections. Then they are encoded again, because memory may
    /// have failed meanwhile.
    uses_left: u64,
}

impl<T: Clone + BorshSerialize> Shared<T> {
    pub(super) fn new(value: T) -> Shared<T> {
        Shared(Arc::new(Inner { value, written: Mutex::new(None) }))
    }

    /// The value, to be changed.
    pub(super) fn change(&mut self) -> &mut T {
        let inner = Arc::make_mut(&mut self.0);
        *inner.written.get_mut().unwrap_or_else(PoisonError::into_inner) = None;
        &mut inner.value
    }

    pub(super) fn sections(&self) -> Vec<Section> {
        let mut written = self.0.written.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(written) = written.as_mut().filter(|written| written.uses_left > 0) {
            written.uses_left -= 1;
            return written.sections.clone();
        }
        let fresh = sections::sections_of(&self.0.value);
        let stagger = u64::from(fresh[0].digest().0[0]);
        // Equal sections stay, so that checkpoints share their memory.
        let (sections, uses_left) = match written.take() {
            Some(before) if before.sections == fresh => (before.sections, SOUND_WITHIN_CUTS - 1),
            // The first reuse period differs, so that not all values are encoded again at once.
            _ => (fresh, stagger % SOUND_WITHIN_CUTS),
        };
        *written = Some(Written { sections: sections.clone(), uses_left });
        sections
    }
}

/// The copy is about to change, so it has no sections yet.
impl<T: Clone> Clone for Inner<T> {
    fn clone(&self) -> Inner<T> {
        Inner { value: self.value.clone(), written: Mutex::new(None) }
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.value
    }
}

impl<T: PartialEq> PartialEq for Shared<T> {
    fn eq(&self, other: &Shared<T>) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.value == other.0.value
    }
}

impl<T: Eq> Eq for Shared<T> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unchanged_value_shares_memory_with_its_checkpoint_and_a_change_copies_it() {
        let mut now = Shared::new([7_u64; 8]);
        let then = now.clone();
        let first = then.sections();
        for _ in 0..=2 * SOUND_WITHIN_CUTS {
            let next = now.sections();
            assert!(next[0].chunks()[0].is(&first[0].chunks()[0]), "the same memory");
        }
        now.change()[0] = 9;
        assert_ne!(now.sections(), first);
        assert_eq!(then.sections(), first);
    }

    #[test]
    fn an_encoded_value_is_encoded_again_from_time_to_time() {
        let value = Shared::new([7_u64; 8]);
        let right = value.sections();
        let wrong = vec![Section::new(&[right[0].chunks()[0].flipped(77)])];
        let flipped = Written { sections: wrong.clone(), uses_left: SOUND_WITHIN_CUTS - 1 };
        *value.0.written.lock().expect("not poisoned") = Some(flipped);
        let found = (1..=SOUND_WITHIN_CUTS).find(|_| value.sections() == right);
        assert_eq!(found, Some(SOUND_WITHIN_CUTS));
    }
}
