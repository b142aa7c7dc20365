//! The administrator's side of a restart after all trusted cores are gone: chooses the next step.
//!
//! ```text
//!   ask all replicas for their positions -> too few cores count -> Seal to all: the configuration is sealed
//!     -> Seal with the highest decided slot, until all replicas have reached it
//!     -> sign one restart certificate -> all replicas follow it
//! ```
//!
//! A client may rely on a reply of f+1 replicas, of which f can be faulty. So a single correct replica may be
//! the only one that still knows an acknowledged command. Therefore all replicas are asked.
//!
//! A *partial* restart continues without some replicas, and names them. It may lose commands that only those
//! replicas know.

use std::collections::{BTreeMap, BTreeSet};

use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

/// The position that a replica reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standing {
    pub configuration: ConfigurationNumber,
    /// Whether its votes count in this configuration.
    pub votes: bool,
    pub decided: Slot,
    /// The last slot that it will reach in this configuration, once the seal is on its disk.
    pub sealed: Option<Slot>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Size {
    /// Number of replicas (n).
    pub replicas: usize,
    /// Number of replicas that may be faulty (f).
    pub faults: usize,
}

impl Size {
    fn available(self) -> usize {
        self.replicas - self.faults
    }
}

/// The next step of the administrator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// Enough cores count, so the replicas can order the change of configuration themselves.
    Needless,
    /// Wait until these replicas have answered or caught up.
    Wait(BTreeSet<ReplicaId>),
    /// Order replicas to seal the configuration.
    Seal {
        whom: BTreeSet<ReplicaId>,
        configuration: ConfigurationNumber,
        /// Replicas catch up to this slot: 0 at first, then the highest decided one.
        slot: Slot,
    },
    /// Sign that this configuration ended with this slot.
    Sign { configuration: ConfigurationNumber, slot: Slot },
}

/// The next step, given the positions `said` by replicas. A partial restart continues `without` some of them.
pub fn next(said: &BTreeMap<ReplicaId, Standing>, size: Size, without: &BTreeSet<ReplicaId>) -> Step {
    let configuration = said.values().map(|standing| standing.configuration).max().unwrap_or_default();
    let is_here = |standing: &Standing| standing.configuration == configuration;
    let asked: BTreeSet<ReplicaId> =
        (0..size.replicas).map(ReplicaId::at).filter(|replica| !without.contains(replica)).collect();
    let here: BTreeMap<ReplicaId, Standing> = said
        .iter()
        .filter(|(replica, standing)| asked.contains(replica) && is_here(standing))
        .map(|(replica, standing)| (*replica, *standing))
        .collect();
    if here.values().filter(|standing| standing.votes).count() >= size.available() {
        return Step::Needless;
    }
    let missing: BTreeSet<ReplicaId> =
        asked.iter().filter(|replica| !here.contains_key(replica)).copied().collect();
    if !missing.is_empty() || here.len() < size.available() {
        return Step::Wait(missing);
    }
    let who = |lacks: &dyn Fn(&Standing) -> bool| -> BTreeSet<ReplicaId> {
        here.iter().filter(|(_, standing)| lacks(standing)).map(|(replica, _)| *replica).collect()
    };
    let whom = who(&|standing| standing.sealed.is_none());
    if !whom.is_empty() {
        return Step::Seal { whom, configuration, slot: Slot(0) };
    }
    let slot = here.values().map(|standing| standing.decided).max().unwrap_or_default();
    let whom = who(&|standing| standing.sealed != Some(slot));
    let behind = who(&|standing| standing.decided < slot);
    if !whom.is_empty() {
        Step::Seal { whom, configuration, slot }
    } else if !behind.is_empty() {
        Step::Wait(behind)
    } else {
        Step::Sign { configuration, slot }
    }
}

/// The replicas without which a partial restart continues, if at least n-f replicas report the same position:
/// all others.
pub fn left_out(said: &BTreeMap<ReplicaId, Standing>, size: Size) -> Option<BTreeSet<ReplicaId>> {
    let all = (0..size.replicas).map(ReplicaId::at);
    let mut places: BTreeMap<(ConfigurationNumber, Slot), BTreeSet<ReplicaId>> = BTreeMap::new();
    for (replica, standing) in said {
        places.entry((standing.configuration, standing.decided)).or_default().insert(*replica);
    }
    let kept = places.into_values().find(|there| there.len() >= size.available())?;
    Some(all.filter(|replica| !kept.contains(replica)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: Size = Size { replicas: 3, faults: 1 };

    fn at(decided: u64, sealed: Option<u64>) -> Standing {
        let (configuration, votes) = (ConfigurationNumber(4), false);
        Standing { configuration, votes, decided: Slot(decided), sealed: sealed.map(Slot) }
    }

    fn said(standings: &[Standing]) -> BTreeMap<ReplicaId, Standing> {
        standings.iter().enumerate().map(|(replica, standing)| (ReplicaId::at(replica), *standing)).collect()
    }

    fn them(replicas: &[u16]) -> BTreeSet<ReplicaId> {
        replicas.iter().map(|replica| ReplicaId(*replica)).collect()
    }

    fn next_of(standings: &[Standing]) -> Step {
        next(&said(standings), SIZE, &BTreeSet::new())
    }

    #[test]
    fn all_replicas_seal_before_positions_count_then_all_reach_the_highest_and_that_is_signed() {
        let configuration = ConfigurationNumber(4);
        let seal = |whom: &[u16], slot| Step::Seal { whom: them(whom), configuration, slot: Slot(slot) };
        assert_eq!(next_of(&[at(5, None), at(7, Some(7)), at(6, None)]), seal(&[0, 2], 0));
        assert_eq!(next_of(&[at(5, Some(5)), at(7, Some(7)), at(6, Some(6))]), seal(&[0, 2], 7));
        assert_eq!(next_of(&[at(5, Some(7)), at(7, Some(7)), at(6, Some(7))]), Step::Wait(them(&[0, 2])));
        let there = at(7, Some(7));
        assert_eq!(next_of(&[there; 3]), Step::Sign { configuration, slot: Slot(7) });
        let further = at(7, Some(9));
        assert_eq!(
            next_of(&[there, further, there]),
            seal(&[1], 7),
            "it could continue to 9 once that is signed"
        );
    }

    #[test]
    fn no_configuration_ends_while_enough_cores_count_or_a_replica_has_not_answered() {
        let well = Standing { votes: true, ..at(5, None) };
        assert_eq!(next_of(&[well, well]), Step::Needless, "a quorum can let the third one in");
        assert_eq!(next_of(&[well, at(5, None)]), Step::Wait(them(&[2])));
        let behind = Standing { configuration: ConfigurationNumber(3), ..well };
        assert_eq!(next_of(&[behind, behind, at(5, None)]), Step::Wait(them(&[0, 1])), "they will be shown");
    }

    #[test]
    fn a_partial_restart_leaves_out_replicas_that_differ_if_enough_remain() {
        let there = at(7, Some(7));
        assert_eq!(left_out(&said(&[there, there]), SIZE), Some(them(&[2])));
        assert_eq!(left_out(&said(&[at(900, None), there, there]), SIZE), Some(them(&[0])));
        assert_eq!(left_out(&said(&[there, at(6, Some(7))]), SIZE), None);
        let step = next(&said(&[there, there]), SIZE, &them(&[2]));
        assert_eq!(step, Step::Sign { configuration: ConfigurationNumber(4), slot: Slot(7) });
        assert_eq!(next(&said(&[there]), SIZE, &them(&[1, 2])), Step::Wait(them(&[])), "too few are left");
    }
}
