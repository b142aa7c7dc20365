//! `smrcloud backup`: writes the state of a running service into one file.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use smr_admin::operations::backup;
use smr_admin::{Answer, Operation};
use smr_os::files::Secrecy;
use smr_recovery::backup::{Protection, check_replaceable};
use smr_text::layout::fitted;

use crate::administration::Local;
use crate::destination::{Destination, Target};
use crate::output::{Output, Trouble};
use crate::passphrase::Passphrase;
use crate::services;
use crate::stop::Stop;

#[derive(Args)]
pub(crate) struct Backup {
    /// The service's name.
    pub(super) service: String,
    /// The file or pipe to write; `-` is standard output. An earlier backup of this service is replaced once
    /// the new one is complete. No other file is.
    pub(super) file: PathBuf,
    /// Add the keys of the service, and encrypt the file with a passphrase. Only with them can a restored
    /// service keep its service key, which clients know.
    #[arg(long)]
    pub(super) with_keys: bool,
    /// Encrypt the whole backup with the passphrase in this file. Without it, --with-keys asks the terminal.
    #[arg(long, value_name = "FILE")]
    pub(super) passphrase_file: Option<PathBuf>,
}

impl Backup {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (dir, record) = services::service(&self.service)?;
        let target = Target::of(&self.file)?;
        let check = || target.replaces().map_or(Ok(()), |path| check_replaceable(path, record.service));
        check().map_err(Trouble::new)?;
        let passphrase = self.passphrase()?;
        let protection = match passphrase.as_deref() {
            None => Protection::Clear,
            Some(passphrase) if self.with_keys => Protection::EncryptedWithKeys(passphrase),
            Some(passphrase) => Protection::Encrypted(passphrase),
        };
        let answer = Local::on(&dir, &services::options(".")?, output, async |service| {
            // A write to a pipe may block, and no draft has to be deleted. So there a signal ends the process
            // itself.
            let stop = matches!(target, Target::File(_)).then(Stop::listen_also_for_hangup);
            let mut to = Destination::open(&self.file, &target, Secrecy::Secret)?.for_binary()?;
            let backup = backup::Backup::new(&self.file, &mut to, protection);
            let made = match &stop {
                Some(stop) => stop.unless_asked(backup.run(service)).await,
                None => Some(backup.run(service).await),
            };
            let answer =
                made.ok_or_else(|| Trouble::new("it was interrupted, and no backup was written"))??;
            // The backup of another service may have got this name meanwhile.
            check().map_err(Trouble::new)?;
            to.finish().map(|()| answer)
        })??;
        self.show(&answer, &target, output)
    }

    /// `None` if the backup stays in the clear.
    pub(super) fn passphrase(&self) -> Result<Option<String>, Trouble> {
        let file = self.passphrase_file.as_deref();
        (self.with_keys || file.is_some()).then(|| Passphrase::New.read(file)).transpose()
    }

    pub(super) fn show(&self, answer: &Answer, target: &Target, output: Output) -> Result<ExitCode, Trouble> {
        answer.warnings.iter().for_each(|warning| output.warning(warning));
        let file = if matches!(target, Target::File(_)) {
            self.file.display().to_string()
        } else {
            "FILE".to_owned()
        };
        let text = fitted(&format!("{}\nRestore it with `smrcloud restore {file}`.", answer.text));
        let document: serde_json::Value = serde_json::from_str(&answer.document).map_err(Trouble::new)?;
        let written = output.result_on(target.channel(), &document, |_| text);
        written.map_err(|lost| lost.but(format!("{} is complete", self.file.display())))?;
        Ok(ExitCode::SUCCESS)
    }
}
