//! `smrcloud client`: writes a typed client for web pages. It asks the replicas, and no gateway.

mod types;
mod typescript;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_client::{Config, Failure};
use smr_offer::documents::Details;
use smr_offer::web::SignIn;
use smr_os::files::Secrecy;
use smr_schema::Catalog;
use smr_schema::form::CATALOG;
use smr_text::layout::fitted;
use smr_transport::outbound::Url;
use smr_wire::Descriptor;

use self::typescript::Site;
use super::dev::web::DevUrls;
use crate::administration::path;
use crate::callee::Callee;
use crate::client_key::ClientKey;
use crate::destination::{Destination, Target};
use crate::offer::Offer;
use crate::output::{Code, Output, Trouble};
use crate::{input, services};

#[derive(Args)]
pub(crate) struct Client {
    /// The service's name.
    pub(super) service: String,
    /// Write TypeScript, for the module `smrcloud/web`.
    #[arg(long, required = true)]
    typescript: bool,
    /// The address of the public gateway, as browsers reach it. An offer and `dev` know theirs.
    #[arg(long, value_name = "URL")]
    url: Option<Url>,
    /// Write to this file instead of NAME-client.ts; `-` is standard output. Only an earlier client is
    /// replaced.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Ask for the commands with the client key in this file.
    #[arg(long, value_name = "FILE")]
    pub(super) key: Option<PathBuf>,
}

/// The facts that the record of a service or its offer has for a page.
pub(super) struct Hosting {
    url: Option<String>,
    sign_in: Option<SignIn>,
}

#[derive(Serialize)]
struct Written<'a> {
    /// The service's name.
    name: &'a str,
    /// The file that was written.
    out: &'a PathBuf,
    /// The address of the public gateway.
    url: &'a str,
    /// The commands that have a method.
    commands: Vec<&'a String>,
    /// The streams that have a method.
    streams: Vec<&'a String>,
}

impl Hosting {
    pub(super) fn at(offer: &Offer, service: &str) -> Result<Hosting, Trouble> {
        let Details { url, sign_in, .. } = offer.get(&path(service, "")?)?;
        Ok(Hosting { url, sign_in })
    }
}

impl Client {
    pub(super) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (dir, record) = services::service(&self.service)?;
        let web = record.blueprint.web.ok_or_else(|| {
            Trouble::new(format!("{} is closed to the web", self.service))
                .help("add [web] to its description, and run `smrcloud apply`")
        })?;
        let sign_in = web.provider.and_then(|provider| {
            Some(SignIn { issuer: provider.issuer, client_id: provider.client_ids.into_iter().next()? })
        });
        let key = match &self.key {
            Some(file) => ClientKey::of(Some(file))?,
            None => ClientKey::from_seed(*dir.relay_seed().map_err(Trouble::new)?),
        };
        let hosting = match DevUrls::of(&dir) {
            Some(DevUrls { url, issuer, client_id }) => {
                Hosting { url: Some(url), sign_in: Some(SignIn { issuer, client_id }) }
            }
            None => Hosting { url: None, sign_in },
        };
        self.write(hosting, &key, output)
    }

    pub(super) fn write(
        self,
        hosting: Hosting,
        key: &ClientKey,
        output: Output,
    ) -> Result<ExitCode, Trouble> {
        let descriptor = Callee::that_answers(&self.service)?.descriptor;
        let name = &descriptor.name;
        let url = self.url.map(|url| url.to_string()).or(hosting.url).ok_or_else(|| {
            Trouble::new(format!("the address of the public gateway of {name} is unknown"))
                .code(Code::Arguments)
                .help("give it with --url, as `gateway --public` prints it; an offer has one only with [web]")
        })?;
        let out = self.out.unwrap_or_else(|| format!("{name}-client.ts").into());
        let target = Target::of(&out)?;
        protect_source(&target)?;
        let catalog = exposed(&descriptor, key)?;
        let site = Site { descriptor: &descriptor, url: &url, sign_in: hosting.sign_in.as_ref() };
        let code = typescript::module(&site, &catalog);
        Destination::open(&out, &target, Secrecy::Public)?.fill(|file| file.write_all(code.as_bytes()))?;
        let (commands, streams) = (catalog.commands.keys().collect(), catalog.streams.keys().collect());
        let done = fitted(&format!("wrote {}, which calls {name} at {url}", out.display()));
        let written = Written { name, out: &out, url: &url, commands, streams };
        output.result_on(target.channel(), &written, |_| done.clone()).map_err(|lost| lost.but(&done))?;
        Ok(ExitCode::SUCCESS)
    }
}

/// A program in TypeScript is likely to have the name that is typed for its client.
fn protect_source(target: &Target) -> Result<(), Trouble> {
    let Some(file) = target.replaces() else { return Ok(()) };
    let beginning = input::up_to(4 << 10, input::open(file).map_err(Trouble::new)?).map_err(Trouble::new)?;
    if String::from_utf8_lossy(&beginning).contains(typescript::MARK) {
        return Ok(());
    }
    Err(Trouble::new(format!("{} exists, and is no generated client", file.display()))
        .help("name another file with --out"))
}

/// The commands and streams that have `allow`.
fn exposed(descriptor: &Descriptor, key: &ClientKey) -> Result<Catalog, Trouble> {
    let name = &descriptor.name;
    let unanswered = |failure: Failure| {
        let trouble = Trouble::new(format!("{name} did not list its commands: {failure}"));
        match failure {
            Failure::Unwelcome { .. } | Failure::Forbidden { .. } => {
                trouble.help("--key FILE asks as one of the clients that [access] lists")
            }
            _ => trouble,
        }
    };
    let reply = services::runtime()?.block_on(async {
        let client = services::client(descriptor.clone(), key, Config::default())?;
        let reply = client.call_proven(CATALOG.to_vec()).await;
        client.close().await;
        reply.map_err(unanswered)
    })?;
    let mut catalog: Catalog = match smr_wire::client::is_error(&reply.outcome) {
        true => Catalog::default(),
        false => serde_json::from_slice(&reply.outcome)
            .map_err(|error| Trouble::new(format!("the commands of {name} cannot be read: {error}")))?,
    };
    catalog.commands.retain(|_, listed| listed.allow.is_some());
    if catalog.commands.is_empty() && catalog.streams.is_empty() {
        return Err(Trouble::new(format!("the program of {name} exposes nothing to the web"))
            .help("declare a command or stream with `allow`; see docs/coding/web.md"));
    }
    Ok(catalog)
}
