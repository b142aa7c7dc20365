//! `smrcloud inspect`: shows the containers, entries, timers and waiting commands of a certified state.

mod words;

use std::io::IsTerminal;
use std::path::Path;
use std::process::ExitCode;

use clap::Args;
use smr_cloud::inspect::{Direction, Inspection, Query, Selection, Subject, inspect, inspect_backup};
use smr_cloud::restore::Backup;

use crate::output::{Code, Output, Trouble, print};
use crate::{input, services};

#[derive(Args)]
pub(crate) struct Inspect {
    /// The service's name, or the file of a backup; `-` is standard input.
    service: String,
    /// List the entries of this container, sorted by the bytes of their keys.
    container: Option<String>,
    /// List only the timers, sorted by time. --key and --prefix select their names.
    #[arg(long, conflicts_with = "container")]
    timers: bool,
    /// Show only the entry with this key, and all of its value.
    #[arg(long, group = "selection", allow_hyphen_values = true)]
    key: Option<String>,
    /// List only the entries whose keys begin with this.
    #[arg(long, group = "selection", allow_hyphen_values = true)]
    prefix: Option<String>,
    /// The key or prefix is given in hex digits.
    #[arg(long, requires = "selection")]
    hex: bool,
    /// Begin each list at its end.
    #[arg(long)]
    backwards: bool,
    /// Most lines of each list.
    #[arg(long, value_name = "N", default_value_t = 20)]
    limit: usize,
}

impl Inspect {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let query = self.query()?;
        services::no_description(&self.service)?;
        let inspection = match services::is_file(&self.service) {
            true => of_backup(Path::new(&self.service), &query)?,
            false => of_service(&self.service, &query, output)?,
        };
        print(&if output.json { inspection.to_json() } else { words::render(&inspection, &query) })?;
        Ok(ExitCode::SUCCESS)
    }

    fn query(&self) -> Result<Query, Trouble> {
        let subject = match &self.container {
            Some(name) => Subject::Container(name.clone()),
            None if self.timers => Subject::Timers,
            None if self.key.is_some() || self.prefix.is_some() => {
                return Err(Trouble::new("--key and --prefix select entries or timers")
                    .help("name a container after the service, or add --timers")
                    .code(Code::Arguments));
            }
            None => Subject::Overview,
        };
        let selection = match &self.key {
            Some(key) => Selection::Key(self.bytes(key)?),
            None => Selection::Prefix(self.bytes(self.prefix.as_deref().unwrap_or_default())?),
        };
        let direction = if self.backwards { Direction::Backward } else { Direction::Forward };
        Ok(Query { subject, selection, direction, limit: self.limit })
    }

    fn bytes(&self, text: &str) -> Result<Vec<u8>, Trouble> {
        if !self.hex {
            return Ok(text.into());
        }
        hex::decode(text.strip_prefix("0x").unwrap_or(text)).map_err(|error| {
            Trouble::new(format!("{text} is not hex: {error}"))
                .help("give two digits for each byte, or leave out --hex")
                .code(Code::Arguments)
        })
    }
}

fn of_service(name: &str, query: &Query, output: Output) -> Result<Inspection, Trouble> {
    let ((dir, record), provider) = (services::service(name)?, services::places()?);
    let runtime = services::runtime()?;
    let bar = output.bar(None, "{bar:30} {pos}/{len} {msg}");
    bar.set_message("the service takes a checkpoint");
    let inspection = runtime.block_on(inspect(&dir, &record, &provider, query, |sections, of| {
        bar.set_message("parts of the state");
        bar.set_length(of.into());
        bar.set_position(sections.into());
    }));
    bar.finish_and_clear();
    inspection.map_err(Trouble::new)
}

fn of_backup(path: &Path, query: &Query) -> Result<Inspection, Trouble> {
    let file = input::open(path).map_err(Trouble::new)?;
    if file.is_terminal() {
        return Err(
            Trouble::new(format!("{} is a terminal", path.display())).help("name the backup, or redirect it")
        );
    }
    inspect_backup(&Backup::read(path, file).map_err(Trouble::new)?, query).map_err(Trouble::new)
}
