mod deliveries;

use smr_wire::Slot;
use smr_wire::stream::{ConsumerVerb, Cursor, Lease, Page, Record, Start};

use super::*;

/// Has room for ten events of [`append`].
fn stream(options: StreamOptions) -> Arc<Shared> {
    Arc::new(Shared::new("s", options.readable().bytes_max(2000)))
}

fn record(byte: u8) -> Record {
    Record { slot: Slot(byte.into()), time: Timestamp(7), value: Some(vec![byte; 104]) }
}

/// Returns how many of the events it has taken.
fn append(stream: &Shared, bytes: impl IntoIterator<Item = u8>) -> usize {
    let append = |byte: &u8| {
        let room = stream.room_for(&[vec![*byte; 104]]);
        room.map(|room| stream.with(|log| log.append(room, [record(*byte)].into_iter()))).is_some()
    };
    bytes.into_iter().filter(append).count()
}

fn read(stream: &Shared, start: Start) -> Result<Page, StreamError> {
    stream.with(|log| log.read(start, 1 << 20))
}

fn cursor(bytes: impl IntoIterator<Item = u8>) -> Cursor {
    bytes.into_iter().fold(Cursor::default(), |cursor, byte| cursor.then(&record(byte)))
}

fn consume(stream: &Shared, name: &str, now: u64, verb: ConsumerVerb) -> Result<Answer, StreamError> {
    stream.serve(Verb::Consumer(name.to_owned(), verb), Timestamp(now), 1 << 20)
}

fn claim(worker: u64) -> ConsumerVerb {
    ConsumerVerb::Claim { worker, lease_ms: 100 }
}

fn acknowledge(worker: u64, epoch: u64, last: u8, aside: Option<&str>) -> ConsumerVerb {
    ConsumerVerb::Acknowledge { worker, epoch, cursor: cursor(1..=last), aside: aside.map(str::to_owned) }
}

#[test]
fn a_cursor_that_was_trimmed_or_is_of_another_history_is_refused() {
    let stream = stream(StreamOptions::new());
    assert_eq!(append(&stream, 1..=11), 11);
    let page = read(&stream, Start::Oldest).unwrap();
    assert_eq!((page.after, page.last), (cursor(1..=3), 11));
    assert_eq!(page.records, Vec::from_iter((4..=11).map(record)));
    assert_eq!(read(&stream, Start::After(cursor(1..=3))), Ok(page));
    assert_eq!(read(&stream, Start::Newest).unwrap().after, cursor(1..=11));
    assert_eq!(read(&stream, Start::After(cursor(1..=2))), Err(StreamError::Trimmed { oldest: 4 }));
    for other in [cursor(2..=6), cursor(1..=12), Cursor { number: u64::MAX, ..Cursor::default() }] {
        assert_eq!(read(&stream, Start::After(other)), Err(StreamError::Diverged));
    }
    assert_eq!(
        [0, 260].map(|room| stream.with(|log| log.read(Start::Oldest, room)).unwrap().records.len()),
        [1, 2]
    );
}

#[test]
fn an_outbox_keeps_each_event_until_all_consumers_have_it() {
    let stream = stream(StreamOptions::new().until_acknowledged());
    assert_eq!(append(&stream, 1..=11), 10);
    for (name, last) in [("a", 5), ("b", 2)] {
        consume(&stream, name, 0, claim(1)).unwrap();
        consume(&stream, name, 0, acknowledge(1, 1, last, None)).unwrap();
    }
    assert_eq!(append(&stream, 11..=20), 2);
    assert_eq!(stream.with(|log| log.statuses("s")).iter().map(|it| it.behind).collect::<Vec<_>>(), [7, 10]);
    consume(&stream, "b", 0, ConsumerVerb::Forget).unwrap();
    assert_eq!(append(&stream, 13..=20), 3);
    assert_eq!(read(&stream, Start::Oldest).unwrap().after, cursor(1..=5));
}

#[test]
fn a_stream_keeps_what_a_consumer_awaits_and_trims_the_rest_on_request() {
    let stream = stream(StreamOptions::new());
    let trim = || stream.serve(Verb::Trim, Timestamp(0), 0);
    assert_eq!((append(&stream, 1..=5), trim()), (5, Ok(Answer::Trimmed(0))));
    consume(&stream, "mail", 0, claim(1)).unwrap();
    assert_eq!(append(&stream, 6..=20), 5);
    assert!(stream.status().full);
    consume(&stream, "mail", 0, acknowledge(1, 1, 4, None)).unwrap();
    assert_eq!([trim(), trim()], [4, 0].map(|count| Ok(Answer::Trimmed(count))));
    assert_eq!(read(&stream, Start::Oldest).unwrap().after, cursor(1..=4));
}

#[test]
fn only_the_worker_of_the_last_epoch_moves_the_cursor() {
    let stream = stream(StreamOptions::new().drops_unacknowledged());
    append(&stream, 1..=5);
    let lease = |epoch, last| Ok(Answer::Lease(Lease { epoch, cursor: cursor(1..=last) }));
    for (now, verb, expected) in [
        (0, claim(0), lease(1, 0)),
        (50, claim(0), lease(1, 0)),
        (149, claim(9), Err(StreamError::Held { for_ms: 1 })),
        (200, acknowledge(0, 1, 2, None), Ok(Answer::Done)),
        (200, claim(9), lease(2, 2)),
        (201, acknowledge(0, 1, 3, None), Err(StreamError::LeaseLost)),
        (201, acknowledge(0, 2, 3, None), Err(StreamError::LeaseLost)),
        (201, acknowledge(9, 2, 6, None), Err(StreamError::LeaseLost)),
        (201, acknowledge(9, 2, 1, None), Ok(Answer::Done)),
        (202, ConsumerVerb::Claim { worker: 9, lease_ms: 0 }, lease(2, 2)),
        (202, claim(0), lease(3, 2)),
        (203, ConsumerVerb::Forget, Ok(Answer::Done)),
        (204, claim(0), lease(205, 0)),
    ] {
        assert_eq!(consume(&stream, "c", now, verb.clone()), expected, "{verb:?} at {now}");
    }
    append(&stream, 6..=20);
    assert!(matches!(consume(&stream, "c", 300, claim(0)), Err(StreamError::Trimmed { .. })));
}

#[test]
fn an_event_that_is_set_aside_outlasts_the_trimming_until_it_is_cleared() {
    let stream = stream(StreamOptions::new().drops_unacknowledged());
    append(&stream, 1..=3);
    for name in ["c", "c2"] {
        consume(&stream, name, 0, claim(1)).unwrap();
        [1, 3, 3]
            .into_iter()
            .for_each(|last| drop(consume(&stream, name, 0, acknowledge(1, 1, last, Some("no"))).unwrap()));
    }
    append(&stream, 4..=30);
    let aside = |after| match consume(&stream, "c", 0, ConsumerVerb::Aside { after }) {
        Ok(Answer::Aside(all)) => Vec::from_iter(all.into_iter().map(|it| it.record)),
        other => panic!("{other:?}"),
    };
    assert_eq!([aside(0), aside(1)], [vec![record(1), record(3)], vec![record(3)]]);
    consume(&stream, "c", 0, ConsumerVerb::Clear { through: 2 }).unwrap();
    assert_eq!(aside(0), [record(3)]);
    assert_eq!(stream.with(|log| log.statuses("s")).iter().map(|it| it.aside).collect::<Vec<_>>(), [1, 2]);
}

/// Three events of the time 7. The consumer has set the first aside, and has not seen the others.
fn aging(options: StreamOptions) -> Arc<Shared> {
    let stream = stream(options.age_max(Duration::from_secs(5)));
    append(&stream, 1..=3);
    consume(&stream, "mail", 0, claim(1)).unwrap();
    consume(&stream, "mail", 0, acknowledge(1, 1, 1, Some("bad"))).unwrap();
    stream
}

/// The numbers of events and of copies that are left at `now`, and the next expiry.
fn left_at(stream: &Shared, now: u64) -> (usize, u32, Option<Timestamp>) {
    stream.with(|log| log.expire(Timestamp(now)));
    let events = read(stream, Start::Oldest).unwrap().records.len();
    stream.with(|log| (events, log.statuses("s")[0].aside, log.next_expiry()))
}

#[test]
fn events_and_their_copies_expire_in_the_second_after_their_greatest_age() {
    let stream = aging(StreamOptions::new().drops_unacknowledged());
    assert_eq!(left_at(&stream, 5999), (3, 1, Some(Timestamp(6000))));
    assert_eq!(left_at(&stream, 6000), (0, 0, None));
    assert_eq!(read(&stream, Start::After(cursor(1..=3))).unwrap().last, 3);
    assert!(StreamOptions::new().age_max(Duration::from_millis(999)).check().is_err());
}

#[test]
fn an_event_that_awaits_a_consumer_outlasts_its_greatest_age() {
    let stream = aging(StreamOptions::new());
    assert_eq!(left_at(&stream, 6000), (2, 1, None));
    consume(&stream, "mail", 0, acknowledge(1, 1, 3, None)).unwrap();
    assert_eq!(left_at(&stream, 6000), (0, 1, None));
}
