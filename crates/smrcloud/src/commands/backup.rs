//! `smrcloud backup`: writes the state of a running service into one file.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use smr_cloud::backup::{BackedUp, Step, backup, check_replaceable};
use smr_os::files::Secrecy;
use smr_text::layout::fitted;
use smr_text::replicas::listed;

use crate::destination::{Destination, Target};
use crate::output::{Output, Trouble};
use crate::passphrase::Passphrase;
use crate::services;
use crate::stop::Stop;

#[derive(Args)]
pub(crate) struct Backup {
    /// The service's name.
    pub(super) service: String,
    /// The file or pipe to write; `-` is standard output. An earlier backup of this name is replaced once the
    /// new one is complete.
    pub(super) file: PathBuf,
    /// Add the keys of the service, encrypted with a passphrase. Only with them can a restored service keep
    /// its service key, which clients know.
    #[arg(long)]
    pub(super) with_keys: bool,
    /// Read the passphrase from this file instead of the terminal.
    #[arg(long, value_name = "FILE", requires = "with_keys")]
    pub(super) passphrase_file: Option<PathBuf>,
}

impl Backup {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (dir, record) = services::service(&self.service)?;
        let target = Target::of(&self.file)?;
        target.replaces().map_or(Ok(()), check_replaceable).map_err(Trouble::new)?;
        let passphrase = self.with_keys.then(|| Passphrase::New.read(self.passphrase_file.as_deref()));
        let (passphrase, provider) = (passphrase.transpose()?, services::places()?);
        let runtime = services::runtime()?;
        // A write to a pipe may block, and no draft has to be deleted. So there a signal ends the process
        // itself.
        let has_draft = matches!(target, Target::File(_));
        let stop = runtime.block_on(async { has_draft.then(Stop::listen_also_for_hangup) });
        let mut to = Destination::open(&self.file, &target, Secrecy::Secret)?.for_binary()?;
        let bar = output.bar(None, "{bar:30} {pos}/{len} {msg}");
        let on_progress = |step| match step {
            Step::Checkpoint => bar.set_message("the service takes a checkpoint"),
            Step::Written { sections, of } => {
                bar.set_message("parts of the state");
                bar.set_length(of.into());
                bar.set_position(sections.into());
            }
        };
        let making =
            backup(&dir, &record, &provider, (&self.file, &mut to), passphrase.as_deref(), on_progress);
        let made = match &stop {
            Some(stop) => runtime.block_on(stop.unless_asked(making)),
            None => Some(runtime.block_on(making)),
        };
        bar.finish_and_clear();
        let made = made.ok_or_else(|| Trouble::new("it was interrupted, and no backup was written"))?;
        let made = made.map_err(Trouble::new)?;
        to.finish()?;
        if let Some(why) = &made.without_program {
            output.warning(&format!("the backup lacks the program, so `restore` needs `--program`: {why}"));
        }
        let written = output.result_on(target.channel(), &made, |made| words(made, &target));
        written.map_err(|lost| lost.but(format!("{} is complete", self.file.display())))?;
        Ok(ExitCode::SUCCESS)
    }
}

fn words(made: &BackedUp, target: &Target) -> String {
    let (subject, file) = match target {
        Target::File(_) => (made.file.display().to_string(), made.file.display().to_string()),
        Target::Stdout | Target::Stream => ("The backup".to_owned(), "FILE".to_owned()),
    };
    let keys = if made.with_keys {
        "It has the keys of the service, encrypted: keep the passphrase elsewhere."
    } else {
        "It has no keys, so a restored service gets a new service key."
    };
    let without = match &made.without_keys[..] {
        [] => String::new(),
        replicas => {
            format!("\nThe keys of replica {} are missing, because it did not answer.", listed(replicas))
        }
    };
    fitted(&format!(
        "{subject} has the state of {} up to slot {}, {} bytes.\n{keys}{without}\nRestore it with `smrcloud restore {file}`.",
        made.name, made.slot, made.bytes
    ))
}
