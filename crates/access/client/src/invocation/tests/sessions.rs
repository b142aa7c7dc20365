//! Sessions that end, and commands that are asked for again.

use super::*;

#[test]
fn after_the_deadline_a_command_may_be_asked_again_under_its_number() {
    let mut bench = Bench::open(Config::default(), 2);
    bench.step([call(1), call(2)]);
    bench.pass(31_000);
    let done = bench.done();
    let [(1, Err(Failure::Unknown(unknown))), (2, Err(_))] = done.as_slice() else { panic!("{done:?}") };
    assert_eq!((unknown.session, unknown.number), (SESSION, RequestNumber(1)));
    assert!(bench.client.is_idle() && bench.client.exchanges.is_empty());
    bench.step([Event::Again { ticket: Ticket(7), unknown: (**unknown).clone() }]);
    assert_eq!(numbers(&bench.requests()[0].1), [1]);
    let contact = bench.asked();
    bench.step([Event::Again { ticket: Ticket(8), unknown: (**unknown).clone() }]);
    assert!(matches!(bench.done()[..], [(8, Err(Failure::Unknown(_)))]), "once at a time");
    bench.certify(contact, 4, &[(at(1), answer("a"))]);
    assert_eq!(bench.done(), [(7, certified("a", 4, 1))]);
}

#[test]
fn a_session_that_is_closed_is_given_back_once_and_a_later_call_opens_another() {
    let mut bench = Bench::open(Config::default(), 1);
    bench.step([call(1), Event::Close]);
    assert_eq!(bench.requests().len(), 1, "a call is under way");
    bench.certify(A, 2, &[(at(1), answer("x"))]);
    bench.step([Event::Close, Event::Close]);
    let calls: Vec<Call> = bench.requests().into_iter().map(|(_, request)| request.call).collect();
    assert_eq!(calls, [Call::Close { session: SESSION }]);
    bench.step([call(2)]);
    assert!(matches!(bench.requests()[..], [(A, Request { call: Call::Open { .. }, .. })]));
}

#[test]
fn a_session_stays_open_in_which_an_outcome_is_not_known() {
    let config = Config { silence_ms: 86_400_000, ..Config::default() };
    let mut bench = Bench::open(config.clone(), 1);
    bench.step([call(1)]);
    bench.pass(config.deadline_ms);
    assert!(matches!(bench.done()[..], [(1, Err(Failure::Unknown(_)))]));
    bench.step([Event::Close]);
    assert_eq!(bench.requests(), []);
}

#[test]
fn a_number_that_an_earlier_run_of_this_client_gave_out_is_given_to_no_other_command() {
    let mut bench = Bench::open(Config::default(), 1);
    bench.step([Event::Again { ticket: Ticket(7), unknown: unknown(SESSION, 5) }]);
    bench.step([Event::Again { ticket: Ticket(8), unknown: unknown(SessionId(78), 20) }]);
    bench.step([call(1)]);
    assert_eq!(numbers(&bench.requests()[0].1), [6], "numbers of another session do not count");
}

#[test]
fn only_commands_of_a_session_can_be_asked_again() {
    let config = Config::default();
    let too_large = vec![0; exchange::command_bytes_max(&config) + 1];
    let mut bench = Bench::open(config, 1);
    let of_nobody = [unknown(SessionId(0), 5), unknown(SESSION, 0)];
    for bad in of_nobody.into_iter().chain([Unknown { command: too_large, ..unknown(SESSION, 5) }]) {
        bench.step([Event::Again { ticket: Ticket(7), unknown: bad.clone() }]);
        assert_eq!(bench.done(), [(7, Err(Failure::Unknown(Box::new(bad))))]);
        assert_eq!(bench.requests(), []);
    }
    let largest = vec![0; exchange::command_bytes_max(&Config::default())];
    bench.step([Event::Again {
        ticket: Ticket(7),
        unknown: Unknown { command: largest, ..unknown(SESSION, 5) },
    }]);
    assert_eq!(bench.requests().len(), 1);
}

#[test]
fn only_so_many_are_asked_again_at_once() {
    let mut bench = Bench::open(Config { window: 2, calls_waiting_max: 3, ..Config::default() }, 1);
    let again = |number| Event::Again { ticket: Ticket(number), unknown: unknown(SESSION, number) };
    bench.step((1..=6).map(again));
    assert_eq!(bench.done(), [], "a window, those that wait, and an opening");
    bench.step([again(7)]);
    assert_eq!(bench.done(), [(7, Err(Failure::Unknown(Box::new(unknown(SESSION, 7)))))]);
}

#[test]
fn a_command_that_was_never_sent_is_unreachable_and_never_sent_later() {
    let mut bench = Bench::open(Config { deadline_ms: 100, ..Config::default() }, 1);
    bench.step([Event::Disconnected { contact: A, why: "refused".into() }]);
    bench.step([call(1)]);
    bench.clock += 100;
    bench.step([Event::Timer]);
    let last = Some(Trouble::Channel("refused".into()));
    assert_eq!(bench.done(), [(1, Err(Failure::Unreachable { last }))]);
    bench.step([call(2)]);
    bench.armed.get_or_insert(0);
    bench.pass(250);
    for (_, request) in bench.requests() {
        assert_eq!(numbers(&request), [2]);
    }
}

#[test]
fn a_gone_session_is_followed_by_a_new_one() {
    let mut bench = Bench::open(Config::default(), 2);
    let gone = Outcome::Refused(Refusal::SessionGone);
    bench.step([call(1), call(2)]);
    let contact = bench.asked();
    // Late enough for the command to have been executed before the service dropped the session.
    bench.clock += SESSION_KEPT_MS;
    bench.certify(contact, 5, &[(at(1), gone.clone()), (at(2), answer("in time"))]);
    let refused = Err(Failure::Refused(Refusal::SessionGone));
    assert_eq!(bench.done(), [(1, refused), (2, certified("in time", 5, 2))]);
    assert_eq!(bench.requests(), [], "a new session only when a call needs one");
    bench.step([call(3)]);
    let about = opening(&bench.requests()[0].1);
    bench.certify(contact, 6, &[(about, Outcome::Opened(SessionId(78)))]);
    assert_eq!(numbers(&bench.requests()[0].1), [1]);
    bench.certify(contact, 7, &[(at(1), gone)]);
    assert_eq!(bench.done(), [], "of the old session, under the same number");
}

#[test]
fn a_command_that_was_sent_twice_may_have_been_executed_before_its_session_was_gone() {
    let mut bench = Bench::open(Config::default(), 2);
    bench.step([call(1)]);
    bench.pass(600);
    let second = bench.requests()[0].0;
    bench.certify(second, 5, &[(at(1), Outcome::Refused(Refusal::SessionGone))]);
    assert_eq!(bench.done(), [(1, Err(Failure::Refused(Refusal::SessionGone)))]);
}

#[test]
fn commands_whose_session_was_gone_before_they_came_run_in_a_new_one() {
    let mut bench = Bench::open(Config::default(), 1);
    let gone = Outcome::Refused(Refusal::SessionGone);
    let mut session = SESSION;
    let mut pauses = Vec::new();
    bench.step([call(1), call(2)]);
    for next in 78..81 {
        let about = |number| CommandId { session, number: RequestNumber(number) };
        bench.certify(A, next, &[(about(1), gone.clone()), (about(2), gone.clone())]);
        assert_eq!(
            (bench.done(), bench.requests()),
            (vec![], vec![]),
            "not at once, as others open sessions too"
        );
        let before = bench.clock;
        bench.tick();
        pauses.push(bench.clock - before);
        session = SessionId(next);
        let opening = opening(&bench.requests()[0].1);
        bench.certify(A, next, &[(opening, Outcome::Opened(session))]);
        assert_eq!(numbers(&bench.requests()[0].1), [1, 2]);
    }
    assert!(pauses.is_sorted() && pauses[0] > 0, "{pauses:?}");
    let about = |number| CommandId { session, number: RequestNumber(number) };
    bench.certify(A, 90, &[(about(1), answer("x")), (about(2), answer("y"))]);
    assert_eq!(bench.done(), [(1, certified("x", 90, 1)), (2, certified("y", 90, 2))]);
}

#[test]
fn a_session_ends_with_no_other_refusal_and_with_no_other_session() {
    let mut bench = Bench::open(Config::default(), 1);
    bench.step([call(1)]);
    bench.certify(A, 2, &[(at(1), Outcome::Refused(Refusal::TooLarge))]);
    bench.step([Event::Again { ticket: Ticket(7), unknown: unknown(SessionId(76), 3) }]);
    let of_another = CommandId { session: SessionId(76), number: RequestNumber(3) };
    bench.certify(A, 3, &[(of_another, Outcome::Refused(Refusal::SessionGone))]);
    assert_eq!(bench.done(), [(7, Err(Failure::Refused(Refusal::SessionGone)))]);
    bench.step([call(2)]);
    assert_eq!(numbers(&bench.requests()[0].1), [2]);
}

#[test]
fn a_refusal_to_open_a_session_fails_all_that_waits() {
    let mut bench = Bench::new(Config::default(), 1);
    bench.step([call(1), call(2)]);
    bench.connect_all();
    let about = opening(&bench.requests()[0].1);
    bench.certify(A, 3, &[(about, Outcome::Fault("no".into()))]);
    assert_eq!(bench.done(), [1, 2].map(|ticket| (ticket, Err(Failure::Fault("no".into())))));
}
