//! What a replica and its [preparer](crate::process::preparer) send each other.
//!
//! ```text
//!   replica    Hello        Pass            ...  Pass (last)         exec --> reads the file
//!   preparer         Needs       Rows* Done                  file, Done
//! ```
//!
//! The preparer gets only the tables that it needs, and each page only once.

use std::collections::HashMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_replica::swap::Standby;
use smr_state::Chunk;

/// The first argument of a preparer.
pub(crate) const VERB: &str = "prepare";

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Hello {
    /// The path of the replica.
    pub(crate) dir: Vec<u8>,
    /// Its current build is that of the preparer.
    pub(crate) standby: Standby,
}

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Pass {
    pieces: Vec<Piece>,
    pub(crate) turn: Turn,
}

#[derive(Clone, Copy, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum Turn {
    Early,
    /// It has the last state of the current program.
    Last,
}

#[derive(BorshSerialize, BorshDeserialize)]
enum Piece {
    /// The chunk at this position in the previous pass.
    Known(usize),
    New(Chunk),
}

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) enum Reply {
    /// So many further rows are being converted.
    Rows(u64),
    Done(Result<(), String>),
}

impl Pass {
    pub(crate) fn of(chunks: &[Chunk], previous: &[Chunk], turn: Turn) -> Pass {
        let known: HashMap<_, _> = previous.iter().map(Chunk::digest).zip(0..).collect();
        let piece = |chunk: &Chunk| {
            known.get(&chunk.digest()).map_or_else(|| Piece::New(chunk.clone()), |at| Piece::Known(*at))
        };
        Pass { pieces: chunks.iter().map(piece).collect(), turn }
    }

    pub(crate) fn chunks(self, previous: &[Chunk]) -> Vec<Chunk> {
        let chunk = |piece| match piece {
            Piece::Known(position) => previous[position].clone(),
            Piece::New(chunk) => chunk,
        };
        self.pieces.into_iter().map(chunk).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_sends_only_the_chunks_that_the_previous_one_lacks() {
        let [a, b, c] = [b"a", b"b", b"c"].map(|bytes| Chunk::new(bytes.repeat(1000)));
        let (previous, next) = ([a, b.clone()], [c, b]);
        let bytes = smr_wire::encode(&Pass::of(&next, &previous, Turn::Early));
        assert!(bytes.len() < 1100);
        let chunks = borsh::from_slice::<Pass>(&bytes).unwrap().chunks(&previous);
        assert!(chunks == next && chunks[1].is(&previous[1]));
    }
}
