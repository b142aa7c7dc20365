//! What the clients would gain from another primary, by reports of which f may be false.
//!
//! - A link counts with the longer of the two round trips that its ends report. So a faulty replica cannot
//!   seem nearer to a correct one than that one has measured.
//! - Under the current primary, no link counts as longer than a detour. So a faulty replica cannot seem far
//!   from that primary and near to its neighbour.
//! - The true shares of the load add up to the whole. If the reports do not, the difference counts against
//!   the move. So a false share can prevent a move, but cannot cause one.
//! - A gain is relative to the contact's own latency, so no contact weighs more than its share.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_consensus::profile::Profile;
use smr_predict::latency::{Answering, Group};
use smr_wire::ReplicaId;

use crate::parameters::tuning::FAR_MS;

/// The share of all commands.
pub(super) const WHOLE: u16 = 1000;

/// The least gain. A primary that stays is thus within a tenth of the best one, with room for errors.
const GAIN_MIN: f64 = 0.07;
const GAIN_MS_MIN: u32 = 10;

#[derive(Clone, Copy, Debug)]
pub struct Service {
    pub protocol: Profile,
    pub replicas: usize,
    pub faults: u16,
    pub answering: Answering,
}

impl Service {
    /// The moves that gain enough, the best one first. Only a replica with a report is a candidate.
    pub(super) fn gaining_moves(
        &self,
        from: ReplicaId,
        reports: &BTreeMap<ReplicaId, &LoadReport>,
    ) -> Vec<PrimaryMove> {
        let group = self.group(reports);
        let reporters = || reports.range(..ReplicaId::at(self.replicas));
        let before_ms = with_detours(group.clone()).by_contact_ms(from.index(), self.answering);
        let judge = |to: ReplicaId| {
            let after_ms = group.by_contact_ms(to.index(), self.answering);
            let contacts = reporters().map(|(replica, report)| Contact {
                replica: *replica,
                share: report.share,
                before_ms: before_ms[replica.index()],
                after_ms: after_ms[replica.index()],
            });
            let contacts = least_favourable(contacts.collect());
            let winner = contacts.iter().filter(|it| it.gain() > 0.0).max_by_key(|it| it.share)?;
            let found = PrimaryMove {
                to,
                from,
                contact: winner.replica,
                load_percent: winner.share / (WHOLE / 100),
                before_ms: rounded(mean(&contacts, |it| it.before_ms)),
                after_ms: rounded(mean(&contacts, |it| it.after_ms)),
            };
            let gain = mean(&contacts, Contact::gain);
            (gain >= GAIN_MIN && found.before_ms >= found.after_ms + GAIN_MS_MIN).then_some((gain, found))
        };
        let mut moves: Vec<(f64, PrimaryMove)> = reporters().filter_map(|(to, _)| judge(*to)).collect();
        moves.sort_by(|one, other| other.0.total_cmp(&one.0));
        moves.into_iter().map(|(_, found)| found).collect()
    }

    fn group(&self, reports: &BTreeMap<ReplicaId, &LoadReport>) -> Group {
        let reported_ms =
            |by: usize, to: usize| reports.get(&ReplicaId::at(by))?.round_trips_ms.get(to).copied();
        let one_way_ms = |one: usize, other: usize| {
            let longer_ms = reported_ms(one, other).max(reported_ms(other, one));
            if one == other { 0.0 } else { f64::from(longer_ms.unwrap_or(LoadReport::NO_ECHO)) / 2.0 }
        };
        let row = |one| (0..self.replicas).map(|other| one_way_ms(one, other)).collect();
        Group {
            protocol: self.protocol,
            faults: self.faults,
            delays_ms: (0..self.replicas).map(row).collect(),
        }
    }
}

/// The measurements of a replica that could be the primary.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct LoadReport {
    /// The thousandths of the recently ordered commands whose contact it was.
    pub share: u16,
    /// To each member.
    pub round_trips_ms: Vec<u16>,
}

impl LoadReport {
    /// The round trip to a replica that does not answer.
    pub const NO_ECHO: u16 = u16::MAX;

    pub(super) fn has_far_link(&self) -> bool {
        self.round_trips_ms.iter().any(|ms| *ms != LoadReport::NO_ECHO && u64::from(*ms) >= FAR_MS)
    }
}

/// A move of the primary toward the load, with its reason.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct PrimaryMove {
    pub to: ReplicaId,
    pub from: ReplicaId,
    /// The busiest of the contacts that gain, and its share of the ordered commands.
    pub contact: ReplicaId,
    pub load_percent: u16,
    /// The predicted mean time that a write spends between the replicas, under each of the two primaries.
    pub before_ms: u32,
    pub after_ms: u32,
}

struct Contact {
    replica: ReplicaId,
    share: u16,
    before_ms: f64,
    after_ms: f64,
}

impl Contact {
    /// From -1 to 1.
    fn gain(&self) -> f64 {
        (self.before_ms - self.after_ms) / self.before_ms.max(self.after_ms).max(1.0)
    }
}

/// Replaces each delay by that of the shortest path.
fn with_detours(mut group: Group) -> Group {
    for via in 0..group.delays_ms.len() {
        let onward_ms = group.delays_ms[via].clone();
        for delays_ms in &mut group.delays_ms {
            let first_ms = delays_ms[via];
            for (delay_ms, second_ms) in delays_ms.iter_mut().zip(&onward_ms) {
                *delay_ms = delay_ms.min(first_ms + second_ms);
            }
        }
    }
    group
}

/// Makes the shares add up to the whole. The contact that gains least gets what is missing, and those that
/// gain most lose the excess.
fn least_favourable(mut contacts: Vec<Contact>) -> Vec<Contact> {
    contacts.sort_by(|one, other| one.gain().total_cmp(&other.gain()));
    let mut left = WHOLE;
    for contact in &mut contacts {
        contact.share = contact.share.min(left);
        left -= contact.share;
    }
    if let Some(least) = contacts.first_mut() {
        least.share += left;
    }
    contacts
}

fn mean(contacts: &[Contact], value: impl Fn(&Contact) -> f64) -> f64 {
    contacts.iter().map(|contact| f64::from(contact.share) * value(contact)).sum::<f64>() / f64::from(WHOLE)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a sum of a few delays")]
fn rounded(ms: f64) -> u32 {
    ms.round() as u32
}
