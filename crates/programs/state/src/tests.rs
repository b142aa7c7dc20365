mod model;

use smr_crypto::Digest;
use smr_wire::Slot;

use super::*;

/// Numbers that follow from a seed: four from each hash.
#[derive(Clone)]
struct Rng {
    seed: Digest,
    drawn: usize,
}

impl Rng {
    fn below(&mut self, bound: u64) -> u64 {
        let (block, word) = (self.drawn as u64 / 4, self.drawn % 4);
        self.drawn += 1;
        let block = Digest::of("SMRCLOUD-APP-RNG-BLOCK-V1", &[&self.seed.0, &block.to_le_bytes()]);
        u64::from_le_bytes(block.0.as_chunks().0[word]) % bound
    }
}

fn chance(seed: u64) -> Rng {
    let place = Place { slot: Slot(seed), position: 0, path: Vec::new(), history: Digest::default() };
    Rng { seed: Digest::of_value("SMRCLOUD-APP-RNG-V1", &(place, 0_u64)), drawn: 0 }
}
