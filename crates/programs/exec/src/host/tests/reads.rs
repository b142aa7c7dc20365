//! Reads without a slot.

use borsh::{BorshDeserialize, BorshSerialize};

use super::*;

/// Reads a table of lengths, and replies with as many bytes. Decoding the length 0 panics.
struct Shelf(smr_state::State, smr_state::Table<String, Odd>);

#[derive(BorshSerialize)]
struct Odd(u32);

impl BorshDeserialize for Odd {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Odd> {
        let bytes = u32::deserialize_reader(reader)?;
        assert!(bytes > 0, "on purpose");
        Ok(Odd(bytes))
    }
}

impl Application for Shelf {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let bytes = str::from_utf8(command).unwrap();
        self.1.insert(bytes, &Odd(bytes.parse().unwrap())).await;
        Vec::new()
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        command != b"writes"
    }

    fn read_at_rest(&self, command: &[u8]) -> Option<impl FnOnce(ClientId) -> Vec<u8>> {
        let key = str::from_utf8(command).unwrap();
        Some(move |_| vec![0; self.1.get_at_rest(key).unwrap().0 as usize])
    }

    fn atomic(&self) -> bool {
        false
    }

    fn state(&self) -> Option<&smr_state::State> {
        Some(&self.0)
    }
}

#[test]
fn reads_at_rest_end_before_a_panic_or_too_many_bytes_and_leave_the_state_usable() {
    let mut state = smr_state::State::new();
    let table = state.table("sizes");
    let config =
        HostConfig { reply_bytes_max: 10, slot_reply_bytes_max: 25, ..HostConfig::new(preset::sequential()) };
    let mut bench = Bench::of(Shelf(state, table), config);
    bench.replies(1, &["0", "10", "11"]);
    let answered = |commands: &[&str]| bench.host.read().at_rest(Slot(1), &work(0, commands).commands).len();
    assert_eq!(answered(&["10", "0", "10"]), 1);
    assert_eq!(answered(&["10", "11", "10"]), 1);
    assert_eq!(answered(&["10", "10", "10"]), 2);
    assert!(bench.host.read().at_rest(Slot(1), &[of_visitor(b"10")]).is_empty());
    assert!(!bench.host.read().fits_at_rest(b"\xff") && !bench.host.read().fits_at_rest(b"writes"));
    bench.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    assert!(matches!(bench.run()[..], [HostEvent::Checkpointed { .. }]));
}
