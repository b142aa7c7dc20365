//! A session that the current state shares with checkpoints. A change makes a copy if a checkpoint has the
//! session. Unchanged sessions share memory between checkpoints.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};

use smr_app::state::{SOUND_WITHIN_CUTS, Section};

use super::Session;
use crate::state::sections;

/// Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Shared(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    session: Session,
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

impl Shared {
    pub(super) fn new(session: Session) -> Shared {
        Shared(Arc::new(Inner { session, written: Mutex::new(None) }))
    }

    /// The session, to be changed.
    pub(super) fn change(&mut self) -> &mut Session {
        let inner = Arc::make_mut(&mut self.0);
        *inner.written.get_mut().unwrap_or_else(PoisonError::into_inner) = None;
        &mut inner.session
    }

    pub(super) fn sections(&self) -> Vec<Section> {
        let mut written = self.0.written.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(written) = written.as_mut().filter(|written| written.uses_left > 0) {
            written.uses_left -= 1;
            return written.sections.clone();
        }
        let fresh = sections::sections_of(&self.0.session);
        // Equal sections stay, so that checkpoints share their memory.
        let (sections, uses_left) = match written.take() {
            Some(before) if before.sections == fresh => (before.sections, SOUND_WITHIN_CUTS - 1),
            // The first reuse period differs, so that not all sessions are encoded again at once.
            _ => (fresh, u64::from(self.0.session.client.0.0[0]) % SOUND_WITHIN_CUTS),
        };
        *written = Some(Written { sections: sections.clone(), uses_left });
        sections
    }
}

/// The copy is about to change, so it has no sections yet.
impl Clone for Inner {
    fn clone(&self) -> Inner {
        Inner { session: self.session.clone(), written: Mutex::new(None) }
    }
}

impl Deref for Shared {
    type Target = Session;

    fn deref(&self) -> &Session {
        &self.0.session
    }
}

impl PartialEq for Shared {
    fn eq(&self, other: &Shared) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.session == other.0.session
    }
}

impl Eq for Shared {}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_wire::{ClientId, RequestNumber, SessionId};

    use super::*;

    fn session() -> Shared {
        let mut sessions = super::super::Sessions::default();
        let opening = super::super::Opening { nonce: 1, window: 4, fresh: SessionId(7) };
        let place = super::super::tests::at(0);
        let client = ClientId(PublicKey([1; 32]));
        sessions.open(client, opening, place, &crate::parameters::config::Config::default()).expect("room");
        sessions.sessions[&SessionId(7)].clone()
    }

    #[test]
    fn an_unchanged_session_shares_memory_with_its_checkpoint_and_a_change_copies_it() {
        let mut now = session();
        let then = now.clone();
        let first = then.sections();
        for _ in 0..=2 * SOUND_WITHIN_CUTS {
            let next = now.sections();
            assert!(next[0].chunks()[0].is(&first[0].chunks()[0]), "the same memory");
        }
        now.change().highest = RequestNumber(9);
        assert_ne!(now.sections(), first);
        assert_eq!(then.sections(), first);
    }

    #[test]
    fn an_encoded_session_is_encoded_again_from_time_to_time() {
        let session = session();
        let right = session.sections();
        let wrong = vec![Section::new(vec![right[0].chunks()[0].flipped(77)])];
        let flipped = Written { sections: wrong.clone(), uses_left: SOUND_WITHIN_CUTS - 1 };
        *session.0.written.lock().expect("not poisoned") = Some(flipped);
        let found = (1..=SOUND_WITHIN_CUTS).find(|_| session.sections() == right);
        assert_eq!(found, Some(SOUND_WITHIN_CUTS));
    }
}
