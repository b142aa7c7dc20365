//! Random changes to encoded messages, drawn from a seed. Fuzzers use them for decoders, and the simulator
//! for faulty replicas. The crate does not depend on the meaning of the values.
//!
//! - [`Encoding`]: the bytes of a value with the bounds of its fields. No description of the type is
//!   necessary: each write of the encoder is a field. A list element is a range of fields without which the
//!   rest still decodes.
//! - [`Encoding::small`]: a small change to one field, as in ByzzFuzz (Winter et al., OOPSLA 2023,
//!   doi:10.1145/3586053). The result still looks like a message of a replica.
//! - [`Encoding::wild`]: several changes of any size to fields or bytes, such as wrong lengths, truncation
//!   and wrong tags.
//! - [`text`]: random changes to texts.
//! - [`pins`]: pins the encodings of sample values by their hashes in a file.
//! - [`runs`]: the length of a fuzzer's run, and how to repeat a failure.

#![allow(missing_docs, reason = "only this workspace uses this crate, and most names are plain")]

mod dice;
mod encoding;
pub mod pins;
pub mod runs;
pub mod text;

pub use dice::Dice;
pub use encoding::Encoding;
