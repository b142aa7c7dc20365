//! The integration tests of this crate. They are one program, so generic code is compiled and linked once.

mod engines;
mod errors;
mod libraries;
