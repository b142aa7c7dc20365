//! The status of a resource: what `smrcloud status` shows, and whether the spec is in force. It is pure.

use serde::{Deserialize, Serialize};
use smr_cloud::Verdict;
use smr_cloud::status::ServiceStatus;
use smr_cloud::words::utc;
use smr_wire::Timestamp;

/// A traceback may be longer. Kubernetes allows the message of a condition 32 KiB.
const MESSAGE_CHARS_MAX: usize = 4000;

const APPLIED: &str = "Applied";

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    pub(crate) observed_generation: u64,
    /// Stays, so that a lost record is not taken for a new service.
    pub(crate) service_key: String,
    verdict: String,
    summary: String,
    protocol: String,
    /// As in `3/4`.
    up: String,
    tolerates: usize,
    advice: Vec<String>,
    /// Of the plan and the fuzzer, at the last change.
    warnings: Vec<String>,
    replicas: Vec<Replica>,
    conditions: Vec<Condition>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Replica {
    id: u16,
    address: String,
    state: String,
    trouble: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Condition {
    r#type: String,
    status: String,
    reason: String,
    message: String,
    observed_generation: u64,
    last_transition_time: String,
}

/// How far one generation of a spec has come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Change {
    pub(crate) generation: u64,
    pub(crate) stage: Stage,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Stage {
    /// With the last line of progress.
    Applying(String),
    Applied {
        warnings: Vec<String>,
    },
    Failed(String),
    /// The service exists, and the operator lacks its record and key.
    KeyLost(String),
}

impl Status {
    /// The change that an earlier process of the operator has completed.
    pub(crate) fn applied(&self) -> Option<Change> {
        let condition = self.conditions.iter().find(|it| it.r#type == APPLIED && it.status == "True")?;
        Some(Change {
            generation: condition.observed_generation,
            stage: Stage::Applied { warnings: self.warnings.clone() },
        })
    }

    /// The status after this one. There is no `health` before the service runs.
    pub(crate) fn next(&self, change: &Change, health: Option<&ServiceStatus>, now: Timestamp) -> Status {
        let mut next = health.map(Status::of_health).unwrap_or_default();
        if next.service_key.is_empty() {
            next.service_key.clone_from(&self.service_key);
        }
        next.observed_generation = change.generation;
        if let Stage::Applied { warnings } = &change.stage {
            next.warnings.clone_from(warnings);
        }
        let facts =
            facts(&change.stage, health.map(|health| (health.group.replication, &*health.group.summary)));
        let condition = |(kind, (is_true, reason, message)): (&str, Fact<'_>)| {
            let status = if is_true { "True" } else { "False" };
            let before = self.conditions.iter().find(|it| it.r#type == kind && it.status == status);
            Condition {
                r#type: kind.to_owned(),
                status: status.to_owned(),
                reason: reason.to_owned(),
                message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
                observed_generation: change.generation,
                last_transition_time: before
                    .map_or_else(|| utc(now).replace(' ', "T") + "Z", |it| it.last_transition_time.clone()),
            }
        };
        Status { conditions: facts.into_iter().map(condition).collect(), ..next }
    }

    fn of_health(ServiceStatus { group, replicas, .. }: &ServiceStatus) -> Status {
        let replicas = replicas.iter().map(|replica| Replica {
            id: replica.id.0,
            address: replica.address.clone().unwrap_or_default(),
            state: replica.state.clone(),
            trouble: replica.trouble.clone().unwrap_or_default(),
        });
        Status {
            service_key: group.service_key.map(|key| key.to_string()).unwrap_or_default(),
            verdict: group.verdict.to_string(),
            summary: group.summary.clone(),
            protocol: group.protocol.clone(),
            up: format!("{}/{}", group.up, group.n),
            tolerates: group.spare,
            advice: group.advice.clone(),
            replicas: replicas.collect(),
            ..Status::default()
        }
    }
}

/// Whether a condition holds, with its reason and message.
type Fact<'a> = (bool, &'static str, &'a str);

fn facts<'a>(stage: &'a Stage, health: Option<(Verdict, &'a str)>) -> [(&'static str, Fact<'a>); 3] {
    let applied = match stage {
        Stage::Applying(line) => (false, "Applying", &**line),
        Stage::Applied { .. } => (true, APPLIED, "the spec is in force"),
        Stage::Failed(why) => (false, "Failed", &**why),
        Stage::KeyLost(why) => (false, "KeyLost", &**why),
    };
    let (verdict, summary) = health.unwrap_or((Verdict::Unknown, "no supervisor has looked at the service"));
    let reason = match verdict {
        Verdict::Forming => "Forming",
        Verdict::Healthy => "Healthy",
        Verdict::Degraded => "Degraded",
        Verdict::Stalled => "Stalled",
        Verdict::Stopped => "Stopped",
        Verdict::Split => "Split",
        Verdict::Unknown => "Unknown",
    };
    let ready = if applied.0 { (verdict == Verdict::Healthy, reason, summary) } else { applied };
    let available = (matches!(verdict, Verdict::Healthy | Verdict::Degraded), reason, summary);
    [("Ready", ready), ("Available", available), (APPLIED, applied)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_ready_only_at_full_strength_and_with_its_spec_in_force() {
        let (applied, failed) = (Stage::Applied { warnings: Vec::new() }, Stage::Failed("no".to_owned()));
        for (stage, verdict, expected) in [
            (&applied, Some(Verdict::Healthy), [true, true, true]),
            (&applied, Some(Verdict::Degraded), [false, true, true]),
            (&applied, Some(Verdict::Stalled), [false, false, true]),
            (&applied, None, [false, false, true]),
            (&failed, Some(Verdict::Healthy), [false, true, false]),
        ] {
            assert_eq!(facts(stage, verdict.map(|verdict| (verdict, ""))).map(|(_, fact)| fact.0), expected);
        }
    }

    #[test]
    fn the_next_process_finds_the_applied_generation_and_the_service_key() {
        let change = Change { generation: 3, stage: Stage::Applied { warnings: vec!["w".to_owned()] } };
        let first =
            Status { service_key: "k".to_owned(), ..Status::default() }.next(&change, None, Timestamp(0));
        assert_eq!((first.applied(), &*first.service_key), (Some(change.clone()), "k"));
        assert_eq!(first.conditions[0].last_transition_time, "1970-01-01T00:00:00Z");
        assert_eq!(first.next(&change, None, Timestamp(9000)), first);
        let failed = Change { generation: 4, stage: Stage::Failed("no".to_owned()) };
        assert_eq!(first.next(&failed, None, Timestamp(9000)).applied(), None);
    }
}
