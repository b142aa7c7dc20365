//! The integration tests of this crate. They are one program, so generic code is compiled and linked once.

mod campaign;
mod cost;
mod finishing;
mod frozen;
mod healing;
mod members;
mod model;
mod model_lanes;
mod outage;
mod reads;
mod regressions;
mod rejoin;
mod replay;
mod rescheduling;
mod restores;
mod returning;
mod rights;
mod scenarios;
mod set_back;
mod settling;
mod slow_primary;
mod state_limit;
mod stopped;
mod store;
mod twins;
mod zones;
