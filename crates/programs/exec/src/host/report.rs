//! What a rehearsal has found, and its sentences for the operator.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_state::hosting::{counted, shown};
use smr_state::{Chunk, IndexReport, MigrationKind, MigrationReport};

use super::kept::HostState;
use crate::application::Application;
use crate::application::declared::Origin;

/// Most verbs of stranded timers in a report.
const STRANDED_VERBS_MAX: usize = 64;

const UNKNOWN: &str = "which is in neither the state, the program nor an earlier migration";

/// The consequences of a release for the stored data.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// In the order in which they ran.
    pub migrations: Vec<MigrationReport>,
    /// The indexes that the state does not have yet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub indexes: Vec<IndexReport>,
    /// The stored fields that the types of the next program lack.
    pub unknown_fields: Vec<UnknownField>,
    /// The timers that the next program does not take.
    pub stranded_timers: Vec<StrandedTimers>,
    /// How long the conversions took that cannot run while the service answers; 0 if there are none. `None`
    /// if the program cannot take over from running replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause_ms: Option<u64>,
}

/// A stored field that the type of its collection lacks.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct UnknownField {
    /// A table or a cell.
    pub collection: String,
    /// Such as `visits[].doses.*.unit`, with `[]` for the items of a list and `*` for the keys of a map.
    pub field: String,
    /// The number of rows that have it.
    pub rows: u64,
    /// Whether it stays in a value that the program reads and writes again.
    pub kept: bool,
}

/// The timers with one verb that the next program does not take.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct StrandedTimers {
    /// The first word of their commands.
    pub verb: String,
    /// Their number.
    pub timers: u64,
    /// The refusal of the first one.
    pub why: String,
}

impl Report {
    /// Fails if the release needs the consent of the operator.
    ///
    /// # Errors
    /// As [`Report::check_collections`] and [`Report::check_timers`].
    pub fn check(&self) -> Result<(), String> {
        self.check_collections().and_then(|()| self.check_timers())
    }

    /// # Errors
    /// A conversion names an unknown collection. It would be recorded, and its correction would never run.
    pub fn check_collections(&self) -> Result<(), String> {
        match self.of_unknown_collections().find(|migration| migration.kind == MigrationKind::Convert) {
            Some(MigrationReport { name, collection, .. }) => {
                Err(format!("migration `{name}` converts `{collection}`, {UNKNOWN}; correct the name"))
            }
            None => Ok(()),
        }
    }

    /// # Errors
    /// The next program does not take a timer.
    pub fn check_timers(&self) -> Result<(), String> {
        self.stranded_timers.first().map_or(Ok(()), |stranded| Err(stranded.why.clone()))
    }

    /// A sentence for each finding that may be a mistake.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let collections =
            self.of_unknown_collections().map(|MigrationReport { name, collection, .. }| {
                format!("migration `{name}` has no effect: it names `{collection}`, {UNKNOWN}")
            });
        let fields = self.unknown_fields.iter().map(|UnknownField { collection, field, rows, kept }| {
            let fate = match kept {
                true => "it stays if such a row is read and written again, but is lost if a new value replaces the row",
                false => "each write of such a row loses it",
            };
            let rows = counted(*rows, "row");
            format!("the next program does not know the field `{field}` in {rows} of `{collection}`; {fate}")
        });
        let timers = self.stranded_timers.iter().map(|StrandedTimers { verb, timers, .. }| {
            format!("the next program does not take {} with the verb `{verb}`", counted(*timers, "timer"))
        });
        collections.chain(fields).chain(timers).collect()
    }

    /// Notes a timer that the next program does not take.
    ///
    /// # Errors
    /// Its refusal, if too many verbs have such timers.
    pub fn strand(&mut self, command: &[u8], why: &str) -> Result<(), String> {
        let verb = command.trim_ascii_start().split(u8::is_ascii_whitespace).next().unwrap_or_default();
        let (verb, all) = (String::from_utf8_lossy(verb), &mut self.stranded_timers);
        if let Some(stranded) = all.iter_mut().find(|stranded| stranded.verb == verb) {
            stranded.timers += 1;
            return Ok(());
        }
        let why = not_taken("delayed", command, why);
        if all.len() == STRANDED_VERBS_MAX {
            return Err(why);
        }
        all.push(StrandedTimers { verb: verb.into_owned(), timers: 1, why });
        Ok(())
    }

    fn of_unknown_collections(&self) -> impl Iterator<Item = &MigrationReport> {
        self.migrations.iter().filter(|migration| !migration.known)
    }
}

/// The refusal of a pending command, which `kind` describes.
#[must_use]
pub fn not_taken(kind: &str, command: &[u8], why: &str) -> String {
    format!("it does not take the {kind} command {}: {why}", shown(command))
}

/// Fails at the first waiting command in `chunks` that `application` would refuse, and lists such timers.
pub(super) fn read_pending(
    application: &impl Application,
    chunks: &[Chunk],
    on_read: &dyn Fn(u64),
) -> Result<Report, String> {
    let (pending, _) = HostState::read(chunks).map_err(|error| error.to_string())?;
    for waiting in pending.waiting_of_clients() {
        let checked = application.check_command(waiting.command, Origin::Client);
        checked.map_err(|why| not_taken("waiting", waiting.command, &why))?;
    }
    let mut report = Report::default();
    for timer in pending.timers() {
        let checked = application.check_command(&timer.command, Origin::Program);
        checked.or_else(|why| report.strand(&timer.command, &why))?;
        on_read(1);
    }
    Ok(report)
}
