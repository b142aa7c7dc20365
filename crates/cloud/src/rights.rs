//! Has the log say what clients may do; see [`smr_replica::rights`].
//!
//! ```text
//!   blueprint: [access]  !=  what f+1 replicas report  --> the administrator signs an order for it
//!     --> it holds from its slot on
//! ```
//!
//! Until then, and in services of an earlier version, each replica follows the list that it was told
//! ([`crate::local`]).

use std::time::Duration;

use smr_node::operator::{Client, Order};
use smr_replica::{NewRights, Rights, Version};

use crate::diagnosis::statuses;
use crate::error::DeployError;
use crate::look::ask_all;
use crate::record::Record;
use crate::replica_health::ReplicaHealth;
use crate::reports::Reports;
use crate::service::ServiceDir;

const PATIENCE: Duration = Duration::from_secs(1);

/// How far the log is with the clients of the description.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Standing {
    /// The administrator has to sign these.
    Due(Rights),
    /// The log has them.
    InForce,
    /// Too few replicas answer, or the service has yet to reach the version that has them.
    Unknown,
    /// It cannot reach that version, because a replica runs a program of an earlier release.
    Outdated,
}

pub(crate) fn standing(record: &Record, replicas: &[ReplicaHealth]) -> Standing {
    // A service without a description of its clients is open, unless the log says otherwise.
    if record.blueprint.clients.is_none() {
        return Standing::InForce;
    }
    let clients = record.blueprint.rights();
    match in_force(record.blueprint.faults, replicas) {
        Some(rights) if rights.clients == clients => Standing::InForce,
        Some(rights) => Standing::Due(Rights { order: rights.order + 1, clients }),
        None if clients.is_none() => Standing::InForce,
        None if statuses(replicas).any(|of| of.follows < Version::V0_2_0) => Standing::Outdated,
        None => Standing::Unknown,
    }
}

/// The last rights that f+1 replicas report, so at least one correct one. `None` also before the version that
/// has them.
pub(crate) fn in_force(faults: u16, replicas: &[ReplicaHealth]) -> Option<Rights> {
    let reports = Reports::of(replicas, faults).only(|status| status.version >= Version::V0_2_0);
    reports.equal(|status| &status.rights).max_by_key(|rights| rights.order).cloned()
}

/// Signs the rights, and sends them to all replicas. One that receives them is enough, and the next reports
/// show the result.
pub(crate) async fn set(service: &ServiceDir, record: &Record, rights: Rights) -> Result<(), DeployError> {
    let (signer, id) = service.signer(record)?;
    let order = Order::Rights(NewRights::sign(&signer, id, rights));
    let send = move |mut client: Client| async move { client.order(order).await };
    ask_all(service, record, PATIENCE, |_| true, send).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_node::NodeStatus;
    use smr_plan::Clients;
    use smr_replica::Right;

    use super::*;
    use crate::diagnosis::tests::up;
    use crate::replica_health::ReplicaState;
    use crate::service::tests::blueprint;

    /// A replica that follows versions up to `follows`, in a service of `version`.
    fn reports([follows, version]: [Version; 2], rights: &Rights) -> ReplicaHealth {
        let status = up(0).status().expect("it is up").clone();
        let status = Box::new(NodeStatus { version, follows, rights: rights.clone(), ..status });
        ReplicaHealth { state: ReplicaState::Up { status }, ..up(0) }
    }

    #[test]
    fn rights_are_due_until_enough_replicas_report_them() {
        let key = PublicKey([1; 32]);
        let of = |clients| {
            let mut of = blueprint("kv", 4);
            (of.faults, of.clients) = (1, clients);
            Record::new(of)
        };
        let (silent, open, listed) =
            (of(None), of(Some(Clients::All)), of(Some(Clients::Listed([key].into()))));
        let closed = |order| Rights { order, clients: Some([(key, Right::All)].into()) };
        let latest = |rights: &Rights| reports([Version::LATEST; 2], rights);
        let (new, ordered) = (latest(&Rights::default()), latest(&closed(1)));

        let mixed = [new.clone(), new.clone(), ordered.clone()];
        assert_eq!(standing(&listed, &mixed), Standing::Due(closed(1)), "a single replica may lie");
        assert_eq!(standing(&listed, &[new.clone(), ordered.clone(), ordered.clone()]), Standing::InForce);
        assert_eq!(standing(&listed, std::slice::from_ref(&ordered)), Standing::Unknown);
        let earlier = reports([Version::LATEST, Version::V0_1_0], &Rights::default());
        assert_eq!(standing(&listed, &[earlier.clone(), earlier.clone()]), Standing::Unknown);
        assert_eq!(standing(&open, &[earlier.clone(), earlier.clone()]), Standing::InForce);
        let outdated = reports([Version::V0_1_0; 2], &Rights::default());
        assert_eq!(standing(&listed, &[earlier, outdated]), Standing::Outdated);

        let both = [ordered.clone(), ordered];
        assert_eq!(standing(&silent, &both), Standing::InForce, "an old description opens nothing");
        let opened = Rights { order: 2, clients: None };
        assert_eq!(standing(&open, &both), Standing::Due(opened));
        assert_eq!(standing(&open, &[new.clone(), new]), Standing::InForce);
    }
}
