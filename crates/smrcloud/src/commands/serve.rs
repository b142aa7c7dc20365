//! `smrcloud serve`: the provider's server.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use smr_offer::web::Domain;
use smr_offer::{Archiving, Backups, Config, Index, Packages, Security, Started, StoreSettings};
use smr_plan::description::{DESCRIPTION_BYTES_MAX, parse_places};
use smr_plan::{ArchivePolicy, Place};
use smr_text::units::{DAY_MS, Kind, Quantity, SECOND_MS};
use smr_transport::outbound::{system_roots, tls};

use super::init::shipped_sdks;
use crate::arguments::{duration, own_name};
use crate::output::{Output, Trouble};
use crate::passphrase::Passphrase;
use crate::stop::Stop;
use crate::{input, services};

/// The ledger keeps all places in one command.
const PLACES_BYTES_MAX: usize = 64 << 10;

/// A shorter one could pass between two looks at the replicas of a machine.
const GRACE: Quantity =
    Quantity { kind: Kind::Duration, bare: None, range: 30 * SECOND_MS..=365 * DAY_MS, example: "10m" };
const URL_BYTES_MAX: usize = 16 << 10;

const BACKUP_EVERY: Quantity =
    Quantity { kind: Kind::Duration, bare: None, range: SECOND_MS..=DAY_MS, example: "15m" };

#[derive(Args)]
pub(crate) struct Serve {
    /// The address of the API. Port 0 takes a free one.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7700")]
    listen: SocketAddr,
    /// The directory of this server. The default is `offer` in the home of smrcloud.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// A file with a section `[[place]]` for each machine. Its `cores` and `memory` are the room for all
    /// services. Without this flag, the offer keeps its places.
    #[arg(long, value_name = "FILE")]
    places: Option<PathBuf>,
    /// How long a machine may be silent before its replicas move to others, at least 30s.
    #[arg(long, value_name = "TIME", default_value = "10m")]
    #[arg(value_parser = duration(GRACE), allow_hyphen_values = true)]
    grace: Duration,
    /// Be a further server of the offer, with a copy of `offer.key` from the directory of another one.
    #[arg(long, value_name = "FILE")]
    join: Option<PathBuf>,
    /// Back up the offer into this folder, which has to exist and to outlast the servers.
    #[arg(long, value_name = "FOLDER")]
    backups: Option<PathBuf>,
    /// The longest time between two backups. One also follows each change.
    #[arg(long, value_name = "DURATION", default_value = "15m", requires = "backups", value_parser = duration(BACKUP_EVERY))]
    backup_every: Duration,
    /// Archive the ledger and all services, as the section `[backups]` in this file says. Without this flag,
    /// the offer keeps its store.
    #[arg(long, value_name = "FILE")]
    archive: Option<PathBuf>,
    /// Stop archiving. The store keeps its objects.
    #[arg(long, conflicts_with = "archive")]
    no_archive: bool,
    /// First restore the offer: from its --archive, or from its --backups with any copy of `offer.key` in
    /// --join.
    #[arg(long)]
    restore: bool,
    /// Where the other servers reach this one. The default is a free port.
    #[arg(long, value_name = "ADDRESS")]
    peer_address: Option<SocketAddr>,
    /// Serve TLS with this certificate and its chain, in PEM.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The key of that certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Serve plain HTTP beyond loopback, behind a proxy that has TLS.
    #[arg(long, conflicts_with = "tls_cert")]
    allow_http: bool,
    /// The programs with which a customer's command may begin. Each machine has to have them. The path of
    /// `python3` in a virtual environment also offers its packages, to folders that bring none.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "python3,node,java")]
    interpreters: Vec<String>,
    /// Install the Python packages that a folder lists from this index. A file with the URL keeps a password
    /// out of the list of processes.
    #[arg(long, value_name = "URL|FILE")]
    python_index: Option<String>,
    /// The same for the packages of Node.js.
    #[arg(long, value_name = "URL|FILE")]
    npm_registry: Option<String>,
    /// Give each service with `[web]` a URL below this domain, which `serve-web` serves. The API needs a name
    /// outside of it.
    #[arg(long, value_name = "NAME[:PORT]")]
    domain: Option<Domain>,
    /// Replace the relay keys of all services, after a gateway or its token was stolen. Name a higher number
    /// than the last time.
    #[arg(long, value_name = "NUMBER")]
    relay_generation: Option<u32>,
    /// Let the webhooks and OpenID providers of all customers be at these hosts or networks of your own, such
    /// as `login.internal:8443,10.9.0.0/16`. `!ADDRESS` closes a public address.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    private_hosts: Vec<String>,
    /// Print another token of the provider, if all are lost or expired.
    #[arg(long)]
    new_token: bool,
}

#[derive(Serialize)]
struct Serving<'a> {
    /// The address of the API.
    url: &'a str,
    /// The provider's token, at the first start and with `--new-token`.
    token: Option<&'a str>,
}

impl Serve {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let dir = self.dir.map_or_else(|| services::home().map(|home| home.path().join("offer")), Ok)?;
        let security = match self.tls_cert.zip(self.tls_key) {
            Some((certificate, key)) => Security::Tls { certificate, key },
            None if self.allow_http => Security::Elsewhere,
            None => Security::Loopback,
        };
        smr_node::log::begin(&dir.join("server.log"));
        // Each service has connections to its agents. With a lower limit, fewer services fit.
        let files = getrlimit(Resource::Nofile);
        let _ = setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files });
        let config = Config {
            places: self.places.map(|file| places(&file)).transpose()?,
            grace: self.grace,
            listen: self.listen,
            join: self.join,
            backups: self.backups.map(|folder| Backups { folder, every: self.backup_every }),
            archiving: self
                .archive
                .as_deref()
                .map(archiving)
                .transpose()?
                .or(self.no_archive.then_some(Archiving::Off)),
            restores: self.restore,
            peer_address: self.peer_address,
            interpreters: self.interpreters,
            packages: Packages {
                python_index: self
                    .python_index
                    .map(|it| index(&it).ok_or_else(|| no_url("--python-index")))
                    .transpose()?,
                npm_registry: self
                    .npm_registry
                    .map(|it| index(&it).ok_or_else(|| no_url("--npm-registry")))
                    .transpose()?,
                python_sdk: shipped_sdks()?.join("python"),
            },
            domain: self.domain,
            relay_generation: self.relay_generation,
            private_hosts: self.private_hosts,
            adds_token: self.new_token,
            security,
            dir,
        };
        let runtime = services::runtime()?;
        let served = runtime.block_on(async {
            let started = Started::start(config).await.map_err(Trouble::new)?;
            let stop = Stop::listen();
            started.warnings.iter().for_each(|warning| output.warning(warning));
            output.event(&Serving { url: &started.url, token: started.token.as_deref() }, words)?;
            started.run(async move { stop.asked().await }).await;
            output.note("The server has ended. The ledger and the services continue.");
            Ok(ExitCode::SUCCESS)
        });
        runtime.shutdown_background();
        served
    }
}

fn places(file: &std::path::Path) -> Result<Vec<Place>, Trouble> {
    let text = input::text(file, PLACES_BYTES_MAX).map_err(Trouble::new)?;
    parse_places(&text, &file.display().to_string()).map_err(Trouble::in_file)
}

fn archiving(file: &std::path::Path) -> Result<Archiving, Trouble> {
    let text = input::text(file, DESCRIPTION_BYTES_MAX).map_err(Trouble::new)?;
    let mut policy = ArchivePolicy::parse(&text, &file.display().to_string()).map_err(Trouble::in_file)?;
    policy.anchor(&std::env::current_dir().map_err(Trouble::new)?.join(input::directory_of(file)));
    let passphrase = Passphrase::Known.read(Some(&policy.passphrase_file))?;
    Ok(Archiving::To(Box::new(StoreSettings::read(policy, passphrase).map_err(Trouble::new)?)))
}

fn index(url_or_file: &str) -> Option<Index> {
    let in_file = input::text(url_or_file.as_ref(), URL_BYTES_MAX);
    Index::new(in_file.as_deref().unwrap_or(url_or_file), tls(&system_roots()))
}

/// It does not quote the value, which may have a password.
fn no_url(flag: &str) -> Trouble {
    Trouble::new(format!(
        "{flag} needs a URL that begins with https:// or http://, or a readable file with one"
    ))
}

fn words(Serving { url, token }: &Serving<'_>) -> String {
    let token = token.map(|token| {
        format!("\nThe token of the provider is shown only now:\n{token}\n\nOpen the address in a browser, or type in another terminal:\n  {} login {url}", own_name())
    });
    format!("The offer is at {url}{}", token.unwrap_or_default())
}
