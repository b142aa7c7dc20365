//! The way from one group of replicas to another: which of them join and leave with each order of the
//! administrator.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde::Serialize;
use smr_consensus::ProtocolName;
use smr_crypto::PublicKey;
use smr_crypto::dkg::{DecryptionKey, EncryptionKey};
use smr_plan::Blueprint;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_replica::{Member, Membership, Reconfiguration, Voters};
use smr_wire::ReplicaId;
use smr_wire::client::FaultModel;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Shape {
    pub(crate) protocol: ProtocolName,
    pub(crate) faults: u16,
    pub(crate) replicas: usize,
}

impl Shape {
    pub(crate) fn of(blueprint: &Blueprint) -> Result<Shape, DeployError> {
        Ok(Shape {
            protocol: protocol_of(&blueprint.protocol)?,
            faults: blueprint.faults,
            replicas: blueprint.replicas.into(),
        })
    }

    pub(super) fn of_voters(voters: &Voters) -> Shape {
        Shape { protocol: voters.protocol, faults: voters.faults, replicas: voters.keys.len() }
    }
}

pub(crate) fn protocol_of(name: &str) -> Result<ProtocolName, DeployError> {
    name.parse().map_err(|_| DeployError::UnknownProtocol { protocol: name.to_owned() })
}

/// A change of the group that one order makes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Stage {
    pub protocol: String,
    /// Replicas that may fail at the same time afterwards.
    pub faults: u16,
    pub replicas: usize,
    /// Numbers of the replicas that leave.
    pub leave: BTreeSet<ReplicaId>,
    /// Numbers of the new replicas. One that replaces another has the same number.
    pub join: BTreeSet<ReplicaId>,
}

impl Stage {
    /// The order for the same members, who then deal new shares of the service key.
    pub(crate) fn refresh(Shape { protocol, faults, replicas }: Shape) -> Stage {
        Stage {
            protocol: protocol.to_string(),
            faults,
            replicas,
            leave: BTreeSet::new(),
            join: BTreeSet::new(),
        }
    }

    /// The member that gets a successor, if no other one joins or leaves.
    pub fn replaces(&self) -> Option<ReplicaId> {
        self.join.first().copied().filter(|_| self.join.len() == 1 && self.join == self.leave)
    }

    pub(super) fn of(order: &Reconfiguration) -> Stage {
        Stage::between(&order.before, &order.next.voters())
    }

    fn between(before: &Voters, next: &Voters) -> Stage {
        let only_in = |one: &Voters, other: &Voters| -> BTreeSet<ReplicaId> {
            let missing =
                (0..one.keys.len()).filter(|index| other.keys.get(*index) != Some(&one.keys[*index]));
            missing.map(ReplicaId::at).collect()
        };
        Stage {
            protocol: next.protocol.to_string(),
            faults: next.faults,
            replicas: next.keys.len(),
            leave: only_in(before, next),
            join: only_in(next, before),
        }
    }
}

/// The orders from the group `here` to the `wanted` one, with new members at the places in `replaced`.
/// Places are refilled one after the other. `None` if the group cannot be changed so while it runs.
///
/// Replacements come first. An order that also shrinks the group would need more members to work, and a
/// protocol for lying machines needs replicas that clients never trusted; see [`super::preparation`].
pub(crate) fn stages(here: Shape, wanted: Shape, replaced: &BTreeSet<ReplicaId>) -> Option<Vec<Stage>> {
    let staying = replaced.iter().copied().filter(|replica| replica.index() < wanted.replicas).collect();
    let mut stages = stages_at_once(here, here, &staying)?;
    stages.extend(stages_at_once(here, wanted, &BTreeSet::new())?);
    Some(stages)
}

/// As [`stages`], if members and protocol may change in any order.
fn stages_at_once(here: Shape, wanted: Shape, replaced: &BTreeSet<ReplicaId>) -> Option<Vec<Stage>> {
    let members = |shape: Shape, is_new: &dyn Fn(usize) -> bool| Membership {
        protocol: shape.protocol,
        faults: shape.faults,
        members: (0..shape.replicas).map(|place| stand_in(place, is_new(place))).collect(),
    };
    let mut present = members(here, &|_| false);
    let last = members(wanted, &|place| place >= here.replicas || replaced.contains(&ReplicaId::at(place)));
    let mut stages = Vec::new();
    while present != last {
        let next = present.toward(&with_one_change(&present, &last))?;
        stages.push(Stage::between(&present.voters(), &next.voters()));
        present = next;
    }
    Some(stages)
}

/// The `last` group, but with at most one other member at the places that are taken in both.
fn with_one_change(present: &Membership, last: &Membership) -> Membership {
    let mut next = last.clone();
    let taken = next.members.iter_mut().zip(&present.members);
    for (member, now) in taken.filter(|(member, now)| member.identity != now.identity).skip(1) {
        member.clone_from(now);
    }
    next
}

/// Stands for a member whose keys do not matter, or do not exist yet.
fn stand_in(place: usize, is_new: bool) -> Member {
    static ENCRYPTION: LazyLock<EncryptionKey> =
        LazyLock::new(|| DecryptionKey::from_seed(&[0; 32]).public());
    let key = |purpose: u8| {
        let mut bytes = [purpose; 32];
        bytes[..8].copy_from_slice(&place.to_le_bytes());
        bytes[8] = u8::from(is_new);
        PublicKey(bytes)
    };
    let (identity, channel, incarnation) = (key(0), key(1), key(2));
    Member { identity, channel, encryption: *ENCRYPTION, incarnation, address: String::new() }
}

/// The kinds of faults that a service survives, and those that it will.
pub(crate) fn models(here: &Blueprint, wanted: &Blueprint) -> Result<[FaultModel; 2], DeployError> {
    Ok([Shape::of(here)?, Shape::of(wanted)?].map(|shape| shape.protocol.profile().model))
}

/// Whether clients believe single replicas now, but cannot with the `wanted` protocol.
pub(crate) fn distrusts(here: &Blueprint, wanted: &Blueprint) -> bool {
    matches!(models(here, wanted), Ok([FaultModel::Crash, then]) if then != FaultModel::Crash)
}

/// Checks that these replicas exist and can be replaced while the service runs.
pub(crate) fn replaceable(record: &Record, replicas: &BTreeSet<ReplicaId>) -> Result<(), DeployError> {
    let (name, count) = (record.blueprint.name.clone(), usize::from(record.blueprint.replicas));
    if let Some(replica) = replicas.iter().copied().find(|replica| replica.index() >= count) {
        return Err(DeployError::NoReplica { name, replica, last: count - 1 });
    }
    if record.blueprint.faults == 0 { Err(DeployError::Unchangeable { name }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pbft(faults: u16) -> Shape {
        Shape { protocol: ProtocolName::Pbft, faults, replicas: usize::from(3 * faults + 1) }
    }

    /// The replicas that leave and join with each order.
    fn way(here: Shape, wanted: Shape, replaced: &[u16]) -> Vec<(Vec<u16>, Vec<u16>)> {
        let numbers = |ids: &BTreeSet<ReplicaId>| ids.iter().map(|replica| replica.0).collect::<Vec<u16>>();
        let stages = stages(here, wanted, &replaced.iter().copied().map(ReplicaId).collect());
        stages
            .expect("there is a way")
            .iter()
            .map(|stage| (numbers(&stage.leave), numbers(&stage.join)))
            .collect()
    }

    #[test]
    fn replicas_are_replaced_one_after_the_other() {
        assert_eq!(way(pbft(1), pbft(1), &[]), []);
        assert_eq!(way(pbft(1), pbft(1), &[0, 2]), [(vec![0], vec![0]), (vec![2], vec![2])]);
        assert_eq!(way(pbft(2), pbft(2), &[5, 6]), [(vec![5], vec![5]), (vec![6], vec![6])]);
    }

    #[test]
    fn a_group_grows_and_shrinks_at_its_end() {
        assert_eq!(way(pbft(1), pbft(2), &[]), [(vec![], vec![4]), (vec![], vec![5, 6])]);
        assert_eq!(way(pbft(2), pbft(1), &[]), [(vec![5, 6], vec![]), (vec![4], vec![])]);
    }

    #[test]
    fn replicas_that_clients_believed_are_replaced_before_machines_may_lie() {
        let of = |protocol, replicas| Shape { protocol, faults: 1, replicas };
        let (paxos, pbft) = (of(ProtocolName::Paxos, 3), of(ProtocolName::Pbft, 4));
        let all = [(vec![0], vec![0]), (vec![1], vec![1]), (vec![2], vec![2]), (vec![], vec![3])];
        assert_eq!(way(paxos, pbft, &[0, 1, 2]), all);
        assert_eq!(way(paxos, pbft, &[]), all[3..], "they are new already");
        assert_eq!(way(pbft, paxos, &[]), [(vec![3], vec![])]);
    }

    #[test]
    fn a_single_replica_cannot_be_replaced_while_it_runs() {
        let solo = Shape { protocol: ProtocolName::Pbft, faults: 0, replicas: 1 };
        assert_eq!(stages(solo, solo, &[ReplicaId(0)].into()), None);
    }
}
