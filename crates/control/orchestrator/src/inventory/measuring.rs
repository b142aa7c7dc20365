//! Turns the supervisor's looks at a service into [`Observations`].
//!
//! An outage lasts from the first look at which the service does not serve to the first at which it does
//! again. Commands that wait begin one only if the next look shows that no slot was decided meanwhile.

use std::collections::{BTreeMap, VecDeque};

use smr_node::{NodePhase, NodeStatus};
use smr_records::observations::{Observations, Work};
use smr_text::units::{MINUTE_MS, SECOND_MS};
use smr_wire::{ReplicaId, Slot, Timestamp};

use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::past_outages;
use crate::inventory::problem::Verdict;
use crate::inventory::replica_health::statuses;
use crate::inventory::reports::Reports;

/// A longer time between two looks is unobserved, unless an outage lasted at the first: a repair can be slow.
const GAP_MS_MAX: u64 = 30 * SECOND_MS;

/// The work of a replica is the mean over this time.
const WORK_MS_MAX: u64 = MINUTE_MS;
const WORK_MS_MIN: u64 = 5 * SECOND_MS;

/// Idle time and the overhead of a slot would make commands look dearer than they are under load. So the
/// processor time counts only on a busy replica, and only for full slots or long commands.
const BUSY_MILLICORES_MIN: u64 = 200;
const SLOT_COMMANDS_MIN: u64 = 16;
const LONG_COMMAND_US: u64 = 5000;

#[derive(Debug)]
pub(crate) struct Measuring {
    pub(crate) observations: Observations,
    /// The last look of this supervisor, and its monotonic time.
    last: Option<(Look, u64)>,
    /// The last decided slot at that look.
    decided: Option<Slot>,
    /// The length of the current outage.
    outage_ms: u64,
    /// The counts of each replica since it is ready, the oldest first.
    counts: BTreeMap<ReplicaId, VecDeque<Counts>>,
}

impl Measuring {
    pub(crate) fn new(observations: Observations) -> Measuring {
        Measuring { observations, last: None, decided: None, outage_ms: 0, counts: BTreeMap::new() }
    }

    /// Takes the next look. Outages are measured by the monotonic `elapsed_ms`. Gaps are measured by `now`,
    /// which also advances between two supervisors, and while the machine is suspended.
    pub(crate) fn step(&mut self, diagnosis: &Diagnosis, elapsed_ms: u64, now: Timestamp) {
        let last = self.last.filter(|(look, at_ms)| look.is_outage() || elapsed_ms - at_ms <= GAP_MS_MAX);
        let look = Look::of(diagnosis, last.map(|(look, _)| look));
        match (last, look) {
            (_, None) => self.outage_ms = 0,
            (Some((before, at_ms)), Some(look)) if before.is_outage() || matches!(look, Look::Stuck(_)) => {
                self.outage_ms += elapsed_ms - at_ms;
                self.observations.note_time(now, elapsed_ms - at_ms, self.outage_ms);
            }
            (_, Some(_)) => {
                let unseen_ms =
                    last.map_or(self.observations.ms_since_seen(now), |(_, at_ms)| elapsed_ms - at_ms);
                let (stalled_ms, lasting_ms) =
                    past_outages::note(&mut self.observations, diagnosis, now, unseen_ms);
                self.outage_ms = lasting_ms;
                if last.is_some() {
                    self.observations.note_time(now, unseen_ms - stalled_ms, 0);
                }
            }
        }
        if look.is_some() {
            self.observations.note_seen(now);
        }
        self.observations.extend_gap(now, self.observations.ms_since_look(now));
        match (look, self.decided) {
            (Some(Look::Serves), _) => self.observations.close_gap(),
            (Some(Look::Waits(Some(slot))), Some(before)) if slot > before => self.observations.close_gap(),
            _ => {}
        }
        (self.last, self.decided) = (look.map(|look| (look, elapsed_ms)), diagnosis.decided());
        self.count(diagnosis, elapsed_ms);
        self.observations.note_look(now, self.counts.values().filter_map(work).collect());
    }

    /// Makes the time until the next look unobserved.
    pub(crate) fn pause(&mut self) {
        self.last = None;
    }

    pub(crate) fn has_outage(&self) -> bool {
        self.outage_ms > 0
    }

    /// A replica that replays or catches up executes more commands than arrive, so it begins again.
    fn count(&mut self, diagnosis: &Diagnosis, at_ms: u64) {
        let mut earlier = std::mem::take(&mut self.counts);
        let is_current = |status: &&NodeStatus| {
            matches!(status.phase, NodePhase::Ready | NodePhase::ChangingView)
                && !diagnosis.absent.contains(&status.replica)
        };
        for status in statuses(&diagnosis.replicas).filter(is_current) {
            let mut counts = earlier.remove(&status.replica).unwrap_or_default();
            // A process that is younger than a look has other counters than that look saw.
            counts.retain(|old| at_ms - old.at_ms <= WORK_MS_MAX.min(status.uptime_ms));
            counts.push_back(Counts::of(status, at_ms));
            self.counts.insert(status.replica, counts);
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Look {
    Serves,
    /// Commands wait after this slot.
    Waits(Option<Slot>),
    /// They did at the previous look, too.
    Stuck(Option<Slot>),
    Fails,
}

impl Look {
    fn is_outage(self) -> bool {
        matches!(self, Look::Stuck(_) | Look::Fails)
    }

    /// `None` if the look shows nothing about the service.
    fn of(diagnosis: &Diagnosis, before: Option<Look>) -> Option<Look> {
        let decided = diagnosis.decided();
        match (diagnosis.verdict, before) {
            (Verdict::Forming, _) => None,
            _ if diagnosis.is_blind() => None,
            (Verdict::Stalled | Verdict::Stopped | Verdict::Split | Verdict::Unknown, _) => Some(Look::Fails),
            _ if is_between_programs(diagnosis) => Some(Look::Fails),
            _ if !diagnosis.waits() => Some(Look::Serves),
            (_, Some(Look::Waits(slot) | Look::Stuck(slot))) if slot == decided => Some(Look::Stuck(slot)),
            _ => Some(Look::Waits(decided)),
        }
    }
}

/// Whether f+1 replicas execute no commands because of a release. They still vote.
fn is_between_programs(diagnosis: &Diagnosis) -> bool {
    Reports::of(&diagnosis.replicas, diagnosis.f)
        .confirm(|status| status.finished.is_some() || status.unreleased)
}

/// The counters of a replica at one look. A faulty replica may report any, so no arithmetic may overflow.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    at_ms: u64,
    commands: u64,
    commands_us: u64,
    processor_us: u64,
    slots: u64,
    /// Of clients, in slots. `commands` also has timers, and reads on a snapshot.
    ordered: u64,
    reads: u64,
    taken: u64,
    turned_away: u64,
}

impl Counts {
    fn of(status: &NodeStatus, at_ms: u64) -> Counts {
        let verbs = || status.commands.verbs.values();
        let counter = |name: &str| status.counters.get(name).copied().unwrap_or_default();
        Counts {
            at_ms,
            commands: verbs().map(|verb| verb.count).fold(0, u64::saturating_add),
            commands_us: verbs().map(|verb| verb.total_us).fold(0, u64::saturating_add),
            processor_us: status.family_cpu_us,
            slots: status.decided.0,
            ordered: counter("commands_executed"),
            reads: counter("reads_at_rest"),
            taken: counter("requests"),
            turned_away: counter("requests_turned_away"),
        }
    }
}

fn work(counts: &VecDeque<Counts>) -> Option<Work> {
    let (first, last) = (counts.front()?, counts.back()?);
    let more = |count: fn(&Counts) -> u64| count(last).saturating_sub(count(first));
    let ms = Some(more(|counts| counts.at_ms)).filter(|ms| *ms >= WORK_MS_MIN)?;
    let (commands, turned_away) = (more(|counts| counts.commands), more(|counts| counts.turned_away));
    let requests = turned_away.saturating_add(more(|counts| counts.taken));
    let used_us = more(|counts| counts.processor_us);
    let is_busy = used_us / ms >= BUSY_MILLICORES_MIN;
    let in_slot = more(|counts| counts.ordered).checked_div(more(|counts| counts.slots));
    let is_typical = |us: &u64| is_busy && (in_slot >= Some(SLOT_COMMANDS_MIN) || *us >= LONG_COMMAND_US);
    Some(Work {
        processor_us: used_us.checked_div(commands).filter(is_typical),
        commands_per_s: commands
            .max(more(|counts| counts.ordered).saturating_add(more(|counts| counts.reads)))
            .saturating_mul(SECOND_MS)
            .div_ceil(ms),
        command_us: more(|counts| counts.commands_us).checked_div(commands),
        turned_away_percent: turned_away.saturating_mul(100) / requests.max(1),
    })
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{NOON, blueprint};
    use smr_node::command_times::VerbTimes;
    use smr_records::record::Record;

    use super::*;
    use crate::inventory::diagnosis::tests::{four_with, gone, up};
    use crate::inventory::problem::Watch;
    use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};

    fn look(measuring: &mut Measuring, second: u64, replicas: Vec<ReplicaHealth>) {
        let diagnosis = Diagnosis::of(&Record::new(blueprint("kv", 1)), Watch::Kept, replicas);
        measuring.step(&diagnosis, second * 1000, NOON.plus_ms(second * 1000));
    }

    /// The notes and the time after these looks. Each character is a second.
    fn notes(looks: &str) -> (Observations, Timestamp) {
        let away = |replica| {
            let state = ReplicaState::Down { reason: String::new(), is_away: true };
            ReplicaHealth::new(ReplicaId(replica), state)
        };
        let mut measuring = Measuring::new(Observations::default());
        for (second, kind) in (0..).zip(looks.chars()) {
            let replicas = match kind {
                '.' => four_with(|_| {}),
                'd' => vec![up(0), up(1), up(2), gone(3)],
                'X' => vec![up(0), up(1), gone(2), gone(3)],
                'A' => vec![up(0), up(1), away(2), away(3)],
                '?' => (0..4).map(away).collect(),
                'w' => four_with(|status| status.waiting = 1),
                'b' => four_with(|status| (status.waiting, status.decided) = (1, Slot(20 + second))),
                'l' => four_with(|status| status.waiting = usize::from(status.replica.0 == 0)),
                'F' => four_with(|status| status.finished = Some(Slot(8))),
                'U' => four_with(|status| status.unreleased = true),
                'p' => {
                    measuring.pause();
                    continue;
                }
                '|' => {
                    measuring = Measuring::new(measuring.observations);
                    continue;
                }
                _ => continue,
            };
            look(&mut measuring, second, replicas);
        }
        (measuring.observations, NOON.plus_ms(1000 * looks.len() as u64))
    }

    /// The seconds observed, unobserved, of outage, and of the longest outage.
    fn seconds(looks: &str) -> [u64; 4] {
        let (notes, now) = notes(looks);
        let day = notes.last_days(1, now);
        [day.observed_ms, notes.unobserved_ms(now), day.outage_ms, day.longest_outage_ms].map(|ms| ms / 1000)
    }

    #[test]
    fn an_outage_lasts_until_the_service_serves_again() {
        assert_eq!(seconds("..dd.."), [5, 0, 0, 0]);
        assert_eq!(seconds(".XXX..AA."), [8, 0, 5, 3]);
        assert_eq!(seconds(".wwd."), [4, 0, 2, 2], "a failover");
        assert_eq!(seconds(".FXUU."), [5, 0, 4, 4], "a release");
    }

    #[test]
    fn commands_that_are_decided_and_a_single_claim_are_no_outage() {
        assert_eq!(seconds(".w.w.bbbb.llll."), [14, 0, 0, 0]);
    }

    #[test]
    fn time_without_a_look_is_unobserved() {
        assert_eq!(seconds("..X|   .."), [3, 5, 0, 0], "`down` stops the replicas, and the supervisor");
        assert_eq!(seconds(".XX.|.."), [4, 2, 2, 2], "the next supervisor continues the notes");
        assert_eq!(seconds(".Xp  .."), [2, 4, 0, 0], "the service had no wishes meanwhile");
        assert_eq!(seconds("..???.."), [2, 4, 0, 0]);
        assert_eq!(seconds(&format!("..{:40}..", "")), [2, 41, 0, 0]);
        assert_eq!(seconds(&format!(".X{:40}..", "")), [43, 0, 41, 41], "a slow repair");
    }

    #[test]
    fn a_gap_lasts_until_a_look_sees_the_service_serve() {
        let gap = |looks: &str| {
            let (notes, now) = notes(looks);
            notes.longest_gap_ms(now) / 1000
        };
        assert_eq!(gap("..bbd.."), 1);
        assert_eq!(gap("..    ..?."), 5, "a supervisor that hangs");
        assert_eq!(gap("..XX|  ??X.."), 9, "outages and unobserved time add up");
        assert_eq!(gap("..|  www."), 7, "waiting commands do not show that it serves");
        assert_eq!(gap(&format!("..{:70}", "")), 71, "the supervisor is gone");
        assert_eq!(gap("..     "), 6, "it still hangs");
    }

    fn after_10_s(counts: Counts) -> Work {
        work(&[Counts::default(), Counts { at_ms: 10_000, ..counts }].into()).expect("it is long enough")
    }

    #[test]
    fn a_read_counts_once_whether_or_not_its_verb_is_timed() {
        let load = |commands| after_10_s(Counts { commands, ordered: 100, reads: 900, ..Counts::default() });
        assert_eq!([100, 1000].map(|commands| load(commands).commands_per_s), [100; 2]);
    }

    #[test]
    fn the_processor_time_of_an_idle_replica_or_of_lone_short_commands_does_not_count() {
        let cost = |(commands, slots, processor_us)| {
            after_10_s(Counts { commands, ordered: commands, slots, processor_us, ..Counts::default() })
                .processor_us
        };
        let runs = [(1, 1, 50_000), (5000, 5000, 5_000_000), (5000, 100, 5_000_000), (500, 500, 5_000_000)];
        assert_eq!(runs.map(cost), [None, None, Some(1000), Some(10_000)]);
    }

    #[test]
    fn work_is_that_of_the_last_minute_and_of_one_process() {
        let mut measuring = Measuring::new(Observations::default());
        let mut after = |second, uptime_s: u64, commands: u64| {
            let mut verb = VerbTimes::default();
            (verb.count, verb.total_us) = (commands, commands.saturating_mul(300));
            let replicas = four_with(|status| {
                status.uptime_ms = uptime_s * 1000;
                status.commands.verbs = ["get", "put"].map(|name| (name.to_owned(), verb.clone())).into();
                status.counters =
                    [("requests".into(), 3 * second), ("requests_turned_away".into(), second)].into();
            });
            look(&mut measuring, second, replicas);
            let work = measuring.observations.work(NOON.plus_ms(second * 1000)).first().copied();
            work.map(|work| (work.commands_per_s, work.command_us, work.turned_away_percent))
        };
        assert_eq!([after(0, 1, 0), after(1, 2, 50)], [None, None]);
        assert_eq!(after(10, 11, 500), Some((100, Some(300), 25)));
        assert_eq!(after(65, 66, 500), Some((0, None, 25)));
        assert_eq!(after(70, 2, 90_000), None, "it has replayed its log");
        assert!(after(80, 12, u64::MAX).is_some());
    }
}
