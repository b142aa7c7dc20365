//! The surroundings of a command that [reads a snapshot](crate::host::snapshot_reads).

use std::sync::{Arc, OnceLock};

use super::{Asked, Committed, Context, Place, Surroundings};
use crate::timers::Timers;

/// The reason why a read has no outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Abandoned {
    /// It waits, has an effect, or uses something that a snapshot lacks.
    NeedsLog,
    /// Its host was replaced, or another read has failed beside it.
    Interrupted,
    /// It has exceeded its time.
    Hangs,
    /// It continues, but has taken too long. Other reads may be the cause.
    Lingers,
    /// It ends each process.
    Exits,
}

/// A read in progress.
#[derive(Debug)]
pub struct Reading {
    pub(crate) abandoned: OnceLock<Abandoned>,
}

impl Reading {
    /// Voids the reply that the command will return.
    pub fn abandon(&self, why: Abandoned) {
        self.abandoned.get_or_init(|| why);
    }
}

impl Surroundings for Reading {
    fn spawn(&self, _: Place, _: &Context, _: Vec<u8>, _: Option<Committed>) -> Asked<'_> {
        self.abandon(Abandoned::NeedsLog);
        Box::pin(std::future::pending())
    }

    fn timers(&self) -> Option<Arc<Timers>> {
        self.abandon(Abandoned::NeedsLog);
        None
    }

    fn reading(&self) -> Option<&Reading> {
        Some(self)
    }
}

impl Context {
    /// `None` for a command of the log.
    #[doc(hidden)]
    #[must_use]
    pub fn reading(&self) -> Option<&Reading> {
        self.surroundings.as_ref()?.reading()
    }
}
