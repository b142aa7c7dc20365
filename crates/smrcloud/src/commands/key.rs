//! `smrcloud key`: makes a client key and prints its public half.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_crypto::PublicKey;

use crate::client_key::ClientKey;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Key {
    /// The file of the secret key. It is created, with access only for you, if it does not exist. An existing
    /// file is never changed.
    file: PathBuf,
}

#[derive(Serialize)]
struct Shown {
    /// The key that `[access]` of a description lists.
    public_key: PublicKey,
    /// The file with the secret key.
    file: PathBuf,
    /// Whether this command has made the key.
    is_new: bool,
}

impl Key {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (key, is_new) = ClientKey::read_or_make(&self.file)?;
        let shown = Shown { public_key: key.identity().public(), file: self.file, is_new };
        let file = shown.file.display();
        let written = output.result(&shown, |shown| shown.public_key.to_string());
        written.map_err(|lost| match is_new {
            true => lost.but(format!("{file} has a new key")),
            false => lost.into(),
        })?;
        if is_new {
            output.note(&format!("{file} has a new secret key. Above is its public key."));
        }
        Ok(ExitCode::SUCCESS)
    }
}
