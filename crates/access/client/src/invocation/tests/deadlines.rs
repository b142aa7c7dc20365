//! Deadlines, after which an outcome is certain.

use super::*;

/// The deadlines in a request, in ms since the session was opened.
fn deadlines(request: &Request) -> Vec<u64> {
    match &request.call {
        Call::TimedCommands { commands, .. } => commands.iter().map(|timed| timed.deadline_ms).collect(),
        _ => Vec::new(),
    }
}

fn expired(number: u64) -> [(CommandId, Outcome); 1] {
    [(at(number), Outcome::Fault(EXPIRED.into()))]
}

#[test]
fn deadlines_count_from_the_reply_that_opened_the_session_and_leave_time_for_an_answer() {
    for (deadline_ms, sent_ms) in [(30_000, 27_000), (1_000, 900), (1, 1)] {
        let mut bench = Bench::timed(Config { deadline_ms, ..Config::default() }, 1);
        bench.pass(5_000);
        bench.step([call(1)]);
        assert_eq!(deadlines(&bench.requests()[0].1), [5_000 + sent_ms]);
    }
}

#[test]
fn a_contact_that_knows_no_deadlines_gets_the_same_commands_without_them() {
    let mut bench = Bench::timed(Config::default(), 2);
    bench.step([call(1)]);
    assert_eq!(deadlines(&bench.requests()[0].1).len(), 1);
    bench.timed = false;
    bench.pass(600);
    let (_, request) = &bench.requests()[0];
    assert_eq!((numbers(request), deadlines(request)), (vec![1], vec![]));
    assert_eq!(request.check(service(), &Verifier::new(1)), Ok(()));
}

#[test]
fn a_certified_end_at_the_deadline_shows_that_the_command_was_not_executed() {
    let mut bench = Bench::timed(Config::default(), 1);
    bench.step([call(1)]);
    bench.pass(27_000);
    bench.certify(bench.asked(), 5, &expired(1));
    assert_eq!(bench.done(), [(1, Err(Failure::Expired))]);
    assert!(!Failure::Expired.may_have_executed());
}

#[test]
fn a_command_that_expires_long_before_its_time_is_sent_in_a_new_session() {
    let mut bench = Bench::timed(Config::default(), 1);
    bench.step([call(1)]);
    bench.certify(bench.asked(), 5, &expired(1));
    assert_eq!(bench.done(), []);
    bench.pass(100);
    let about = opening(&bench.requests()[0].1);
    bench.certify(A, 6, &[(about, Outcome::Opened(SessionId(78)))]);
    let (_, request) = &bench.requests()[0];
    assert_eq!((numbers(request), deadlines(request)), (vec![1], vec![26_900]));
}

#[test]
fn a_call_without_an_answer_shows_after_which_time_the_outcome_is_certain() {
    for (timed, ending) in [(true, "known; 17 s from now, it has run or never will"), (false, "not known")] {
        let mut bench =
            if timed { Bench::timed(Config::default(), 1) } else { Bench::open(Config::default(), 1) };
        bench.step([call(1)]);
        bench.pass(30_000);
        let done = bench.done();
        let [(1, Err(failure @ Failure::Unknown(_)))] = &done[..] else { panic!("{done:?}") };
        assert!(failure.to_string().ends_with(ending), "{failure}");
    }
}

#[test]
fn a_session_is_replaced_before_the_clocks_of_client_and_service_part() {
    let mut bench = Bench::timed(Config::default(), 1);
    bench.pass(SESSION_MS_MAX + 1);
    bench.step([call(1)]);
    let calls: Vec<Call> = bench.requests().into_iter().map(|(_, request)| request.call).collect();
    assert!(matches!(calls[..], [Call::Close { session: SESSION }, Call::Open { .. }]), "{calls:?}");
}

#[test]
fn a_contact_that_learnt_to_read_deadlines_is_noticed_with_the_next_session() {
    let mut bench = Bench::open(Config::default(), 1);
    bench.timed = true;
    bench.pass(SESSION_MS_MAX + 1);
    bench.step([call(1)]);
    assert!(bench.effects.contains(&Effect::Disconnect(A)) && bench.effects.contains(&Effect::Connect(A)));
    bench.connect_all();
    let about = opening(&bench.requests().last().unwrap().1);
    bench.certify(A, 6, &[(about, Outcome::Opened(SessionId(78)))]);
    assert_eq!(deadlines(&bench.requests()[0].1), [27_000]);
}

#[test]
fn a_call_with_a_short_limit_ends_in_time_behind_calls_with_longer_ones() {
    let mut bench = Bench::open(Config { window: 1, ..Config::default() }, 1);
    bench.step([call(1), call(2)]);
    bench.step([Event::CallWithin {
        ticket: Ticket(3),
        header: None,
        command: Vec::new(),
        limit_ms: 100,
        accepts: smr_wire::frames::Accepts::ReplyKeys,
    }]);
    bench.pass(101);
    assert!(matches!(bench.done()[..], [(3, Err(Failure::Unreachable { .. }))]), "{:?}", bench.done());
}

#[test]
fn an_obstacle_is_the_same_with_and_without_the_time_until_the_outcome_is_certain() {
    let silent = Trouble::Silence;
    let expires = Trouble::Expires { within_ms: 1, last: Some(Box::new(silent.clone())) };
    assert_eq!([silent.obstacle(), expires.obstacle()], [Some(&silent); 2]);
}

#[test]
fn a_command_that_is_asked_for_again_stays_unknown_without_a_time_for_its_end() {
    for is_sent in [true, false] {
        let mut bench = Bench::timed(Config { deadline_ms: 100, ..Config::default() }, 1);
        if !is_sent {
            bench.step([Event::Disconnected { contact: A, why: "refused".into() }]);
        }
        bench.step([Event::Again { ticket: Ticket(7), unknown: unknown(SESSION, 5) }]);
        bench.clock += 100;
        bench.step([Event::Timer]);
        let [(7, Err(Failure::Unknown(unknown)))] = &bench.done()[..] else { panic!("{:?}", bench.done()) };
        assert!(
            !matches!(unknown.last, Some(Trouble::Expires { .. })),
            "the first call may have a later one"
        );
    }
}
