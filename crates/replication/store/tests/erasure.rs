//! An erasure removes old records and dead chunks, in small steps that each leave a complete store.

use smr_store::{Name, Store, StoreConfig};

use crate::common::Memory;

const OWNER: [u8; 32] = [1; 32];
const CHUNK_BYTES: usize = 600;
const FILE_BYTES: u64 = 10 * CHUNK_BYTES as u64;

fn config() -> StoreConfig {
    let config = StoreConfig::with_salt(1);
    StoreConfig { segment_bytes: 8 << 10, record_bytes_max: 2048, chunk_file_bytes: FILE_BYTES, ..config }
}

/// Ten sections, and as many files. Each of the first five has a secret chunk, until that is deleted.
fn state(is_deleted: bool) -> Vec<Vec<(Name, Vec<u8>)>> {
    let is_secret = |index: &u8| *index < 50 && index.is_multiple_of(10);
    let chunk =
        |index| ([index; 32], if is_secret(&index) { b"secret" } else { b"public" }.repeat(CHUNK_BYTES / 6));
    let section =
        |first| (first..first + 10).filter(|index| !(is_deleted && is_secret(index))).map(chunk).collect();
    (0..100).step_by(10).map(section).collect()
}

fn has_secret(disk: &Memory, kind: &str) -> bool {
    let files = disk.0.borrow();
    files.iter().any(|(name, bytes)| name.starts_with(kind) && bytes.windows(6).any(|it| it == b"secret"))
}

#[test]
fn an_erasure_rewrites_only_files_with_dead_chunks_and_few_at_a_time() {
    let disk = Memory::default();
    let (mut store, _) = Store::open(disk.clone(), config(), &OWNER).unwrap();
    let mut writer = store.checkpoint_writer(disk.clone());
    let mut written = Vec::new();
    for slot in 1..30 {
        store.append(slot, &b"secret".repeat(if slot < 3 { 300 } else { 0 })).unwrap();
        let kept = writer.keep(slot, b"", &state(slot >= 3)).unwrap();
        store.prune(slot - 1, &[b"head"]).unwrap();
        assert_eq!(smr_store::salvage(disk.clone(), &OWNER).unwrap().checkpoints.len() as u64, slot.min(2));
        if slot == 9 {
            assert!(["log-", "spare-", "ck-"].iter().filter(|kind| has_secret(&disk, kind)).count() >= 2);
        }
        if slot >= 9 {
            written.push(kept.written_bytes);
            let left = writer.erase(3, store.erase(3).unwrap()).unwrap();
            assert!(left > 0 || !has_secret(&disk, ""));
        }
    }
    assert!(written.iter().all(|bytes| *bytes < 2 * FILE_BYTES), "{written:?}");
    assert_eq!(written.iter().sum::<u64>(), 2 * 5 * 9 * CHUNK_BYTES as u64);

    let (mut store, _) = Store::reopen(disk.clone(), config(), &OWNER, |_, _| Ok(vec![()])).unwrap();
    let mut writer = store.checkpoint_writer(disk);
    assert_eq!(writer.erase(3, store.erase(3).unwrap()).unwrap(), 0, "a restart does not repeat it");
    assert!(writer.erase(29, store.erase(29).unwrap()).unwrap() > 0);
}
