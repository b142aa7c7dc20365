use std::fs;

use proptest::prelude::*;
use smr_crypto::Digest;
use smr_wire::Timestamp;
use tempfile::TempDir;

use super::*;
use crate::cipher::random;
use crate::store::Access;

type State = Vec<Vec<Vec<u8>>>;

const ALL: Reuse = Reuse::Since(Timestamp(0));
const DAY: u64 = 86_400_000;

fn store(dir: &TempDir) -> Store {
    Store::open(&dir.path().to_owned().into(), &Access::default()).unwrap()
}

/// Without the cost of a passphrase.
fn archive() -> (TempDir, Archive) {
    let dir = TempDir::new().unwrap();
    let archive =
        Archive { store: store(&dir), key: Key::random(), locked: vec![1], damaged: Arc::default() };
    (dir, archive)
}

fn at(day: u64) -> Point {
    Point { slot: Slot(day), time: Timestamp(day * DAY) }
}

fn begin(archive: &Archive, state: &State, reuse: Reuse, day: u64) -> BaseWriter {
    let mut writer = archive.begin_base(reuse, at(day).time).unwrap();
    for section in state {
        let digest = Digest::of_value("test", section);
        if !writer.reuse_section(&digest) {
            writer.add_section(digest, section.iter().map(Vec::as_slice)).unwrap();
        }
    }
    writer
}

fn write(archive: &Archive, state: &State, reuse: Reuse, day: u64) -> (Base, u64) {
    begin(archive, state, reuse, day).finish(at(day), Vec::new(), Vec::new(), at(day).time).unwrap()
}

fn noise(sections: usize) -> State {
    (0..sections).map(|_| (0..50).map(|_| random::<2000>().to_vec()).collect()).collect()
}

fn has(archive: &Archive, value: &[u8]) -> bool {
    let has_value = |name: &String| archive.read(name).unwrap().windows(value.len()).any(|it| it == value);
    archive.objects().unwrap().iter().any(has_value)
}

fn damage(archive: &Archive) -> Vec<String> {
    archive.verify(|_, _| {}).unwrap().damage
}

#[test]
fn only_the_passphrase_opens_an_archive_and_a_deleted_key_returns() {
    let dir = TempDir::new().unwrap();
    assert!(matches!(Archive::open(store(&dir), "right"), Err(Error::NoArchive(_))));
    let (archive, state) = (Archive::open_or_create(store(&dir), "right").unwrap(), noise(1));
    assert!(matches!(Archive::open_or_create(store(&dir), "wrong"), Err(Error::Passphrase(_))));
    fs::remove_file(dir.path().join(KEY)).unwrap();
    let (base, _) = write(&archive, &state, ALL, 1);
    assert_eq!(
        Archive::open(store(&dir), "right").unwrap().sections(&base, |_, _| {}, Vec::from).unwrap(),
        state
    );
}

#[test]
fn a_base_uploads_little_more_than_its_changed_chunks() {
    let ((_dir, archive), mut state) = (archive(), noise(100));
    let (_, whole) = write(&archive, &state, ALL, 1);
    state.iter_mut().for_each(|section| section[20][0] ^= 1);
    let (base, changed) = write(&archive, &state, ALL, 2);
    assert!((20..22).contains(&(changed * 1000 / whole)), "{changed} of {whole}");
    assert!(archive.sections(&base, |_, _| {}, Vec::from).unwrap() == state);
}

#[test]
fn a_deleted_value_leaves_with_the_last_base_that_shares_its_pack() {
    for reuse in [Reuse::Nothing, Reuse::Since(at(2).time)] {
        let ((_dir, archive), mut state) = (archive(), noise(1));
        write(&archive, &state, ALL, 1);
        let value = state[0].remove(0);
        archive.append_log(at(2), at(2), &value).unwrap();
        write(&archive, &state, ALL, 2);
        write(&archive, &state, reuse, 3);
        archive.expire(DAY, at(3).time).unwrap();
        assert!(has(&archive, &value));
        archive.expire(DAY, at(4).time).unwrap();
        assert!(!has(&archive, &value) && has(&archive, &state[0][0]));
    }
}

#[test]
fn a_base_whose_parent_has_expired_is_withdrawn() {
    let ((dir, archive), state) = (archive(), noise(1));
    let (parent, _) = write(&archive, &state, ALL, 1);
    let writer = begin(&archive, &state, ALL, 2);
    fs::remove_file(dir.path().join(parent.name())).unwrap();
    assert!(matches!(writer.finish(at(2), Vec::new(), Vec::new(), at(2).time), Err(Error::Overtaken)));
    assert_eq!(archive.bases().unwrap(), []);
}

#[test]
fn the_packs_of_an_upload_stay_until_it_fails_or_is_too_old() {
    let ((_dir, archive), state) = (archive(), noise(90));
    drop(begin(&archive, &state, ALL, 1));
    assert_eq!(archive.objects().unwrap().len(), 0);
    let _writer = begin(&archive, &state, ALL, 1);
    assert_eq!([2, 3].map(|day| archive.expire(0, at(day).time).unwrap().objects), [0, 2]);
}

#[test]
fn the_check_finds_each_changed_object_and_a_lost_pack() {
    let ((dir, archive), state) = (archive(), noise(1));
    write(&archive, &state, ALL, 1);
    archive.append_log(at(2), at(3), b"slots").unwrap();
    assert_eq!(damage(&archive), [""; 0]);
    let names = archive.objects().unwrap();
    for name in &names {
        let (path, sound) = (dir.path().join(name), fs::read(dir.path().join(name)).unwrap());
        fs::write(&path, &sound[1..]).unwrap();
        assert_eq!(damage(&archive), [Error::Damaged(name.clone()).to_string()]);
        fs::write(&path, sound).unwrap();
    }
    let pack = names.last().unwrap();
    fs::remove_file(dir.path().join(pack)).unwrap();
    assert_eq!(damage(&archive), [Error::Missing(pack.clone()).to_string()]);
    assert_eq!(archive.sections(&write(&archive, &state, ALL, 4).0, |_, _| {}, Vec::from).unwrap(), state);
}

#[test]
fn a_damaged_base_does_not_replace_a_sound_one() {
    let (dir, archive) = archive();
    let bases = [1, 2].map(|day| write(&archive, &noise(1), ALL, day).0);
    fs::write(dir.path().join(bases[1].name()), "").unwrap();
    assert_eq!(archive.expire(0, at(9).time).unwrap().objects, 0);
}

#[test]
fn a_base_with_a_changed_pack_replaces_a_sound_one_only_after_its_repair() {
    let (dir, archive) = archive();
    let bases = [1, 2].map(|day| write(&archive, &noise(1), ALL, day).0);
    let pack = archive.decode::<Manifest>(&bases[1].name()).unwrap().uses().into_keys().next().unwrap();
    let path = dir.path().join(pack.name(PACKS));
    let sound = fs::read(&path).unwrap();
    for (bytes, kept) in [(&sound[1..], 2), (&sound[..], 1)] {
        fs::write(&path, bytes).unwrap();
        archive.expire(0, at(9).time).unwrap();
        assert_eq!(archive.bases().unwrap().len(), kept);
    }
}

#[test]
fn programs_share_their_beginning_and_stay_while_a_point_needs_them() {
    let ((_dir, archive), executable) = (archive(), noise(11).concat().concat());
    let digests = [1, 2, 6].map(|day: u8| {
        let program = [&executable[..], &[day]].concat();
        let digest = Digest::plain(&[&program]);
        let uploaded = archive.store_program(digest, &program[..], ALL, at(day.into()).time).unwrap();
        assert_eq!(uploaded < 100_000, day > 1);
        digest
    });
    begin(&archive, &noise(1), ALL, 5).finish(at(5), Vec::new(), vec![digests[1]], at(5).time).unwrap();
    archive.expire(0, at(9).time).unwrap();
    let is_kept = |digest| archive.program(&digest).is_ok_and(|bytes| Digest::plain(&[&bytes]) == digest);
    assert_eq!(digests.map(is_kept), [false, true, true]);
}

#[test]
fn erasing_an_archive_leaves_other_files() {
    let (dir, archive) = archive();
    write(&archive, &noise(1), ALL, 1);
    fs::write(dir.path().join("packs/notes.txt"), "").unwrap();
    store(&dir).erase().unwrap();
    assert_eq!((archive.objects().unwrap().len(), store(&dir).archives().unwrap().len()), (0, 0));
    assert!(dir.path().join("packs/notes.txt").exists());
}

fn states() -> impl Strategy<Value = Vec<State>> {
    use proptest::collection::vec;
    vec(vec(vec(vec(0..3_u8, 0..3), 0..4), 0..4), 1..8)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn every_day_within_the_retention_is_restored(states in states(), keep_days in 0..4_u64) {
        let (_dir, archive) = archive();
        for (today, state) in (0..).zip(&states) {
            write(&archive, state, ALL, today);
            archive.expire(keep_days * DAY, at(today).time).unwrap();
            let read = |base: Base| (base.point.slot.0, archive.sections(&base, |_, _| {}, Vec::from).unwrap());
            let kept = (0..=today).zip(states.clone()).filter(|(day, _)| day + keep_days >= today);
            prop_assert_eq!(Vec::from_iter(archive.bases().unwrap().into_iter().map(read)), Vec::from_iter(kept));
        }
    }
}
