//! The service description.
//!
//! ```toml
//! name = "kv"
//! [application]
//! builtin = "kv"             # or: program = "path to a binary that links the framework",
//!                            # or: programs = ["several builds", "of it"],
//!                            # or: command = ["python3", "clinic.py"], or: image = "clinic:1.4"
//! [wish]                     # each key may be left out
//! survives = ["zone"]        # the customer's words; see `Wishes` for the others
//! faults = 1                 # machines that may fail at the same time
//! against = "byzantine"      # what they may do; or "crash"
//! durability = "disk"        # or "memory"; may be left out
//! checkpoints = "rolling"    # or "quiescent"; may be left out
//! trusted_hardware = "software"   # or "tpm"; may be left out. Trusted cores reduce the number of replicas
//! [scheduler]                # may be left out
//! preset = "mat"             # or: primaries = 4, steps = 2, order = "round-robin"
//! [protocol]                 # may be left out
//! name = "ebawa"
//! [access]                   # may be left out: then a new service accepts only its owner
//! # Public keys of the accepted clients:
//! clients = ["d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"]
//! # or: clients = "owner", or: clients = "all"
//! # or a section [access.clients] with lines like: alice = { key = "...", may = "read" }
//! [web]                      # may be left out: then no public gateway reaches the service
//! origins = ["https://shop.example.org"]
//! issuer = "https://id.example.org"
//! client_id = "shop"
//! [settings]                 # may be left out: then all settings stay as they are
//! patience_ms = 800          # or "0.8s"
//! [backups]                  # may be left out: then the schedule stays as it is
//! every = "1 h"              # or "never"
//! keep = 24
//! folder = "backups"         # or: command = ["./upload.sh"]
//! [[place]]                  # any number of times; without it, all replicas run on this machine
//! name = "berlin-1"
//! docker = "ssh://user@host" # or: ssh = "user@host", or: kubernetes = "context"
//! ```
//!
//! The parser reports all errors at once, each with its position. The planner decides whether a protocol
//! serves the description.

mod admission;
mod application;
mod archive;
mod backup_values;
mod backups;
mod clients;
mod cluster;
mod command;
mod dev;
mod offered;
mod places;
mod reader;
mod scheduler;
mod settings;
mod web;
mod webhooks;
mod wishes;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use smr_replica::Settings;
use smr_text::problem::{Problem, Problems};
use smr_text::words::{alternatives, nearest, quoted};

use crate::place::Place;
use crate::wishes::Wishes;
use reader::{Found, Reader, Section};

pub use admission::Fuzzing;
pub use archive::ArchivePolicy;
pub(crate) use backups::KEEP_MAX;
pub use backups::{BackupSchedule, BackupTarget, Backups};
pub use clients::{BadClientName, ClientName, Clients, NamedClient};
pub use command::{Commands, Env, Transport, is_image_archive};
pub use dev::{DEV_ISSUER, Dev};
pub use offered::{Offer, application_in, lacks_cost, name_in, with_name};
pub use places::parse_places;
pub use scheduler::Scheduler;
pub use smr_wire::client::FaultModel;
pub use web::{OpenId, Web, origin};
pub use webhooks::Webhook;

/// A service description without errors. Only [`Description::parse`] creates it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Description {
    pub name: ServiceName,
    pub application: Application,
    /// Several builds of the application's program, the first of which is `application`. Empty: there is one.
    pub programs: Vec<String>,
    pub fuzz: Fuzzing,
    /// Whether the application runs in a sandbox.
    pub is_confined: bool,
    pub wishes: Wishes,
    /// Machines that may fail at the same time (f). 0..=[`FAULTS_MAX`]. If it is not stated, the least that
    /// the other keys imply, and 1 if they imply nothing. `against` is the least that they imply.
    pub faults: u16,
    /// Whether no key asks for more than one replica.
    pub(crate) is_replicated_by_default: bool,
    pub against: FaultModel,
    pub durability: Durability,
    /// None: the planner chooses.
    pub checkpoints: Option<CheckpointStrategy>,
    /// None: no trusted cores.
    pub trusted_hardware: Option<TrustedHardware>,
    /// None: the planner chooses.
    pub scheduler: Option<Scheduler>,
    /// Name and position in the text. None: the planner chooses.
    pub(crate) protocol: Option<(String, Span)>,
    /// None: an existing service keeps its list, and a new one accepts only its owner.
    pub clients: Option<Clients>,
    /// Settings that replicas need not agree on; the others return to the service's own. None: an existing
    /// service keeps its settings.
    pub settings: Option<Settings>,
    /// It is fixed when the service is created. None: the default.
    pub client_sessions_max: Option<u32>,
    /// None: an existing service keeps its schedule.
    pub backups: Option<Backups>,
    /// Places for replicas, in the order of the text. Empty: all replicas run on this machine.
    pub places: Vec<Place>,
    pub dev: Dev,
    pub web: Option<Web>,
    pub webhooks: Vec<Webhook>,
    /// Whether a customer of an offer has written it.
    pub(crate) is_offered: bool,
    /// Positions for errors of the planner.
    pub(crate) spans: Spans,
}

/// Positions, in bytes, of settings that the planner may refuse.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Spans {
    /// The section `[wish]`.
    pub(crate) wish: Span,
    /// The keys in it.
    pub(crate) wishes: BTreeMap<&'static str, Span>,
    pub(crate) faults: Option<Span>,
    pub(crate) against: Option<Span>,
    pub(crate) trusted_hardware: Option<Span>,
    /// The first place.
    pub(crate) places: Option<Span>,
    pub(crate) unaccepted_bearers: Option<Span>,
}

/// Largest f of a service. Every replica sends to every other, so a Byzantine service of 16 replicas already
/// sends hundreds of messages for each decision.
pub const FAULTS_MAX: u16 = 5;

pub const DESCRIPTION_BYTES_MAX: usize = 64 << 10;

pub const PROGRAM_BYTES_MAX: usize = 4096;

impl Description {
    /// Reads a service description. `file_name` is only used in errors. `builtins` are the built-in
    /// applications.
    ///
    /// # Errors
    /// All errors of the text, in its order.
    pub fn parse(text: &str, file_name: &str, builtins: &[&str]) -> Result<Description, DescriptionError> {
        Description::parse_for(None, text, file_name, builtins)
    }

    /// As [`Description::parse`]. With an `offer`, the text is a customer's, and the places are the
    /// provider's.
    ///
    /// # Errors
    /// Also each key by which a customer would reach beyond its own service.
    pub fn parse_for(
        offer: Option<&Offer>,
        text: &str,
        file_name: &str,
        builtins: &[&str],
    ) -> Result<Description, DescriptionError> {
        if text.len() > DESCRIPTION_BYTES_MAX {
            let message = format!(
                "{} bytes are too many; a service description has at most {DESCRIPTION_BYTES_MAX}",
                text.len()
            );
            return Err(Problem::at(file_name, text, 0..0, message, "is this the right file?").into());
        }
        let document = reader::parse(file_name, text)?;
        let mut reader = Reader::new(file_name, text, &document);
        let name = reader.text(Section::Root, "name").and_then(|found| name(&mut reader, &found));
        let application = application::application(&mut reader, builtins);
        let fuzz = admission::fuzz(&mut reader).unwrap_or_default();
        admission::refuse_removed_modes(&mut reader);
        let is_confined = admission::is_confined(&mut reader, application.as_ref().map(|(it, _)| it));
        let wish_at = reader.section(Section::Wish).or_else(|| reader.section(Section::Application));
        let (places, places_at) = match offer {
            None => (places::places(&mut reader), reader.stated(Section::Root, "place")),
            Some(offer) => (offer.places.clone(), wish_at.clone()),
        };
        let wishes = wishes::wishes(&mut reader, &places);
        let stated =
            Section::Wish.keys().iter().filter_map(|key| Some((*key, reader.stated(Section::Wish, key)?)));
        let stated: BTreeMap<&str, Span> = stated.collect();
        let faults = stated.get("faults").and_then(|_| reader.number(Section::Wish, "faults"));
        let faults = faults.and_then(|found| Some((self::faults(&mut reader, &found)?, found.span)));
        let against = stated.get("against").and_then(|_| reader.text(Section::Wish, "against"));
        let against =
            against.and_then(|found| Some((fault_model(&mut reader, &found, &wishes)?, found.span)));
        let durability = durability(&mut reader);
        let checkpoints = checkpoints(&mut reader);
        let trusted_hardware_at = reader.stated(Section::Wish, "trusted_hardware");
        let trusted_hardware = trusted_hardware(&mut reader);
        let scheduler = scheduler::scheduler(&mut reader);
        let protocol = reader.section(Section::Protocol).and_then(|_| reader.text(Section::Protocol, "name"));

        let clients = reader.section(Section::Access).and_then(|_| clients::clients(&mut reader));
        let settings = reader.section(Section::Settings).map(|_| settings::settings(&mut reader));
        let client_sessions_max = settings::client_sessions_max(&mut reader);
        let backups = reader.section(Section::Backups);
        let backups =
            backups.and_then(|_| backups::backups(&mut reader, durability, trusted_hardware, &wishes));
        let dev = dev::dev(&mut reader);
        let web = web::web(&mut reader, clients.as_ref(), offer);
        let unaccepted_bearers = web::unaccepted_bearers(&mut reader, web.as_ref());
        let webhooks = webhooks::webhooks(&mut reader);

        let may_lie =
            trusted_hardware.is_some() || wishes.survives.iter().any(|hazard| hazard.is_byzantine());
        let is_replicated = !wishes.survives.is_empty()
            || ["against", "trusted_hardware", "back_within"].iter().any(|key| stated.contains_key(key))
            || protocol.as_ref().is_some_and(|name| name.value != "solo");
        let ((faults, faults_at), (against, against_at)) = (faults.unzip(), against.unzip());
        let is_solo = protocol.as_ref().is_some_and(|name| name.value == "solo");
        let is_replicated_by_default = faults.is_none() && !is_replicated && !is_solo;
        let faults = faults.unwrap_or((is_replicated || is_replicated_by_default).into());
        let against = against.unwrap_or(if may_lie { FaultModel::Byzantine } else { FaultModel::Crash });

        let read = (|| {
            let (application, programs) = application?;
            Some(Description {
                name: name?,
                application,
                programs,
                fuzz,
                is_confined,
                wishes,
                faults,
                is_replicated_by_default,
                against,
                durability: durability?,
                checkpoints,
                trusted_hardware,
                scheduler,
                spans: Spans {
                    wish: wish_at?,
                    wishes: stated,
                    faults: faults_at,
                    against: against_at,
                    trusted_hardware: trusted_hardware_at,
                    places: places_at,
                    unaccepted_bearers,
                },
                protocol: protocol.map(|found| (found.value.to_owned(), found.span)),
                clients,
                settings,
                client_sessions_max,
                backups,
                places,
                dev,
                web,
                webhooks,
                is_offered: offer.is_some(),
            })
        })();
        let read = match offer {
            Some(offer) => read.map(|description| offer.admit(&mut reader, description)),
            None => read,
        };
        let read = reader.finish().none_in(read)?;
        Ok(read.expect("whatever is missing was reported"))
    }

    /// Whether the planner searches. Otherwise `faults` and `against` decide.
    #[must_use]
    pub fn is_calculated(&self) -> bool {
        is_calculated(&self.wishes, &self.places)
    }
}

pub(crate) fn is_calculated(wishes: &Wishes, places: &[Place]) -> bool {
    !wishes.is_empty() || places.iter().any(|place| !place.traits.is_empty())
}

pub type DescriptionError = Problems;

/// 1 to 40 of `a-z`, `0-9` and `-`, beginning with a letter. So it can name a file, a host and a container.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ServiceName(String);

impl ServiceName {
    pub const LENGTH_MAX: usize = 40;

    /// # Errors
    /// `name` has other characters, or the wrong length.
    pub fn new(name: &str) -> Result<ServiceName, BadName> {
        let allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        let begins_well = name.bytes().next().is_some_and(|b| b.is_ascii_lowercase());
        if begins_well && name.len() <= ServiceName::LENGTH_MAX && name.bytes().all(allowed) {
            Ok(ServiceName(name.to_owned()))
        } else {
            Err(BadName)
        }
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for ServiceName {
    type Error = BadName;

    fn try_from(name: String) -> Result<ServiceName, BadName> {
        ServiceName::new(&name)
    }
}

impl fmt::Display for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "a service's name has 1 to {} characters, only a-z, 0-9 and `-`, and begins with a letter",
    ServiceName::LENGTH_MAX
)]
pub struct BadName;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Application {
    /// Name of an application that SMRCloud contains.
    Builtin(String),
    /// Path of a binary that links the framework. A relative path counts from the directory of the
    /// description.
    Program(String),
    Command(Commands),
    /// Name of a container image that starts an application in any language.
    Image(String),
}

impl Application {
    /// Whether it runs in a process of its own, beside each replica.
    #[must_use]
    pub fn is_separate(&self) -> bool {
        matches!(self, Application::Command(_) | Application::Image(_))
    }

    /// Whether it is the built-in store for the clients of etcd.
    #[must_use]
    pub fn is_etcd(&self) -> bool {
        matches!(self, Application::Builtin(name) if name == smr_etcd_store::NAME)
    }

    /// The setting `skew_max_ms` of its services.
    #[must_use]
    pub fn skew_max_ms(&self) -> u64 {
        let usual = smr_consensus::Config::default().skew_max_ms;
        if self.is_etcd() { smr_etcd_store::SKEW_MAX_MS } else { usual }
    }
}

/// Fault models that a description may name. Only protocols offer the hybrid one.
const FAULT_MODELS: [(&str, FaultModel); 2] =
    [("byzantine", FaultModel::Byzantine), ("crash", FaultModel::Crash)];

/// The value of `against` that names this model.
pub(crate) fn against_value(model: FaultModel) -> &'static str {
    FAULT_MODELS.iter().find(|(_, known)| *known == model).map_or("hybrid", |(name, _)| name)
}

/// What survives a stop of all replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// Every acknowledged command: enough replicas write it to disk before the reply.
    Disk,
    /// Nothing. The state is kept while more than f replicas run; the others fetch it from them.
    Memory,
}

/// How a replica takes the snapshot for a checkpoint.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckpointStrategy {
    /// Finishes the running commands, creates the chunks of the state, and only then continues.
    Quiescent,
    /// Finishes the running commands and continues at once. Data that a command overwrites meanwhile is
    /// copied first.
    Rolling,
}

/// The protection of the trusted cores. A trusted core never endorses two different batches for one slot of a
/// view, even if its host is faulty.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TrustedHardware {
    /// None: the core is an ordinary process.
    Software,
    /// A TPM 2.0 certifies in which boot the key of the core was made. The core itself is software, too.
    Tpm,
}

impl fmt::Display for TrustedHardware {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TrustedHardware::Software => "software",
            TrustedHardware::Tpm => "tpm",
        })
    }
}

fn trusted_hardware(reader: &mut Reader<'_>) -> Option<TrustedHardware> {
    reader.stated(Section::Wish, "trusted_hardware")?;
    let found = reader.text(Section::Wish, "trusted_hardware")?;
    let known = [("software", TrustedHardware::Software), ("tpm", TrustedHardware::Tpm)];
    if found.value == "none" {
        let help = "to do without, leave `trusted_hardware` out";
        reader.problem(found.span, "`trusted_hardware` cannot be \"none\"", help);
        return None;
    }
    one_of(reader, "trusted_hardware", &found, &known)
}

fn name(reader: &mut Reader<'_>, found: &Found<&str>) -> Option<ServiceName> {
    let name = ServiceName::new(found.value);
    if let Err(bad) = name {
        let message = format!("{} cannot be the name of a service", quoted(found.value));
        let help = format!("{bad}{}", suggested_name(found.value));
        reader.problem(found.span.clone(), message, help);
    }
    name.ok()
}

/// The nearest valid name, as an addition to a sentence.
fn suggested_name(wrong: &str) -> String {
    let dashed: String = wrong
        .chars()
        .take(ServiceName::LENGTH_MAX)
        .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' })
        .collect();
    let trimmed = dashed.trim_start_matches(|c: char| !c.is_ascii_lowercase()).trim_end_matches('-');
    ServiceName::new(trimmed)
        .map_or_else(|_| String::new(), |name| format!("; for example {:?}", name.as_str()))
}

fn faults(reader: &mut Reader<'_>, found: &Found<i128>) -> Option<u16> {
    let faults = u16::try_from(found.value).ok().filter(|faults| *faults <= FAULTS_MAX);
    if faults.is_some() {
        return faults;
    }
    let message = if found.value < 0 {
        "`faults` counts machines and cannot be negative".to_owned()
    } else {
        format!("`faults` cannot be more than {FAULTS_MAX}")
    };
    let (more, fewest, most) = (FAULTS_MAX + 1, 2 * FAULTS_MAX + 3, 3 * FAULTS_MAX + 4);
    let help = format!(
        "say 0 to {FAULTS_MAX}; every replica talks to every other, and {more} faults take {fewest} to {most} replicas, \
         which would be slower than it is worth"
    );
    reader.problem(found.span.clone(), message, help);
    None
}

fn fault_model(reader: &mut Reader<'_>, found: &Found<&str>, wishes: &Wishes) -> Option<FaultModel> {
    let model = one_of(reader, "against", found, &FAULT_MODELS)?;
    if let Some(hazard) =
        wishes.survives.iter().find(|hazard| hazard.is_byzantine() && model == FaultModel::Crash)
    {
        let message = format!("against = \"crash\" does not survive {:?}", hazard.name());
        reader.problem(found.span.clone(), message, "leave `against` out: it follows from `survives`");
    }
    Some(model)
}

/// The default is the safe choice.
fn durability(reader: &mut Reader<'_>) -> Option<Durability> {
    if reader.stated(Section::Wish, "durability").is_none() {
        return Some(Durability::Disk);
    }
    let found = reader.text(Section::Wish, "durability")?;
    let choices = [("disk", Durability::Disk), ("memory", Durability::Memory)];
    one_of(reader, "durability", &found, &choices)
}

fn checkpoints(reader: &mut Reader<'_>) -> Option<CheckpointStrategy> {
    reader.stated(Section::Wish, "checkpoints")?;
    let found = reader.text(Section::Wish, "checkpoints")?;
    let choices = [("rolling", CheckpointStrategy::Rolling), ("quiescent", CheckpointStrategy::Quiescent)];
    one_of(reader, "checkpoints", &found, &choices)
}

fn one_of<T: Copy>(
    reader: &mut Reader<'_>,
    key: &str,
    found: &Found<&str>,
    choices: &[(&'static str, T)],
) -> Option<T> {
    if let Some((_, choice)) = choices.iter().find(|(name, _)| *name == found.value) {
        return Some(*choice);
    }
    let known: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
    let help = match nearest(found.value, &known) {
        Some(meant) => format!("did you mean {meant:?}?"),
        None => format!("{key} is {}", names(&known)),
    };
    let message = format!("`{key}` cannot be {}", quoted(found.value));
    reader.problem(found.span.clone(), message, help);
    None
}

fn names(names: &[&str]) -> String {
    let names: Vec<String> = names.iter().map(|name| format!("{name:?}")).collect();
    alternatives(&names)
}

/// Position in the text, in bytes.
type Span = Range<usize>;

#[cfg(test)]
mod tests;
