//! `smrcloud serve`, with customers that use the command line and `curl`.

pub(super) mod archives;
mod backups;
mod customers;
mod fleet;
mod greedy;
mod owners;
mod packages;
mod requests;
mod routes;
mod scale;
pub(super) mod scene;
mod supervision;
mod unconfinable;
