//! The integration tests of this crate. They are one program, so generic code is compiled and linked once.

mod boot;
mod encodings;
mod outside;
