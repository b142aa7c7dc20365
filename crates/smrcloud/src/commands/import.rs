//! `smrcloud import`: brings the rows of a file, or the keys of an etcd, into a service.

mod counters;
mod etcd;
mod job;
mod marks;
mod reading;
mod report;
mod session;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgGroup, Args};
use serde_json::json;
use smr_state::import::{Answer, Existing, Request, Target};
use smr_text::layout::fitted;

use self::counters::{Named, Numbering};
use self::etcd::Etcd;
use self::job::{Job, Repeats};
use self::reading::Reading;
use self::report::Summary;
use self::session::{Session, unexpected};
use crate::administration::Administration;
use crate::output::{Output, Trouble};

const WAYS: [&str; 5] = ["table", "via", "list", "from_etcd", "from_snapshot"];

#[derive(Args)]
#[command(group = ArgGroup::new("way").required(true).args(WAYS))]
pub(crate) struct Import {
    /// The service's name, or a file of `smrcloud descriptor`.
    pub(super) service: String,
    /// JSON Lines, CSV, or the text of PostgreSQL's COPY; - is standard input.
    #[arg(required_unless_present_any = ["from_etcd", "from_snapshot", "list", "cancel"])]
    #[arg(conflicts_with_all = ["Etcd", "list"])]
    file: Option<PathBuf>,
    /// Write this table: all rows, or none. Needs the administrator.
    #[arg(long, value_name = "TABLE")]
    table: Option<String>,
    /// Delete the rows that the table has.
    #[arg(long, conflicts_with_all = ["via", "list", "from_etcd", "from_snapshot"])]
    replace: bool,
    /// Keep the rows that the table has. A conflict with one of them refuses the whole file.
    #[arg(long, conflicts_with_all = ["replace", "via", "list", "from_etcd", "from_snapshot"])]
    append: bool,
    /// The counter or sequence that numbers the keys. It advances to the highest imported number, or to
    /// NUMBER.
    #[arg(long, value_name = "NAME[=NUMBER]")]
    #[arg(conflicts_with_all = ["via", "list", "from_etcd", "from_snapshot"])]
    counter: Option<Named>,
    /// No counter or sequence numbers the keys. Otherwise keys above the number of one are refused.
    #[arg(long, conflicts_with_all = ["counter", "via", "list", "from_etcd", "from_snapshot"])]
    no_counter: bool,
    /// Run this command for each row, in the order of the file.
    #[arg(long, value_name = "VERB")]
    via: Option<String>,
    /// With --via: run all rows of a new file, also those that an earlier import has run. Otherwise a file
    /// with such a row is refused.
    #[arg(long, conflicts_with_all = ["table", "list", "cancel", "from_etcd", "from_snapshot"])]
    run_twice: bool,
    /// Show the imports that have begun and not ended.
    #[arg(long)]
    list: bool,
    /// End an open import. With FILE, also forget that it was imported.
    #[arg(long, conflicts_with_all = ["list", "from_etcd", "from_snapshot"])]
    cancel: bool,
    /// Call the service with the client key in this file, as `gateway` does.
    #[arg(long, value_name = "FILE")]
    pub(super) key: Option<PathBuf>,
    #[command(flatten)]
    reading: Reading,
    #[command(flatten)]
    etcd: Etcd,
}

impl Import {
    /// `name` is the service as `administration` knows it.
    pub(super) fn run(
        self,
        administration: &dyn Administration,
        name: &str,
        output: Output,
    ) -> Result<ExitCode, Trouble> {
        if self.etcd.has_source() {
            return self.etcd.run(&self.service, self.key.as_deref(), output);
        }
        let mut session = Session::new(&self, administration, name)?;
        let Some(target) = self.table.clone().map(Target::Table).or(self.via.clone().map(Target::Verb))
        else {
            return list("open", session.ask(&Request::List)?, output);
        };
        let Some(file) = &self.file else {
            return list("cancelled", session.ask(&Request::Cancel(target))?, output);
        };
        let job = Job::read(session, target, (file, &self.reading.options()), output)?;
        match self.table {
            _ if self.cancel => list("cancelled", job.cancel()?, output),
            Some(_) => job.fill_table(self.existing(), self.numbering()),
            None if self.run_twice => job.run_commands(Repeats::Run),
            None => job.run_commands(Repeats::Refuse),
        }
    }

    fn existing(&self) -> Existing {
        match (self.replace, self.append) {
            (true, _) => Existing::Replace,
            (_, true) => Existing::Keep,
            _ => Existing::Refuse,
        }
    }

    fn numbering(&self) -> Numbering<'_> {
        let unnamed = if self.no_counter { Numbering::None } else { Numbering::Unknown };
        self.counter.as_ref().map_or(unnamed, Numbering::By)
    }
}

fn list(state: &str, answer: Answer, output: Output) -> Result<ExitCode, Trouble> {
    let Answer::Imports(all) = answer else { return Err(unexpected()) };
    let all = Vec::from_iter(all.iter().map(Summary::of));
    let lines = Vec::from_iter(all.iter().map(|it| fitted(&format!("{state}: {}", it.state()))));
    let text = if all.is_empty() { format!("no import is {state}") } else { lines.join("\n") };
    output.result(&json!({ state: all }), |_| text)?;
    Ok(ExitCode::SUCCESS)
}
