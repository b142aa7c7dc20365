//! How a service is deployed. The blueprint says what is deployed.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use smr_machines::Lifetime;
use smr_node::trusted::tpm::Device;
use smr_replica::initial_state::InitialState;

use crate::record::Record;
use crate::users::Users;

/// The flag of [`Consent::accepts_data_loss`], as refusals name it.
pub const ACCEPT_DATA_LOSS: &str = "--accept-data-loss";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DeployOptions {
    pub machine: Machine,
    /// The directory of the description. A relative path of an application begins there.
    pub base: PathBuf,
    pub program: ProgramSource,
    /// For the release that runs afterwards. `None` keeps the note that it has.
    pub note: Option<String>,
    pub consent: Consent,
    pub lifetime: Lifetime,
    /// Whether a service that runs as described already is no error.
    pub may_run: bool,
    /// Whether a supervisor begins after the deployment. Then a running service without one is no error.
    pub is_supervised: bool,
    /// The variables for the record. `None` keeps those that it has.
    pub environment: Option<BTreeMap<String, String>>,
    /// How long the replicas may take to become ready.
    pub timeout: Duration,
    /// How long the waiting and timed commands of a service may run when a new program tries its state.
    pub rehearsal: Duration,
    /// The state with which the application of a new service begins. `None`: with its own.
    pub initial: Option<InitialState>,
    /// Whether that state comes from elsewhere, so that its program is fuzzed like a new one.
    pub is_foreign: bool,
    /// The API keys and revoked users with which a restored or rescued service begins.
    pub users: Users,
    /// Whether the files of the service were just made from a backup. If it fails before a replica serves,
    /// the name becomes free again.
    pub is_restored: bool,
    /// Whether the replicas admit no client and start no timer until the next deployment. A stopped service
    /// has to run for a move or a backup, and must take no write meanwhile.
    pub is_closed: bool,
}

/// Facts about the machine that administers the service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Machine {
    /// The program that runs built-in applications.
    pub binary: PathBuf,
    pub host: IpAddr,
    /// The TPM that certifies trusted cores, if the blueprint asks for one.
    pub tpm: Device,
    /// Set if each description comes with a customer's [upload](smr_pack::upload): the interpreters that it
    /// may name.
    pub offered_interpreters: Option<Vec<String>>,
}

/// Where the program comes from. [Packs](smr_pack) stand for the described command or image.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ProgramSource {
    Described,
    /// An existing service keeps the program that it runs. The blueprint may be an old one then.
    Current,
    /// A pack that the user has named.
    Pack(PathBuf),
    /// A pack that was handed over, and so lacks the rules of this service.
    HandedOver(PathBuf),
    /// They have run the service before. They are not started on this machine, which may lack their
    /// interpreter.
    Recovered {
        packs: Vec<PathBuf>,
        application: String,
    },
    /// The copies of an earlier release. Their application is released again, with [`Machine::binary`].
    Release {
        packs: Vec<PathBuf>,
        number: u32,
    },
    /// The copies of the current release. Their application gets [`Machine::binary`], unless it has that.
    Upgraded(Vec<PathBuf>),
}

/// The risks that the caller accepts. By default, each is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Consent {
    pub losses: Losses,
    /// Whether copied stores contain all promises of their replicas.
    pub trusts_copies: bool,
    /// Whether another program takes over although the current one has not finished.
    pub replaces_program: bool,
    /// Whether the migrations that another program lacks are reversed for it.
    pub reverses_migrations: bool,
    /// Whether replicas continue although their replay differs from what they executed before.
    pub accepts_replay: bool,
    /// Whether a new migration may convert a collection with an unknown name.
    pub accepts_unknown_collections: bool,
    /// Whether the timers that the next program does not take are parked.
    pub parks_timers: bool,
    /// Whether a program takes over although its rehearsal or the fuzzer shows that it loses data.
    pub accepts_data_loss: bool,
}

/// Whether a command may give up what it cannot reach.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Losses {
    #[default]
    Refused,
    /// Commands that only unreachable replicas know may be lost, and a service may continue at unreachable
    /// machines.
    Allowed,
}

impl ProgramSource {
    pub fn packs(&self) -> &[PathBuf] {
        match self {
            ProgramSource::Described | ProgramSource::Current => &[],
            ProgramSource::Pack(pack) | ProgramSource::HandedOver(pack) => std::slice::from_ref(pack),
            ProgramSource::Recovered { packs, .. }
            | ProgramSource::Release { packs, .. }
            | ProgramSource::Upgraded(packs) => packs,
        }
    }

    pub fn rollback_to(&self) -> Option<u32> {
        if let ProgramSource::Release { number, .. } = self { Some(*number) } else { None }
    }
}

impl DeployOptions {
    /// The record with the options that later commands need again.
    pub fn noted_in(&self, mut record: Record) -> Record {
        if record.is_closed != self.is_closed {
            record.unconfigured = record.replica_ids().collect();
        }
        let environment = self.environment.clone().unwrap_or(record.environment);
        Record { environment, is_supervised: self.is_supervised, is_closed: self.is_closed, ..record }
    }

    /// Whether a variable has another value than in the record.
    pub fn has_other_variables(&self, record: &Record) -> bool {
        let stored = |name| record.environment.get(name).map_or("", String::as_str);
        self.environment.iter().flatten().any(|(name, value)| stored(name) != value)
    }

    pub fn new(binary: PathBuf, base: PathBuf) -> DeployOptions {
        let tpm = Device::File(PathBuf::from("/dev/tpmrm0"));
        DeployOptions {
            machine: Machine { binary, host: Ipv4Addr::LOCALHOST.into(), tpm, offered_interpreters: None },
            base,
            program: ProgramSource::Described,
            note: None,
            consent: Consent::default(),
            lifetime: Lifetime::Detached,
            may_run: false,
            is_supervised: false,
            environment: None,
            timeout: Duration::from_secs(120),
            rehearsal: Duration::from_secs(30),
            initial: None,
            is_foreign: false,
            users: Users::default(),
            is_restored: false,
            is_closed: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;

    use super::*;
    use crate::local::local;

    #[test]
    fn a_closed_service_lets_in_no_client_until_its_next_deployment() {
        let (record, open) = (Record::new(blueprint("kv", 1)), DeployOptions::new("".into(), "".into()));
        let closed = DeployOptions { is_closed: true, ..open.clone() }.noted_in(record.clone());
        assert_eq!(local(&closed).clients, Some([].into()));
        assert_eq!(local(&open.noted_in(closed)), local(&record));
    }
}
