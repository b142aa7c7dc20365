//! Concludes outages that no supervisor saw from the stalls that replicas remember.

use std::collections::BTreeSet;

use smr_consensus::ProtocolName;
use smr_records::observations::Observations;
use smr_replica::vitals::Stall;
use smr_wire::Timestamp;
use smr_wire::client::FaultModel;

use super::diagnosis::Diagnosis;

/// A correct replica reports fewer. The work grows with the square of their number.
const STALLS_MAX: usize = 100;

/// Adds the outages of the last `unseen_ms`, which the notes lack, and returns their sum and the length of
/// one that still lasts. The rest stays unobserved, since a replica forgets its stalls when it exits.
pub(super) fn note(
    observations: &mut Observations,
    diagnosis: &Diagnosis,
    now: Timestamp,
    unseen_ms: u64,
) -> (u64, u64) {
    let (mut sum_ms, mut lasting_ms) = (0, 0);
    // The notes may have the beginning of an outage.
    let outages = outages(diagnosis, observations.open_gap_ms(now).max(unseen_ms));
    for Stall { began_ms_ago, ended_ms_ago } in outages.into_iter().filter(|it| it.ended_ms_ago < unseen_ms) {
        let (new_ms, whole_ms) = (began_ms_ago.min(unseen_ms) - ended_ms_ago, began_ms_ago - ended_ms_ago);
        observations.note_time(Timestamp(now.0.saturating_sub(ended_ms_ago)), new_ms, whole_ms);
        sum_ms += new_ms;
        lasting_ms = if ended_ms_ago == 0 { whole_ms } else { 0 };
    }
    (sum_ms, lasting_ms)
}

/// The outages of the last `ms`, the oldest first.
fn outages(diagnosis: &Diagnosis, ms: u64) -> Vec<Stall> {
    let members = diagnosis.replicas.iter().take(diagnosis.n);
    let are_all_known = members.clone().all(|health| health.status().is_some() || health.has_ended());
    let witnesses: Vec<(u64, &[Stall])> = (members.filter(|health| health.vitals.stalls.len() <= STALLS_MAX))
        .filter_map(|health| Some((health.status()?.uptime_ms, &health.vitals.stalls[..])))
        .collect();
    let faults = usize::from(diagnosis.f);
    let model = diagnosis.protocol.parse::<ProtocolName>().ok().map(|protocol| protocol.profile().model);
    let liars = if model == Some(FaultModel::Crash) { 0 } else { faults };
    // Each quorum has one of f+1 stalled replicas. Fewer are enough if the others have exited since.
    let is_outage = |ago: u64| {
        let covers = |stall: &Stall| (stall.ended_ms_ago..stall.began_ms_ago).contains(&ago);
        let running = witnesses.iter().filter(|(uptime_ms, _)| ago < *uptime_ms);
        let stalled = running.clone().filter(|(_, stalls)| stalls.iter().any(covers)).count();
        stalled > faults || are_all_known && stalled > liars && stalled == running.count()
    };
    let moments = witnesses.iter().flat_map(|(uptime_ms, stalls)| {
        stalls.iter().flat_map(|stall| [stall.began_ms_ago, stall.ended_ms_ago]).chain([*uptime_ms])
    });
    let moments: BTreeSet<u64> = moments.map(|ago| ago.min(ms)).collect();
    let mut outages: Vec<Stall> = Vec::new();
    for (&began_ms_ago, &ended_ms_ago) in moments.iter().rev().zip(moments.iter().rev().skip(1)) {
        match outages.last_mut() {
            _ if !is_outage(ended_ms_ago) => {}
            Some(last) if last.ended_ms_ago == began_ms_ago => last.ended_ms_ago = ended_ms_ago,
            _ => outages.push(Stall { began_ms_ago, ended_ms_ago }),
        }
    }
    outages
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{NOON, blueprint};
    use smr_records::record::Record;

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;
    use crate::inventory::measuring::Measuring;
    use crate::inventory::problem::{Verdict, Watch};
    use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};

    /// The first replicas have had these stalls. The others have run for `uptime_ms`.
    fn after(stalls: &[(u64, u64)], uptime_ms: u64) -> Diagnosis {
        let mut replicas =
            four_with(|it| it.uptime_ms = if it.replica.index() < stalls.len() { 1000 } else { uptime_ms });
        for (health, &(began_ms_ago, ended_ms_ago)) in replicas.iter_mut().zip(stalls) {
            health.vitals.stalls = vec![Stall { began_ms_ago, ended_ms_ago }];
        }
        Diagnosis::of(&Record::new(blueprint("kv", 1)), Watch::Kept, replicas)
    }

    #[test]
    fn the_next_supervisor_counts_once_what_enough_replicas_remember() {
        let mut first = Measuring::new(Observations::default());
        first.step(&after(&[], 1000), 0, NOON);
        let mut notes = first.observations;
        for _ in 0..2 {
            let mut next = Measuring::new(notes);
            next.step(&after(&[(300, 10), (200, 40), (50, 30)], 1000), 0, NOON.plus_ms(100));
            notes = next.observations;
            let day = notes.last_days(1, NOON);
            assert_eq!([day.outage_ms, day.longest_outage_ms, notes.unobserved_ms(NOON)], [70, 70, 30]);
        }
    }

    #[test]
    fn an_outage_between_two_looks_of_one_supervisor_counts() {
        let mut measuring = Measuring::new(Observations::default());
        measuring.step(&after(&[], 1000), 0, NOON);
        measuring.step(&after(&[(90, 10), (90, 10)], 1000), 100, NOON.plus_ms(100));
        let day = measuring.observations.last_days(1, NOON);
        assert_eq!([day.observed_ms, day.outage_ms], [100, 80]);
        measuring.step(&after(&[(100, 20), (100, 20)], 1000), 110, NOON.plus_ms(60_000));
        assert_eq!(measuring.observations.last_days(1, NOON).outage_ms, 80, "the clock has jumped");
    }

    #[test]
    fn an_outage_that_outlasts_its_supervisor_is_one_outage() {
        let mut first = Measuring::new(Observations::default());
        for (ms, verdict) in [(0, Verdict::Healthy), (10, Verdict::Stalled), (50, Verdict::Stalled)] {
            first.step(&Diagnosis { verdict, ..after(&[], 1000) }, ms, NOON.plus_ms(ms));
        }
        note(&mut first.observations, &after(&[(90, 10), (90, 10)], 1000), NOON.plus_ms(100), 50);
        let day = first.observations.last_days(1, NOON);
        assert_eq!([day.outage_ms, day.longest_outage_ms], [80, 80]);
    }

    #[test]
    fn replicas_out_of_reach_may_have_served() {
        let mut diagnosis = Diagnosis { protocol: "paxos".to_owned(), ..after(&[(50, 10)], 1000) };
        for health in &mut diagnosis.replicas[1..] {
            let state = ReplicaState::Down { reason: String::new(), is_away: true };
            *health = ReplicaHealth::new(health.replica, state);
        }
        assert_eq!(outages(&diagnosis, 100), []);
    }

    #[test]
    fn one_replica_is_believed_only_if_it_cannot_lie_and_no_other_one_ran() {
        let found = |protocol: &str, uptime_ms| {
            outages(&Diagnosis { protocol: protocol.to_owned(), ..after(&[(50, 10)], uptime_ms) }, 100)
        };
        assert_eq!([found("pbft", 20), found("paxos", 1000)], [[], []]);
        assert_eq!(found("paxos", 20), [Stall { began_ms_ago: 50, ended_ms_ago: 20 }]);
    }
}
