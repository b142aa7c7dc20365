//! Contacts that are silent, slow, busy or gone.

use super::*;

#[test]
fn a_silent_contact_is_followed_by_another_and_may_still_answer() {
    let mut bench = Bench::open(Config::default(), 3);
    bench.step([call(1)]);
    let slow = bench.asked();
    bench.pass(600);
    let requests = bench.requests();
    assert_eq!(requests.len(), 1);
    assert_ne!(requests[0].0, slow);
    bench.certify(slow, 5, &[(at(1), answer("a"))]);
    assert_eq!(bench.done(), [(1, certified("a", 5, 1))]);
    bench.step([call(2)]);
    assert_eq!(bench.requests()[0].0, requests[0].0, "the slow one lost the preference");
}

#[test]
fn repetitions_become_rarer_and_reach_every_contact() {
    let mut bench = Bench::open(Config::default(), 3);
    bench.step([call(1)]);
    bench.pass(29_000);
    let contacts: BTreeSet<ContactId> = bench.requests().iter().map(|(contact, _)| *contact).collect();
    assert_eq!(contacts.len(), 3);
    assert!((5..=10).contains(&bench.requests().len()), "{} repetitions", bench.requests().len());
    let first = bench.requests()[0].1.clone();
    assert!(bench.requests().iter().all(|(_, request)| *request == first), "the same request, signed once");
}

#[test]
fn a_slow_service_is_asked_less_often() {
    let mut bench = Bench::open(Config::default(), 3);
    for number in 1..=20 {
        bench.step([call(number)]);
        bench.clock += 350;
        let contact = bench.asked();
        bench.certify(contact, number, &[(at(number), answer(""))]);
    }
    bench.step([call(21)]);
    bench.pass(800);
    assert_eq!(bench.requests(), []);
}

#[test]
fn a_dead_contact_is_followed_by_the_next_at_once_and_all_dead_ones_by_a_pause() {
    let mut bench = Bench::new(Config::default(), 2);
    bench.step([call(1)]);
    let mut tried = Vec::new();
    for _ in 0..2 {
        let Some(Effect::Connect(contact)) = bench.effects.iter().find(|e| matches!(e, Effect::Connect(_)))
        else {
            panic!("no connection wanted: {:?}", bench.effects);
        };
        tried.push(*contact);
        let why = "refused".to_string();
        bench.step([Event::Disconnected { contact: *tried.last().unwrap(), why }]);
    }
    assert_ne!(tried[0], tried[1]);
    assert!(!bench.effects.iter().any(|effect| matches!(effect, Effect::Connect(_))), "a pause");
    bench.pass(300);
    assert_eq!(bench.requests().len(), 1);
}

#[test]
fn a_request_on_a_channel_that_breaks_goes_elsewhere_at_once() {
    let mut bench = Bench::open(Config::default(), 2);
    bench.step([call(1)]);
    let contact = bench.asked();
    bench.step([Event::Disconnected { contact, why: "reset".into() }]);
    bench.connect_all();
    assert_eq!(bench.requests().len(), 1);
    assert_ne!(bench.requests()[0].0, contact);
}

#[test]
fn a_channel_that_was_silent_for_long_is_replaced() {
    let config = Config { silence_ms: 1000, ..Config::default() };
    let mut bench = Bench::open(config, 1);
    bench.step([call(1)]);
    bench.pass(5000);
    assert!(bench.effects.contains(&Effect::Disconnect(A)));
    assert!(bench.requests().len() > 2);
}

#[test]
fn a_channel_on_which_a_frame_arrives_slowly_stays() {
    let mut bench = Bench::open(Config { silence_ms: 1000, ..Config::default() }, 1);
    bench.step([call(1)]);
    for _ in 0..10 {
        bench.pass(500);
        assert!(!bench.effects.contains(&Effect::Disconnect(A)));
        bench.client.receives(Timestamp(bench.clock), A);
    }
}

#[test]
fn requests_behind_large_replies_are_repeated_only_after_half_of_their_time() {
    let config = Config::default();
    let mut bench = Bench::open(config.clone(), 3);
    bench.step((1..=20).map(call));
    bench.step([call(21)]);
    let (contact, began) = (bench.asked(), bench.clock);
    let repeated = (1..=20).find(|number| {
        bench.certify(contact, 2, &[(at(*number), Outcome::Answer(vec![7; 200_000]))]);
        bench.pass(1100);
        !bench.requests().is_empty()
    });
    assert_eq!(repeated, Some(config.deadline_ms / 2 / 1100 + 1), "after {} ms", bench.clock - began);
}

#[test]
fn a_hint_makes_another_contact_come_sooner_and_settles_nothing() {
    let mut bench = Bench::open(Config::default(), 3);
    bench.step([call(1)]);
    let unready = bench.asked();
    bench.say(unready, vec![FromContact::Hint { about: Some(at(1)), hint: Hint::NotReady }]);
    assert_eq!(bench.done(), []);
    assert_eq!(bench.reports(), [Report::Hint { contact: unready, hint: Hint::NotReady }]);
    bench.pass(40);
    assert_eq!(bench.requests().len(), 1);
    assert_ne!(bench.requests()[0].0, unready);
    bench.certify(unready, 5, &[(at(1), answer("a"))]);
    assert_eq!(bench.done(), [(1, certified("a", 5, 1))]);
}

#[test]
fn a_busy_contact_is_asked_again_after_a_pause_and_left_if_it_is_busy_without_end() {
    let mut bench = Bench::open(Config::default(), 3);
    bench.step([call(1)]);
    let busy = bench.asked();
    let mut asked = Vec::new();
    for _ in 0..4 {
        bench.say(busy, vec![FromContact::Hint { about: Some(at(1)), hint: Hint::Busy }]);
        assert!(bench.requests().is_empty(), "not at once");
        bench.pass(300);
        asked.extend(bench.requests().iter().map(|(contact, _)| *contact));
    }
    assert_eq!(asked[..3], [busy; 3]);
    assert_ne!(asked[3], busy);
}

#[test]
fn hints_alone_end_in_unknown_with_the_hint_as_the_reason() {
    let mut bench = Bench::open(Config { deadline_ms: 500, ..Config::default() }, 1);
    bench.step([call(1)]);
    for _ in 0..10 {
        bench.say(A, vec![FromContact::Hint { about: None, hint: Hint::TooLarge { bytes_max: 9 } }]);
        bench.pass(30);
        assert_eq!(bench.done(), []);
    }
    bench.pass(500);
    let done = bench.done();
    let [(1, Err(Failure::Unknown(unknown)))] = done.as_slice() else { panic!("{done:?}") };
    assert_eq!(unknown.last, Some(Trouble::Hint(Hint::TooLarge { bytes_max: 9 })));
}

#[test]
fn requests_of_contacts_that_go_are_taken_to_those_that_come() {
    let mut bench = Bench::open(Config::default(), 1);
    bench.step([call(1)]);
    bench.step([Event::Contacts(vec![ContactId(8)])]);
    assert!(bench.effects.contains(&Effect::Disconnect(A)));
    bench.connect_all();
    assert_eq!(bench.requests()[0].0, ContactId(8));
}

#[test]
fn no_contact_at_all_is_waited_for() {
    let mut bench = Bench::new(Config::default(), 0);
    bench.step([call(1)]);
    bench.step([Event::Contacts(vec![A])]);
    assert!(bench.effects.contains(&Effect::Connect(A)));
}

#[test]
fn calls_fail_at_once_while_most_contacts_belong_to_another_service() {
    let mut bench = Bench::new(Config::default(), 2);
    bench.step([Event::Start, call(1)]);
    let strange = |contact| Event::Estranged { contact: ContactId(contact), why: "not signed".into() };
    let connect = |bench: &Bench| {
        bench.effects.iter().find_map(|effect| match effect {
            Effect::Connect(contact) => Some(contact.0),
            _ => None,
        })
    };
    let first = connect(&bench).unwrap();
    bench.step([strange(first)]);
    assert_eq!(bench.done(), [], "another contact may be of the service");
    let second = connect(&bench).unwrap();
    assert_ne!(first, second);
    bench.step([strange(second)]);
    let failure = || Err(Failure::Strangers { last: Some(Trouble::Channel("not signed".into())) });
    assert_eq!(bench.done(), [(1, failure())]);
    bench.step([call(2)]);
    assert_eq!(bench.done(), [(2, failure())]);
    // The opening of the session continues, and succeeds at a contact of the right service.
    bench.tick();
    bench.connect_all();
    bench.step([call(3)]);
    assert_eq!(bench.done(), []);
}

#[test]
fn an_unreachable_contact_does_not_hide_that_the_others_belong_to_another_service() {
    let mut bench = Bench::new(Config::default(), 4);
    bench.step([Event::Start, call(1)]);
    let mut strangers = 0;
    while bench.done().is_empty() {
        let tried = bench.effects.iter().rev().find_map(|effect| match effect {
            Effect::Connect(contact) => Some(*contact),
            _ => None,
        });
        let contact = tried.expect("the next contact is tried");
        if contact == ContactId(0) {
            bench.step([Event::Disconnected { contact, why: "refused".into() }]);
        } else {
            bench.step([Event::Estranged { contact, why: "not signed".into() }]);
            strangers += 1;
        }
    }
    assert_eq!(strangers, 3);
}

#[test]
fn a_client_that_most_contacts_refuse_asks_no_more_until_the_next_call() {
    let mut bench = Bench::new(Config::default(), 4);
    for ticket in [1, 2] {
        bench.step([call(ticket)]);
        bench.connect_all();
        for refusals in 1..=3 {
            assert_eq!(bench.done(), [], "too few have refused");
            let (contact, request) = bench.requests().pop().expect("the next contact is asked");
            let hint = Hint::Unacceptable("not on the list".into());
            bench.say(contact, vec![FromContact::Hint { about: Some(opening(&request)), hint }]);
            if refusals < 3 {
                bench.pass(200);
            }
        }
        assert_eq!(bench.done(), [(ticket, Err(Failure::Unwelcome { why: "not on the list".into() }))]);
        bench.pass(60_000);
        assert_eq!(bench.requests(), []);
    }
}

#[test]
fn a_large_reply_delays_the_repetition_of_its_request_by_the_time_of_a_slow_link() {
    let config = Config::default();
    let mut bench = Bench::open(config.clone(), 1);
    bench.step([call(1), call(2)]);
    bench.certify(A, 2, &[(at(1), Outcome::Answer(vec![7; 64_000]))]);
    let due: Vec<u64> = bench.client.exchanges.values().map(|exchange| exchange.due.0).collect();
    assert_eq!(due, [bench.clock + config.retry_ms + 1000]);
}
