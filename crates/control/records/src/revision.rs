//! Orders the versions of a record, of which several machines may have a copy.

use serde::{Deserialize, Serialize};
use smr_plan::ServiceName;
use smr_wire::Timestamp;

/// Names one version of a record.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Revision {
    pub number: u64,
    /// When it was made. This grows with each version that a machine makes under one number.
    pub at: Timestamp,
    /// Where it was made, as `host:directory`.
    pub machine: String,
}

impl Revision {
    /// The revision after `last`, which a quorum of agents has if it `is_chosen`. Otherwise the number stays,
    /// so that a machine which reaches few agents cannot overtake one that reaches a quorum.
    pub fn after(last: Option<&Revision>, is_chosen: bool, machine: &str, now: Timestamp) -> Revision {
        let number = last.map_or(1, |last| last.number + u64::from(is_chosen || last.machine != machine));
        let at = last.map_or(now, |last| now.max(last.at.plus_ms(1)));
        Revision { number, at, machine: machine.to_owned() }
    }

    /// The first revision of a restored or rescued service. The old one may have made any number of revisions
    /// after `last`, but fewer than one a millisecond.
    pub fn far_after(last: Option<&Revision>, machine: &str, now: Timestamp) -> Revision {
        let next = Revision::after(last, true, machine, now);
        Revision { number: next.number.max(now.0), ..next }
    }

    /// Whether a record with the revision `own` lacks this one. Of two revisions with one number, the one
    /// counts that a quorum of agents has.
    pub fn supersedes(&self, own: Option<&Revision>, is_own_chosen: bool) -> bool {
        own.is_none_or(|own| {
            let is_rival = self.machine != own.machine || self.at > own.at;
            self.number > own.number || (self.number == own.number && is_rival && !is_own_chosen)
        })
    }
}

/// A record that lacks later changes of its service.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the record of `{name}` here is behind: {}. Nothing is changed from here. {}",
    match by {
        Some(machine) => format!("the service was changed from {machine} since"),
        None => "the service has other members by now".to_owned(),
    },
    match has_agents {
        true => format!("`smrcloud adopt {name}` fetches the current record, and takes the service over"),
        false => "Put the current service.json back".to_owned(),
    }
)]
pub struct Behind {
    pub name: ServiceName,
    /// The machine of the later revision, if an agent shows one.
    pub by: Option<String>,
    pub has_agents: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_reaches_few_agents_does_not_overtake_one_with_a_quorum() {
        let after = |last: &Revision, is_chosen, machine| {
            Revision::after(Some(last), is_chosen, machine, Timestamp(5))
        };
        let common = Revision::after(None, false, "a", Timestamp(9));
        let (first, chosen) = (after(&common, true, "a"), after(&common, false, "b"));
        let second = after(&first, false, "a");
        assert!(second.supersedes(Some(&first), false) && !first.supersedes(Some(&second), false));
        assert!(chosen.supersedes(Some(&second), false) && !second.supersedes(Some(&chosen), true));
        assert!(chosen.supersedes(Some(&common), true) && common.supersedes(None, false));
    }
}
