use std::collections::BTreeMap;

use proptest::prelude::*;
use smr_state::{Chunk, Section, TIMER_COMMAND_BYTES_MAX, TimerState};
use smr_wire::encode;

use super::*;

pub(crate) type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// A state in memory, with a page for each entry.
pub(crate) struct Memory {
    sections: Vec<Section>,
    lengths: Vec<u8>,
    /// It fails after so many.
    pub(crate) reads_left: usize,
}

impl Memory {
    /// Each container has a name and a number of stripes. Sections ignore their borders, as after a restore.
    pub(crate) fn new(containers: &[(&str, usize, Rows)], section_chunks: usize) -> Memory {
        let (mut heads, mut pages) = (Vec::new(), Vec::new());
        for (name, stripes, rows) in containers {
            let outline = Outline { name: String::new(), pages: vec![0; *stripes] };
            let mut blocks = vec![Vec::new(); *stripes];
            for (stripe, blocks) in blocks.iter_mut().enumerate() {
                for (key, value) in rows.iter().filter(|(key, _)| outline.stripe_of(key) == stripe) {
                    pages.push(page_of(key, value));
                    blocks.push(1_u32);
                }
            }
            heads.push((name, blocks));
        }
        let chunks = [Chunk::before_others(&[0; 16]), Chunk::before_others(&encode(&heads)), pages].concat();
        Memory::of(chunks.chunks(section_chunks).flat_map(Section::of_all).collect())
    }

    pub(crate) fn of(sections: Vec<Section>) -> Memory {
        let lengths = sections.iter().map(|it| u8::try_from(it.count()).unwrap()).collect();
        Memory { sections, lengths, reads_left: usize::MAX }
    }

    pub(crate) fn state(&mut self) -> State<'_> {
        State::open(Chunks::new(self, &drop)).unwrap()
    }
}

impl Sections for Memory {
    fn lengths(&self) -> &[u8] {
        &self.lengths
    }

    fn read(&mut self, wanted: Wanted) -> io::Result<Vec<Chunk>> {
        self.reads_left = self.reads_left.checked_sub(1).ok_or(io::ErrorKind::ConnectionReset)?;
        Ok(Section::flat(&self.sections[wanted.section..][..wanted.sections_max.min(2)])
            .split_off(wanted.chunk))
    }
}

fn page_of(key: &[u8], value: &[u8]) -> Chunk {
    Chunk::new([&[u8::try_from(key.len()).unwrap()][..], key, value, &[0, 0, 1, 0]].concat())
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(prop::sample::select(&[0, 1, 254, 255][..]), 0..4)
}

proptest! {
    #[test]
    fn scans_and_look_ups_equal_those_of_a_map(
        rows in prop::collection::btree_map(key(), key(), 0..50),
        (stripes, section_chunks, wanted) in (1..5_usize, 1..5_usize, key()),
    ) {
        let other = Rows::from([(wanted.clone(), vec![9])]);
        let all = [("a", 1, other.clone()), ("t", stripes, rows.clone()), ("z", 1, other)];
        let mut memory = Memory::new(&all, section_chunks);
        let (mut state, mut found) = (memory.state(), Vec::new());
        let table = state.container("t")?;
        prop_assert_eq!(state.get(&table, &wanted)?, rows.get(&wanted).cloned());
        let keys = Keys::with_prefix(&wanted);
        state.scan(&table, &keys, &mut |key, value| found.push((key.to_vec(), value.to_vec())))?;
        prop_assert_eq!(found, Vec::from_iter(rows.into_iter().filter(|(key, _)| key.starts_with(&wanted))));
    }
}

#[test]
fn one_key_costs_few_of_four_thousand_sections() {
    let rows = (0..8000_u32).map(|number| (number.to_be_bytes().into(), vec![1])).collect();
    let mut memory = Memory { reads_left: 13, ..Memory::new(&[("t", 16, rows)], 2) };
    let mut state = memory.state();
    let table = state.container("t").unwrap();
    assert_eq!(state.get(&table, &7000_u32.to_be_bytes()).unwrap(), Some(vec![1]));
}

#[test]
fn a_list_is_skipped_without_reading_its_short_values() {
    let values =
        [vec![encode(&("head", 101_u64)), vec![1; 5 << 20]], vec![vec![2; 9]; 100], vec![vec![3]]].concat();
    let sections = values.iter().flat_map(|value| Section::of_all(&Chunk::before_others(value)));
    let mut memory = Memory { reads_left: 3, ..Memory::of(sections.collect()) };
    let mut chunks = Chunks::new(&mut memory, &drop);
    chunks.skip_list().unwrap();
    assert_eq!(chunks.value().unwrap(), [3]);
    assert!(matches!(chunks.skip_list(), Err(StateError::Unreadable(_))));
}

#[test]
fn a_parked_timer_with_a_long_command_is_read_as_the_host_reads_it() {
    let (key, state) = ([0; 9], encode(&TimerState::Parked { reason: "fault".into() }));
    let held = [
        page_of(&[&[2], &key[..]].concat(), &[state, vec![7; 32 + TIMER_COMMAND_BYTES_MAX]].concat()),
        page_of(&[&[3], &key[..], &1_u32.to_be_bytes()].concat(), b"\0end"),
    ];
    let chunks = [Chunk::before_others(&encode(&([0_u8; 36], vec![2_u32]))), held.into()].concat();
    let mut found = Vec::new();
    Memory::of(Section::of_all(&chunks)).state().timers(&mut |timer| found.push(timer)).unwrap();
    assert!(found[0].command.ends_with(b"end"));
    assert!(HostState::read(&chunks).unwrap().0.all_timers().eq(found));
}
