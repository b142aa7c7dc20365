//! Which damaged records a checkpoint replaces.

use smr_store::{Found, OpenError, Store, StoreConfig, is_damaged, last_record};

use crate::common::Memory;

/// Each at the slot of its index.
const RECORDS: [&str; 4] = ["a view", "vote 1", "vote 2", "vote 3"];

const HEAD_BYTES: usize = 32;

fn open(disk: &Memory) -> Result<(Store<Memory>, Found), OpenError> {
    let config = StoreConfig { segment_bytes: 8 << 10, record_bytes_max: 1000, ..StoreConfig::with_salt(5) };
    Store::open(disk.clone(), config, &[7; 32])
}

/// A closed store with checkpoints at the slots 1 and 2.
fn stored() -> Memory {
    let disk = Memory::default();
    let (mut store, _) = open(&disk).unwrap();
    for (slot, record) in (0..).zip(RECORDS) {
        store.append(slot, record.as_bytes()).unwrap();
    }
    let mut writer = store.checkpoint_writer(disk.clone());
    for slot in [1, 2] {
        writer.keep(slot, b"", &vec![vec![([1; 32], &b"state"[..])]]).unwrap();
    }
    store.close().unwrap();
    disk
}

/// Flips a bit at each offset from the start of the record's head.
fn damaged(disk: Memory, record: &str, offsets: &[usize]) -> Memory {
    for file in disk.0.borrow_mut().values_mut() {
        if let Some(at) = file.windows(record.len()).position(|bytes| bytes == record.as_bytes()) {
            offsets.iter().for_each(|offset| file[at - HEAD_BYTES + offset] ^= 1);
        }
    }
    disk
}

#[test]
fn a_bit_anywhere_in_a_record_is_survived_only_below_a_checkpoint() {
    for offset in 0..HEAD_BYTES + RECORDS[2].len() {
        let disk = damaged(stored(), "vote 2", &[offset]);
        for reports in [1, 0] {
            let (_, found) = open(&disk).unwrap();
            assert_eq!(found.records, [b"a view", b"vote 1", b"vote 3"], "{offset}");
            assert_eq!((found.lost.len(), found.checkpoints.len(), found.pruned), (reports, 1, 2));
        }
        for needed in ["a view", "vote 3"] {
            let disk = damaged(stored(), needed, &[offset]);
            assert!(matches!(open(&disk), Err(OpenError::Damaged(_))), "{needed}, {offset}");
        }
    }
}

#[test]
fn several_records_of_a_full_segment_are_replaced() {
    let disk = stored();
    open(&disk).unwrap().0.prune(0, &[b"a head"]).unwrap();
    let disk = damaged(damaged(disk, "vote 1", &[HEAD_BYTES]), "vote 2", &[HEAD_BYTES]);
    assert_eq!(open(&disk).unwrap().1.records, [b"a view", b"vote 3", b"a head"]);
}

#[test]
fn a_record_whose_slot_is_not_proven_counts_as_a_vote() {
    // The first bit turns slot 3 into slot 2.
    for offsets in [[24, HEAD_BYTES], [24, 0]] {
        assert!(matches!(open(&damaged(stored(), "vote 3", &offsets)), Err(OpenError::Damaged(_))));
    }
}

#[test]
fn a_checkpoint_below_a_lost_record_is_never_used() {
    let disk = damaged(stored(), "vote 2", &[HEAD_BYTES]);
    open(&disk).unwrap();
    disk.0.borrow_mut().retain(|name, _| !(name.starts_with("cp-") && name.ends_with('2')));
    assert!(matches!(open(&disk), Err(OpenError::Damaged(_))));
}

#[test]
fn a_replaced_record_does_not_hide_the_age_of_a_log() {
    let disk = damaged(stored(), "vote 2", &[HEAD_BYTES]);
    assert_eq!((last_record(disk.clone()).unwrap(), is_damaged(disk)), (4, false));
}
