//! Values that stand before the state of the application in a snapshot.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::{Chunk, Section};

/// Encodes a value that precedes other values in a snapshot.
pub(crate) fn sections_of(value: &impl BorshSerialize) -> Vec<Section> {
    Section::of_all(&Chunk::before_others(&smr_wire::encode(value)))
}

/// Decodes the value at the start of `chunks`, as [`sections_of`] wrote it. Also returns the chunks after it.
pub(crate) fn read_first<T: BorshDeserialize>(chunks: &[Chunk]) -> Result<(T, &[Chunk]), String> {
    let (bytes, others) = Chunk::split_others(chunks).ok_or("it ends too soon")?;
    Ok((smr_wire::decode(&bytes, bytes.len()).map_err(|error| error.to_string())?, others))
}
