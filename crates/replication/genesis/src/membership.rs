//! The members of a service: their keys and incarnations, and the certificates that change them.

pub mod incarnations;
pub mod pairing;
pub mod readmission_certificate;
pub mod reconfiguration;
pub mod restart_certificate;
pub mod secrets;
pub mod zone;
