//! How a service is deployed. The blueprint says what is deployed.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use smr_node::trusted::tpm::Device;
use smr_replica::initial_state::InitialState;

use crate::provider::Lifetime;
use crate::state::record::Record;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeployOptions {
    /// The program that runs built-in applications.
    pub binary: PathBuf,
    /// The directory of the description. A relative path of an application begins there.
    pub base: PathBuf,
    /// Set if `base` is a customer's [upload](smr_pack::upload): the interpreters that it may name.
    pub offered_interpreters: Option<Vec<String>>,
    /// [Packs](smr_pack) that were made before. They stand for the described command or image.
    pub packs: Vec<PathBuf>,
    /// Whether `packs` were [handed over](crate::hand_over()), and so lack the rules of this service.
    pub are_handed_over: bool,
    /// The name of the application in `packs`, if they have run the service before. They are not started on
    /// this machine then, which may lack their interpreter.
    pub application: Option<String>,
    /// The release whose copies the `packs` are. Their application is released again, with `binary`.
    pub rollback_to: Option<u32>,
    pub host: IpAddr,
    pub lifetime: Lifetime,
    /// Whether an existing service keeps the program that it runs. The blueprint may be an old one then.
    pub keeps_program: bool,
    /// Whether a service that runs as described already is no error.
    pub may_run: bool,
    /// Whether a supervisor begins after the deployment. Then a running service without one is no error.
    pub is_supervised: bool,
    /// The variables for the record. `None` keeps those that it has.
    pub environment: Option<BTreeMap<String, String>>,
    /// The TPM that certifies trusted cores, if the blueprint asks for one.
    pub tpm: Device,
    /// How long the replicas may take to become ready.
    pub timeout: Duration,
    /// How long the waiting and timed commands of a service may run when a new program tries its state.
    pub rehearsal: Duration,
    /// The state with which the application of a new service begins. `None`: with its own.
    pub initial: Option<InitialState>,
    /// Whether the files of the service were just made from a backup. If it fails before a replica serves,
    /// the name becomes free again.
    pub is_restored: bool,
    pub losses: Losses,
    /// Whether copied stores contain all promises of their replicas.
    pub trusts_copies: bool,
    /// Whether another program takes over although the current one has not finished.
    pub replaces_program: bool,
    /// Whether the migrations that another program lacks are reversed for it. Otherwise it is refused.
    pub reverses_migrations: bool,
    pub consent: Consent,
    /// Whether replicas continue although their replay differs from what they executed before.
    pub accepts_replay: bool,
}

/// The findings of a rehearsal that do not refuse the release.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Consent {
    /// Whether a new migration may convert a collection with an unknown name.
    pub accepts_unknown_collections: bool,
    /// Whether the timers that the next program does not take are parked.
    pub parks_timers: bool,
}

/// Whether a command may give up what it cannot reach.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Losses {
    Refused,
    /// Commands that only unreachable replicas know may be lost, and a service may continue at unreachable
    /// machines.
    Allowed,
}

impl DeployOptions {
    /// The record with the options that later commands need again.
    pub(crate) fn noted_in(&self, record: Record) -> Record {
        let environment = self.environment.clone().unwrap_or(record.environment);
        Record { environment, is_supervised: self.is_supervised, ..record }
    }

    /// Whether a variable has another value than in the record.
    pub(crate) fn has_other_variables(&self, record: &Record) -> bool {
        let stored = |name| record.environment.get(name).map_or("", String::as_str);
        self.environment.iter().flatten().any(|(name, value)| stored(name) != value)
    }

    pub fn new(binary: PathBuf, base: PathBuf) -> DeployOptions {
        DeployOptions {
            binary,
            base,
            offered_interpreters: None,
            packs: Vec::new(),
            are_handed_over: false,
            application: None,
            rollback_to: None,
            host: Ipv4Addr::LOCALHOST.into(),
            lifetime: Lifetime::Detached,
            keeps_program: false,
            may_run: false,
            is_supervised: false,
            environment: None,
            tpm: Device::File(PathBuf::from("/dev/tpmrm0")),
            timeout: Duration::from_secs(120),
            rehearsal: Duration::from_secs(30),
            initial: None,
            is_restored: false,
            losses: Losses::Refused,
            trusts_copies: false,
            replaces_program: false,
            reverses_migrations: false,
            consent: Consent::default(),
            accepts_replay: false,
        }
    }
}
