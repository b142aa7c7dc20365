//! What the routes of the API take and return, besides the types of the ledger. The comments here are those
//! of the OpenAPI document.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::commands::{Account, Summary};
use smr_offer_state::{
    Archive, Capacity, Interval, Name, Reason, Release, Role, Room, Sha256, Status, Token, Until,
};

/// In `Accept`, it asks for the text of a command beside its document.
pub const ANSWER_TYPE: &str = "application/vnd.smrcloud.answer+json";

pub const MILLICORES: std::ops::RangeInclusive<u64> = 100..=1_024_000;

pub const MEMORY_BYTES: std::ops::RangeInclusive<u64> = 128 << 20..=1 << 44;

/// Ten years.
pub const VALID_SECONDS: std::ops::RangeInclusive<u64> = 1..=315_360_000;

/// A page of the audit log has to fit into one reply, with all their names.
pub const TOKEN_SERVICES: std::ops::RangeInclusive<u64> = 1..=10;

pub const LOG_LINES_MAX: u64 = 2000;

/// A service as its customer wants it.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Submission {
    /// The service description in TOML, of at most 16 KiB.
    pub description: String,
    /// The name of its file, for errors.
    pub file_name: Option<String>,
    /// The application: a folder as a tar archive, an image archive, or a Rust program. None if it is built
    /// in.
    pub upload: Option<Sha256>,
    /// An uploaded backup, with whose state a new service begins. The program in it is not used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<Sha256>,
    /// The processor limit of each replica, in thousandths of a core. The default is what `load` needs, at
    /// least 500.
    #[schemars(range(min = *MILLICORES.start(), max = *MILLICORES.end()))]
    pub millicores: Option<u64>,
    /// The memory limit of each replica. The default is what `data` needs, at least 512 MiB.
    #[schemars(range(min = *MEMORY_BYTES.start(), max = *MEMORY_BYTES.end()))]
    pub memory_bytes: Option<u64>,
    /// The measured cost of each verb, as `application.cost` of `smrcloud calibrate --json`. The default of
    /// `millicores` and the predicted throughput follow from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost: Option<smr_plan::ProgramCost>,
    /// The public key of the client that a new service lets in if its description has no `[access]`.
    #[schemars(pattern(r"^[0-9a-fA-F]{64}$"))]
    pub client_key: Option<String>,
    /// One line about the release that runs afterwards.
    #[schemars(length(max = smr_orchestrator::releases::NOTE_CHARS_MAX), pattern(r"^[^\x00-\x1f\x7f-\x9f]*$"))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Allows a change after which the service survives less.
    #[serde(default)]
    pub allow_less: bool,
    /// Reverses the migrations that the program lacks.
    #[serde(default)]
    pub reverse_migrations: bool,
    /// Accepts a new migration that converts a collection with an unknown name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_unknown_collections: bool,
    /// If the program does not take a timer, parks all timers with its verb.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub park_timers: bool,
    /// Continues though the rehearsal shows that the program loses data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_data_loss: bool,
    /// Lets the program try a copy of the state, and changes nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The kind of the risk that the ledger survives less than the zones allow. Its replicas do not know of it.
pub const LEDGER_RISK: &str = "ledger_outgrown";

/// What a submission would build.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Plan {
    pub name: String,
    pub protocol: String,
    /// Replicas that may fail at the same time.
    pub faults: u16,
    /// The place of each replica.
    pub places: Vec<String>,
    /// The limits of one replica.
    pub each: Room,
    pub state_bytes_max: u64,
    /// None if the offer has no prices.
    pub price: Option<Price>,
    /// As in `smrcloud plan --json`: availability, latency, throughput and their assumptions.
    pub prediction: Option<serde_json::Map<String, serde_json::Value>>,
    /// The changes of members, if the service exists.
    pub stages: Vec<String>,
    /// Why the service survives less afterwards.
    pub weaker: Option<String>,
    pub warnings: Vec<String>,
    /// The plan for people, in brief and with every reason.
    pub summary: String,
    pub details: String,
}

/// Of the cores, the memory and the state that a service reserves.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Price {
    /// For 730 hours.
    pub monthly: f64,
    pub currency: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Details {
    pub service: Summary,
    /// Where browsers call it, if it has `[web]` and the offer has a domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sign_in: Option<crate::web::SignIn>,
    /// If the provider has named a store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<Archive>,
    /// Up to 10 s old, unless the query has `now`.
    pub status: Option<Status>,
    /// The current one first.
    pub releases: Vec<Release>,
    /// The last hour, the earliest interval first.
    pub hour: Vec<Interval>,
    /// With `now`: the commands since the start of the replica that has run longest.
    pub verbs: Vec<Verb>,
    /// With `now`: the consumers of all streams.
    pub consumers: Vec<Consumer>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DetailsQuery {
    /// Asks the replicas, which takes up to a few seconds while one of them hangs.
    pub now: bool,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Consumer {
    pub stream: String,
    pub name: String,
    /// The number of the last event that it has acknowledged.
    pub acknowledged: u64,
    /// The number of later events.
    pub behind: u64,
    /// The time of the first of those, in ms since 1970.
    pub waiting_since_ms: Option<u64>,
    /// The number of events that it has set aside.
    pub aside: u32,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Verb {
    pub verb: String,
    pub count: u64,
    pub refusals: u64,
    pub faults: u64,
    /// From the start of each command to its end, without consensus.
    pub total_us: u64,
    /// Bounds of a histogram. There is none above 5 s.
    pub median_within_us: Option<u64>,
    pub p99_within_us: Option<u64>,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DataQuery {
    /// Lists the entries of this container. Without it, the reply has the containers and the timers.
    pub container: Option<String>,
    /// Only keys, or names of timers, that begin with this.
    pub prefix: Option<String>,
}

/// A part of a certified state.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Data {
    /// The last one in the state.
    pub slot: u64,
    /// An application with a snapshot of its own has none.
    pub containers: Vec<Container>,
    /// The first 100 entries or timers, with texts of at most 2,000 characters. Other bytes are in hex, after
    /// `0x`.
    pub entries: Vec<Entry>,
    /// The number of all that match.
    pub total: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Container {
    pub name: String,
    pub entries: u64,
    pub bytes: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Entry {
    /// For a timer: its name.
    pub key: String,
    /// For a timer: its command.
    pub value: String,
    pub due_ms: Option<u64>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TrialCall {
    pub command: String,
    /// An object of named arguments, for which `command` is only the verb. It is JSON within a text, so that
    /// numbers keep all their digits.
    pub arguments: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Declared {
    /// JSON within a text: `commands` has the `usage`, the `description`, and the schemas `arguments` and
    /// `result` of each verb; `schemas` has those to which they refer. None if the application declares none.
    pub catalog: Option<String>,
}

/// The clients that a service lets in now.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ClientList {
    /// None if its description lists them by name.
    pub keys: Option<Vec<String>>,
    /// Whether `owner_key` is among them. The command line of an owner then adds the key of its machine.
    pub admits_owners: bool,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TrialAnswer {
    /// Bytes that are no UTF-8 are replaced. The proof has the exact ones.
    pub reply: String,
    /// Whether the program has refused the command. The reply is then `error: ` and the reason.
    #[serde(default)]
    pub refused: bool,
    /// The program's own code of the refusal.
    pub refusal_code: Option<String>,
    pub slot: u64,
    pub took_us: u64,
    /// As `smrcloud call --proof` writes it. It is a text, because it has integers of 64 bits. A service that
    /// survives only crashes gives none, unless it has `certified_replies`.
    pub proof: Option<String>,
}

/// All that a client needs in order to call a service and verify its answers.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Descriptor(pub serde_json::Map<String, serde_json::Value>);

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Uploaded {
    pub sha256: Sha256,
    pub bytes: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// The id of a backup.
    pub backup: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreArchive {
    /// The id of an archive.
    pub archive: u64,
    #[serde(default)]
    pub until: Until,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TakeDown {
    /// Gives up machines that are out of reach, though the service could continue there.
    pub abandon: bool,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct LogQuery {
    /// The default is all replicas.
    pub replica: Option<u16>,
    /// The last so many lines. The default is 100.
    #[schemars(range(max = LOG_LINES_MAX))]
    pub lines: Option<u64>,
    /// Only the lines of this source, among the last 4,000.
    pub only: Option<smr_admin::logs::LogSource>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Logs {
    pub lines: Vec<LogLine>,
    /// Replicas whose machines did not answer.
    pub out_of_reach: Vec<u16>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// In UTC, as in RFC 3339.
    pub timestamp: String,
    pub replica: u16,
    pub line: String,
}

/// The token of the request, its customer, and what the server offers.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Identity {
    pub token: Token,
    /// `smrcloud console` has none, and changes nothing.
    pub customer: Option<Account>,
    /// The public key of the client that makes trial calls. A service has to list it in `[access]`.
    pub trial_key: String,
    /// The same, only for tokens with the role `own`. A new service without `[access]` lists it.
    pub owner_key: Option<String>,
    /// The programs with which a command may begin.
    pub interpreters: Vec<String>,
    /// Those of them that bring packages of the provider, as a rule the SDK.
    pub with_packages: Vec<String>,
    /// Those of them for which the offer installs the packages that a folder lists.
    #[serde(default)]
    pub with_index: Vec<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// Says who or what uses it, for the audit log.
    pub name: Name,
    pub role: Role,
    /// The default is 90 days.
    #[schemars(range(min = *VALID_SECONDS.start(), max = *VALID_SECONDS.end()))]
    pub valid_seconds: Option<u64>,
    /// Limits it to these services, which need not exist yet. It then reaches no tokens and no audit log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = *TOKEN_SERVICES.start(), max = *TOKEN_SERVICES.end()))]
    pub services: Option<Vec<Name>>,
    /// Only the provider may name another customer than its own.
    pub customer: Option<Name>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct IssuedToken {
    pub token: Token,
    /// No other route shows it.
    pub secret: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct OfCustomer {
    /// Only the provider may name another customer than its own.
    pub customer: Option<Name>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct AuditQuery {
    /// Only the provider may name another customer than its own.
    pub customer: Option<Name>,
    /// Continues below the entry with this id. A reply has at most 500 entries, the latest first.
    pub before: Option<u64>,
}

/// Both days count, in UTC.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Period {
    /// The first day, as in `2026-12-01`. The default is the first of this month.
    #[schemars(pattern(r"^[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])$"))]
    pub from: Option<String>,
    /// The last day. The default is today.
    #[schemars(pattern(r"^[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])$"))]
    pub to: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct UsageReport {
    pub from: String,
    pub to: String,
    /// None if the offer has no prices.
    pub currency: Option<String>,
    pub services: Vec<UsageRow>,
    /// The sums for each customer.
    pub customers: Vec<UsageRow>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct UsageRow {
    pub customer: Name,
    pub service: Option<Name>,
    /// Of all replicas, as the next two.
    pub reserved_core_seconds: f64,
    pub used_core_seconds: f64,
    pub reserved_memory_mib_seconds: u64,
    /// The largest state at a checkpoint.
    pub state_bytes: u64,
    /// Each counts once, however many replicas execute it.
    pub commands: u64,
    /// Of what was reserved, at the prices of that time. None if the offer had none.
    pub price: Option<f64>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct PlaceRoom {
    pub name: String,
    pub zone: String,
    pub capacity: Capacity,
    /// By the services of all customers.
    pub reserved: Room,
    pub drained: bool,
    #[serde(default)]
    pub health: smr_offer_state::Health,
    /// Null until its first probe.
    pub health_since_ms: Option<u64>,
    /// Why it is not healthy.
    pub trouble: Option<String>,
    /// Whether it keeps its replicas unless it is drained, because too many places are silent at once.
    #[serde(default)]
    pub held: bool,
    /// Why some services cannot leave it.
    pub obstacles: Vec<String>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Draining {
    /// A drained place gives up its replicas, and takes no new ones.
    pub drained: bool,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Health {
    /// Whether this server has the lease.
    pub leads: bool,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Error {
    pub error: String,
    pub reason: Reason,
    /// The errors of a description.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Problem>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    pub line: usize,
    pub column: usize,
    pub message: String,
    pub advice: String,
}
