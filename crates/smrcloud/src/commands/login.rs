//! `smrcloud login`: stores the token for an offer.

use std::io::{IsTerminal, stdin};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_crypto::PublicKey;
use smr_offer::documents::Identity;
use smr_text::layout::fitted;
use smr_text::time::utc;
use smr_wire::Timestamp;

use crate::arguments::own_name;
use crate::input;
use crate::offer::{self, Offer, public_client_key};
use crate::output::{Output, Trouble};

const TOKEN_BYTES_MAX: usize = 1 << 10;

const AUTHORITY_BYTES_MAX: usize = 1 << 20;

#[derive(Args)]
pub(crate) struct Login {
    #[command(flatten)]
    servers: Servers,
}

#[derive(Args)]
pub(super) struct Servers {
    /// The servers of the offer. They are tried in turn. After `login`, --at takes any of them.
    #[arg(required = true, value_name = "URL", value_parser = offer::Login::url)]
    urls: Vec<(String, bool)>,
    /// Trust only the certificate authority in this file, in PEM.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Send the token over plain HTTP beyond this machine.
    #[arg(long)]
    allow_http: bool,
}

#[derive(Serialize)]
struct LoggedIn {
    /// The first server of the offer.
    url: String,
    #[serde(flatten)]
    identity: Identity,
    /// The public key of this machine's client, which new services let in.
    client_key: PublicKey,
}

impl Servers {
    /// The file `-` stands for the terminal or standard input.
    pub(super) fn with_token(self, file: &Path) -> Result<Offer, Trouble> {
        if let Some((url, _)) = self.urls.iter().find(|(_, is_exposed)| *is_exposed && !self.allow_http) {
            return Err(Trouble::new(format!("the token would travel to {url} in plain text"))
                .help("use https, or add --allow-http"));
        }
        let authority =
            self.ca.map(|file| input::text(&file, AUTHORITY_BYTES_MAX)).transpose().map_err(Trouble::new)?;
        Offer::with(offer::Login {
            urls: self.urls.into_iter().map(|(url, _)| url).collect(),
            token: token(file)?,
            authority,
        })
    }
}

impl Login {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let offer = self.servers.with_token(Path::new("-"))?;
        let identity = offer.get("account")?;
        offer.login.store()?;
        let client_key = public_client_key()?;
        output.result(&LoggedIn { url: offer.url().to_owned(), identity, client_key }, words)?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Never an argument, which other users of the machine could see.
fn token(file: &Path) -> Result<String, Trouble> {
    let typed = match input::is_dash(file) && stdin().is_terminal() {
        true => rpassword::prompt_password("Token: ").map_err(Trouble::new)?,
        false => input::text(file, TOKEN_BYTES_MAX).map_err(Trouble::new)?,
    };
    let token = typed.trim();
    let is_word = !token.is_empty() && token.chars().all(|c| c.is_ascii_graphic());
    is_word.then(|| token.to_owned()).ok_or_else(|| {
        Trouble::new("that is no token").help("it is one word that begins with SMRCLOUD-TOKEN-")
    })
}

fn words(LoggedIn { url, identity: Identity { token, .. }, client_key }: &LoggedIn) -> String {
    let (name, until) = (own_name(), utc(Timestamp(token.expires_ms)));
    let who =
        fitted(&format!("Logged in as {} with the role {}, until {until} UTC.", token.customer, token.role));
    format!(
        "{who}\nNew services let in the client key of this machine, unless they list others:\n  {client_key}\n\nTry:\n  \
         {name} plan FILE --at {url}\n  {name} up FILE --at {url}"
    )
}
