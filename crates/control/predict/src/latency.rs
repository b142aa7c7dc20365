//! The time from a command to its answer, as a walk over one-way delays.
//!
//! ```text
//!   client --> contact --> proposer --> rounds of votes --> reply signatures --> contact --> client
//!                              ^               | once, if confirmed
//!                              \----results----/
//! ```
//!
//! A round of votes ends at a replica with the (n-f)th arrival. `sim/tests/predictions.rs` compares the
//! results with the simulator. The constants that say so were fitted there, on other geographies than those
//! it checks.

use smr_consensus::Config;
use smr_consensus::profile::Profile;
use smr_wire::client::FaultModel;

use crate::Estimate;
use crate::distance::IN_REGION_MS;

mod failover;
mod primary;

/// Replicas and their distances. Replica 0 is the primary.
#[derive(Clone, Debug)]
pub struct Group {
    pub protocol: Profile,
    pub faults: u16,
    /// One way, from each replica to each.
    pub delays_ms: Vec<Vec<f64>>,
}

/// What an answer takes besides distances.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    pub window_slots: u64,
    /// Commands a second of all clients. 0: one client, which waits for each answer.
    pub load_per_s: f64,
    /// Processor, disks and application, for a lone command between replicas without distance.
    pub local_ms: f64,
    pub answering: Answering,
}

/// When replicas answer from a slot that they have executed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Answering {
    AtOnce,
    /// After n-f results have reached a proposer, and a further slot has confirmed them.
    Confirmed,
}

impl Answering {
    /// The slots that a lone write needs.
    #[must_use]
    pub fn slots(self) -> f64 {
        if self == Answering::Confirmed { 2.0 } else { 1.0 }
    }
}

/// A replica opens one slot for each such part of a round trip, as in `smr_replica::tuning`.
const SLOT_MS: f64 = 25.0;
const OPEN_SLOTS_MAX: f64 = 8.0;

/// The wait for a free slot if all are taken, in times of a slot. Fitted to slots that open in a bunch. A
/// distant primary spaces many slots, and its commands wait less, unless `pipeline_slots` is fixed and low.
const SLOT_WAIT: f64 = 0.35;

/// Clients stay with any contact within this round trip, as in `smr_client`.
const NEAR_MS: f64 = 5.0;

/// Clients keep a contact that takes this share longer than the quickest, as in `smr_client`.
const TOLERATED: f64 = 0.25;

/// The largest window that was measured to gain anything.
const WINDOW_SLOTS_MAX: u64 = 64;

impl Group {
    /// The median of writes, over many clients with these one-way delays to the replicas.
    ///
    /// Clients spread over their nearest contacts, and leave them only for a much quicker one. The way
    /// through the nearest exceeds the quickest way by at most two round trips to it. The result has that
    /// bound, since the time of the nearest contact itself could fall with a delay.
    #[must_use]
    pub fn median_ms(&self, client_delays_ms: &[f64], pace: &Pace) -> Estimate {
        let mut times_ms = match self.proposers() {
            Proposers::Primary => self.with_primary_ms(pace),
            Proposers::InTurn => self.in_turn_ms(pace),
        };
        times_ms.iter_mut().zip(client_delays_ms).for_each(|(time_ms, delay_ms)| *time_ms += 2.0 * delay_ms);
        let quickest_ms = earliest(1, &mut times_ms);
        let nearest_ms = 2.0 * client_delays_ms.iter().copied().fold(f64::INFINITY, f64::min);
        let detour_ms =
            (2.0 * nearest_ms.max(IN_REGION_MS)).min((TOLERATED * quickest_ms).max(2.0 * NEAR_MS));
        let expected_ms = median(&mut times_ms).min(quickest_ms + detour_ms) + pace.local_ms;
        let is_simple = self.proposers() == Proposers::Primary && self.rounds() == 1;
        let high = expected_ms * if is_simple { 1.5 } else { 1.7 };
        Estimate { low: expected_ms / 2.0, expected: expected_ms, high }
    }

    /// The window of a new service. A primary never opens more than half of the default one. Distant replicas
    /// that propose in turn share it, so they get room for the open slots of each.
    #[must_use]
    pub fn window_slots(&self) -> u64 {
        let mut slots = Config::default().window_slots;
        if self.proposers() == Proposers::InTurn {
            let open = |replica| (self.to_quorum_ms(replica, 0) / SLOT_MS).floor().clamp(1.0, OPEN_SLOTS_MAX);
            let wanted: f64 = (0..self.size()).map(open).sum();
            while slots < WINDOW_SLOTS_MAX && count(slots) < wanted {
                slots *= 2;
            }
        }
        slots
    }

    /// For each contact, from a request to its reply.
    fn with_primary_ms(&self, pace: &Pace) -> Vec<f64> {
        let decided_ms = self.decided_ms(0);
        let reply_ms = |contact| self.reply_ms(contact, &decided_ms);
        let slot_ms = reply_ms(0) + pace.local_ms;
        let wait_ms = pace.busy(slot_ms) * SLOT_WAIT * slot_ms + self.results_ms(0, &decided_ms, pace);
        (0..self.size()).map(|contact| self.delays_ms[contact][0] + wait_ms + reply_ms(contact)).collect()
    }

    /// The same if each contact proposes. Its slot waits for the earlier ones, which idle replicas propose
    /// only once they see it. Most replicas are idle, because the clients of a place share its nearest one.
    fn in_turn_ms(&self, pace: &Pace) -> Vec<f64> {
        let decided_ms: Vec<Vec<f64>> = (0..self.size()).map(|proposer| self.decided_ms(proposer)).collect();
        let reply = |contact: usize| {
            let mut executed_ms = vec![0.0_f64; self.size()];
            for (seen_ms, decided_ms) in self.delays_ms[contact].iter().zip(&decided_ms) {
                for (executed_ms, decided_ms) in executed_ms.iter_mut().zip(decided_ms) {
                    *executed_ms = executed_ms.max(seen_ms + decided_ms);
                }
            }
            (self.reply_ms(contact, &executed_ms), self.results_ms(contact, &executed_ms, pace))
        };
        let (replies_ms, results_ms): (Vec<f64>, Vec<f64>) = (0..self.size()).map(reply).unzip();
        let slot_ms = replies_ms[0] + pace.local_ms;
        let turns = count(pace.window_slots) / count(self.size() as u64);
        let wait_ms = pace.busy(slot_ms) * SLOT_WAIT * slot_ms / turns;
        let time_ms = |own: usize| wait_ms + results_ms[own] + replies_ms[own];
        (0..self.size()).map(time_ms).collect()
    }

    /// When each replica has decided a slot, after its proposal.
    fn decided_ms(&self, proposer: usize) -> Vec<f64> {
        let mut voted_ms = self.delays_ms[proposer].clone();
        let mut arrivals_ms = Vec::with_capacity(self.size());
        for _ in 0..self.rounds() {
            let end_ms = |replica| {
                self.arrive(&voted_ms, replica, &mut arrivals_ms);
                earliest(self.quorum(), &mut arrivals_ms)
            };
            voted_ms = (0..self.size()).map(end_ms).collect();
        }
        voted_ms
    }

    /// When `proposer` can propose the confirmation of a slot. The walk begins again there, so this is what a
    /// confirmation adds.
    fn results_ms(&self, proposer: usize, executed_ms: &[f64], pace: &Pace) -> f64 {
        if pace.answering == Answering::AtOnce { 0.0 } else { self.gathered_ms(proposer, executed_ms) }
    }

    /// When `contact` can reply, if the replicas execute a slot at these times. Each one signs with its reply
    /// key, and the contact waits until n-f agree.
    fn reply_ms(&self, contact: usize, executed_ms: &[f64]) -> f64 {
        if self.protocol.model == FaultModel::Crash {
            return executed_ms[contact];
        }
        self.gathered_ms(contact, executed_ms)
    }

    /// When `receiver` has n-f of the messages that all send at `sent_ms`.
    fn gathered_ms(&self, receiver: usize, sent_ms: &[f64]) -> f64 {
        let mut arrivals_ms = Vec::with_capacity(self.size());
        self.arrive(sent_ms, receiver, &mut arrivals_ms);
        earliest(self.quorum(), &mut arrivals_ms)
    }

    /// When `receiver` can use the messages that all send at `sent_ms`. It uses none before it sends its own.
    fn arrive(&self, sent_ms: &[f64], receiver: usize, arrivals_ms: &mut Vec<f64>) {
        arrivals_ms.clear();
        for (at_ms, delays_ms) in sent_ms.iter().zip(&self.delays_ms) {
            arrivals_ms.push(sent_ms[receiver].max(at_ms + delays_ms[receiver]));
        }
    }

    /// The round trip from `replica` to a quorum, if its `lost` nearest peers do not answer.
    fn to_quorum_ms(&self, replica: usize, lost: usize) -> f64 {
        2.0 * earliest((self.quorum() + lost).min(self.size()), &mut self.delays_ms[replica].clone())
    }

    fn size(&self) -> usize {
        self.delays_ms.len()
    }

    fn quorum(&self) -> usize {
        self.size() - usize::from(self.faults)
    }

    /// Rounds of votes. A second one is needed if a proposer can equivocate.
    fn rounds(&self) -> u8 {
        if self.protocol.model == FaultModel::Byzantine { 2 } else { 1 }
    }

    fn proposers(&self) -> Proposers {
        Proposers::of(&self.protocol).unwrap_or(Proposers::Primary)
    }
}

impl Pace {
    /// From 0 to 1: how surely a command finds all slots taken, if each is open for `slot_ms`.
    fn busy(&self, slot_ms: f64) -> f64 {
        let between_slots_ms = slot_ms.min(SLOT_MS).max(slot_ms / OPEN_SLOTS_MAX);
        (self.load_per_s * between_slots_ms / 1000.0).min(1.0)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Proposers {
    Primary,
    InTurn,
}

impl Proposers {
    /// A profile does not state this. `None`: the formulas were not checked for the protocol.
    fn of(protocol: &Profile) -> Option<Proposers> {
        match protocol.name {
            "solo" | "paxos" | "minbft" | "pbft" => Some(Proposers::Primary),
            "mencius" | "ebawa" => Some(Proposers::InTurn),
            _ => None,
        }
    }
}

/// The time by which `number` of `times_ms` have passed.
fn earliest(number: usize, times_ms: &mut [f64]) -> f64 {
    *times_ms.select_nth_unstable_by(number - 1, f64::total_cmp).1
}

fn median(times_ms: &mut [f64]) -> f64 {
    earliest(times_ms.len() / 2 + 1, times_ms)
}

fn count(number: u64) -> f64 {
    u32::try_from(number).unwrap_or(u32::MAX).into()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use smr_consensus::ProtocolName;
    use smr_consensus::registry::PROTOCOLS;

    use super::*;

    const LONE: Pace =
        Pace { window_slots: 16, load_per_s: 0.0, local_ms: 1.0, answering: Answering::AtOnce };

    fn group(protocol: ProtocolName, faults: u16, delay_ms: impl Fn(usize, usize) -> f64) -> Group {
        let (protocol, faults) = (protocol.profile(), faults.min(protocol.profile().faults_max));
        let all = 0..usize::from(protocol.replicas(faults));
        let row = |from| all.clone().map(|to| if from == to { 0.0 } else { delay_ms(from, to) }).collect();
        Group { protocol, faults, delays_ms: all.clone().map(row).collect() }
    }

    #[test]
    fn each_protocol_has_a_formula() {
        for protocol in PROTOCOLS {
            assert!(Proposers::of(&protocol.profile()).is_some(), "{protocol}");
        }
    }

    #[test]
    fn between_equidistant_replicas_the_median_counts_the_messages_in_a_row() {
        use ProtocolName::{Ebawa, Mencius, Minbft, Paxos, Pbft, Solo};
        for (protocol, delays) in
            [(Solo, 0.0), (Paxos, 3.0), (Minbft, 4.0), (Pbft, 5.0), (Mencius, 3.0), (Ebawa, 4.0)]
        {
            let group = group(protocol, 2, |_, _| 10.0);
            let expected = group.median_ms(&vec![3.0; group.size()], &LONE).expected;
            assert!((expected - (10.0 * delays + 7.0)).abs() < 1e-9, "{protocol}: {expected}");
        }
    }

    #[test]
    fn a_confirmation_adds_one_ordering_and_the_way_of_the_results() {
        use ProtocolName::{Minbft, Paxos, Pbft, Solo};
        for (protocol, delays) in [(Solo, 0.0), (Paxos, 3.0), (Minbft, 3.0), (Pbft, 4.0)] {
            let group = group(protocol, 2, |_, _| 10.0);
            let [without, with] = [Answering::AtOnce, Answering::Confirmed].map(|answering| {
                group.median_ms(&vec![3.0; group.size()], &Pace { answering, ..LONE }).expected
            });
            assert!((with - without - 10.0 * delays).abs() < 1e-9, "{protocol}: {with}, {without}");
        }
    }

    #[test]
    fn only_distant_replicas_that_propose_in_turn_get_a_larger_window() {
        let window = |protocol, faults, delay_ms| group(protocol, faults, |_, _| delay_ms).window_slots();
        assert_eq!([1.0, 75.0, 500.0].map(|ms| window(ProtocolName::Mencius, 1, ms)), [16, 32, 32]);
        assert_eq!([1.0, 75.0, 500.0].map(|ms| window(ProtocolName::Ebawa, 5, ms)), [16, 64, 64]);
        assert_eq!(window(ProtocolName::Pbft, 5, 500.0), 16);
    }

    proptest! {
        #[test]
        fn no_prediction_falls_when_the_load_or_a_delay_grows(
            protocol in prop::sample::select(PROTOCOLS),
            faults in 1..=5_u16,
            // The last row is that of the clients.
            delays_ms in prop::collection::vec(0.0..150.0, 17 * 16),
            scale in prop::sample::select(&[0.01, 0.2, 1.0][..]),
            more_ms in prop::collection::vec(prop_oneof![9 => Just(0.0), 1 => 0.0..50.0], 17 * 16),
            load_per_s in prop_oneof![Just(0.0), 0.0..100.0],
            more_per_s in prop_oneof![Just(0.0), 0.0..100.0],
        ) {
            let [before, after] = [0.0, 1.0].map(|grown| {
                let delay_ms = |from: usize, to: usize| scale * (delays_ms[16 * from + to] + grown * more_ms[16 * from + to]);
                let group = group(protocol, faults, delay_ms);
                let clients_ms: Vec<f64> = (0..group.size()).map(|to| delay_ms(16, to)).collect();
                let median = group.median_ms(&clients_ms, &Pace { load_per_s: load_per_s + grown * more_per_s, ..LONE });
                let failover = group.failover_ms(500.0);
                assert!(failover.low <= failover.expected && failover.expected <= failover.high);
                [median.expected, failover.expected, failover.high]
            });
            prop_assert!(before.iter().zip(after).all(|(before, after)| *before <= after + 1e-9), "{before:?} {after:?}");
        }
    }
}
