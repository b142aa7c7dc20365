use smr_wire::frames::Accepts;
use smr_wire::idempotency::{IdempotencyKey, KEY_REUSED, KEYS_FULL, freed};

use super::*;

const LATER: SessionId = SessionId::opened(Slot(1), SessionId::INDEX_MIN);

fn later(number: u64) -> CommandId {
    CommandId { session: LATER, number: RequestNumber(number) }
}

impl Bench {
    /// A client whose contact claims to read no deadlines.
    fn keyed() -> Bench {
        let mut bench = Bench::new(Config::default(), 1);
        bench.step([Event::Start]);
        bench.connect_all();
        bench.open_later();
        bench
    }

    fn open_later(&mut self) {
        let about = self.requests().last().map(|(_, request)| opening(request)).unwrap();
        self.certify(A, 1, &[(about, Outcome::Opened(LATER))]);
    }

    fn call_once(&mut self) {
        self.call_with(Ticket(1), KeyHeader::new(IdempotencyKey::of(b"a"), 0));
    }

    fn call_with(&mut self, ticket: Ticket, header: KeyHeader) {
        let (header, command) = (Some(Box::new(header)), b"pay".to_vec());
        self.step([Event::CallWithin {
            ticket,
            header,
            command,
            limit_ms: 10_000,
            accepts: Accepts::ReplyKeys,
        }]);
    }

    /// The number and header of the one command that was sent last.
    fn sent(&self) -> (u64, KeyHeader) {
        let (_, request) = self.requests().pop().unwrap();
        let Call::TimedCommands { commands, .. } = request.call else { panic!("{request:?}") };
        let (header, command) = commands[0].keyed().unwrap();
        assert_eq!(command, b"pay");
        (commands[0].command.number.0, header)
    }

    fn failure(&self) -> Failure {
        let failure = |effect: &Effect| match effect {
            Effect::Done { result, .. } => result.clone().err(),
            _ => None,
        };
        self.effects.iter().find_map(failure).unwrap()
    }
}

#[test]
fn a_session_with_a_low_index_gets_keys_too() {
    let mut bench = Bench::timed(Config::default(), 1);
    bench.call_once();
    assert_eq!(bench.sent().1.deadline_ms, 9000);
}

#[test]
fn acknowledgements_expire_at_once_and_leave_their_session_open() {
    let (mut bench, header) = (Bench::keyed(), KeyHeader::acknowledging());
    bench.call_with(Ticket(7), header);
    assert_eq!(bench.sent(), (1, header));
    bench.certify(A, 2, &[(later(1), Outcome::Fault(smr_wire::client::EXPIRED.into()))]);
    assert_eq!(bench.failure(), Failure::Expired);
    bench.call_once();
    assert_eq!(bench.sent().0, 2);
}

#[test]
fn a_freed_key_is_taken_over_under_a_new_number() {
    let mut bench = Bench::keyed();
    bench.call_once();
    let (_, first) = bench.sent();
    bench.certify(A, 2, &[(later(1), freed(at(5)))]);
    assert_eq!(bench.sent(), (2, KeyHeader { replaces: at(5), ..first }));
}

#[test]
fn a_refused_key_is_a_failure_after_which_the_command_has_not_run() {
    let mut bench = Bench::keyed();
    for (number, why) in (1..).zip([KEY_REUSED, KEYS_FULL]) {
        bench.call_once();
        bench.certify(A, 2, &[(later(number), Outcome::Fault(why.into()))]);
        assert_eq!(bench.failure(), Failure::Forbidden { why });
    }
}

#[test]
fn a_command_keeps_its_key_when_it_is_asked_for_again_also_by_another_run_of_the_client() {
    let mut bench = Bench::keyed();
    bench.call_once();
    let (_, first) = bench.sent();
    bench.pass(10_000);
    let Failure::Unknown(unknown) = bench.failure() else { panic!("{:?}", bench.failure()) };
    assert!(!matches!(unknown.last, Some(Trouble::Expires { .. })), "it may have joined a later call");
    for (mut bench, deadline_ms) in [(bench, 37_000), (Bench::open(Config::default(), 1), first.deadline_ms)]
    {
        bench.step([Event::Again { ticket: Ticket(2), unknown: (*unknown).clone() }]);
        bench.connect_all();
        assert_eq!(bench.sent(), (1, KeyHeader { deadline_ms, ..first }));
    }
}

#[test]
fn a_command_that_is_asked_for_again_has_a_key_if_it_has_a_header() {
    const EARLIER: SessionId = SessionId::opened(Slot(1), 0);
    let (plain, with_header) = (b"pay".to_vec(), KeyHeader::new(IdempotencyKey::of(b"a"), 0).before(b"pay"));
    for (session, command, has_key) in
        [(LATER, &with_header, true), (LATER, &plain, false), (EARLIER, &with_header, true)]
    {
        let mut bench = Bench::timed(Config::default(), 1);
        let unknown = Unknown { command: command.clone(), ..unknown(session, 1) };
        bench.step([Event::Again { ticket: Ticket(2), unknown }]);
        assert_eq!(matches!(bench.requests()[0].1.call, Call::TimedCommands { .. }), has_key);
    }
}
