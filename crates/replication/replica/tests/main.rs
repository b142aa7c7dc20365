//! The integration tests of this crate. They are one program, so generic code is compiled and linked once.

mod ceremony;
mod common;
mod contact;
mod encodings;
mod other_language;
