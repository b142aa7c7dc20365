//! The two promises to users of a release: its programs still compile, and its data still opens.

mod enums;
mod literals;
mod ports;
mod stored;
