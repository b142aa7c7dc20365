//! What is read from a damaged store without changing it.

use smr_store::{OpenError, Salvaged, Store, StoreConfig, salvage};

use crate::common::Memory;

const OWNER: [u8; 32] = [7; 32];

/// A closed log with these records, each synced by itself.
fn log(records: &[&str]) -> Memory {
    let disk = Memory::default();
    let config = StoreConfig { segment_bytes: 8 << 10, record_bytes_max: 1000, ..StoreConfig::with_salt(5) };
    let (mut store, _) = Store::open(disk.clone(), config, &OWNER).unwrap();
    for record in records {
        store.append(1, record.as_bytes()).unwrap();
        store.sync().unwrap();
    }
    store.close().unwrap();
    disk
}

fn records(salvaged: &Salvaged) -> Vec<&str> {
    salvaged.records.iter().map(|record| str::from_utf8(record).unwrap()).collect()
}

#[test]
fn records_behind_a_destroyed_one_are_found_and_the_damage_is_named() {
    let disk = log(&["one", "two", "three"]);
    let whole = salvage(disk.clone(), &OWNER).unwrap();
    assert_eq!((records(&whole), whole.damages.len()), (vec!["one", "two", "three"], 0));
    let at = |log: &[u8]| log.windows(3).position(|bytes| bytes == b"two").unwrap();
    disk.0.borrow_mut().values_mut().filter(|file| file.len() > 4096).for_each(|file| {
        let at = at(file);
        file[at] ^= 1;
    });
    let before = disk.0.borrow().clone();
    let damaged = salvage(disk.clone(), &OWNER).unwrap();
    assert_eq!(records(&damaged), ["one", "three"]);
    assert!(damaged.damages[0].to_string().contains("record 2 is destroyed"), "{:?}", damaged.damages);
    assert_eq!(*disk.0.borrow(), before, "nothing changes");
}

#[test]
fn a_store_of_another_owner_is_refused() {
    assert!(matches!(salvage(log(&["one"]), &[8; 32]), Err(OpenError::OtherOwner { .. })));
}
