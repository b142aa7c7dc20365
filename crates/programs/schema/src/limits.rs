//! Limits of arguments. All replicas must have the same values.

/// Most digits of a JSON number, written without an exponent. Python reads integers of up to 4,300.
pub const NUMBER_DIGITS_MAX: usize = 4096;

/// Most arrays and objects within each other, as `serde_json` reads them.
pub const JSON_DEPTH_MAX: usize = 127;

/// Most steps in which the arguments of one command are checked. A step compares a value with a schema, a
/// constant or a required name.
pub const CHECK_STEPS_MAX: usize = 1 << 20;

/// Most schemas within each other that apply to a value, counting references.
pub const CHECK_DEPTH_MAX: usize = 256;
