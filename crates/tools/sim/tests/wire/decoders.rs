//! Changed bytes for every type that is decoded from untrusted bytes. A decoder must not panic, and its
//! memory is limited by the number of bytes. An accepted value must have exactly one encoding.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_replica::sessions::Session;
use smr_replica::system::{SYSTEM_COMMAND_BYTES_MAX, SystemCommand, SystemState};
use smr_replica::{Message, Order};
use smr_wire::frames::{ClientFrame, ContactFrame};
use smr_wire_fuzz::{Dice, Encoding, runs};

use crate::corpus::Corpus;
use crate::{alone, measured};

/// Number of executions of each decoder in a normal run.
const EXECUTIONS: u64 = 8_000;

/// Maximum memory for each received byte. Entries need the most, because they are decoded, encoded and
/// hashed, and so do lists of small elements, whose capacity doubles as they grow.
const MEMORY_PER_BYTE_MAX: usize = 12;

/// Maximum memory in addition, for a length whose bytes have not arrived. Borsh reads byte lists in pieces of
/// 1 MiB; the rest is for errors.
const MEMORY_AT_ONCE_MAX: usize = (1 << 20) + (16 << 10);

/// The statistics of a decoder.
#[derive(Default)]
struct Tally {
    executions: u64,
    accepted: u64,
    /// Maximum memory per byte, among messages that are not small.
    per_byte_max: usize,
}

/// A state of the service of the corpus.
struct State(SystemState);

impl BorshSerialize for State {
    fn serialize<W: io::Write>(&self, writer: &mut W) -> io::Result<()> {
        self.0.serialize(writer)
    }
}

impl BorshDeserialize for State {
    fn deserialize_reader<R: io::Read>(reader: &mut R) -> io::Result<State> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes)?;
        SystemState::read(&bytes).map(State).map_err(std::io::Error::other)
    }
}

fn fuzz<T>(name: &'static str, corpus: &[Encoding], bytes_max: usize)
where
    T: BorshSerialize + BorshDeserialize,
{
    assert!(corpus.len() > 2, "{name}: a corpus of {}", corpus.len());
    let mut dice = Dice::new(runs::seed());
    let mut tally = Tally::default();
    let reads = |bytes: &[u8]| smr_wire::decode::<T>(bytes, bytes_max).is_ok();
    for encoding in corpus {
        judge::<T>(name, encoding.bytes(), bytes_max, &mut tally);
    }
    assert!(tally.accepted == tally.executions, "{name}: a recorded value is refused");
    let mut counted = runs::Counted::new(name);
    while counted.executions() < runs::executions(EXECUTIONS) {
        counted.one();
        let encoding = dice.pick(corpus).expect("some");
        judge::<T>(name, &encoding.wild(corpus, &mut dice, reads), bytes_max, &mut tally);
    }
    let Tally { executions, accepted, per_byte_max } = tally;
    println!(
        "{name}: {executions} executions, {accepted} accepted, at most {per_byte_max} bytes of memory a byte"
    );
    let share = accepted * 100 / executions;
    assert!((5..95).contains(&share), "{name}: {share} % were accepted, so one case is hardly tested");
}

fn judge<T>(name: &str, bytes: &[u8], bytes_max: usize, tally: &mut Tally)
where
    T: BorshSerialize + BorshDeserialize,
{
    let (decoded, memory) = measured(|| smr_wire::decode::<T>(bytes, bytes_max));
    let allowed = MEMORY_AT_ONCE_MAX + MEMORY_PER_BYTE_MAX * bytes.len();
    assert!(memory <= allowed, "{name}: {} bytes took {memory} bytes of memory", bytes.len());
    tally.executions += 1;
    if let Ok(value) = decoded {
        assert!(smr_wire::encode(&value) == bytes, "{name}: accepted in two encodings");
        tally.accepted += 1;
        if bytes.len() >= 512 {
            tally.per_byte_max = tally.per_byte_max.max(memory / bytes.len());
        }
    }
}

#[test]
fn no_bytes_make_a_decoder_panic_or_take_more_memory_than_they_pay_for() {
    let _alone = alone();
    let corpus = Corpus::recorded();
    const FRAME: usize = 16 << 20;
    fuzz::<Message>("between replicas", &corpus.between, FRAME);
    fuzz::<ClientFrame>("of clients", &corpus.to_contact, FRAME);
    fuzz::<ContactFrame>("of contacts", &corpus.from_contact, FRAME);
    fuzz::<SystemCommand>("commands to the system", &corpus.system, SYSTEM_COMMAND_BYTES_MAX);
    fuzz::<Order>("orders", &corpus.orders, SYSTEM_COMMAND_BYTES_MAX);
    fuzz::<State>("states", &corpus.states, FRAME);
    fuzz::<Session>("sessions", &corpus.sessions, FRAME);
}

#[test]
fn lists_of_the_smallest_elements_and_lengths_that_lie_take_no_more_either() {
    let _alone = alone();
    let mut tally = Tally::default();
    // The first bytes select the variant. Lengths and zeros follow, as many as fit.
    for first in 0..=u8::MAX {
        for second in [0, 1, 2, 4, 5, 8, 9] {
            for count in [0, 1, 1 << 10, 1 << 20, u32::MAX] {
                let mut bytes = vec![first % 4, second, first / 4];
                bytes.extend_from_slice(&count.to_le_bytes());
                bytes.resize(64 << 10, 0);
                judge::<Message>("between replicas", &bytes, bytes.len(), &mut tally);
                judge::<ClientFrame>("of clients", &bytes[1..], bytes.len(), &mut tally);
            }
        }
    }
    assert!(tally.executions > 10_000);
}
