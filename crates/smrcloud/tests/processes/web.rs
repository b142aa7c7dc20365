//! Services on the web: public gateways, users and browsers.

mod gateway;
pub(crate) mod provider;
mod users;
