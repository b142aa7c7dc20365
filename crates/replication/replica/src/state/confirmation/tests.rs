use smr_consensus::ProtocolName;
use smr_crypto::Verifier;
use smr_exec::host::tentative::Root;
use smr_state::Place;
use smr_state::call::Call;
use smr_wire::client::{CommandId, TRY_LATER};
use smr_wire::{ClientId, RequestNumber, SessionId};

use super::*;
use crate::common::{genesis, key};

/// A log whose commands are texts, each of the client named by its last byte.
struct Log {
    state: Confirmation,
    group: Group,
    slot: Slot,
    now: Timestamp,
    faults: Vec<String>,
}

fn caller(command: &[u8]) -> ClientId {
    ClientId(key(*command.last().unwrap()).public())
}

impl Log {
    fn new(protocol: ProtocolName) -> Log {
        let group = genesis(protocol, 1).group();
        Log { state: Confirmation::default(), group, slot: Slot(0), now: Timestamp(1), faults: Vec::new() }
    }

    /// Admits a slot with these commands, and returns those that it starts.
    fn admit(&mut self, commands: &[&str]) -> Vec<String> {
        self.state.takes_checkpoint(false);
        self.slot = self.slot.next();
        for command in commands.iter().map(|text| text.as_bytes()) {
            let key = (caller(command), CommandId { session: SessionId(1), number: RequestNumber(1) });
            self.state.push(Work::Command(Command {
                key,
                caller: key.0,
                bytes: command.into(),
                deadline: None,
                is_reader: false,
            }));
        }
        let (started, refused) = self.state.start(self.now, commands.len(), 9);
        self.faults.extend(refused.into_iter().map(|(_, why)| why));
        let text = |work: &Work| match work {
            Work::Command(command) => String::from_utf8(command.bytes.clone()).unwrap(),
            other => format!("{other:?}"),
        };
        let texts = started.works().map(text).collect();
        if !started.is_empty() {
            self.state.open(self.slot, started);
        }
        texts
    }

    /// A doubt about the first open slot, with the commands at these positions as suspects.
    fn suspecting(&self, positions: &[u32]) -> Doubt {
        let Open { slot, started, .. } = &self.state.open[0];
        let suspect = |position: &u32| {
            let Some(Work::Command(command)) = started.works().nth(*position as usize) else { panic!() };
            let place =
                Place { slot: *slot, position: *position, path: Vec::new(), history: Digest::default() };
            Suspect {
                root: Root { place, call: Call::of(command.key.0, &command.bytes) },
                entries: Vec::new(),
            }
        };
        let observed = Observed { mistake: Mistake::Hang, suspects: positions.iter().map(suspect).collect() };
        Doubt {
            slot: *slot,
            observed: Some(observed),
            is_fallback: false,
            disputed: Vec::new(),
            has_waited: false,
        }
    }

    fn timed_out(&self) -> Doubt {
        Doubt { observed: None, has_waited: true, ..self.suspecting(&[]) }
    }

    fn aborts(&mut self, authors: &[u16], doubt: &Doubt) -> bool {
        authors
            .iter()
            .any(|author| self.state.doubt(ReplicaId(*author), doubt.clone(), self.now, &self.group))
    }

    fn fails(&mut self, command: &str) {
        assert_eq!([self.admit(&[command]), self.admit(&[])].concat(), [command]);
        assert!(self.aborts(&[0, 1], &Doubt { has_waited: true, ..self.suspecting(&[0]) }));
    }

    fn is_paused(&self, command: &str) -> bool {
        self.state.quarantines.refusal(caller(command.as_bytes()), command.as_bytes(), self.now).is_some()
    }

    /// `results` are those since the last checkpoint.
    fn confirms(&mut self, slot: u64, results: &[u8], voters: &[u8]) -> bool {
        let results: Vec<Digest> = results.iter().map(|byte| Digest([*byte; 32])).collect();
        let digest = results.iter().fold(Digest::default(), Confirm::chained);
        let statement = Confirm::statement(Slot(slot), &digest, &self.group);
        let votes = voters.iter().map(|id| (ReplicaId((*id).into()), key(*id).sign(&statement))).collect();
        let rules = Rules { group: &self.group, config: &Default::default(), verifier: &Verifier::new(8) };
        self.state.confirm(&Confirm { slot: Slot(slot), results, digest, votes }, &rules).is_some()
    }
}

#[test]
fn a_confirmation_needs_n_minus_f_different_members() {
    let mut log = Log::new(ProtocolName::Pbft);
    log.admit(&["put a"]);
    assert!(![&[0, 1][..], &[0, 1, 1], &[0, 1, 9]].iter().any(|voters| log.confirms(1, &[7], voters)));
    assert!(log.confirms(1, &[7], &[0, 1, 3]) && log.state.is_idle());
}

#[test]
fn a_confirmation_cannot_contradict_an_earlier_one() {
    let mut log = Log::new(ProtocolName::Paxos);
    (0..3).for_each(|_| drop(log.admit(&["put a"])));
    assert!(log.confirms(1, &[7], &[]));
    assert!(!log.confirms(3, &[6, 8, 9], &[]));
    assert!(log.confirms(3, &[7, 8, 9], &[]) && log.state.is_idle());
}

#[test]
fn of_confirmation_and_abort_the_first_in_the_log_wins() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.admit(&["put a"]);
    assert!(log.aborts(&[0, 1], &log.timed_out()));
    assert_eq!(log.admit(&[]), ["put a"]);
    assert!(!log.confirms(1, &[7], &[]));
    let late = log.timed_out();
    log.admit(&["put b"]);
    assert!(log.confirms(2, &[7], &[]) && !log.aborts(&[0, 1, 2], &late));
}

#[test]
fn only_the_culprit_gets_a_fault_and_the_others_run_again_in_order() {
    let mut log = Log::new(ProtocolName::Pbft);
    log.admit(&["put a", "spin b", "put c"]);
    log.admit(&["put d"]);
    assert!(!log.aborts(&[0, 1, 1], &log.suspecting(&[1])));
    assert!(log.aborts(&[2], &log.suspecting(&[1])));
    assert!(!log.state.may_start(true), "a checkpoint comes first");
    assert_eq!(log.admit(&["put e"]), ["put a", "put c", "put d", "put e"]);
    assert!(matches!(&log.faults[..], [why] if why.contains("no effect")));
}

#[test]
fn several_suspects_run_alone_before_one_is_blamed() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.admit(&["get a", "spin b", "put c", "put d"]);
    assert!(log.aborts(&[0, 1], &log.suspecting(&[0, 1])));
    assert_eq!(log.admit(&[]), ["put c", "put d"]);
    assert!(log.confirms(2, &[7], &[]));
    assert_eq!([(); 2].map(|()| log.admit(&[]).join(", ")), ["get a", "spin b"]);
    assert!(log.faults.is_empty());
}

#[test]
fn other_verbs_pass_one_that_has_hung_for_a_limited_number_of_slots() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.admit(&["spin a", "spin b"]);
    assert!(log.aborts(&[0, 1], &log.suspecting(&[0])));
    assert!(log.admit(&["spin c"]).is_empty(), "others may wait behind it for their order");
    assert!((0..63).all(|_| log.admit(&["put e"]) == ["put e"]));
    assert_eq!(log.admit(&["put f"]), ["spin b", "spin c", "put f"]);
}

#[test]
fn verbs_that_hang_in_turn_are_all_deferred_but_starve_no_task() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.admit(&["spin a", "spin b"]);
    let passes = |number: &u32| {
        assert!(log.aborts(&[0, 1], &log.suspecting(&[0])));
        log.admit(&[&format!("verb{number} a")]).len() == 1
    };
    assert_eq!((0..20).take_while(passes).count(), 8);
}

#[test]
fn commands_precede_the_timers_behind_one_that_has_hung() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.state.push(Work::Timers { budget: 8, parked: Vec::new() });
    log.admit(&[]);
    let place = Place { slot: Slot(1), position: 0, path: vec![2], history: Digest::default() };
    let suspect =
        Suspect { root: Root { place, call: Call::of(caller(b"a"), b"spin") }, entries: Vec::new() };
    let observed = Some(Observed { mistake: Mistake::Hang, suspects: vec![suspect] });
    assert!(log.aborts(&[0, 1], &Doubt { observed, ..log.timed_out() }));
    assert!(matches!(&log.admit(&[])[..], [timers] if timers.contains("budget: 3")));
    log.state.push(Work::Timers { budget: 8, parked: Vec::new() });
    assert_eq!(log.admit(&["put a"]), ["put a"]);
}

#[test]
fn no_task_of_timers_stays_behind_a_postponed_timer() {
    let mut log = Log::new(ProtocolName::Minbft);
    log.state.push(Work::Timers { budget: 16, parked: Vec::new() });
    for tasks in [16, 16, 16, 1] {
        (0..2).for_each(|_| drop(log.admit(&[])));
        assert!(log.aborts(&[0, 1], &log.timed_out()));
        assert_eq!(log.state.carried().count(), tasks);
    }
    assert!(log.state.carried().all(Work::keeps_its_place));
}

#[test]
fn a_command_waits_for_only_one_attempt_of_another() {
    let mut log = Log::new(ProtocolName::Minbft);
    log.admit(&["put a"]);
    log.admit(&["put b"]);
    assert!(log.aborts(&[0, 1], &log.timed_out()));
    assert_eq!(log.admit(&[]), ["put b"]);
    assert!(log.confirms(3, &[7], &[0, 1]));
    assert_eq!(log.admit(&[]), ["put a"]);
}

#[test]
fn a_liar_and_slow_replicas_cause_no_fault_but_a_repeatable_refusal() {
    let mut log = Log::new(ProtocolName::Pbft);
    log.admit(&["put a"]);
    for is_last in [false, false, true] {
        assert!(!log.aborts(&[3], &Doubt { has_waited: true, ..log.suspecting(&[0]) }));
        assert!(log.aborts(&[0, 1], &log.timed_out()));
        assert_eq!(log.admit(&[]).is_empty(), is_last);
    }
    assert!(log.faults[0].starts_with(TRY_LATER) && log.state.faults().next().is_none());
    log.admit(&["put b"]);
    assert!(log.aborts(&[0, 1, 2], &log.timed_out()));
    assert!(
        log.admit(&[]).is_empty() && log.faults[1].starts_with(TRY_LATER),
        "timeouts cannot grow further"
    );
}

#[test]
fn a_quarantine_is_as_narrow_as_its_culprits_allow() {
    let mut log = Log::new(ProtocolName::Paxos);
    let calls = ["spin 1 a", "spin 9 a", "spin 9 e", "put 1 a"];
    let of_one_key = Vec::from_iter((2..=8).map(|number| format!("spin {number} a")));
    let of_one_key = Vec::from_iter(of_one_key.iter().map(String::as_str));
    let steps = [&["spin 1 a"][..], &["spin 1 a"], &of_one_key, &["spin b", "spin c", "spin d"]];
    for (paused, culprits) in steps.into_iter().enumerate() {
        culprits.iter().for_each(|culprit| log.fails(culprit));
        assert_eq!(Vec::from_iter(calls.into_iter().filter(|call| log.is_paused(call))), calls[..paused]);
    }
}

#[test]
fn the_mistakes_of_one_caller_behind_a_gateway_pause_only_their_own_bytes() {
    let mut log = Log::new(ProtocolName::Paxos);
    for round in 0..3 {
        (0..7).for_each(|number| log.fails(&format!("convert {round}{number} a")));
        assert_eq!([log.admit(&["convert good a"]), log.admit(&[])].concat(), ["convert good a"]);
        assert!(log.confirms(log.slot.0, &[1], &[]));
    }
    log.fails("convert 00 a");
    assert!(log.is_paused("convert 00 a") && !log.is_paused("convert good a"));
}

#[test]
fn a_quarantine_doubles_up_to_an_hour_and_is_forgotten() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.fails("spin a");
    for minutes in [1, 2, 4, 8, 16, 32, 60, 60] {
        log.fails("spin a");
        log.now = log.now.plus_ms(minutes * 60_000 - 1);
        assert!(log.is_paused("spin a"));
        log.now = log.now.plus_ms(1);
    }
    log.now = log.now.plus_ms(600_000);
    log.fails("spin a");
    assert!(!log.is_paused("spin a"));
}

#[test]
fn one_caller_cannot_renew_a_quarantine_for_all() {
    let mut log = Log::new(ProtocolName::Paxos);
    ["spin a", "spin b", "spin d", "spin m"].into_iter().for_each(|culprit| log.fails(culprit));
    assert!(log.is_paused("spin 9 c"));
    log.now = log.now.plus_ms(60_000);
    (1..=8).for_each(|number| log.fails(&format!("spin {number} m")));
    assert!(log.is_paused("spin 9 m") && !log.is_paused("spin 9 c"));
}

#[test]
fn a_slow_read_that_has_fallen_back_counts_toward_no_quarantine() {
    use Mistake::{Exit, Hang, Reply};
    for protocol in [ProtocolName::Pbft, ProtocolName::Minbft] {
        let is_paused = |mistake: Mistake, witnesses: u16| {
            let mut log = Log::new(protocol);
            for _ in 0..2 {
                assert_eq!([log.admit(&["scan a"]), log.admit(&[])].concat(), ["scan a"]);
                let mut doubt = log.suspecting(&[0]);
                doubt.observed.as_mut().unwrap().mistake = mistake;
                for author in 0..3 {
                    doubt.is_fallback = author < witnesses;
                    assert_eq!(log.aborts(&[author], &doubt), author == 2);
                }
            }
            assert_eq!(log.state.faults().count(), 2);
            log.is_paused("scan a")
        };
        assert!(!is_paused(Hang, 2));
        assert!(is_paused(Reply, 3), "each call would fall back, and abort slots");
        assert!(is_paused(Hang, 1), "one replica may lie");
        assert!(is_paused(Exit, 3), "each call would restart the program");
    }
}

#[test]
fn with_trusted_cores_a_quarantine_needs_all_replicas() {
    let mut log = Log::new(ProtocolName::Minbft);
    (0..3).for_each(|_| log.fails("spin a"));
    for _ in 0..2 {
        assert_eq!(log.admit(&["spin a"]).len() + log.admit(&[]).len(), 1);
        assert!(log.aborts(&[0, 1, 2], &log.suspecting(&[0])));
    }
    assert!(log.is_paused("spin a"));
}

#[test]
fn a_release_that_is_open_at_the_end_of_a_rescued_log_holds() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.state.push(Work::Release);
    log.state.is_release_tentative = true;
    log.admit(&[]);
    log.state.close_all();
    assert!(!log.state.is_release_tentative);
}

#[test]
fn a_snapshot_restores_the_state_at_its_checkpoint() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.admit(&["put a"]);
    log.admit(&["spin b", "put c"]);
    assert!(log.confirms(1, &[7], &[]) && !log.state.takes_checkpoint(true));
    assert!(log.aborts(&[0, 1], &log.suspecting(&[0])) && log.state.takes_checkpoint(false));
    assert_eq!(borsh::from_slice::<Confirmation>(&smr_wire::encode(&log.state)).unwrap(), log.state);
}

#[test]
fn a_pause_outlasts_a_release_and_resuming_also_ends_a_quarantine() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.state.quarantines.pause("put");
    log.state.quarantines.lift();
    (0..2).for_each(|_| log.fails("spin a"));
    assert!(log.admit(&["put a", "spin a"]).is_empty());
    ["put", "spin"].into_iter().for_each(|verb| log.state.quarantines.resume(verb));
    assert!(log.admit(&[]).is_empty(), "this ends the deferral");
    assert_eq!(log.admit(&["put a", "spin a"]).len(), 2);
}

#[test]
fn a_change_of_timers_shares_no_slot_with_the_command_that_hangs() {
    let mut log = Log::new(ProtocolName::Paxos);
    log.admit(&["spin a"]);
    log.state
        .change_timers(TimerChange { action: TimerAction::Cancel, selection: Default::default() }, log.now);
    assert!(log.state.abort() && log.admit(&[]).is_empty() && !log.state.has_changes());
    assert_eq!(log.admit(&[]), ["spin a"]);
}

#[test]
fn no_deadline_and_no_quarantine_keeps_a_wrong_time() {
    let (mut log, by_ms) = (Log::new(ProtocolName::Paxos), 1 << 35);
    log.now.0 += by_ms;
    (0..2).for_each(|_| log.fails("spin a"));
    let (key, deadline) = ((caller(b"b"), CommandId::opening(1)), Some(log.now.plus_ms(9000)));
    log.state.push(Work::Command(Command {
        key,
        caller: key.0,
        bytes: b"put b".into(),
        deadline,
        is_reader: false,
    }));
    log.admit(&[]);
    log.state.urge(log.now);
    log.now.0 -= by_ms;
    log.state.set_time_back(by_ms, log.now);
    assert_eq!(log.state.deadline(), Some(log.now.plus_ms(URGED_MS)));
    assert!(!log.state.may_start(true) && log.state.abort() && log.admit(&[]).is_empty());
    assert_eq!(log.faults.last().unwrap(), EXPIRED);
    assert!(log.state.quarantines.paused(log.now).map(|(_, until)| until.since(log.now)).eq([60_000]));
}

#[test]
fn a_task_that_outlasts_the_log_again_and_again_is_refused_as_repeatable() {
    let mut log = Log::new(ProtocolName::Pbft);
    log.admit(&["spin a"]);
    for second in 1..=15 {
        log.now = log.now.plus_ms(1000);
        assert!(log.state.abort_at_end(log.now));
        assert_eq!(log.admit(&[]).is_empty(), second == 15);
    }
    assert!(log.faults[0].starts_with(TRY_LATER) && log.state.faults().next().is_none());
}

#[test]
fn waiting_commands_that_fail_on_some_replicas_are_refused_and_their_waker_is_no_culprit() {
    for observers in [1, 2] {
        let mut log = Log::new(ProtocolName::Paxos);
        log.admit(&["wait a", "wait b"]);
        let mut observed = [0, 1].map(|position| log.suspecting(&[position]).observed);
        observed[observers..].fill(None);
        assert!(log.confirms(1, &[7], &[]));
        log.admit(&["wake c"]);
        for _ in 0..3 {
            let [one, other] = observed.clone().map(|observed| Doubt { observed, ..log.timed_out() });
            assert!(!log.aborts(&[0], &one) && log.aborts(&[1], &other));
            log.admit(&[]);
        }
        assert_eq!(log.state.open[0].started.stops.len(), observers);
        assert!(log.faults[0].starts_with(TRY_LATER) && log.state.faults().next().is_none());
        assert_eq!(log.state.scaled(1), 1, "no replica was slow");
    }
}

#[test]
fn with_trusted_cores_a_waiting_command_on_which_two_replicas_differ_is_refused() {
    let mut log = Log::new(ProtocolName::Minbft);
    log.admit(&["wait a"]);
    let place = log.suspecting(&[0]).observed.unwrap().suspects.remove(0).root.place;
    assert!(log.confirms(1, &[7], &[0, 1]));
    log.admit(&["wake b"]);
    for stops in [0, 0, 1] {
        assert!(log.aborts(&[0, 1], &Doubt { disputed: vec![place.clone()], ..log.timed_out() }));
        log.admit(&[]);
        assert_eq!(log.state.open[0].started.stops.len(), stops);
    }
}
