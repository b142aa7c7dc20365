use smr_etcd_store::Entry;

use super::*;

fn watch(watchers: &mut Watchers, start_revision: i64, current: i64) {
    let request = WatchCreateRequest { key: "k".into(), start_revision, ..Default::default() };
    watchers.create(WatchCreateRequest { fragment: start_revision == 2, ..request }, current, -1);
    assert!(watchers.pop().unwrap().response.created);
}

fn put(revision: i64, parts: u8) -> Arc<Event> {
    let entry =
        Entry { key: "k".into(), modified: Point::before(revision), version: 1, parts, ..Entry::default() };
    Arc::new(Event { entry, previous: None })
}

/// The id of each response, with the revisions of its events or else its own.
fn sent(watchers: &mut Watchers) -> Vec<String> {
    let show = |Outgoing { response, revision: own, events, .. }| {
        let events = Vec::from_iter(events.iter().map(|event| revision(event)));
        let rest = match (response.compact_revision, response.fragment) {
            (0, fragment) if !events.is_empty() => {
                format!("{events:?}{}", if fragment { "+" } else { "" })
            }
            (0, _) => format!("at {own}"),
            (compacted, _) => format!("lost {compacted}"),
        };
        format!("{} {rest}", response.watch_id)
    };
    std::iter::from_fn(|| watchers.pop()).map(show).collect()
}

#[test]
fn an_old_watcher_holds_back_progress_but_no_event_of_others() {
    let mut watchers = Watchers::default();
    watch(&mut watchers, 0, 4);
    watch(&mut watchers, 3, 4);
    watchers.request_progress(5);
    watchers.deliver(Group::Current, &[put(5, 0)], Point::before(6));
    assert_eq!(sent(&mut watchers), ["0 [5]"]);
    watchers.deliver(Group::Lagging, &[put(3, 0), put(5, 0), put(6, 0)], Point::before(7));
    assert_eq!(sent(&mut watchers), ["1 [3, 5]", "-1 at 5"]);
    watchers.deliver(Group::Current, &[put(6, 0)], Point::before(7));
    assert_eq!(sent(&mut watchers), ["0 [6]", "1 [6]"]);
}

#[test]
fn a_watcher_of_a_future_revision_gets_nothing_before_it() {
    let mut watchers = Watchers::default();
    watch(&mut watchers, 9, 4);
    watchers.request_progress(4);
    watchers.deliver(Group::Current, &[put(5, 0)], Point::before(6));
    watchers.deliver(Group::Current, &[put(9, 0)], Point::before(10));
    assert_eq!(sent(&mut watchers), ["0 [9]", "-1 at 9"]);
}

#[test]
fn a_compaction_ends_only_the_watchers_that_need_its_history() {
    let mut watchers = Watchers::default();
    watch(&mut watchers, 0, 7);
    watch(&mut watchers, 3, 7);
    watchers.lose(Group::Lagging, 6);
    watchers.deliver(Group::Current, &[put(8, 0)], Point::before(9));
    assert_eq!(sent(&mut watchers), ["1 lost 6", "0 [8]"]);
    watchers.lose(Group::Current, 12);
    assert_eq!(sent(&mut watchers), ["0 lost 12"]);
}

#[test]
fn a_compaction_that_overtakes_the_current_watchers_also_ends_the_lagging_ones() {
    let mut watchers = Watchers::default();
    watch(&mut watchers, 0, 7);
    watch(&mut watchers, 3, 7);
    watchers.lose(Group::Current, 12);
    assert_eq!(sent(&mut watchers), ["0 lost 12", "1 lost 12"]);
}

#[test]
fn a_revision_is_split_only_into_fragments() {
    let mut watchers = Watchers::default();
    watch(&mut watchers, 1, 3);
    watch(&mut watchers, 2, 3);
    watchers.deliver(Group::Lagging, &[put(2, 3), put(2, 3), put(3, 3)], Point::before(4));
    let is_joined = |it: &Outgoing| it.bytes_max == usize::MAX;
    assert!(watchers.outgoing.iter().all(|it| is_joined(it) == (it.response.watch_id == 0)));
    assert_eq!(sent(&mut watchers), ["0 [2]+", "0 [2]", "1 [2]+", "1 [2]", "0 [3]", "1 [3]"]);
}

#[test]
fn a_revision_in_pages_is_completed_also_for_a_watcher_that_joins_within_it() {
    let (mut watchers, within) = (Watchers::default(), Point { revision: 6, index: 2 });
    watch(&mut watchers, 0, 4);
    watchers.deliver(Group::Current, &[put(5, 0), put(6, 0), put(6, 0)], within);
    assert_eq!(sent(&mut watchers), ["0 [5]", "0 [6]+"]);
    watch(&mut watchers, 6, 6);
    watchers.request_progress(6);
    watchers.deliver(Group::Lagging, &[put(6, 0), put(6, 0)], Point::before(7));
    assert_eq!(sent(&mut watchers), ["1 [6]+"]);
    watchers.deliver(Group::Current, &[], Point::before(7));
    assert_eq!(sent(&mut watchers), ["0 [6]", "1 [6]", "-1 at 6"]);
}

#[test]
fn a_watcher_without_room_ends_alone_and_before_any_progress() {
    let mut watchers = Watchers::default();
    watch(&mut watchers, 0, 4);
    watch(&mut watchers, 0, 4);
    watchers.request_progress(5);
    watchers.deliver(Group::Current, &[put(5, 0)], Point::before(6));
    watchers.abandon(0, 5);
    assert_eq!(sent(&mut watchers), ["0 lost 6", "1 [5]", "-1 at 5"]);
}

#[test]
fn only_watchers_whose_keys_overlap_a_large_deletion_need_its_events() {
    let is_needed = |[lowest, highest]: &[u8; 2]| {
        let mut watchers = Watchers::default();
        watch(&mut watchers, 0, 4);
        let range = WatchCreateRequest { key: "c".into(), range_end: "f".into(), ..Default::default() };
        let all = WatchCreateRequest { range_end: vec![0], ..Default::default() };
        let puts = WatchCreateRequest { filters: vec![Filter::Nodelete.into()], ..all.clone() };
        for request in [range, puts, WatchCreateRequest { start_revision: 6, ..all }] {
            watchers.create(request, 4, -1);
        }
        watchers.pass(Group::Current, &(vec![*lowest]..=vec![*highest]), Point { revision: 5, index: 9 });
        watchers.needs(Group::Deleted).is_some()
    };
    assert_eq!([b"ac", b"ag", b"de", b"eg", b"gk", b"kz"].map(is_needed), [true; 6]);
    assert_eq!([b"ab", b"fj", b"lz"].map(is_needed), [false; 3]);
}

#[test]
fn a_large_deletion_holds_back_progress_and_only_the_watchers_of_its_keys() {
    let (mut watchers, keys) = (Watchers::default(), "a".into()..="c".into());
    let at = |index| Point { revision: 5, index };
    let tombstone = |index| {
        let entry = Entry { key: "b".into(), modified: at(index), ..Entry::default() };
        Arc::new(Event { entry, previous: None })
    };
    let all = WatchCreateRequest { range_end: vec![0], progress_notify: true, ..Default::default() };
    watchers.create(all, 4, -1);
    watchers.pop();
    for (group, start, current) in [(Group::Current, 0, 4), (Group::Lagging, 5, 6)] {
        watch(&mut watchers, start, current);
        watchers.request_progress(6);
        watchers.pass(group, &keys, at(3));
        watchers.deliver(group, &[put(6, 0)], Point::before(7));
        watchers.tick();
        assert_eq!(sent(&mut watchers), [if start == 0 { "1 [6]" } else { "2 [6]" }]);
    }
    assert_eq!([Group::Lagging, Group::Deleted].map(|it| watchers.needs(it)), [None, Some(at(0))]);
    watchers.deliver(Group::Deleted, &[tombstone(0), tombstone(1)], at(2));
    watchers.deliver(Group::Deleted, &[tombstone(2)], at(3));
    assert_eq!([Group::Lagging, Group::Deleted].map(|it| watchers.needs(it)), [Some(at(3)), None]);
    watchers.deliver(Group::Lagging, &[put(6, 0)], Point::before(7));
    assert_eq!(sent(&mut watchers), ["0 [5]+", "0 [5]+", "0 [5, 6]", "-1 at 6"]);
}
