//! The reasons why a goal is not reached yet.

use std::fmt;

use serde::Serialize;
use smr_text::replicas::names;
use smr_wire::ReplicaId;

use super::stages::Stage;

/// Shown in words that follow "waiting until".
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(tag = "until", rename_all = "snake_case")]
pub enum Wait {
    /// The next plan depends on the steps of this one.
    Performed,
    /// Fewer than f+1 replicas report the same members.
    Reported,
    Ready,
    Published {
        replica: ReplicaId,
    },
    CaughtUp {
        replica: ReplicaId,
    },
    /// The successor of a member has yet to get its state and its share.
    Copied {
        replica: ReplicaId,
    },
    /// A replica has restarted with a trusted core.
    Returned {
        replica: ReplicaId,
    },
    /// A replica of this machine has restarted, to listen at another address.
    Readdressed {
        replica: ReplicaId,
    },
    /// The service would stop if it lost another replica while these are away.
    OthersWork {
        away: Vec<ReplicaId>,
    },
    Reshared,
    OthersHaveShares,
    Erased {
        replica: ReplicaId,
    },
    Reachable {
        replica: ReplicaId,
    },
    RepliesCertified,
    /// The log has yet to contain the order for these members.
    Reconfigured {
        stage: Stage,
    },
    /// The log has yet to contain another order.
    Ordered,
    Staged,
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wait::Performed => write!(f, "the steps are performed"),
            Wait::Reported => write!(f, "enough replicas answer"),
            Wait::Ready => write!(f, "enough replicas are ready"),
            Wait::Published { replica } => write!(f, "replica {replica} has published its keys"),
            Wait::CaughtUp { replica } | Wait::Returned { replica } => {
                write!(f, "replica {replica} has caught up with the others")
            }
            Wait::Copied { replica } => write!(f, "the successor of replica {replica} has its state"),
            Wait::Readdressed { replica } => write!(f, "replica {replica} listens at its new address"),
            Wait::OthersWork { away } => {
                write!(
                    f,
                    "enough others work. Not working: {}",
                    names(away).unwrap_or_default().to_lowercase()
                )
            }
            Wait::Staged => write!(f, "the replicas have finished or cancelled the release"),
            Wait::Reshared => write!(f, "the members have their shares of the service key"),
            Wait::OthersHaveShares => write!(f, "enough others have shares of the service key"),
            Wait::Erased { replica } => write!(f, "replica {replica} has erased its earlier share"),
            Wait::Reachable { replica } => write!(
                f,
                "the place of replica {replica} can be reached: clients have trusted its key, which has to be \
                 deleted there"
            ),
            Wait::RepliesCertified => write!(f, "clients need the signature of the service for each reply"),
            Wait::Reconfigured { .. } | Wait::Ordered => write!(f, "the replicas have followed the order"),
        }
    }
}
