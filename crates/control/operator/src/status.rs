//! The status of a resource: what `smrcloud status` shows, and whether the spec is in force. It is pure.
//!
//! Flux and other tools read `Reconciling` and `Stalled`:
//! <https://github.com/kubernetes-sigs/cli-utils/blob/master/pkg/kstatus/README.md>.

use serde::{Deserialize, Serialize};
use smr_orchestrator::status::ServiceStatus;
use smr_orchestrator::{ArchiveStatus, Verdict};
use smr_text::time::utc;
use smr_wire::Timestamp;

/// A traceback may be longer. Kubernetes allows the message of a condition 32 KiB.
const MESSAGE_CHARS_MAX: usize = 4000;

/// The lag is rounded up to this, so that an archive that keeps up causes no write to the API server.
const LAG_STEP_SECONDS: u64 = 30;

const READY: &str = "Ready";
const APPLIED: &str = "Applied";
const APPLYING: &str = "Applying";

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
    #[serde(skip_serializing_if = "Option::is_none")]
    archive: Option<Archive>,
    conditions: Vec<Condition>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Archive {
    location: String,
    /// `None` before the first base, like the next.
    #[serde(skip_serializing_if = "Option::is_none")]
    lag_seconds: Option<u64>,
    /// No gap follows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    restores_from: Option<String>,
    trouble: String,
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
    /// The next attempt may succeed.
    Failed(String),
    /// The user has to correct the spec, or the image or backup that it needs.
    Refused(String),
    /// The service exists, and the operator lacks its record and key.
    KeyLost(String),
}

impl From<String> for Stage {
    fn from(why: String) -> Stage {
        Stage::Failed(why)
    }
}

/// A difference between the namespace and the record that a round has not removed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    Drifted(String),
    ClaimDeleted(String),
    /// That of a service with a single replica.
    OnlyClaimDeleted(String),
}

#[derive(Clone, Copy)]
pub(crate) enum Health<'a> {
    Stopped,
    /// The service may well answer, as after a restart of the operator.
    Unknown,
    Seen(&'a ServiceStatus),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Event {
    pub(crate) severity: Severity,
    pub(crate) reason: String,
    pub(crate) message: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize)]
pub(crate) enum Severity {
    Normal,
    Warning,
}

impl Event {
    pub(crate) fn new(severity: Severity, reason: &str, message: String) -> Event {
        Event { severity, reason: reason.to_owned(), message }
    }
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

    /// Each condition, and whether it is true.
    pub(crate) fn truths(&self) -> impl Iterator<Item = (&str, bool)> {
        self.conditions.iter().map(|condition| (&*condition.r#type, condition.status == "True"))
    }

    /// One for each new warning, and one if `Ready` has another reason or generation.
    pub(crate) fn events_since(&self, before: &Status) -> Vec<Event> {
        let key = |it: &Condition| (it.r#type.clone(), it.reason.clone(), it.observed_generation);
        let is_new = |ready: &&Condition| before.conditions.iter().all(|it| key(it) != key(ready));
        let ready = self.conditions.iter().find(|it| it.r#type == READY && it.status != "Unknown");
        let transition = ready.filter(is_new).map(|Condition { status, reason, message, .. }| {
            let severity =
                if status == "True" || reason == APPLYING { Severity::Normal } else { Severity::Warning };
            Event::new(severity, reason, message.clone())
        });
        let warnings = self.warnings.iter().filter(|warning| !before.warnings.contains(warning));
        warnings
            .map(|warning| Event::new(Severity::Warning, APPLIED, warning.clone()))
            .chain(transition)
            .collect()
    }

    /// The status after this one.
    pub(crate) fn next(
        &self,
        change: &Change,
        health: Health<'_>,
        fault: Option<&Fault>,
        now: Timestamp,
    ) -> Status {
        let (mut next, verdict, summary) = match health {
            Health::Seen(seen) => (Status::of_health(seen), seen.group.replication, &*seen.group.summary),
            Health::Stopped => (Status::default(), Verdict::Stopped, "the service does not run"),
            Health::Unknown => {
                (Status::default(), Verdict::Unknown, "no supervisor has looked at the service")
            }
        };
        if next.service_key.is_empty() {
            next.service_key.clone_from(&self.service_key);
        }
        next.observed_generation = change.generation;
        if let Stage::Applied { warnings } = &change.stage {
            next.warnings.clone_from(warnings);
        }
        let facts = facts(&change.stage, verdict, summary, fault);
        let condition = |(kind, (truth, reason, message)): (&str, Fact<'_>)| {
            let status = truth.map_or("Unknown", |is_true| if is_true { "True" } else { "False" });
            let before = self.conditions.iter().find(|it| it.r#type == kind && it.status == status);
            Condition {
                r#type: kind.to_owned(),
                status: status.to_owned(),
                reason: reason.to_owned(),
                message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
                observed_generation: change.generation,
                last_transition_time: before.map_or_else(|| date(now), |it| it.last_transition_time.clone()),
            }
        };
        Status { conditions: facts.into_iter().map(condition).collect(), ..next }
    }

    pub(crate) fn with_archive(self, archive: Option<ArchiveStatus>) -> Status {
        let archive = archive.map(|it| Archive {
            location: it.location,
            lag_seconds: it.lag_ms.map(|ms| (ms / 1000 + 1).next_multiple_of(LAG_STEP_SECONDS)),
            // A date has whole seconds.
            restores_from: it.spans.last().map(|span| date(span.from.plus_ms(999))),
            trouble: it.overdue.or(it.failure).or(it.damage.into_iter().next()).unwrap_or_default(),
        });
        Status { archive, ..self }
    }

    fn of_health(ServiceStatus { check, group, replicas, .. }: &ServiceStatus) -> Status {
        let replicas = replicas.iter().map(|replica| Replica {
            id: replica.id.0,
            address: replica.address.clone().unwrap_or_default(),
            state: replica.state.clone(),
            trouble: replica.trouble.clone().unwrap_or_default(),
        });
        Status {
            service_key: group.service_key.map(|key| key.to_string()).unwrap_or_default(),
            verdict: check.verdict.to_string(),
            summary: check.summary.clone(),
            protocol: group.protocol.clone(),
            up: format!("{}/{}", group.up, group.n),
            tolerates: group.spare,
            advice: group.advice.clone(),
            replicas: replicas.collect(),
            ..Status::default()
        }
    }
}

pub(crate) fn date(time: Timestamp) -> String {
    utc(time).replace(' ', "T") + "Z"
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
pub(crate) fn words(error: impl ToString) -> String {
    error.to_string()
}

pub(crate) fn refused(error: impl ToString) -> Stage {
    Stage::Refused(words(error))
}

/// Whether a condition is true, if that is known, with its reason and message.
type Fact<'a> = (Option<bool>, &'static str, &'a str);

fn facts<'a>(
    stage: &'a Stage,
    verdict: Verdict,
    summary: &'a str,
    fault: Option<&'a Fault>,
) -> [(&'static str, Fact<'a>); 5] {
    let applied = match stage {
        Stage::Applying(line) => (Some(false), APPLYING, &**line),
        Stage::Applied { .. } => (Some(true), APPLIED, "the spec is in force"),
        Stage::Failed(why) | Stage::Refused(why) => (Some(false), "Failed", &**why),
        Stage::KeyLost(why) => (Some(false), "KeyLost", &**why),
    };
    let reason = match verdict {
        Verdict::Forming => "Forming",
        Verdict::Healthy => "Healthy",
        Verdict::Degraded => "Degraded",
        Verdict::Stalled => "Stalled",
        Verdict::Stopped => "Stopped",
        Verdict::Split => "Split",
        Verdict::Unknown => "Unknown",
    };
    let of_verdict = |is_true| ((verdict != Verdict::Unknown).then_some(is_true), reason, summary);
    let available = of_verdict(matches!(verdict, Verdict::Healthy | Verdict::Degraded));
    let (ready, needs_user) = match (fault, stage) {
        (Some(Fault::OnlyClaimDeleted(why)), _) => ((Some(false), "ClaimDeleted", &**why), true),
        (Some(Fault::ClaimDeleted(why)), _) => ((Some(false), "ClaimDeleted", &**why), false),
        (_, Stage::Refused(_) | Stage::KeyLost(_)) => (applied, true),
        (_, Stage::Applying(_) | Stage::Failed(_)) => (applied, false),
        (Some(Fault::Drifted(why)), Stage::Applied { .. }) => ((Some(false), "Drifted", &**why), false),
        (None, Stage::Applied { .. }) => (of_verdict(verdict == Verdict::Healthy), false),
    };
    let of_ready = |is_true| (Some(is_true), ready.1, if is_true { ready.2 } else { "" });
    [
        (READY, ready),
        ("Available", available),
        (APPLIED, applied),
        ("Reconciling", of_ready(ready.0 != Some(true) && !needs_user)),
        ("Stalled", of_ready(needs_user)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_ready_only_at_full_strength_and_with_its_spec_in_force() {
        let (applied, why) = (Stage::Applied { warnings: Vec::new() }, String::new);
        for (stage, verdict, fault, expected) in [
            (&applied, Verdict::Healthy, None, "Ready Available Applied"),
            (&applied, Verdict::Degraded, None, "Available Applied Reconciling"),
            (&applied, Verdict::Stalled, None, "Applied Reconciling"),
            (&applied, Verdict::Unknown, None, "Ready? Available? Applied Reconciling"),
            (&applied, Verdict::Healthy, Some(Fault::Drifted(why())), "Available Applied Reconciling"),
            (&applied, Verdict::Healthy, Some(Fault::ClaimDeleted(why())), "Available Applied Reconciling"),
            (&applied, Verdict::Healthy, Some(Fault::OnlyClaimDeleted(why())), "Available Applied Stalled"),
            (&Stage::Failed(why()), Verdict::Healthy, None, "Available Reconciling"),
            (&Stage::Refused(why()), Verdict::Healthy, None, "Available Stalled"),
            (&Stage::KeyLost(why()), Verdict::Unknown, None, "Available? Stalled"),
        ] {
            let shown = facts(stage, verdict, "", fault.as_ref()).map(|(kind, (truth, ..))| match truth {
                Some(is_true) => is_true.then(|| kind.to_owned()),
                None => Some(format!("{kind}?")),
            });
            assert_eq!(Vec::from_iter(shown.into_iter().flatten()).join(" "), expected);
        }
    }

    #[test]
    fn another_reason_is_an_event_and_a_line_of_progress_is_not() {
        let mut status = Status::default();
        for (stage, expected) in [
            (Stage::Applying("a".to_owned()), Some(Event::new(Severity::Normal, APPLYING, "a".to_owned()))),
            (Stage::Applying("b".to_owned()), None),
            (refused("c"), Some(Event::new(Severity::Warning, "Failed", "c".to_owned()))),
            (refused("c"), None),
        ] {
            let next = status.next(&Change { generation: 1, stage }, Health::Stopped, None, Timestamp(0));
            assert_eq!(next.events_since(&status), Vec::from_iter(expected));
            status = next;
        }
    }

    #[test]
    fn the_next_process_finds_the_applied_generation_and_the_service_key() {
        let change = Change { generation: 3, stage: Stage::Applied { warnings: vec!["w".to_owned()] } };
        let first = Status { service_key: "k".to_owned(), ..Status::default() }.next(
            &change,
            Health::Unknown,
            None,
            Timestamp(0),
        );
        assert_eq!((first.applied(), &*first.service_key), (Some(change.clone()), "k"));
        assert_eq!(first.conditions[0].last_transition_time, "1970-01-01T00:00:00Z");
        assert_eq!(first.next(&change, Health::Unknown, None, Timestamp(9000)), first);
        let failed = Change { generation: 4, stage: Stage::Failed("no".to_owned()) };
        assert_eq!(first.next(&failed, Health::Unknown, None, Timestamp(9000)).applied(), None);
    }
}
