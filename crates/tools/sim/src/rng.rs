//! The only source of randomness in a run, determined by its seed. It is equal on all platforms.

use smr_wire_fuzz::Dice;

#[derive(Clone, Debug)]
pub struct Rng(Dice);

impl Rng {
    pub fn new(seed: u64) -> Rng {
        Rng(Dice::new(seed))
    }

    pub fn draw(&mut self) -> u64 {
        self.0.draw()
    }

    /// A number in `low..=high`.
    pub fn within(&mut self, low: u64, high: u64) -> u64 {
        assert!(low <= high, "an empty range: {low}..={high}");
        low + self.draw() % (high - low + 1)
    }

    /// True with probability `per_mille` / 1000.
    pub fn chance(&mut self, per_mille: u64) -> bool {
        self.0.chance(per_mille)
    }

    /// A random item. `items` must not be empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        let last = items.len().checked_sub(1).expect("something to pick from");
        &items[usize::try_from(self.within(0, last as u64)).expect("an index")]
    }

    /// An independent generator, seeded by this one.
    pub fn fork(&mut self) -> Rng {
        Rng::new(self.draw())
    }

    pub fn bytes32(&mut self) -> [u8; 32] {
        let mut bytes = [0; 32];
        bytes.chunks_mut(8).for_each(|chunk| chunk.copy_from_slice(&self.draw().to_le_bytes()));
        bytes
    }
}
