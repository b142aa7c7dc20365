//! The data that releases stored still opens.

mod ports;
mod programs;
mod stored;
