//! Large deletions and ranges in parts. Their model does each in one command.

use super::*;

const KEYS: u64 = 3600;

fn name(number: u64) -> String {
    format!("{number:05}")
}

fn grant(id: i64) -> Command {
    Command::Grant(Terms { id, ttl_s: 1000, margin_ms: 0 })
}

impl Store {
    fn model() -> Store {
        Store::of(Etcd { deletes_at_once: true, ..Etcd::default() })
    }

    fn fill(&mut self, keys: std::ops::Range<u64>, lease: impl Fn(u64) -> i64) {
        for part in Vec::from_iter(keys.map(|key| put(&name(key), 1, lease(key)))).chunks(STEPS_MAX) {
            self.call::<Executed>(Command::Txn(part.to_vec())).unwrap();
        }
    }

    /// All events so far, without their indexes: a large deletion may leave gaps.
    fn history(&mut self) -> Vec<Event> {
        let (mut from, mut all) = (Point::before(0), Vec::new());
        loop {
            let Changes { next, events, .. } = self.call(Command::Changes(from)).unwrap();
            if std::mem::replace(&mut from, next) == next {
                return all;
            }
            all.extend(events.into_iter().map(|mut event| {
                event.entry.modified.index = 0;
                event
            }));
        }
    }

    fn scanned(&mut self, command: Command) -> Scanned {
        self.call::<Option<Scanned>>(command).unwrap().unwrap()
    }
}

#[test]
fn no_command_can_distinguish_a_pending_deletion_from_a_complete_one() {
    for seed in 0..6_u8 {
        let mut digest = Digest::of_value("TEST", &seed);
        let mut draw = |bound: u64| {
            digest = Digest::of_value("TEST", &digest);
            u64::from_be_bytes(*digest.0.first_chunk().unwrap()) % bound
        };
        let (mut store, mut model) = (Store { has_timers: false, ..Store::new() }, Store::model());
        for store in [&mut store, &mut model] {
            (1..=2).for_each(|id| drop(store.execute(grant(id).encode())));
            store.fill(0..KEYS, |key| key.cast_signed() % 3);
        }
        for _ in 0..80 {
            let (key, id) = (draw(12) * 299, draw(3).cast_signed());
            let many =
                Range { limit: 3, ..range(&name(key), &name(key + [5, 2500][usize::from(draw(2) == 0)])) };
            let command = match draw(16) {
                0 | 1 => Command::Txn(vec![put(&name(key), 2, 0), Op::Delete(many)]),
                2 => Command::Revoke(id),
                3 => grant(id.max(1)),
                4 | 5 => Command::Lease { id, keys_from: Some(Vec::new()) },
                6..=8 => Command::Range(Range { revision: (draw(2) * draw(30)).cast_signed(), ..many }),
                _ => Command::Txn(vec![put(&name(key), 2, id), put(&name(key + 1), 2, id)]),
            };
            store.has_timers = draw(12) == 0;
            let reply =
                |store: &mut Store| borsh::from_slice::<Reply>(&store.execute(command.encode())).unwrap();
            let seen = reply(&mut store);
            if seen.result != Err(Refusal::Deleting) {
                assert!(seen == reply(&mut model), "seed {seed}: {command:?}");
            }
        }
        store.has_timers = true;
        let ends = [store, model].map(|mut store| {
            store.pass(5000);
            let leases = [1, 2].map(|id| {
                store.execute(grant(id).encode());
                store.call::<Leased>(Command::Lease { id, keys_from: Some(Vec::new()) }).unwrap()
            });
            let history = store.history();
            store.call::<()>(Command::Compact(history.last().unwrap().entry.modified.revision)).unwrap();
            store.pass(12_000);
            (leases, history, store.call::<u64>(Command::Size))
        });
        assert!(ends[0] == ends[1], "seed {seed}");
    }
}

#[test]
fn a_survey_passes_a_pending_deletion_and_changes_and_a_sweep_wait_for_it() {
    let mut store = Store { has_timers: false, ..Store::new() };
    store.fill(0..2000, |_| 0);
    store.write(Op::Delete(range("0", "1")));
    store.write(put("other", 1, 0));
    store.call::<()>(Command::Compact(4)).unwrap();
    store.call::<()>(Command::Sweep).unwrap();
    let from = Point::before(3);
    assert_eq!(store.call(Command::Changes(from)), Ok(Changes { from, next: from, events: Vec::new() }));
    let Survey { changes, deleted } = store.call(Command::Survey(from)).unwrap();
    assert_eq!(deleted, Some([name(0).into(), name(1999).into()]));
    assert_eq!(
        store.call::<Survey>(Command::Survey(changes.next)).unwrap().changes.events[0].entry.key,
        b"other"
    );
    store.call::<()>(Command::Bury).unwrap();
    assert_eq!(store.call::<Changes>(Command::Changes(from)).unwrap().events.len(), 1024);
    store.has_timers = true;
    store.pass(12_000);
    assert!(store.call::<u64>(Command::Size).unwrap() < 200);
}

#[test]
fn the_parts_of_a_range_make_the_whole_whatever_is_written_between_them() {
    let mut store = Store::new();
    store.fill(0..6000, |_| 0);
    let whole: Listing = store.call(Command::Range(range("", "\0"))).unwrap();
    store.fill(100..7000, |_| 0);
    let from = |key| Range { span: Span { key, end: vec![0] }, ..range("", "") };
    let (mut next, mut entries, mut parts) = (Some(Vec::new()), Vec::new(), 0);
    while let Some(key) = next {
        let list = Command::List { range: from(key), at: whole.at };
        let before = store.execute(list.encode());
        store.write(put("00000", 2, 0));
        assert!(parts == 0 || before == store.execute(list.encode()));
        let part = store.scanned(list);
        entries.extend(part.listing.entries.items);
        (next, parts) = (part.next, parts + 1);
    }
    assert!(parts > 2 && entries == whole.entries.items, "{parts} parts");
    let (mut next, mut count) = (Some(Vec::new()), 0);
    while let Some(key) = next {
        let part =
            store.scanned(Command::Count { range: Range { limit: 0, ..from(key) }, at: Some(whole.at) });
        (next, count) = (part.next, count + part.listing.count);
    }
    assert_eq!(count, 6000);
}

#[test]
fn only_the_log_reads_a_key_with_too_long_a_history() {
    let mut store = Store::new();
    (0..300).for_each(|_| store.write(put("k", INLINE_BYTES_MAX, 0)));
    let mut read = |at| store.call::<Option<Scanned>>(Command::List { range: range("k", ""), at }).unwrap();
    assert!(read(Point::before(200)).is_some() && read(Point::before(3)).is_none());
}

#[test]
fn unused_features_take_no_bytes() {
    assert_eq!(smr_wire::encoded_len(&Head::first()), 62);
    let mut plain = State::new();
    for name in ["head", "keys", "changes", "parts", "leases", "attached", "uploads"] {
        plain.table_in_stripes::<u8, u8>(name, 1);
    }
    plain.stream::<str>(STREAM, StreamOptions::new());
    assert_eq!(Etcd::default().state.cut().sections(), plain.cut().sections());
}
