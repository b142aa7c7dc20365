//! The duties of a [`Check`](smr_orchestrator::Check) as risks of a status, with those that only the leader
//! knows.

use smr_offer_state::{Risk, Status};
use smr_orchestrator::{Duty, Verdict};

use crate::web::WEBHOOK_RISK;

/// The kinds of risks that a look at the replicas does not show.
pub const LEADER_RISKS: [&str; 3] = [WEBHOOK_RISK, "archive_overdue", "archive_damaged"];

/// `shown` removes from a text what its reader may not see.
pub(crate) fn risk(Duty { kind, cause, cure }: &Duty, shown: &dyn Fn(&str) -> String) -> Risk {
    Risk { kind: kind.to_string(), cause: shown(cause), cure: shown(cure) }
}

/// A service with a risk is not healthy.
pub(crate) fn add_risks(status: &mut Status, risks: impl IntoIterator<Item = Risk>) {
    status.risks.extend(risks);
    if !status.risks.is_empty() && status.verdict == Verdict::Healthy.to_string() {
        status.verdict = Verdict::Degraded.to_string();
    }
}

#[cfg(test)]
mod tests {
    use smr_orchestrator::DutyKind;

    use super::*;

    #[test]
    fn the_duties_of_an_archive_are_risks_of_the_leader() {
        for kind in [DutyKind::ArchiveOverdue, DutyKind::ArchiveDamaged] {
            assert!(LEADER_RISKS.contains(&kind.to_string().as_str()));
        }
    }
}
