//! Has the log say what clients may do; see [`smr_replica::rights`].
//!
//! ```text
//!   blueprint: [access]  !=  what f+1 replicas report  --> the administrator signs an order for it
//!     --> it holds from its slot on
//! ```
//!
//! Until then, each replica follows the list that it was sent ([`smr_records::local`]).

use smr_records::record::Record;
use smr_replica::Rights;

use crate::inventory::replica_health::ReplicaHealth;
use crate::inventory::reports::Reports;

/// How far the log is with a part of the record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Standing<T = Rights> {
    /// The administrator has to sign these.
    Due(T),
    /// The log has them.
    InForce,
    /// Too few replicas answer.
    Unknown,
}

pub(crate) fn standing(record: &Record, replicas: &[ReplicaHealth]) -> Standing {
    // A stored service may have no list. It is open, unless the log says otherwise.
    if record.blueprint.clients.is_none() {
        return Standing::InForce;
    }
    let clients = record.rights();
    match Reports::of(replicas, record.blueprint.faults).rights() {
        Some(rights) if rights.clients == clients => Standing::InForce,
        Some(rights) => Standing::Due(Rights { order: rights.order + 1, clients }),
        None if clients.is_none() => Standing::InForce,
        None => Standing::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_fixtures::blueprint;
    use smr_node::NodeStatus;
    use smr_plan::Clients;
    use smr_replica::Right;

    use super::*;
    use crate::inventory::diagnosis::tests::up;
    use crate::inventory::replica_health::ReplicaState;

    fn reports(rights: &Rights) -> ReplicaHealth {
        let status = up(0).status().expect("it is up").clone();
        let status = Box::new(NodeStatus { rights: rights.clone(), ..status });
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
        let (new, ordered) = (reports(&Rights::default()), reports(&closed(1)));

        let mixed = [new.clone(), new.clone(), ordered.clone()];
        assert_eq!(standing(&listed, &mixed), Standing::Due(closed(1)), "a single replica may lie");
        assert_eq!(standing(&listed, &[new.clone(), ordered.clone(), ordered.clone()]), Standing::InForce);
        assert_eq!(standing(&listed, std::slice::from_ref(&ordered)), Standing::Unknown);

        let both = [ordered.clone(), ordered];
        assert_eq!(standing(&silent, &both), Standing::InForce, "an old description opens nothing");
        let opened = Rights { order: 2, clients: None };
        assert_eq!(standing(&open, &both), Standing::Due(opened));
        assert_eq!(standing(&open, &[new.clone(), new]), Standing::InForce);
    }
}
