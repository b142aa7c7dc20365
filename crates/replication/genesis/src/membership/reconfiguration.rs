//! The administrator's order for another group: other members, another number of tolerated faults, or another
//! protocol.
//!
//! A replica that missed the change cannot verify certificates of the new members. It learns them from this
//! order, which any replica may repeat to it. So does a new member, before it has a state.
//!
//! A member keeps its number as long as it stays. A new member takes the number of the one that it replaces,
//! or the next one. Keys distinguish the two, and no key is used by two members.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_consensus::{Group, ProtocolName};
use smr_crypto::PublicKey;
use smr_wire::client::FaultModel;
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId};

use crate::genesis::{MEMBERS_MAX, Member};
use crate::signed;

/// What a certificate of the members of a configuration is checked against.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Voters {
    #[serde(with = "protocol_name")]
    pub protocol: ProtocolName,
    /// Number of replicas that may be faulty at the same time (f).
    pub faults: u16,
    /// Identity keys, by replica.
    pub keys: Vec<PublicKey>,
}

/// The members of a configuration.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Membership {
    #[serde(with = "protocol_name")]
    pub protocol: ProtocolName,
    /// Number of replicas that may be faulty at the same time (f).
    pub faults: u16,
    /// By number.
    pub members: Vec<Member>,
}

signed! {
    tag = "SMRCLOUD-RECONFIGURATION-V1";
    /// "`configuration` has the voters `before`, and the next one has the members `next`." The first such
    /// order that the log accepts ends its configuration, so none can be used twice.
    pub struct Reconfiguration {
        pub configuration: ConfigurationNumber,
        pub before: Voters,
        pub next: Membership,
    }
}

impl Membership {
    pub fn voters(&self) -> Voters {
        let keys = self.members.iter().map(|member| member.identity).collect();
        Voters { protocol: self.protocol, faults: self.faults, keys }
    }

    /// The next group on the way to `wanted`. `None` if this is the wanted one, or if no allowed step leads
    /// nearer.
    ///
    /// Few members are replaced, added or removed at once, and each change waits for the end of the last one.
    /// Meanwhile the group tolerates the lower of both numbers of faults. A protocol for other kinds of
    /// faults comes last, since it counts on other incarnations.
    pub fn toward(&self, wanted: &Membership) -> Option<Membership> {
        let fits = |next: &Membership| next != self && self.voters().lead_to(next).is_ok();
        wanted.validate().ok()?;
        if fits(wanted) {
            return Some(wanted.clone());
        }
        let model = |group: &Membership| group.protocol.profile().model;
        let protocol = if model(self) == model(wanted) { wanted.protocol } else { self.protocol };
        let faults = self.faults.min(wanted.faults);
        let (mut leaving, mut joining) = (self.faults, faults);
        let mut members = self.members.clone();
        for (place, member) in wanted.members.iter().enumerate() {
            match members.get_mut(place) {
                Some(old) if old.identity == member.identity && protocol != wanted.protocol => {}
                Some(old) if old.identity == member.identity => old.clone_from(member),
                Some(old) if leaving > 0 && joining > 0 => {
                    old.clone_from(member);
                    (leaving, joining) = (leaving - 1, joining - 1);
                }
                None if joining > 0 => {
                    members.push(member.clone());
                    joining -= 1;
                }
                _ => {}
            }
        }
        let surplus = members.len().saturating_sub(wanted.members.len()).min(leaving.into());
        members.truncate(members.len() - surplus);
        Some(Membership { protocol, faults, members }).filter(fits)
    }

    /// Checks that these members can form a group.
    ///
    /// # Errors
    /// They cannot.
    pub fn validate(&self) -> Result<(), Misfit> {
        let (profile, count) = (self.protocol.profile(), self.members.len());
        let needed = usize::from(profile.replicas(self.faults));
        if self.faults > profile.faults_max || count < needed || count > MEMBERS_MAX {
            let (protocol, faults) = (self.protocol, self.faults);
            return Err(Misfit::Size { protocol, faults, needed, count });
        }
        let own = |member: &Member| [member.identity, member.channel, member.incarnation];
        let keys: BTreeSet<PublicKey> = self.members.iter().flat_map(own).collect();
        if keys.len() != 3 * count {
            return Err(Misfit::SameKey);
        }
        // A check takes as long as a signature, and the stand-ins of a plan all have the same key.
        let mut last = None;
        let mut others = (0..)
            .zip(&self.members)
            .filter(|(_, member)| last.replace(member.encryption) != Some(member.encryption));
        match others.find(|(_, member)| !member.encryption.is_valid()) {
            Some((replica, _)) => Err(Misfit::Encryption(ReplicaId(replica))),
            None => Ok(()),
        }
    }
}

impl Voters {
    /// Checks that the next configuration can begin with `next`. Enough members must stay to have the state
    /// and the service key, and enough must be there to continue at once.
    ///
    /// # Errors
    /// It cannot.
    pub fn lead_to(&self, next: &Membership) -> Result<(), Misfit> {
        next.validate()?;
        let stays = |(place, key): &(usize, &PublicKey)| {
            next.members.get(*place).is_some_and(|member| member.identity == **key)
        };
        let staying = self.keys.iter().enumerate().filter(stays).count();
        let (leaving, joining) = (self.keys.len() - staying, next.members.len() - staying);
        let moved = next.members.iter().filter(|member| self.keys.contains(&member.identity)).count();
        if moved != staying {
            Err(Misfit::Moved)
        } else if leaving > usize::from(self.faults) {
            Err(Misfit::Leaving { leaving, faults: self.faults })
        } else if joining > usize::from(next.faults) {
            Err(Misfit::Joining { joining, faults: next.faults })
        } else {
            Ok(())
        }
    }

    /// Number of staying members that must report a current share of the service key before a change.
    ///
    /// The resharing needs f+1 correct dealers. Without trusted cores, a faulty dealer can leave slow members
    /// without shares and then withhold its own, so f of the reports do not count.
    pub fn holders_needed(&self) -> usize {
        let faults = usize::from(self.faults);
        match self.protocol.profile().model {
            FaultModel::Byzantine => 2 * faults + 1,
            FaultModel::Hybrid | FaultModel::Crash => faults + 1,
        }
    }

    /// The group that proves a state after this configuration.
    pub fn group(&self, service: ServiceId, configuration: ConfigurationNumber) -> Group {
        Group {
            service,
            configuration,
            model: self.protocol.profile().model,
            faults: self.faults,
            keys: self.keys.clone(),
            // Certificates of states are signed with identity keys.
            incarnations: Vec::new(),
            opening: None,
        }
    }
}

impl Reconfiguration {
    /// Whether `replica`, with this identity key, belongs to the next configuration.
    pub fn names(&self, replica: ReplicaId, identity: &PublicKey) -> bool {
        self.next.members.get(replica.index()).is_some_and(|member| member.identity == *identity)
    }

    /// Whether `replica` is a new member that has yet to join, given that the configuration `without` lacks
    /// it. A member that has joined and left is missing only from later configurations.
    pub fn adds_after(&self, replica: ReplicaId, identity: &PublicKey, without: ConfigurationNumber) -> bool {
        self.names(replica, identity)
            && !self.before.keys.contains(identity)
            && without <= self.configuration.next()
    }

    /// The groups that prove the state with which the next configuration begins, and later states in it.
    pub fn groups(&self, service: ServiceId) -> [Group; 2] {
        [&self.before, &self.next.voters()].map(|voters| voters.group(service, self.configuration))
    }
}

/// Reason why a configuration cannot begin with some members.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Misfit {
    #[error("{protocol} with {faults} faults needs {needed} to {MEMBERS_MAX} replicas, not {count}")]
    Size { protocol: ProtocolName, faults: u16, needed: usize, count: usize },
    /// One machine could vote as two replicas.
    #[error("two of the members' keys are the same")]
    SameKey,
    #[error("the encryption key of replica {0} is no key")]
    Encryption(ReplicaId),
    /// A machine that lies later could use a channel key that clients believe without a proof.
    #[error(
        "clients believe its replicas without the signature of the service. Set `certified_replies`, and replace all \
         replicas, before it changes to a protocol that survives lying machines"
    )]
    Believed,
    #[error("a member that stays keeps its number")]
    Moved,
    #[error("{leaving} members leave at once, but only {faults} may be away")]
    Leaving { leaving: usize, faults: u16 },
    #[error("{joining} members join at once, but only {faults} may be away while they fetch the state")]
    Joining { joining: usize, faults: u16 },
    #[error("it is for configuration {ordered}, and the service is in configuration {here}")]
    OtherConfiguration { ordered: ConfigurationNumber, here: ConfigurationNumber },
    #[error("the service has other members than it says")]
    OtherMembers,
    #[error("another change has begun")]
    Pending,
    #[error("the members have yet to get their shares of the service key")]
    Resharing,
    #[error("{confirmed} members have confirmed that they erased their earlier shares, but {needed} must")]
    Unerased { confirmed: usize, needed: usize },
    #[error("the administrator of this service did not sign it")]
    Unsigned,
}

/// A protocol by its name.
mod protocol_name {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use smr_consensus::ProtocolName;

    pub(super) fn serialize<S: Serializer>(name: &ProtocolName, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(name)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ProtocolName, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::Digest;

    use super::*;
    use crate::common::{key, secrets};

    /// Members with the keys of these seeds.
    fn group(protocol: ProtocolName, faults: u16, seeds: &[u8]) -> Membership {
        let member = |seed: &u8| Member {
            identity: key(*seed).public(),
            channel: key(seed + 80).public(),
            encryption: secrets(*seed).decryption.public(),
            incarnation: key(seed + 160).public(),
            address: format!("replica-{seed}:1"),
        };
        Membership { protocol, faults, members: seeds.iter().map(member).collect() }
    }

    /// The members of each group on the way, by their seeds, with the faults that it tolerates.
    fn way(from: &Membership, to: &Membership) -> Vec<(u16, Vec<u8>)> {
        let seed = |member: &Member| (0..80).find(|seed| key(*seed).public() == member.identity).unwrap();
        let steps = std::iter::successors(from.toward(to), |present| present.toward(to));
        let steps: Vec<Membership> = steps.take(20).collect();
        assert_eq!(steps.last(), Some(to));
        steps.iter().map(|step| (step.faults, step.members.iter().map(seed).collect())).collect()
    }

    #[test]
    fn a_group_grows_shrinks_and_replaces_members_in_steps_that_it_survives() {
        let pbft = |faults, seeds: &[u8]| group(ProtocolName::Pbft, faults, seeds);
        let (four, seven) = (pbft(1, &[0, 1, 2, 3]), pbft(2, &[0, 1, 2, 3, 4, 5, 6]));
        assert_eq!(way(&four, &seven), [(1, vec![0, 1, 2, 3, 4]), (2, vec![0, 1, 2, 3, 4, 5, 6])]);
        assert_eq!(way(&seven, &four), [(1, vec![0, 1, 2, 3, 4]), (1, vec![0, 1, 2, 3])]);
        let replaced = pbft(1, &[0, 7, 8, 3]);
        assert_eq!(way(&four, &replaced), [(1, vec![0, 7, 2, 3]), (1, vec![0, 7, 8, 3])]);
        assert_eq!(four.toward(&four), None);
    }

    #[test]
    fn another_protocol_takes_over_with_the_first_order() {
        let ebawa = group(ProtocolName::Ebawa, 1, &[0, 1, 2]);
        let minbft = group(ProtocolName::Minbft, 2, &[0, 1, 2, 3, 4]);
        assert_eq!(ebawa.toward(&minbft).map(|next| next.protocol), Some(ProtocolName::Minbft));
        assert_eq!(way(&ebawa, &minbft), [(2, vec![0, 1, 2, 3, 4])]);
        assert!(ebawa.toward(&group(ProtocolName::Ebawa, 1, &[0, 1])).is_none(), "too few for any protocol");
        let pbft = group(ProtocolName::Pbft, 1, &[0, 1, 2, 3]);
        assert_eq!(way(&ebawa, &pbft), [(1, vec![0, 1, 2, 3])]);
        assert_eq!(way(&pbft, &ebawa), [(1, vec![0, 1, 2])]);
        let seven = group(ProtocolName::Pbft, 2, &[0, 1, 2, 3, 4, 5, 6]);
        let protocols = |from: &Membership, to: &Membership| -> Vec<ProtocolName> {
            std::iter::successors(from.toward(to), |present| present.toward(to))
                .map(|next| next.protocol)
                .collect()
        };
        assert_eq!(
            protocols(&ebawa, &seven)[..],
            [ProtocolName::Ebawa, ProtocolName::Ebawa, ProtocolName::Pbft]
        );
        assert_eq!(
            protocols(&seven, &ebawa)[..],
            [ProtocolName::Pbft, ProtocolName::Pbft, ProtocolName::Ebawa]
        );
    }

    #[test]
    fn a_step_that_the_group_might_not_survive_is_refused() {
        let group = |faults, seeds: &[u8]| group(ProtocolName::Pbft, faults, seeds);
        let leads = |next: &Membership| group(1, &[0, 1, 2, 3]).voters().lead_to(next);
        assert_eq!(leads(&group(1, &[0, 1, 7, 8])), Err(Misfit::Leaving { leaving: 2, faults: 1 }));
        assert_eq!(leads(&group(1, &[0, 1, 2, 3, 4, 5])), Err(Misfit::Joining { joining: 2, faults: 1 }));
        assert_eq!(leads(&group(1, &[1, 0, 2, 3])), Err(Misfit::Moved));
        assert_eq!(leads(&group(1, &[0, 1, 2, 2])), Err(Misfit::SameKey));
        assert!(matches!(leads(&group(1, &[0, 1, 2])), Err(Misfit::Size { needed: 4, count: 3, .. })));
        let mut weak = group(1, &[0, 1, 2, 3]);
        weak.members[1].encryption.0 = [0; 48];
        assert_eq!(leads(&weak), Err(Misfit::Encryption(ReplicaId(1))));
    }

    #[test]
    fn an_order_is_signed_for_its_service_and_members() {
        let (group, service) = (group(ProtocolName::Pbft, 1, &[0, 1, 2, 3]), ServiceId(Digest::default()));
        let order = Reconfiguration::sign(&key(79), service, ConfigurationNumber(3), group.voters(), group);
        let administrator = key(79).public();
        assert!(order.verify(service, &administrator) && !order.verify(service, &key(78).public()));
        assert!(!order.verify(ServiceId(Digest([1; 32])), &administrator));
        let other = Reconfiguration { configuration: ConfigurationNumber(4), ..order.clone() };
        assert!(!other.verify(service, &administrator));
        let json = serde_json::to_string(&order).expect("plain data");
        assert_eq!(serde_json::from_str::<Reconfiguration>(&json).expect("just written"), order);
    }
}
