//! The order of digests and keys. They are keys of many maps, and a derived order calls `memcmp` for each
//! comparison.

use std::cmp::Ordering;

use crate::{Digest, PublicKey};

/// The order of the bytes.
#[inline]
fn compare(one: &[u8; 32], other: &[u8; 32]) -> Ordering {
    let halves = |bytes: &[u8; 32]| {
        let (halves, _) = bytes.as_chunks();
        (u128::from_be_bytes(halves[0]), u128::from_be_bytes(halves[1]))
    };
    halves(one).cmp(&halves(other))
}

macro_rules! ordered {
    ($name:ident) => {
        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &$name) -> Ordering {
                compare(&self.0, &other.0)
            }
        }
        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &$name) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }
    };
}

ordered!(Digest);
ordered!(PublicKey);

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored states contain maps in this order.
    #[test]
    fn the_order_is_that_of_the_bytes() {
        let with = |at: usize, byte: u8| std::array::from_fn(|index| if index == at { byte } else { 7 });
        let all: Vec<[u8; 32]> = (0..32).flat_map(|at| [0, 7, 255].map(|byte| with(at, byte))).collect();
        for (one, other) in all.iter().flat_map(|one| all.iter().map(move |other| (one, other))) {
            assert_eq!(Digest(*one).cmp(&Digest(*other)), one.cmp(other));
            assert_eq!(PublicKey(*one).partial_cmp(&PublicKey(*other)), one.partial_cmp(other));
        }
    }
}
