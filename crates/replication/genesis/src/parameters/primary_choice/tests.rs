use smr_consensus::ProtocolName;
use smr_predict::latency::Answering;

use super::*;

const WASHINGTON: u16 = 0;
const FRANKFURT: u16 = 1;
const TOKYO: u16 = 2;
const SYDNEY: u16 = 3;
const DISTANT_MS: [[u16; 4]; 4] =
    [[0, 92, 168, 214], [92, 0, 236, 250], [168, 236, 0, 115], [214, 250, 115, 0]];

const MINUTE: u64 = 13;
const HOUR: u64 = 750;

/// The replica in Washington, with the reports that it gets. Each of its choices takes effect.
struct Observer {
    choice: PrimaryChoice,
    term: Term,
    round_trips_ms: [[u16; 4]; 4],
    shares: [u16; 4],
    commands: u64,
}

impl Observer {
    fn new(primary: u16, load: u16) -> Observer {
        Observer {
            choice: PrimaryChoice::default(),
            term: Term { configuration: ConfigurationNumber(0), view: View(0), primary: ReplicaId(primary) },
            round_trips_ms: DISTANT_MS,
            shares: all_at(load),
            commands: 1000,
        }
    }

    /// The new primaries of these rounds.
    fn run(&mut self, rounds: u64) -> Vec<u16> {
        (0..rounds).filter_map(|_| self.round()).collect()
    }

    fn round(&mut self) -> Option<u16> {
        self.choice.enter(self.term);
        let own = self.commands * u64::from(self.shares[0]) / u64::from(WHOLE);
        self.choice.count(Count { all: self.commands, own });
        for (peer, (share, ms)) in self.shares.into_iter().zip(self.round_trips_ms).enumerate().skip(1) {
            self.choice.add(ReplicaId::at(peer), LoadReport { share, round_trips_ms: ms.into() });
        }
        while !self.choice.tick() {}
        if let Some(report) = self.choice.report(self.round_trips_ms[0].into()) {
            self.choice.add(ReplicaId(WASHINGTON), report);
        }
        let to = self.choice.choose(ReplicaId(WASHINGTON), &pbft())?.to.0;
        self.change_view(to);
        Some(to)
    }

    fn change_view(&mut self, primary: u16) {
        self.term = Term { view: self.term.view.next(), primary: ReplicaId(primary), ..self.term };
        self.choice.enter(self.term);
    }
}

fn pbft() -> Service {
    Service { protocol: ProtocolName::Pbft.profile(), replicas: 4, faults: 1, answering: Answering::AtOnce }
}

fn all_at(contact: u16) -> [u16; 4] {
    [0, 1, 2, 3].map(|replica| if replica == contact { WHOLE } else { 0 })
}

#[test]
fn the_primary_moves_once_to_a_lasting_load_and_the_reason_lasts_as_long_as_its_view() {
    let mut observer = Observer::new(FRANKFURT, TOKYO);
    assert!(observer.run(LASTING_ROUNDS).is_empty());
    assert_eq!(observer.run(HOUR), [TOKYO]);
    let (from, to) = (ReplicaId(FRANKFURT), ReplicaId(TOKYO));
    let reason = PrimaryMove { to, from, contact: to, load_percent: 100, before_ms: 484, after_ms: 336 };
    assert_eq!(observer.choice.reason(), Some(reason));
    observer.change_view(SYDNEY);
    assert_eq!(observer.choice.reason(), None);
}

#[test]
fn near_replicas_an_idle_service_and_an_even_load_keep_their_primary() {
    let gaining = || Observer::new(WASHINGTON, TOKYO);
    assert_eq!(gaining().run(MINUTE), [TOKYO]);
    for mut observer in [
        Observer { round_trips_ms: [[45; 4]; 4], ..gaining() },
        Observer { commands: 1, ..gaining() },
        Observer { shares: [250; 4], ..gaining() },
    ] {
        assert!(observer.run(2 * MINUTE).is_empty());
    }
}

#[test]
fn bursts_do_not_add_up() {
    let mut observer = Observer::new(WASHINGTON, TOKYO);
    for commands in [1_000_000, 0].repeat(5) {
        observer.commands = commands;
        assert!(observer.run(4).is_empty());
    }
}

#[test]
fn no_false_share_and_no_shortened_round_trip_causes_a_move() {
    for shares in [all_at(WASHINGTON), [250; 4], [100, 600, 300, 0]] {
        for (faulty, share) in (1..4).flat_map(|faulty| [0, 500, WHOLE, u16::MAX].map(|it| (faulty, it))) {
            let mut observer = Observer { shares, ..Observer::new(WASHINGTON, WASHINGTON) };
            (observer.shares[faulty], observer.round_trips_ms[faulty]) = (share, [0; 4]);
            assert!(observer.run(MINUTE).is_empty(), "{shares:?}, but {faulty} reports {share}");
        }
    }
}

#[test]
fn a_near_replica_that_claims_long_links_causes_no_move() {
    for far in 0..8_u16 {
        let mut round_trips_ms = [[1; 4]; 4];
        round_trips_ms[3] = [1, 2, 4, 8].map(|peer: u16| if far & peer == 0 { 0 } else { 1000 });
        let mut observer = Observer { round_trips_ms, shares: [250; 4], ..Observer::new(0, 0) };
        assert!(observer.run(MINUTE).is_empty(), "{round_trips_ms:?}");
    }
}

#[test]
fn a_replica_without_a_report_is_no_candidate_nor_is_a_former_member() {
    let reports = [(0, 0), (1, 0), (3, WHOLE)]
        .map(|(by, share)| (ReplicaId::at(by), LoadReport { share, round_trips_ms: DISTANT_MS[by].into() }));
    let former = LoadReport { share: WHOLE, round_trips_ms: Vec::new() };
    let reports = reports.iter().map(|(by, it)| (*by, it)).chain([(ReplicaId(6), &former)]).collect();
    let moves = pbft().gaining_moves(ReplicaId(FRANKFURT), &reports);
    assert!(!moves.is_empty() && moves.iter().all(|it| [WASHINGTON, SYDNEY].contains(&it.to.0)), "{moves:?}");
}

#[test]
fn reports_that_always_favour_another_primary_move_it_ever_more_rarely() {
    let mut observer = Observer::new(WASHINGTON, TOKYO);
    let mut moves_in = |rounds: u64| {
        let round = |_| {
            observer.shares = all_at(if observer.term.primary.0 < TOKYO { TOKYO } else { FRANKFURT });
            observer.round()
        };
        (0..rounds).filter_map(round).count()
    };
    moves_in(12 * HOUR);
    assert!((1..=12).contains(&moves_in(12 * HOUR)), "at most one in an hour");
}

#[test]
fn a_candidate_that_fails_as_the_primary_waits_twice_as_long_each_time() {
    let mut observer = Observer::new(WASHINGTON, TOKYO);
    let waits = [(); 4].map(|()| {
        let rounds = (0..HOUR).find(|_| observer.round() == Some(TOKYO));
        observer.change_view(FRANKFURT);
        rounds.map(|rounds| rounds / MINUTE)
    });
    assert_eq!(waits, [0, 5, 10, 20].map(Some));
}

#[test]
fn a_replica_that_loses_the_role_once_a_day_is_barred_only_briefly() {
    let mut bars = Bars::default();
    for round in (0..20).map(|day| day * 24 * HOUR) {
        bars.add(ReplicaId(TOKYO), round);
        assert!(!bars.contains(ReplicaId(TOKYO), round + 5 * MINUTE));
    }
}

#[test]
fn the_primary_returns_after_each_new_configuration() {
    let mut observer = Observer::new(WASHINGTON, TOKYO);
    let first = observer.term;
    for number in 0..4 {
        observer.term = Term { configuration: ConfigurationNumber(number), ..first };
        assert_eq!(observer.run(MINUTE), [TOKYO]);
    }
}
