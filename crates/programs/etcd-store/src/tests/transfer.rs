//! Imports that are interrupted.

use super::*;

const ORIGIN: Origin = Origin { fingerprint: [1; 32], revision: 50, keys: 1 };

fn steps() -> [Transfer; 4] {
    let entry =
        Entry { key: "k".into(), modified: Point::before(40), version: 3, lease: 7, ..Entry::default() };
    [
        Transfer::Begin(ORIGIN),
        Transfer::Leases(vec![Terms { id: 7, ttl_s: 5, margin_ms: 0 }]),
        Transfer::Keys(vec![entry]),
        Transfer::Mark(Position { keys: 1, last_key: "k".into() }),
    ]
}

impl Store {
    fn transfer(&mut self, step: Transfer) -> Result<(), Refusal> {
        self.call(Command::Transfer(step))
    }

    fn progress(&mut self) -> Option<Progress> {
        self.call(Command::Transfer(Transfer::Progress)).unwrap()
    }
}

#[test]
fn repeated_steps_double_nothing_and_their_time_shortens_no_lease() {
    let mut store = Store::new();
    for step in (1..=4).flat_map(|count| steps().into_iter().take(count)) {
        store.transfer(step).unwrap();
        store.pass(1000);
        assert_eq!(store.keys(0), Err(Refusal::Importing));
    }
    assert_eq!(store.progress().unwrap().position.unwrap().last_key, b"k");
    store.transfer(Transfer::End).unwrap();
    assert_eq!(store.progress(), Some(Progress { origin: ORIGIN, position: None, leases: 1 }));
    store.lasts(5000);
    assert_eq!(store.progress(), None);
    assert_eq!(steps().map(|late| store.transfer(late)), [Err(Refusal::Used); 4]);
}

#[test]
fn an_import_takes_no_other_source_and_does_not_end_without_all_keys() {
    let (mut store, other) = (Store::new(), Transfer::Begin(Origin { fingerprint: [2; 32], ..ORIGIN }));
    store.transfer(Transfer::Begin(ORIGIN)).unwrap();
    assert_eq!(store.transfer(other.clone()), Err(Refusal::Importing));
    assert_eq!(store.transfer(Transfer::End), Err(Refusal::Malformed));
    steps().into_iter().chain([Transfer::End]).for_each(|step| store.transfer(step).unwrap());
    assert_eq!(store.transfer(other), Err(Refusal::Used));
}
