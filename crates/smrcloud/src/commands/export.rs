//! `smrcloud export`: writes the rows of a service, a backup or an archive as JSON Lines, CSV or SQL.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use indicatif::{ProgressBar, ProgressFinish};
use smr_os::files::Secrecy;
use smr_recovery::backup::is_backup;
use smr_recovery::export::{Exported, IndexedBackup, ReadError, export, export_backup};
use smr_rows::write::{self, Audience, Request, WriteError};
use smr_text::layout::fitted;
use tokio::task::spawn_blocking;

use super::size::bytes_in_words;
use super::stored_state::StoredState;
use crate::destination::{Destination, Target};
use crate::output::{Code, Output, Trouble};
use crate::services;
use crate::stop::Stop;

#[derive(Args)]
pub(crate) struct Export {
    /// The service's name, the file of a backup, or an archive: s3://BUCKET/PREFIX or its folder. `-` is
    /// standard input.
    pub(super) service: String,
    /// Only this table, cell, counter or stream. CSV needs it if there are several.
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// By default the ending of --output, or else jsonl.
    #[arg(long, ignore_case = true)]
    format: Option<Format>,
    /// The file or pipe to write; `-` is standard output. A file is replaced once the export is complete.
    #[arg(long, short, value_name = "FILE", default_value = "-")]
    output: PathBuf,
    /// Write CSV for a program: each text as it is, also one that a spreadsheet would run as a formula.
    #[arg(long)]
    plain: bool,
    #[command(flatten)]
    pub(super) stored: StoredState,
}

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    /// JSON Lines, without any loss.
    #[value(alias = "ndjson")]
    Jsonl,
    /// One table for a spreadsheet.
    Csv,
    /// Statements for sqlite3.
    Sql,
}

impl Export {
    pub(crate) fn run(&self, output: Output) -> Result<ExitCode, Trouble> {
        let job = self.job(output)?;
        if let Some(backup) = self.stored.open(&self.service, output)? {
            return job.read_backup(backup);
        }
        let ((dir, record), provider) = (services::service(&self.service)?, services::places()?);
        job.perform(async |request, file, bar| {
            export(&dir, &record, &provider, request, file, |done, of| advance(&bar, done, of)).await
        })
    }

    /// Checks the arguments.
    pub(super) fn job(&self, output: Output) -> Result<Job<'_>, Trouble> {
        services::no_description(&self.service)?;
        let (request, target) =
            (Request { table: self.table.clone(), format: self.format()? }, Target::of(&self.output)?);
        if let Some(backup) = target.replaces().filter(|path| is_backup(path)) {
            return Err(Trouble::new(format!("{} is a backup, so it is left as it is", backup.display()))
                .help("name another file"));
        }
        Ok(Job { arguments: self, request, target, output })
    }

    fn format(&self) -> Result<write::Format, Trouble> {
        let wrong = |what: &str| Trouble::new(what).code(Code::Arguments);
        let format = match (self.format, self.output.extension().map(|ending| ending.to_string_lossy())) {
            (Some(format), _) => format,
            (None, None) => Format::Jsonl,
            (None, Some(ending)) => Format::from_str(&ending, true).map_err(|_| {
                wrong(&format!("no format has the ending .{ending}"))
                    .help("add --format with jsonl, csv or sql")
            })?,
        };
        match (format, self.plain) {
            (Format::Csv, false) => Ok(write::Format::Csv(Audience::Spreadsheet)),
            (Format::Csv, true) => Ok(write::Format::Csv(Audience::Program)),
            (_, true) => Err(wrong("--plain needs --format csv")),
            (Format::Jsonl, false) => Ok(write::Format::JsonLines),
            (Format::Sql, false) => Ok(write::Format::Sql),
        }
    }
}

/// An export that lacks only its source.
pub(super) struct Job<'a> {
    arguments: &'a Export,
    request: Request,
    pub(super) target: Target,
    output: Output,
}

impl Job<'_> {
    pub(super) fn read_backup(&self, mut backup: IndexedBackup) -> Result<ExitCode, Trouble> {
        self.perform(async move |request, mut file, bar| {
            let work =
                move || export_backup(&mut backup, &request, &mut file, |done, of| advance(&bar, done, of));
            spawn_blocking(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
        })
    }

    fn perform(
        &self,
        work: impl AsyncFnOnce(Request, File, ProgressBar) -> Result<Exported, ReadError>,
    ) -> Result<ExitCode, Trouble> {
        let runtime = services::runtime()?;
        let done = runtime.block_on(async {
            // Only a draft has to be deleted. Otherwise a signal ends the process itself.
            let stop = matches!(self.target, Target::File(_)).then(Stop::listen_also_for_hangup);
            let to = Destination::open(&self.arguments.output, &self.target, Secrecy::Secret)?;
            let file = to.share()?;
            let bar = if file.is_terminal() {
                ProgressBar::hidden()
            } else {
                self.output.bar(None, "{bar:30} {percent} % exported, {elapsed}")
            };
            let work = work(self.request.clone(), file, bar.with_finish(ProgressFinish::AndClear));
            let exported = match &stop {
                Some(stop) => stop.unless_asked(work).await,
                None => Some(work.await),
            };
            match exported.ok_or_else(|| Trouble::new("it was interrupted, and no file was written"))? {
                Ok(exported) => to.finish().and_then(|()| self.show(exported)),
                // The reader wants no more, as `head` does.
                Err(ReadError::Write(WriteError::Output(error)))
                    if error.kind() == io::ErrorKind::BrokenPipe && self.target == Target::Stdout =>
                {
                    Ok(())
                }
                Err(error) => Err(Trouble::new(error)),
            }
        });
        runtime.shutdown_background();
        done.map(|()| ExitCode::SUCCESS)
    }

    fn show(&self, exported: Exported) -> Result<(), Trouble> {
        exported.warnings.iter().for_each(|warning| self.output.warning(warning));
        // An offer has a name of its own for the service.
        let name = smr_plan::ServiceName::new(&self.arguments.service).unwrap_or(exported.name);
        let text = |Exported { name, slot, digest, rows, bytes, .. }: &Exported| {
            let (noun, bytes) = (if *rows == 1 { "row" } else { "rows" }, bytes_in_words(*bytes));
            fitted(&format!(
                "exported {rows} {noun} ({bytes}) of {name} after slot {slot}\ncheckpoint {digest}"
            ))
        };
        let written = self.output.result_on(self.target.channel(), &Exported { name, ..exported }, text);
        written.map_err(|lost| lost.but("the export is complete"))
    }
}

fn advance(bar: &ProgressBar, done: u64, of: u64) {
    bar.set_length(of);
    bar.set_position(done);
}
