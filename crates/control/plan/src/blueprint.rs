//! The immutable result of planning a service, which is deployed and stored as JSON. A change makes a new
//! blueprint with the next number. Reading refuses a blueprint that contradicts itself.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use smr_crypto::PublicKey;
use smr_replica::{Right, Settings};
use smr_text::words::{WIDTH, wrap};

use crate::cost::ProgramCost;
use crate::description::{
    Application, ArchivePolicy, BackupSchedule, BackupTarget, Backups, CheckpointStrategy, Clients,
    Durability, FAULTS_MAX, FaultModel, Fuzzing, Scheduler, ServiceName, TrustedHardware, Web, Webhook,
};
use crate::place::{Place, PlaceName};
use crate::removed::{RemovedMode, StoredRules};
use crate::wishes::{Hazard, Wishes};

/// All choices for one service. Only [`crate::plan`] and deserialization create it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(remote = "Self", deny_unknown_fields)]
pub struct Blueprint {
    /// From 1; each change of the service adds 1.
    pub number: u64,
    pub name: ServiceName,
    pub application: Application,
    /// Several builds of the program, which replicas run in turn. Empty: all replicas run `application`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<String>,
    #[serde(default, skip_serializing_if = "Fuzzing::is_default")]
    pub fuzz: Fuzzing,
    /// Whether the application runs in a sandbox. It changes with a release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_confined: bool,
    /// With the next field, what a stored blueprint says for [`Blueprint::removed_mode`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unconfirmed: bool,
    #[serde(default, skip_serializing_if = "StoredRules::is_default")]
    pub(crate) rules: StoredRules,
    /// Name in the registry of protocols.
    pub protocol: String,
    /// Without meaning if `faults` is 0.
    pub against: FaultModel,
    /// Replicas that may fail at the same time (f).
    pub faults: u16,
    pub replicas: u16,
    /// Key shares for a service signature: f+1.
    pub threshold: u16,
    /// Votes for a decision.
    pub quorum: u16,
    pub scheduler: Scheduler,
    /// Whether the planner chose `scheduler`, because the description names none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_scheduler_planned: bool,
    /// Whether `state_bytes_max` stays if a description leaves it out. The planner sets it for a
    /// new store for the clients of etcd.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_quota: bool,
    pub checkpoint: CheckpointStrategy,
    /// Most slots between two checkpoints (K).
    pub checkpoint_slots: u64,
    /// The window (alpha). None: the default. Only a new service takes it; an existing one keeps its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_slots: Option<u64>,
    pub durability: Durability,
    /// None if the protocol needs no trusted cores.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted_hardware: Option<TrustedHardware>,
    /// Without meaning if there are `places`.
    pub provider: Provider,
    /// Places that the description names. Empty: all replicas run on this machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub places: Vec<Place>,
    /// The place of each replica, by its number. Empty if there are no `places`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spread: Vec<PlaceName>,
    pub limits: Limits,
    /// None: the description does not say. A new service then gets [`Clients::Owner`], and an existing one
    /// keeps its clients. In the record of a service, it means all clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<Clients>,
    /// Local settings; the others are those of the service. None: the description does not say, and an
    /// existing service keeps its settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<Settings>,
    /// None: the description does not say, and an existing service keeps its schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<Backups>,
    /// None: no public gateway reaches the service, also if it had `[web]` before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web: Option<Web>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub webhooks: Vec<Webhook>,
    /// Only an offer sets it: the key with which it reads the streams of `webhooks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhook_client: Option<PublicKey>,
    /// Only an offer sets it: replicas fetch keys through [this
    /// guard](smr_transport::outbound::Guard::public_and).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_hosts: Option<Vec<String>>,
    /// What the service promises.
    #[serde(default, skip_serializing_if = "Wishes::is_empty")]
    pub wishes: Wishes,
    /// As measured with the user's commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost: Option<ProgramCost>,
    /// In the order of display.
    pub choices: Vec<Choice>,
    /// Risks of relying on the service, in whole sentences.
    pub warnings: Vec<String>,
}

impl Blueprint {
    /// A mode that this stored blueprint asks for, and that no replica has. The planner never sets one.
    #[must_use]
    pub fn removed_mode(&self) -> Option<RemovedMode> {
        self.rules.removed_mode().or(self.is_unconfirmed.then_some(RemovedMode::Unconfirmed))
    }

    /// For a service whose program was released without them.
    pub fn clear_removed_modes(&mut self) {
        (self.is_unconfirmed, self.rules) = Default::default();
    }

    /// What each client may do, by its key. None: every client may do everything.
    #[must_use]
    pub fn rights(&self) -> Option<BTreeMap<PublicKey, Right>> {
        let mut rights = self.clients.as_ref()?.rights()?;
        rights.extend(self.webhook_client.map(|key| (key, Right::All)));
        Some(rights)
    }

    /// Removes `[web]`, the webhooks, and what an offer adds for them.
    pub fn clear_web(&mut self) {
        (self.web, self.webhooks, self.webhook_client, self.private_hosts) = Default::default();
    }

    /// None: the supervisor takes no backups.
    #[must_use]
    pub fn backup_schedule(&self) -> Option<&BackupSchedule> {
        match self.backups.as_ref()? {
            Backups::Scheduled(schedule) => Some(schedule),
            Backups::Never | Backups::Archived(_) => None,
        }
    }

    /// None: the description asks for no archive.
    #[must_use]
    pub fn archive(&self) -> Option<&ArchivePolicy> {
        match self.backups.as_ref()? {
            Backups::Archived(policy) => Some(policy),
            Backups::Never | Backups::Scheduled(_) => None,
        }
    }

    /// Most bytes of a command.
    #[must_use]
    pub fn command_bytes_max(&self) -> u32 {
        let set = self.settings.as_ref().and_then(|settings| settings.get("command_bytes_max"));
        set.and_then(|bytes| u32::try_from(*bytes).ok()).unwrap_or(self.limits.command_bytes_max)
    }

    /// That setting, if it is set.
    #[must_use]
    pub fn state_bytes_max(&self) -> Option<u64> {
        self.settings.as_ref()?.get(smr_replica::settings::STATE_BYTES_MAX).copied()
    }

    /// The application that a replica runs: the only one, or its build of the program.
    #[must_use]
    pub fn program_of(&self, replica_index: usize) -> Application {
        let build = self.programs.iter().cycle().nth(replica_index);
        build.map_or_else(|| self.application.clone(), |path| Application::Program(path.clone()))
    }

    /// The paths or command lines of the builds, which replicas run in turn. Empty if there is only one.
    #[must_use]
    pub fn builds(&self) -> Vec<String> {
        match &self.application {
            Application::Command(commands) if commands.builds.len() > 1 => {
                commands.builds.iter().map(|words| words.join(" ")).collect()
            }
            _ => self.programs.clone(),
        }
    }

    /// The place of a replica. None: this machine, without limits.
    #[must_use]
    pub fn place_of(&self, replica_index: usize) -> Option<&Place> {
        let name = self.spread.get(replica_index)?;
        self.places.iter().find(|place| place.name == *name)
    }

    /// Whether no place has another machine than this one.
    #[must_use]
    pub fn is_trial(&self) -> bool {
        self.places.iter().all(Place::is_on_this_machine)
    }

    /// The same service with the members of `other`, and what these survive.
    #[must_use]
    pub fn with_group_of(&self, other: &Blueprint) -> Blueprint {
        let Blueprint { against, faults, replicas, threshold, quorum, trusted_hardware, .. } = *other;
        Blueprint {
            protocol: other.protocol.clone(),
            places: other.places.clone(),
            spread: other.spread.clone(),
            against,
            faults,
            replicas,
            threshold,
            quorum,
            trusted_hardware,
            ..self.clone()
        }
    }

    /// Text for a terminal of [`WIDTH`] columns: a headline, the choices, the warnings. No newline at the
    /// end.
    #[must_use]
    pub fn render(&self) -> String {
        self.show(&self.choices, &self.warnings)
    }

    /// The choices of most interest, each with the first part of its reason, and the warnings in a few words.
    #[must_use]
    pub fn render_short(&self) -> String {
        let asked = self.choices.iter().filter(|choice| SHORT.contains(&choice.what.as_str()));
        let choices: Vec<Choice> =
            asked.map(|choice| Choice { because: first_part(&choice.because), ..choice.clone() }).collect();
        let warnings: Vec<String> = self.warnings.iter().map(|warning| first_part(warning)).collect();
        self.show(&choices, &warnings)
    }

    fn show(&self, choices: &[Choice], warnings: &[String]) -> String {
        let mut lines = wrap(&self.headline(), WIDTH);
        lines.push(String::new());
        let whats = choices.iter().map(|choice| choice.what.chars().count());
        let what_width = whats.max().unwrap_or(0).max(WARNING.len());
        let values = choices.iter().map(|choice| choice.value.chars().count());
        let value_width = values.filter(|width| *width <= VALUE_WIDTH_MAX).max().unwrap_or(0);
        for choice in choices {
            choice.render(what_width, value_width, &mut lines);
        }
        let indent = MARGIN + what_width + GAP;
        if !warnings.is_empty() {
            lines.push(String::new());
        }
        for warning in warnings {
            hang(&format!("{:MARGIN$}{WARNING:what_width$}{:GAP$}", "", ""), indent, warning, &mut lines);
        }
        lines.join("\n")
    }

    pub(crate) fn headline(&self) -> String {
        let mut wished = self.wishes.survives.clone();
        wished.retain(|hazard| !self.do_cores_fail(*hazard));
        let promise = match (self.faults, self.against) {
            _ if !wished.is_empty() => {
                let apart = if wished.len() > 1 { ", one at a time" } else { "" };
                let trial = if self.is_trial() {
                    ". This is a trial: all of them fail with this machine"
                } else {
                    ""
                };
                format!(
                    "{} replicas, which survive {}{apart}{trial}",
                    self.replicas,
                    Hazard::in_words(&wished)
                )
            }
            (0, _) => "one replica, which survives nothing".to_owned(),
            (faults, FaultModel::Byzantine | FaultModel::Hybrid) => {
                let cores = match (self.trusted_hardware, faults) {
                    (None, _) => "",
                    (Some(_), 1) => ", as long as its trusted core does not,",
                    (Some(_), _) => ", as long as their trusted cores do not,",
                };
                format!(
                    "{} replicas, of which {faults} may fail in any way{cores} without the service stopping or lying",
                    self.replicas
                )
            }
            (faults, FaultModel::Crash) => {
                format!(
                    "{} replicas, of which {faults} may crash without the service stopping",
                    self.replicas
                )
            }
        };
        format!("Service {:?}, blueprint {}: {promise}.", self.name.as_str(), self.number)
    }

    fn check(&self) -> Result<(), BadBlueprint> {
        let (faults, replicas) = (u64::from(self.faults), u64::from(self.replicas));
        within("number", self.number, 1, u64::MAX)?;
        within("faults", faults, 0, FAULTS_MAX.into())?;
        within(
            "replicas",
            replicas,
            if faults == 0 { 1 } else { 2 * faults + 1 },
            3 * u64::from(FAULTS_MAX) + 1,
        )?;
        within("threshold", self.threshold, faults + 1, faults + 1)?;
        within("quorum", self.quorum, replicas / 2 + 1, replicas - faults)?;
        within("checkpoint_slots", self.checkpoint_slots, 1, u64::MAX)?;
        if let Some(slots) = self.window_slots {
            // `[settings]` are checked against the default window, so they fit no smaller one.
            let default = smr_replica::Config::default().consensus.window_slots;
            within("window_slots", slots, default, WINDOW_SLOTS_MAX)?;
        }
        within("primaries", self.scheduler.primaries, 1, 4096)?;
        within("steps", self.scheduler.steps, 1, u32::MAX.into())?;
        if !smr_replica::scheduling::preset_names().any(|name| name == self.scheduler.preset) {
            return Err(BadBlueprint::Scheduler { preset: self.scheduler.preset.clone() });
        }
        if let Application::Command(commands) = &self.application {
            let fewest = commands.builds.iter().map(Vec::len).min().unwrap_or(0);
            within("words of a command", fewest as u64, 1, u64::MAX)?;
        }
        if let Some(BackupSchedule { to: BackupTarget::Command { words, .. }, .. }) = self.backup_schedule() {
            within("words of a command", words.len() as u64, 1, u64::MAX)?;
        }
        self.check_places()?;
        self.limits.check()
    }

    fn check_places(&self) -> Result<(), BadBlueprint> {
        let names: BTreeSet<&PlaceName> = self.places.iter().map(|place| &place.name).collect();
        let is_known = self.spread.iter().all(|name| names.contains(name));
        // More than the replicas while further ones are about to join.
        let is_whole = self.spread.len() >= self.replicas.into() || self.places.is_empty();
        if names.len() == self.places.len() && is_known && is_whole {
            Ok(())
        } else {
            Err(BadBlueprint::Places)
        }
    }
}

impl Serialize for Blueprint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Blueprint::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Blueprint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Blueprint, D::Error> {
        let blueprint = Blueprint::deserialize(deserializer)?;
        blueprint.check().map_err(de::Error::custom)?;
        Ok(blueprint)
    }
}

/// One choice, in words that need no knowledge of replication.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Choice {
    pub what: String,
    pub value: String,
    /// The reason, as the rest of a sentence after "because".
    pub because: String,
}

/// The platform that runs the replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Provider {
    /// Each replica is a process on this machine.
    Process,
}

/// Limits for clients, named as in a replica's configuration.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// Bytes of a command. 1..=`request_bytes_max`.
    pub command_bytes_max: u32,
    /// Bytes of a request, which contains commands. 1 KiB..=1 MiB.
    pub request_bytes_max: u32,
    /// Bytes of a reply. 1 B..=16 MiB.
    pub reply_bytes_max: u32,
    /// Sessions of the service. Beyond that, a new session replaces the one that was idle for longest.
    /// 1..=1,048,576.
    pub sessions_max: u32,
    /// Sessions of one client. 1..=`sessions_max`. None: the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_sessions_max: Option<u32>,
}

impl Limits {
    /// The stated `client_sessions_max`, or its default.
    #[must_use]
    pub fn sessions_per_client(&self) -> u32 {
        self.client_sessions_max.unwrap_or(smr_replica::Config::default().client_sessions_max)
    }

    fn check(&self) -> Result<(), BadBlueprint> {
        within("request_bytes_max", self.request_bytes_max, 1 << 10, 1 << 20)?;
        within("command_bytes_max", self.command_bytes_max, 1, self.request_bytes_max.into())?;
        within("reply_bytes_max", self.reply_bytes_max, 1, 16 << 20)?;
        within("sessions_max", self.sessions_max, 1, 1 << 20)?;
        within("client_sessions_max", self.client_sessions_max.unwrap_or(1), 1, self.sessions_max.into())
    }
}

fn within(field: &'static str, value: impl Into<u64>, low: u64, high: u64) -> Result<(), BadBlueprint> {
    let value = value.into();
    if (low..=high).contains(&value) { Ok(()) } else { Err(BadBlueprint::Number { field, value, low, high }) }
}

/// A blueprint that contradicts itself, hence not one that the planner wrote.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
enum BadBlueprint {
    #[error("not a blueprint: {field} is {value}, but must be {low} to {high}")]
    Number { field: &'static str, value: u64, low: u64, high: u64 },
    #[error("not a blueprint: there is no scheduler {preset:?}")]
    Scheduler { preset: String },
    #[error("not a blueprint: the places of the replicas are not those in `places`")]
    Places,
}

/// A change of configuration fills two windows with slots, and a view change carries one.
const WINDOW_SLOTS_MAX: u64 = 128;

/// Choices in the short form.
const SHORT: [&str; 13] = [
    "application",
    "protocol",
    "replicas",
    "trusted core",
    "signature",
    "durability",
    "placement",
    "clients",
    "web",
    "settings",
    "quota",
    "backups",
    "rejuvenation",
];

/// The text up to the first colon or semicolon; the rest only gives details.
pub(crate) fn first_part(reason: &str) -> String {
    let end = [": ", "; "].iter().filter_map(|mark| reason.find(mark)).min().unwrap_or(reason.len());
    reason[..end].to_owned()
}

/// Stands in the column of [`Choice::what`].
const WARNING: &str = "warning";

const MARGIN: usize = 2;

/// Spaces between two columns.
const GAP: usize = 2;

/// Width of the column of values. The reason for a longer value stands below it.
const VALUE_WIDTH_MAX: usize = 26;

impl Choice {
    fn render(&self, what_width: usize, value_width: usize, lines: &mut Vec<String>) {
        let Choice { what, value, because } = self;
        let left = format!("{:MARGIN$}{what:what_width$}{:GAP$}{value:value_width$}", "", "");
        let indent = MARGIN + what_width + GAP + value_width + GAP;
        if value.chars().count() > value_width {
            lines.push(left);
            hang(&" ".repeat(indent), indent, because, lines);
        } else {
            hang(&format!("{left}{:GAP$}", ""), indent, because, lines);
        }
    }
}

/// Adds `text` to the right of `left`, with its further lines aligned.
pub(crate) fn hang(left: &str, indent: usize, text: &str, lines: &mut Vec<String>) {
    for (i, part) in wrap(text, WIDTH - indent).iter().enumerate() {
        let line = if i == 0 { format!("{left}{part}") } else { format!("{:indent$}{part}", "") };
        lines.push(line.trim_end().to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::tests::blueprint;

    #[test]
    fn a_blueprint_reads_back_and_one_that_contradicts_itself_does_not() {
        let blueprint = blueprint("byzantine", 1);
        let json = serde_json::to_string(&blueprint).expect("is JSON");
        assert_eq!(serde_json::from_str::<Blueprint>(&json).expect("the same"), blueprint);
        for (right, wrong, complaint) in [
            ("\"quorum\":3", "\"quorum\":4", "quorum is 4, but must be 3 to 3"),
            ("\"quorum\":3", "\"quorum\":2", "quorum is 2, but must be 3 to 3"),
            ("\"replicas\":4", "\"replicas\":0", "replicas is 0, but must be 3 to 16"),
            ("\"threshold\":2", "\"threshold\":1", "threshold is 1, but must be 2 to 2"),
            ("\"faults\":1", "\"faults\":6", "faults is 6, but must be 0 to 5"),
            ("\"number\":1", "\"number\":0", "number is 0"),
            ("\"name\":\"kv\"", "\"name\":\"../kv\"", "a service's name has 1 to 40 characters"),
            ("\"number\"", "\"window_slots\":15,\"number\"", "window_slots is 15, but must be 16 to 128"),
            ("\"number\"", "\"window_slots\":129,\"number\"", "window_slots is 129"),
            ("\"steps\":1", "\"steps\":0", "steps is 0, but must be 1 to"),
            ("\"preset\":\"", "\"preset\":\"x-", "there is no scheduler"),
            ("\"number\"", "\"munber\"", "unknown field `munber`"),
        ] {
            assert!(json.contains(right), "{right}");
            let error = serde_json::from_str::<Blueprint>(&json.replacen(right, wrong, 1)).expect_err(wrong);
            assert!(error.to_string().contains(complaint), "{error}");
        }
    }

    #[test]
    fn the_short_form_has_the_first_part_of_the_reasons_and_warnings() {
        let text = blueprint("byzantine", 1).render_short();
        assert!(text.lines().count() <= 15, "{text}");
        assert!(text.contains("pbft               against = \"byzantine\" asks for it\n"), "{text}");
        assert!(text.contains("warning      All 4 replicas run on this machine\n"), "{text}");
        assert!(!text.contains("scheduler"), "{text}");
    }

    #[test]
    fn a_long_value_pushes_its_reason_below_and_no_line_is_too_wide() {
        let mut blueprint = blueprint("byzantine", 1);
        blueprint.choices[0].value = format!("program {:?}", "long/".repeat(8));
        let text = blueprint.render();
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
        let mut lines = text.lines().skip_while(|line| !line.contains("long/"));
        assert!(lines.next().is_some_and(|line| line.ends_with("long/\"")), "{text}");
        assert!(lines.next().is_some_and(|line| line.trim().starts_with("you name it; it comes")), "{text}");
    }
}
