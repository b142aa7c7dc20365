//! Why a point of an archive cannot be restored, and which ones can.

use smr_archive::{Archive, Point};
use smr_crypto::Digest;
use smr_os::files::FileError;
use smr_wire::Slot;

#[derive(Debug, thiserror::Error)]
pub enum Unrecovered {
    #[error("{0}")]
    Unreachable(#[from] smr_archive::Unreachable),
    #[error(
        "the archive has no base that this release can read; a new service writes its first one within seconds"
    )]
    NoBase,
    #[error("no base up to that point is sound: {why}{}", again(*after))]
    NoSoundBase { why: Box<Unrecovered>, after: Option<Point> },
    /// With the nearest points that do not need what has failed.
    #[error("{why}. `--until {}` restores the state of {before}{}", before.slot, again(*after))]
    Interrupted { why: Box<Unrecovered>, before: Point, after: Option<Point> },
    #[error("the log in the archive does not continue the history of the service at slot {0}")]
    Forked(Slot),
    #[error("the archive lacks the program {0}")]
    NoProgram(Digest),
    #[error("the program {0} of that time would run without a sandbox, which this service may no longer do")]
    Unconfined(Digest),
    #[error("the program cannot replay the log: {0}")]
    Replay(String),
    #[error("a state of the archive cannot be used: {0}")]
    Unusable(String),
    #[error(transparent)]
    Archive(#[from] smr_archive::Error),
    #[error(transparent)]
    File(#[from] FileError),
}

impl Unrecovered {
    /// Names the nearest points, unless another attempt may succeed. A base from `needs` on avoids it.
    pub(super) fn between(self, archive: &Archive, before: Point, needs: Slot) -> Unrecovered {
        if !self.is_damage() && !matches!(self, Unrecovered::NoProgram(_) | Unrecovered::Replay(_)) {
            return self;
        }
        Unrecovered::Interrupted { why: Box::new(self), before, after: base_from(archive, needs) }
    }

    pub(super) fn is_damage(&self) -> bool {
        match self {
            Unrecovered::Archive(error) => error.is_damage(),
            other => matches!(other, Unrecovered::Unusable(_) | Unrecovered::Forked(_)),
        }
    }
}

fn again(after: Option<Point>) -> String {
    after.map(|after| format!(". The next base is that of {after}")).unwrap_or_default()
}

/// The first base at or after `slot`, for a message.
pub(super) fn base_from(archive: &Archive, slot: Slot) -> Option<Point> {
    archive.bases().ok()?.iter().map(|base| base.point).find(|base| base.slot >= slot)
}

pub(super) fn unusable(why: impl std::fmt::Display) -> Unrecovered {
    Unrecovered::Unusable(why.to_string())
}
