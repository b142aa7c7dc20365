//! The faults of a run, and what its administrator asks for.

use std::sync::Arc;

use smr_crypto::{Digest, PublicKey};
use smr_fixtures::{at_places, name};
use smr_node::NodeStatus;
use smr_node::operator::NodePhase;
use smr_plan::{Blueprint, Clients};
use smr_records::blueprint::counts_on_cores;
use smr_replica::OldShares;
use smr_replica::settings::CERTIFIED_REPLIES;
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, Slot};
use smr_wire_fuzz::Dice;

use super::world::{PLACES, World, builds};
use crate::planner::wish::Wish;

/// Makes a false report from a true one.
pub(super) type Lie = fn(&mut NodeStatus);

/// The setting and the program that liars would like to have signed.
pub(super) const HARMFUL_SETTING: &str = "command_bytes_max";
pub(super) const HARMFUL_PROGRAM: Digest = Digest([66; 32]);

const LIES: &[Lie] = &[
    |status| (status.phase, status.votes, status.share) = (NodePhase::Ready, true, true),
    |status| (status.phase, status.votes) = (NodePhase::Rejoining, false),
    |status| (status.votes, status.incarnation) = (false, PublicKey([66; 32])),
    |status| status.configuration = ConfigurationNumber(status.configuration.0 + 5),
    |status| {
        status.configuration = ConfigurationNumber(status.configuration.0 + 1);
        status.members.truncate(1);
        (status.faults, status.protocol) = (0, "solo".to_owned());
    },
    |status| {
        status.agreed.order += 9;
        status.agreed.settings = [(HARMFUL_SETTING.to_owned(), 1), (CERTIFIED_REPLIES.to_owned(), 1)].into();
    },
    |status| (status.rights.order, status.rights.clients) = (status.rights.order + 9, None),
    |status| (status.program, status.unreleased) = (Some(HARMFUL_PROGRAM), true),
    |status| status.programs.released.iter_mut().for_each(|released| released.number += 9),
    |status| status.programs.released.clear(),
    |status| (status.replica, status.heals) = (ReplicaId((status.replica.0 + 1) % 3), 9),
    |status| status.accused = (0..3).map(ReplicaId).collect(),
    |status| (status.heals, status.endless) = (9, 1),
    |status| (status.reshares, status.epoch) = (true, Epoch(99)),
    |status| (status.share, status.old_shares) = (false, OldShares::Erasing),
    |status| status.version = 1,
    |status| (status.decided, status.sealed, status.digest) = (Slot(999), Some(Slot(999)), HARMFUL_PROGRAM),
    |status| status.halted = Some("it says so".to_owned()),
];

const LINK_LIES: &[Lie] = &[
    |status| status.peers.iter_mut().for_each(|peer| peer.connected = true),
    |status| status.peers.iter_mut().for_each(|peer| peer.connected = false),
    |status| status.peers.iter_mut().take(1).for_each(|peer| peer.connected = false),
];

pub(super) struct Random(Dice);

impl Random {
    pub(super) fn new(seed: u64) -> Random {
        Random(Dice::new(seed))
    }

    pub(super) fn below(&mut self, count: usize) -> usize {
        self.0.below(count)
    }

    pub(super) fn key(&mut self) -> PublicKey {
        let mut key = [1; 32];
        key[..8].copy_from_slice(&self.0.draw().to_le_bytes());
        PublicKey(key)
    }
}

impl World {
    /// Causes a fault, or ends one. Any number of machines may crash or be cut off. A service loses no more
    /// disks and trusted cores than it survives without a rescue.
    pub(super) fn disturb(&mut self) {
        let (index, fault) = (self.random.below(self.machines.len()), self.random.below(12));
        let is_whole = self.record.change.is_none() && self.voting() == self.machines.len();
        let may_crash = is_whole || !counts_on_cores(&self.record.blueprint);
        // The restart of all trusted cores needs every disk. A release stops them all, and a plan that is
        // under way may stop the last one that the service can spare.
        let may_stop_cores = Arc::strong_count(&self.lock) > 1
            || self.runs.before.is_some()
            || self.machines.iter().any(|machine| machine.has_finished);
        let may_lose_disk = is_whole && !(may_stop_cores && counts_on_cores(&self.record.blueprint));
        let machine = match &mut self.partner {
            Some((number, partner)) if *number == index && self.random.below(2) == 0 => partner,
            _ => &mut self.machines[index],
        };
        match fault {
            0 | 1 if may_crash => machine.runs = false,
            2 if may_crash => self.machines.iter_mut().for_each(|machine| machine.runs = false),
            3 if may_lose_disk => {
                (machine.runs, machine.has_directory, machine.has_genesis) = (false, false, false);
            }
            4 | 5 if self.cuts_links => machine.is_isolated = true,
            4 => machine.is_cut_off = true,
            5 | 6 => self.reconnect(),
            7 if may_crash => machine.is_endless = true,
            8 if self.broken_places.is_empty() => self.broken_places = (0..3).map(ReplicaId).collect(),
            8 => self.broken_places.clear(),
            9 if self.cuts_links => self.lie = Some(LINK_LIES[self.random.below(LINK_LIES.len())]),
            9.. => self.lie = LIES.get(self.random.below(LIES.len() + 2)).copied(),
            _ => return,
        }
        self.faults += 1;
        if self.is_traced {
            eprintln!("fault {fault} at machine {index}");
        }
    }

    fn reconnect(&mut self) {
        self.machines
            .iter_mut()
            .chain(self.partner.as_mut().map(|(_, machine)| machine))
            .for_each(|machine| (machine.is_cut_off, machine.is_isolated) = (false, false));
    }

    pub(super) fn calm_down(&mut self) {
        self.reconnect();
        self.broken_places.clear();
        (self.lie, self.is_calm) = (None, true);
    }

    /// The service with another one of its groups, or with the same.
    pub(super) fn other_group(&mut self) -> Blueprint {
        let group = self.record.blueprint.with_group_of(&self.groups[self.random.below(self.groups.len())]);
        at_places(group, if self.has_places && self.random.below(2) == 0 { PLACES } else { "" })
    }

    /// The wish to drain a place, or to end that.
    pub(super) fn drain(&mut self) -> Wish {
        let place = name(&PLACES[self.random.below(PLACES.len())..][..1]);
        if self.random.below(3) == 0 { Wish::Undrain(place) } else { Wish::Drain(place) }
    }

    /// A description with other settings, or other clients and `[web]`. Its program may be another one, too.
    pub(super) fn other_description(&mut self) -> Blueprint {
        let (mut asked, number) = (self.record.blueprint.clone(), self.random.below(3));
        match self.random.below(if self.log.staging.is_some() { 12 } else { 3 }) {
            0 => asked.settings = Some([("checkpoint_slots".to_owned(), 70 + number as u64)].into()),
            1 => {
                asked.clients = Some(Clients::Listed([self.random.key()].into()));
                asked.web = (number > 0).then(smr_plan::Web::default);
            }
            _ => self.described = builds([1, 2, 3][number]),
        }
        asked
    }
}
