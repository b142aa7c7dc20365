//! Shows the containers, entries, timers and waiting commands of a certified state.

mod words;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_plan::ServiceName;
use smr_recovery::export::IndexedBackup;
use smr_recovery::inspect::{
    Direction, Inspection, Query, Selection, Shown, Subject, inspect, inspect_backup,
};

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

const ITEMS: usize = 20;

/// Of each list at an offer, whose server has the whole answer in memory.
pub(super) const OFFERED_ITEMS_MAX: usize = 1000;
const OFFERED_BYTES_MAX: usize = 16 << 20;

/// Show the containers, entries, timers and waiting commands.
#[derive(Args, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[group(skip)]
pub struct Inspect {
    /// List the entries of this container, sorted by the bytes of their keys.
    pub container: Option<String>,
    /// List only the timers, sorted by time. --key and --prefix select their names.
    #[arg(long, conflicts_with = "container")]
    pub timers: bool,
    /// Select and sort by this index of the table. --key and --prefix then take the value of its first
    /// field, or a JSON list of its first fields.
    #[arg(long, value_name = "NAME", requires = "container")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<String>,
    /// Show only the entry with this key, and all of its value.
    #[arg(long, group = "selection", allow_hyphen_values = true)]
    pub key: Option<String>,
    /// List only the entries whose keys begin with this.
    #[arg(long, group = "selection", allow_hyphen_values = true)]
    pub prefix: Option<String>,
    /// The key or prefix is given in hex digits.
    #[arg(long, requires = "selection")]
    pub hex: bool,
    /// Begin each list at its end.
    #[arg(long)]
    pub backwards: bool,
    /// Most lines of each list: 20 by default, and at most 1,000 at an offer.
    #[arg(long, value_name = "N")]
    pub limit: Option<usize>,
}

impl Inspect {
    /// # Errors
    /// The arguments contradict each other, or the state is unreadable.
    pub fn of_backup(&self, backup: &mut IndexedBackup) -> Result<Answer, Error> {
        Ok(self.shown(&inspect_backup(backup, &self.query()?).map_err(Error::failed)?))
    }

    fn shown(&self, inspection: &Inspection) -> Answer {
        let chars_max = if self.key.is_some() { usize::MAX } else { words::CHARS_MAX };
        Answer {
            document: inspection.to_json(),
            text: words::render(inspection, chars_max),
            ..Answer::default()
        }
    }

    fn query(&self) -> Result<Query, Error> {
        let subject = match &self.container {
            Some(table) if let Some(name) = self.index.clone() => {
                Subject::Index { table: table.clone(), name }
            }
            Some(name) => Subject::Container(name.clone()),
            None if self.index.is_some() => {
                return Err(Error::arguments("an index belongs to a table")
                    .with_help("name the table after the service"));
            }
            None if self.timers => Subject::Timers,
            None if self.key.is_some() || self.prefix.is_some() => {
                return Err(Error::arguments("--key and --prefix select entries or timers")
                    .with_help("name a container after the service, or add --timers"));
            }
            None => Subject::Overview,
        };
        let selection = match &self.key {
            Some(key) => Selection::Key(self.bytes(key)?),
            None => Selection::Prefix(self.bytes(self.prefix.as_deref().unwrap_or_default())?),
        };
        let direction = if self.backwards { Direction::Backward } else { Direction::Forward };
        Ok(Query { subject, selection, direction, limit: self.limit.unwrap_or(ITEMS) })
    }

    fn bytes(&self, text: &str) -> Result<Vec<u8>, Error> {
        if !self.hex {
            return Ok(text.into());
        }
        hex::decode(text.strip_prefix("0x").unwrap_or(text)).map_err(|error| {
            Error::arguments(format!("{text} is not hex: {error}"))
                .with_help("give two digits for each byte, or leave out --hex")
        })
    }
}

impl Request for Inspect {
    const NAME: &'static str = "inspect";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::View;
    const IS_HEAVY: bool = true;

    fn check(&self) -> Result<(), Error> {
        self.query().map(drop)
    }

    fn purpose(&self) -> String {
        "read the data of".to_owned()
    }
}

impl Operation for Inspect {
    type Report = Inspection;

    async fn perform(&self, service: &Service<'_>) -> Result<Inspection, Error> {
        let query = self.query()?;
        let within = |amount, most, what| match service.customer.is_some() && amount > most {
            true => Err(Error::failed(format!(
                "an offer lists at most {most} {what}; lower --limit, or take a backup and inspect its file"
            ))),
            false => Ok(()),
        };
        within(query.limit, OFFERED_ITEMS_MAX, "items")?;
        let found = find(service, &query).await?;
        within(listed_bytes(&found), OFFERED_BYTES_MAX, "bytes")?;
        Ok(Inspection { name: ServiceName::new(&service.name()).unwrap_or(found.name), ..found })
    }

    fn answer(&self, _: &Service<'_>, inspection: &Inspection) -> Answer {
        self.shown(inspection)
    }
}

/// The part of a certified state that `query` selects, whatever its size.
///
/// # Errors
/// The replicas deliver no state, or it lacks that part.
pub async fn find(service: &Service<'_>, query: &Query) -> Result<Inspection, Error> {
    service.follower.count(0, None, "the service takes a checkpoint");
    let on_pages = |done, of| service.follower.count(done, Some(of), "pages");
    inspect(service.dir, &service.record()?, service.provider, query, on_pages).await.map_err(Error::failed)
}

fn listed_bytes(Inspection { entries, timers, waiting, .. }: &Inspection) -> usize {
    let entries = entries.iter().flat_map(|all| &all.items).flat_map(|it| [&it.key, &it.value]);
    let timers = timers.iter().flat_map(|all| &all.items).map(|it| &it.command);
    let waiting = waiting.iter().flat_map(|all| &all.items).map(|it| &it.command);
    let bytes = |shown: &Shown| match shown {
        Shown::Json(text) | Shown::Text(text) | Shown::Hex { hex: text, .. } => text.len(),
        Shown::Differs => 0,
    };
    entries.chain(timers).chain(waiting).map(bytes).sum()
}
