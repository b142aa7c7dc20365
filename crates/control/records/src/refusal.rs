//! Why a stopped service cannot continue after it lost too many disks or its replay differs, and what helps.
//! `up` reports this when it refuses to continue, and `status` until the next `up`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use smr_plan::Blueprint;
use smr_replica::witness::Difference;
use smr_text::replicas::names;
use smr_wire::ReplicaId;

use crate::blueprint::needed;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "refusal", rename_all = "snake_case", deny_unknown_fields)]
pub enum Refusal {
    /// More than f replicas lost their votes, so too few are left to readmit them.
    Forgotten { replicas: BTreeSet<ReplicaId> },
    /// All trusted cores are gone, so every replica has to report its last slot from disk, and some cannot.
    Unheard { replicas: BTreeSet<ReplicaId>, rescue: PartialRestart },
    /// Too many replicas execute the log otherwise than before.
    Replay(DifferingReplay),
}

/// Whether enough replicas are left for a partial restart of the trusted cores, by `up --rescue`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PartialRestart {
    Possible,
    Impossible,
}

impl Refusal {
    fn replicas(&self) -> &BTreeSet<ReplicaId> {
        let (Refusal::Forgotten { replicas }
        | Refusal::Unheard { replicas, .. }
        | Refusal::Replay(DifferingReplay { replicas, .. })) = self;
        replicas
    }

    /// The problem.
    pub fn facts(&self, blueprint: &Blueprint) -> String {
        let replicas = self.replicas();
        let who = names(replicas).unwrap_or_default();
        let does = if replicas.len() == 1 { "does" } else { "do" };
        match self {
            Refusal::Forgotten { .. } if blueprint.faults == 0 => format!(
                "{who} lost its votes with its disk. No other replica knows them, so the service cannot continue."
            ),
            Refusal::Forgotten { .. } => format!(
                "{who} lost their votes with their disks, and the service survives the loss of {}. Too few replicas \
                 are left to readmit them, so the service cannot continue.",
                blueprint.faults
            ),
            Refusal::Replay(differing) => differing.facts(),
            Refusal::Unheard { rescue, .. } => {
                let rescue = match rescue {
                    PartialRestart::Possible => String::new(),
                    PartialRestart::Impossible => {
                        format!(
                            " `smrcloud up --rescue` takes {} replicas at the same slot, and there are fewer.",
                            needed(blueprint)
                        )
                    }
                };
                format!(
                    "Too few trusted cores are left, so every replica must report its last slot from its disk. \
                     {who} {does} not. The service cannot continue, because an acknowledged command may be stored \
                     only there.{rescue}"
                )
            }
        }
    }

    /// The advice.
    pub fn help(&self, blueprint: &Blueprint) -> String {
        if let Refusal::Replay(_) = self {
            return replay_help(blueprint);
        }
        let (name, replicas) = (&blueprint.name, self.replicas());
        let is_rescuable = matches!(self, Refusal::Unheard { rescue: PartialRestart::Possible, .. });
        let where_to = match replicas.len().saturating_sub(blueprint.faults.into()) {
            _ if replicas.len() == 1 => "in the directory of this replica".to_owned(),
            _ if is_rescuable => "in the directories of these replicas".to_owned(),
            0 | 1 => "in the directory of one of them".to_owned(),
            more => format!("in the directories of {more} of them"),
        };
        let otherwise = if is_rescuable {
            "`smrcloud up --rescue` with the description continues from where most replicas are. Commands that only \
             the others know are lost, even acknowledged ones."
                .to_owned()
        } else {
            format!(
                "`smrcloud rescue {name}` shows which state the other disks prove, and continues the service with it. Or restore \
                 the last backup of the whole service."
            )
        };
        let moved = match blueprint.places.is_empty() {
            true => "",
            false => {
                "If another machine has moved the service, `smrcloud adopt` with the current description finds it. If not: "
            }
        };
        format!(
            "{moved}Stop the service, put the original `store` back {where_to}, and type `smrcloud up` with the description. \
             A copy from before the last use of the store does not help. If the original is lost, {otherwise}"
        )
    }
}

/// Why a replay may differ.
pub const CAUSE: &str = "Most likely a package, library, file or variable outside the release has changed, or the \
                                command is not deterministic.";

/// Replicas whose replay differs from what they executed before.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DifferingReplay {
    /// Never empty.
    pub replicas: BTreeSet<ReplicaId>,
    /// The difference that most of them report.
    pub difference: Difference,
}

impl DifferingReplay {
    /// The problem.
    pub fn facts(&self) -> String {
        let (who, difference) = (names(&self.replicas).unwrap_or_default(), &self.difference);
        let answers = if self.replicas.len() == 1 { "answers" } else { "answer" };
        format!(
            "{who} executed the log again after a restart, and {answers} no client: {difference}. {CAUSE}"
        )
    }
}

/// The advice for a replay that differs.
pub fn replay_help(blueprint: &Blueprint) -> String {
    let name = &blueprint.name;
    format!(
        "Put the old code back, and type `smrcloud up {name}`. Or type `smrcloud up {name} --accept-replay` to continue with \
         the new results; then answers that clients already have may no longer hold."
    )
}
