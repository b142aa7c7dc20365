//! Brings the [policy](smr_records::web) of the record into the log, as [`rights`](super::rights) does with
//! the clients.

use std::time::Duration;

use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_replica::NewPolicy;

use super::news::News;
use super::rights::Standing;
use super::round::{Condition, Planned, Round};
use super::step::Step;
use super::wait::Wait;
use crate::inventory::replica_health::ReplicaHealth;
use crate::inventory::web::ordered;

/// Long enough for a change of the view.
const POLICY_TIMEOUT: Duration = Duration::from_secs(30);

/// [`Standing::Due`] has the number of the order.
pub(super) fn standing(record: &Record, replicas: &[ReplicaHealth]) -> Standing<u32> {
    match ordered(record, replicas) {
        Some(order) if order.is_current => Standing::InForce,
        Some(order) => Standing::Due(order.number + 1),
        None if record.blueprint.web.is_none() => Standing::InForce,
        None => Standing::Unknown,
    }
}

/// The description and the users have limits of their own, but the hosts that an offer lists have none.
pub(super) fn check(record: &Record) -> Result<(), DeployError> {
    Ok(record.policy().map_or(Ok(()), |policy| policy.check())?)
}

impl Round<'_> {
    pub(super) fn order_policy(&mut self) -> Planned<Standing<u32>> {
        let standing = standing(&self.record, self.replicas);
        if let Standing::Due(number) = standing {
            // Replicas would drop the order in silence. Other orders and repairs must continue.
            if let Err(error) = check(&self.record) {
                self.report(News::Failed(error.to_string()));
                return Ok(Standing::Unknown);
            }
            let (signer, service) = self.signer()?;
            self.send("the policy for users", NewPolicy::sign(signer, service, number, self.record.policy()));
        }
        Ok(standing)
    }

    /// Plans for [`Goal::Policy`](super::Goal::Policy).
    pub(super) fn await_policy(&mut self) -> Planned {
        let is_late = self.outlasts(Condition::Waits(Wait::Ordered), POLICY_TIMEOUT);
        check(&self.record)?;
        let standings = (self.order_policy()?, self.order_rights()?);
        let unconfigured = &self.record.unconfigured & &self.answering();
        if !unconfigured.is_empty() {
            self.push(Step::Configure(unconfigured));
        }
        match standings {
            (Standing::InForce, Standing::InForce) => Ok(()),
            _ if !is_late => Err(Wait::Ordered.into()),
            _ => Err(DeployError::PolicyPending { name: self.record.blueprint.name.clone() }.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{blueprint, key};
    use smr_plan::{Clients, Web};
    use smr_replica::web::Policy;

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;

    fn records() -> [Record; 2] {
        [None, Some(Web::default())].map(|web| {
            let mut record = Record { relay: Some(key(0)), ..Record::new(blueprint("kv", 1)) };
            (record.blueprint.web, record.blueprint.clients) = (web, Some(Clients::Listed([].into())));
            record
        })
    }

    #[test]
    fn too_many_hosts_of_an_offer_are_an_error() {
        let [_, mut record] = records();
        record.blueprint.private_hosts = Some(vec!["!192.0.2.1".to_owned(); 5000]);
        assert!(matches!(check(&record), Err(DeployError::Policy(_))));
    }

    #[test]
    fn a_policy_or_its_end_is_due_until_enough_replicas_report_it() {
        let mut replicas = four_with(|_| {});
        let mut after = |replica: usize| {
            let web = &mut replicas[replica].vitals.web;
            (web.order, web.policy) = (7, Some(Policy::default().digest()));
            records().map(|record| standing(&record, &replicas))
        };
        assert_eq!(after(0), [Standing::InForce, Standing::Due(1)], "a single replica may lie");
        assert_eq!(after(1), [Standing::Due(8), Standing::InForce]);
    }
}
