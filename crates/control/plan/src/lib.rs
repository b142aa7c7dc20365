//! From a service description to a blueprint, with a reason for each choice.
//!
//! ```text
//!   service.toml --Description::parse--> Description --plan(description, facts)--> Blueprint
//!                        |                             |
//!                        DescriptionError              Refusal: the reason, and what is possible instead
//! ```
//!
//! - [`description`]: the service description;
//! - [`wishes`]: what the customer asks for in plain words;
//! - [`calibration`]: measurements of the places;
//! - [`cost`]: measurements of the program;
//! - [`planner`]: chooses protocol and parameters, from the description and the given facts alone;
//! - [`blueprint`]: the result, which is deployed and stored;
//! - [`place`]: engines, machines and clusters that run replicas.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod blueprint;
pub mod calibration;
pub mod cost;
pub mod description;
pub mod place;
pub mod planner;
mod removed;
pub mod wishes;

pub use blueprint::{Blueprint, Choice};
pub use calibration::Calibration;
pub use cost::ProgramCost;
pub use description::{
    Application, ArchivePolicy, BackupSchedule, BackupTarget, Backups, ClientName, Clients, Commands,
    Description, DescriptionError, Durability, Env, FaultModel, Fuzzing, NamedClient, OpenId, ServiceName,
    Transport, TrustedHardware, Web, Webhook,
};
pub use place::{Cluster, Cores, Millicores, Place, PlaceKind, PlaceName, Traits, ZoneName};
pub use planner::{Atomicity, Existing, Facts, Prediction, Refusal, plan, predict};
pub use removed::RemovedMode;
pub use wishes::{Hazard, Wishes};
