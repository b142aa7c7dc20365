use smr_wire::delivery::{Answer, Backlog, DeliveryStatus, Report, Verb};

use super::*;

/// A worker of the consumer `c`. It acts at the time of its name, and dies unless it releases its lease.
struct Worker<'a> {
    stream: &'a Shared,
    name: u64,
    epoch: u64,
    backlog: Backlog,
}

impl Worker<'_> {
    fn start(stream: &Shared, name: u64) -> Worker<'_> {
        match deliver(stream, name, Verb::Claim { worker: name, lease_ms: 10 }) {
            Ok(Answer::Lease(Lease { epoch, .. }, backlog)) => Worker { stream, name, epoch, backlog },
            other => panic!("{other:?}"),
        }
    }

    /// Returns the number of failures.
    fn report(&self, number: u64, report: Report) -> u32 {
        match deliver(
            self.stream,
            self.name,
            Verb::Attempt { worker: self.name, epoch: self.epoch, number, report },
        ) {
            Ok(Answer::Failures(failures)) => failures.count,
            other => panic!("{other:?}"),
        }
    }

    fn begin(&self, number: u64) -> u32 {
        self.report(number, Report::Begins)
    }

    fn fail(&self, number: u64) -> u32 {
        self.report(number, Report::Failed { reason: "no".to_owned(), pause_ms: 1000 })
    }

    fn pass(&self, number: u8, aside: Option<&str>) -> Result<(), StreamError> {
        consume(self.stream, "c", self.name, acknowledge(self.name, self.epoch, number, aside)).map(drop)
    }
}

fn outbox() -> Arc<Shared> {
    let stream = stream(StreamOptions::new().until_acknowledged());
    append(&stream, 1..=5);
    stream
}

fn deliver(stream: &Shared, now: u64, verb: Verb) -> Result<Answer, StreamError> {
    stream.deliver("c", verb, Timestamp(now), 1 << 20)
}

fn direct(stream: &Shared, verb: Verb) -> DeliveryStatus {
    deliver(stream, 0, verb).unwrap();
    stream.status().deliveries.remove(0)
}

fn aside(stream: &Shared) -> u32 {
    stream.with(|log| log.statuses("s"))[0].aside
}

/// The names of all entries but the events.
fn entries(stream: &Shared) -> Vec<String> {
    let all = stream.with(|log| {
        Vec::from_iter(log.entries(&[], 0).map(|row| stream_entry(row.key(), row.value()).unwrap().0))
    });
    all.into_iter().filter(|name| !name.starts_with("event")).collect()
}

#[test]
fn deaths_and_failures_add_up_across_workers_and_repeated_reports_count_once() {
    let stream = outbox();
    assert_eq!([100, 100, 200].map(|name| Worker::start(&stream, name).begin(1)), [0, 0, 1]);
    let worker = Worker::start(&stream, 300);
    assert_eq!([worker.begin(1), worker.fail(1), worker.fail(1)], [2, 3, 3]);
    // That worker has died in its pause.
    assert_eq!([400, 500].map(|name| Worker::start(&stream, name).begin(1)), [3, 4]);
}

#[test]
fn an_unannounced_death_counts_only_against_an_event_that_kills_again() {
    let stream = outbox();
    Worker::start(&stream, 100).pass(1, None).unwrap();
    let worker = Worker::start(&stream, 200);
    assert_eq!([worker.begin(2), worker.fail(2), worker.begin(2)], [0, 1, 1]);
    worker.pass(3, None).unwrap();
    assert_eq!([300, 400].map(|name| Worker::start(&stream, name).begin(4)), [0, 2]);
}

#[test]
fn an_event_is_not_blamed_for_an_earlier_death_or_for_a_worker_that_stops() {
    let stream = outbox();
    Worker::start(&stream, 1);
    Worker::start(&stream, 100).begin(1);
    deliver(&stream, 100, Verb::Claim { worker: 100, lease_ms: 0 }).unwrap();
    assert_eq!([200, 300].map(|name| Worker::start(&stream, name).begin(1)), [0, 1]);
}

#[test]
fn a_pause_outlasts_its_worker_until_an_operator_retries() {
    let stream = outbox();
    Worker::start(&stream, 100).fail(1);
    let before = Worker::start(&stream, 200);
    assert_eq!(direct(&stream, Verb::Retry).failures, 1);
    let after = Worker::start(&stream, 200);
    assert_eq!((before.backlog.pause_ms, after.backlog.pause_ms, after.epoch), (900, 0, before.epoch + 1));
}

#[test]
fn a_skip_takes_only_the_next_event_and_interrupts_its_worker() {
    let stream = outbox();
    let worker = Worker::start(&stream, 100);
    worker.fail(1);
    for number in [0, 2, u64::MAX] {
        assert!(matches!(deliver(&stream, 0, Verb::Skip { number }), Err(StreamError::Invalid(_))));
    }
    assert_eq!([1, 1].map(|number| direct(&stream, Verb::Skip { number }).number), [2, 2]);
    assert_eq!(worker.pass(1, None), Err(StreamError::LeaseLost));
    assert_eq!(entries(&stream), ["aside c 1", "consumer c", "worker c"]);
    worker.pass(5, None).unwrap();
    assert!(deliver(&stream, 0, Verb::Skip { number: 6 }).is_err());
}

#[test]
fn a_skip_passes_trimmed_events_and_keeps_those_that_were_set_aside() {
    let stream = stream(StreamOptions::new().drops_unacknowledged());
    append(&stream, [1]);
    Worker::start(&stream, 100).pass(1, Some("no")).unwrap();
    append(&stream, 2..=11);
    assert_eq!((direct(&stream, Verb::Skip { number: 2 }).number, aside(&stream)), (4, 1));
}

#[test]
fn a_redelivery_outlasts_trimming_and_deaths_until_it_is_acknowledged() {
    let stream = outbox();
    let worker = Worker::start(&stream, 100);
    (1..=3).for_each(|number| worker.pass(number, Some("no")).unwrap());
    assert_eq!(append(&stream, 6..=20), 8);
    assert_eq!(direct(&stream, Verb::Redeliver { from: 2, through: 9 }).redeliveries, 2);
    assert_eq!([worker.pass(3, Some("no")), worker.pass(4, None)], [Err(StreamError::LeaseLost), Ok(())]);
    let waiting = Vec::from([2, 3].map(|number| (cursor(1..=number), record(number))));
    assert_eq!(
        deliver(&stream, 0, Verb::Redeliveries { after: 0 }),
        Ok(Answer::Redeliveries(waiting, cursor(1..=4)))
    );
    Worker::start(&stream, 100).begin(2);
    let worker = Worker::start(&stream, 200);
    assert_eq!((worker.backlog.has_redeliveries, worker.begin(2), aside(&stream)), (true, 1, 3));
    for (number, reason) in [(2, Some("again")), (2, None), (3, None), (3, None), (1, None)] {
        worker.pass(number, reason).unwrap();
    }
    assert_eq!(entries(&stream), ["aside c 1", "aside c 2", "consumer c", "worker c"]);
    assert_eq!(aside(&stream), 2);
}

#[test]
fn clearing_and_forgetting_leave_no_delivery_behind() {
    let stream = outbox();
    let worker = Worker::start(&stream, 100);
    worker.pass(1, Some("no")).unwrap();
    worker.fail(2);
    direct(&stream, Verb::Redeliver { from: 1, through: 1 });
    consume(&stream, "c", 0, ConsumerVerb::Clear { through: 9 }).unwrap();
    assert_eq!(entries(&stream), ["consumer c", "delivery c 2", "worker c"]);
    consume(&stream, "c", 0, ConsumerVerb::Forget).unwrap();
    assert!(entries(&stream).is_empty());
}

#[test]
fn a_stored_lease_without_a_holder_counts_no_attempt() {
    let stream = outbox();
    for name in [100, 200] {
        stream.with(|log| log.consume("c", claim(name), Timestamp(name), 0)).unwrap();
    }
    assert_eq!(entries(&stream), ["consumer c"]);
    assert_eq!(Worker::start(&stream, 300).begin(1), 0);
}

#[test]
fn a_stream_is_full_until_the_refused_command_would_fit() {
    let stream = outbox();
    assert!(!stream.status().full);
    assert!(stream.room_for(&[vec![0; 1200]]).is_none());
    assert_eq!((stream.status().full, stream.status().slowest), (true, None));
    let worker = Worker::start(&stream, 100);
    for (number, full) in [(1, true), (2, false)] {
        worker.pass(number, None).unwrap();
        assert_eq!((stream.status().full, stream.status().slowest.as_deref()), (full, Some("c")));
    }
}
