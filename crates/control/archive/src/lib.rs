//! An archive keeps states of a service, its log and its programs in an S3 bucket or a folder. This crate
//! knows them only as bytes. All calls block.
//!
//! ```text
//!   key                    the key of the archive, encrypted with the passphrase
//!   packs/ID               chunks of states or programs
//!   digests/ID             the digests of those chunks, so a writer need not read the pack
//!   bases/SLOT-TIME-ID     the manifest of one state: where each of its chunks is
//!   programs/ID-DIGEST     the manifest of one program
//!   log/LAST-FIRST-...     consecutive slots
//! ```
//!
//! No object ever changes, and a manifest is written after its packs. So a crash leaves at most packs that no
//! manifest names. Each manifest is complete: a base shares packs with earlier ones, but needs none of them.
//!
//! The owner of the store sees names and sizes, and can remove objects. It cannot read, change or rename one.

mod archive;
mod cipher;
mod error;
mod location;
mod manifest;
mod names;
mod store;
mod stream;
mod timeline;

pub use archive::{Archive, BaseWriter, Expired, PIECE_BYTES_MAX, Reuse, Verified};
pub use error::Error;
pub use location::{BadLocation, Location};
pub use names::{Base, Piece, Point};
pub use store::{Access, Store};
pub use stream::{Decrypting, Encrypting, StreamKey};
pub use timeline::{Route, Span, Timeline, Unreachable, Until};
