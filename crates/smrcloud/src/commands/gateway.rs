//! `smrcloud gateway`: lets programs call a service over HTTP and gRPC.

pub(super) mod callers;
mod etcd;
pub(crate) mod public;

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{ArgGroup, Args, Command, FromArgMatches};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use smr_etcd_api::Options;
use smr_gateway::{Callers, Certificate, Config, KeyLimits, Port, RefusalStatus};
use smr_os::files;
use smr_text::units::{DAY_MS, Kind, MIB, Quantity, SECOND_MS};
use smr_transport::pem::Credentials;
use smr_wire::{ClientId, Descriptor, ServiceId};
use tokio::net::TcpListener;

use self::callers::CallerFlags;
use crate::arguments::{duration, size};
use crate::callee::Callee;
use crate::client_key::ClientKey;
use crate::output::{Output, Trouble};
use crate::services;
use crate::stop::Stop;

#[derive(Args)]
#[command(group(ArgGroup::new("of_web").args(["origin", "proxy", "limit"]).multiple(true).requires("public")))]
pub(crate) struct Gateway {
    /// The service's name, or a file of `smrcloud descriptor`.
    pub(super) service: String,
    /// The IP address and port for callers. With port 0, the system chooses one.
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:8080")]
    listen: SocketAddr,
    #[command(flatten)]
    callers: CallerFlags,
    /// Serve etcd's v3 API at this host and port instead, for a service with `builtin = "etcd"`.
    #[arg(long, value_name = "ADDR", conflicts_with_all = ["listen", "keys_for", "keys_bytes", "token_file"])]
    #[arg(value_parser = resolve)]
    etcd: Option<SocketAddr>,
    #[command(flatten)]
    upkeep: etcd::Upkeep,
    /// Serve the web instead: only the verbs and streams with `allow`, for a service with `[web]`.
    #[arg(long, conflicts_with_all = ["keys_for", "keys_bytes", "tls_client_ca", "token_file", "admit_anyone"])]
    public: bool,
    /// Let pages of this origin call, besides those in `[web]`, which a descriptor file lacks. May be
    /// repeated.
    #[arg(long, value_name = "URL", value_delimiter = ',', value_parser = smr_plan::description::origin)]
    origin: Vec<String>,
    #[command(flatten)]
    access: public::Access,
    /// Answer a refusal that has this code of the program with this HTTP status, from 400 to 499, instead of
    /// 409, as in sold_out=410. May be repeated.
    #[arg(long, value_name = "CODE=STATUS", value_delimiter = ',', conflicts_with = "etcd")]
    refusal_status: Vec<RefusalStatus>,
    /// Serve TLS, with this certificate and its chain, in PEM.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The key of that certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Serve the callers with a certificate of an authority in this file, in PEM, and no others.
    #[arg(long, value_name = "FILE", requires = "tls_cert", conflicts_with_all = ["token_file", "admit_anyone"])]
    tls_client_ca: Option<PathBuf>,
    /// Call with the client key in this file, which `smrcloud key FILE` makes. All gateways of a service
    /// need the same one, because idempotency keys belong to it. Where the service was deployed, the default
    /// is the owner's key, or for a service without one gateway.key in the home of smrcloud. A public gateway
    /// there uses the key that its service has for that.
    #[arg(long, value_name = "FILE")]
    pub(super) key: Option<PathBuf>,
    /// Keep an idempotency key for this long after its call has ended, from 1s to 7d. A number alone is
    /// seconds. Without it, the gateway keeps a key for 5m, and the service for its setting `idempotency_ms`.
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = duration(KEYS_FOR), allow_hyphen_values = true)]
    keys_for: Option<Duration>,
    /// Memory of the gateway for idempotency keys and their replies, from 1MiB to 64GiB. A number alone is
    /// MiB. When it is full, the oldest keys that the service also has are dropped, or else new keys are
    /// refused.
    #[arg(long = "keys-mib", value_name = "SIZE", default_value = "512MiB")]
    #[arg(value_parser = size(KEYS_ROOM), allow_hyphen_values = true)]
    keys_bytes: usize,
}

/// The client key of all gateways without `--key`, in the home.
const KEY_FILE: &str = "gateway.key";

const SHARED_KEY: &str = "give all gateways of the service the same key file: a copy of its owner.key, or a file of \
    `smrcloud key FILE` that [access] admits";

const KEPT: Duration = Duration::from_secs(300);

const KEYS_FOR: Quantity =
    Quantity { kind: Kind::Duration, bare: Some(SECOND_MS), range: SECOND_MS..=7 * DAY_MS, example: "5m" };

const KEYS_ROOM: Quantity =
    Quantity { kind: Kind::Size, bare: Some(MIB), range: MIB..=65_536 * MIB, example: "512MiB" };

/// The output of the command.
#[derive(Serialize)]
struct Ready {
    /// The service's name.
    name: String,
    /// The address at which the gateway listens.
    listen: SocketAddr,
    /// The public key with which it calls the service.
    client: ClientId,
}

impl Gateway {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        // Each connection is a file. If the limit stays low, further callers wait.
        let files = getrlimit(Resource::Nofile);
        let _ = setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files });
        if self.public {
            return public::run(&self, output).map(|()| ExitCode::SUCCESS);
        }
        let callee = self.callee()?;
        let options = self.etcd_options(&callee, output)?;
        let key = self.client_key(&callee.descriptor)?;
        let (config, tls) = (self.config(callee), self.tls(output)?);
        // The handshake has refused all others.
        let callers =
            if self.tls_client_ca.is_some() { Callers::Anyone } else { self.callers.callers(output)? };
        let runtime = services::runtime()?;
        let served = runtime.block_on(async {
            let stop = Stop::listen();
            let Some(started) = stop.unless_asked(self.start(config, &key, callers, output)).await else {
                return Ok(());
            };
            let ((gateway, listener), stop) = (started?, stop.asked());
            let port = Port { listener, tls, callers };
            match self.etcd {
                Some(_) => smr_etcd_api::serve(gateway, port, options, stop).await,
                None => smr_gateway::serve(gateway, port, stop).await,
            }
            .map_err(Trouble::new)
        });
        // The name of a replica may still be looked up. That cannot be interrupted.
        runtime.shutdown_background();
        served.map(|()| ExitCode::SUCCESS)
    }

    /// Whether its callers' repeats depend on its client key.
    pub(super) fn takes_idempotency_keys(&self) -> bool {
        self.etcd.is_none() && !self.public
    }

    /// A key of another machine's own making would let a repeat there run again.
    fn client_key(&self, descriptor: &Descriptor) -> Result<ClientKey, Trouble> {
        if self.key.is_none()
            && let Some(owner) = ClientKey::of_owner(descriptor)?
        {
            return Ok(owner);
        }
        let Descriptor { name, service, .. } = descriptor;
        match &self.key {
            Some(file) => ClientKey::of(Some(file)),
            None if !self.takes_idempotency_keys() => key_in_home().or_else(|_| ClientKey::fresh()),
            None if !services::is_file(name) && current(name, *service).is_some() => {
                key_in_home().map_err(|trouble| trouble.help(SHARED_KEY))
            }
            None => Err(Trouble::new(
                "the gateway needs --key FILE, because the service was not deployed from here: a repeated call \
                 would run again at a gateway with another client key",
            )
            .help(SHARED_KEY)),
        }
    }

    fn callee(&self) -> Result<Callee, Trouble> {
        let callee = Callee::find(&self.service)?;
        if self.etcd.is_some() && callee.application.as_ref().is_some_and(|it| !it.is_etcd()) {
            return Err(Trouble::new(format!("{} is no store for the clients of etcd", self.service))
                .help("describe a service with `builtin = \"etcd\"`"));
        }
        Ok(callee)
    }

    fn etcd_options(&self, callee: &Callee, output: Output) -> Result<Options, Trouble> {
        let (name_or_file, service, first) =
            (self.service.clone(), callee.descriptor.service, callee.state_bytes_max);
        let quota =
            move || current(&name_or_file, service).map_or(first, |it| it.state_bytes_max).unwrap_or(0);
        Ok(Options {
            advertised: self.upkeep.advertised(),
            retention: self.upkeep.retention()?,
            quota_bytes: Arc::new(quota),
            warn: Arc::new(move |text| output.warning(text)),
        })
    }

    fn tls(&self, output: Output) -> Result<Option<Certificate>, Trouble> {
        let Some(own) = self.credentials() else { return Ok(None) };
        let certificate = Certificate::read(own, self.tls_client_ca.clone()).map_err(Trouble::new)?;
        Ok(Some(certificate.warning(move |text| output.warning(text))))
    }

    fn credentials(&self) -> Option<Credentials> {
        Some(Credentials { certificate: self.tls_cert.clone()?, key: self.tls_key.clone()? })
    }

    fn config(&self, callee: Callee) -> Config {
        Config {
            usages: callee.application.is_some().then(|| callee.builtin().map_or(&[][..], |it| it.usages)),
            descriptor: callee.descriptor,
            command_bytes_max: callee.command_bytes_max,
            keys: KeyLimits { kept: self.keys_for.unwrap_or(KEPT), bytes_max: self.keys_bytes },
            refusal_statuses: self.refusal_status.iter().cloned().collect(),
        }
    }

    fn connect(&self, config: Config, key: &ClientKey) -> Result<smr_gateway::Gateway, Trouble> {
        let (name_or_file, service) = (self.service.clone(), config.descriptor.service);
        let gateway = smr_gateway::Gateway::connect(config, || key.identity()).map_err(Trouble::new)?;
        let gateway = gateway.following(move || command_bytes_max(&name_or_file, service));
        Ok(if self.keys_for.is_some() { gateway.naming_the_time_of_keys() } else { gateway })
    }

    async fn start(
        &self,
        config: Config,
        key: &ClientKey,
        callers: Callers,
        output: Output,
    ) -> Result<(smr_gateway::Gateway, TcpListener), Trouble> {
        let address = self.etcd.unwrap_or(self.listen);
        let listener = match (&self.tls_cert, callers) {
            (Some(_), Callers::Anyone | Callers::OwnUserOr(_)) => listen(address).await,
            _ => bind(address, callers, output).await,
        };
        let listener = listener
            .map_err(|it| if self.etcd.is_some() { it.help("--etcd names the address") } else { it })?;
        let listen = listener.local_addr().map_err(Trouble::new)?;
        let ready =
            Ready { name: config.descriptor.name.clone(), listen, client: ClientId(key.identity().public()) };
        let gateway = self.connect(config, key)?;
        output.event(&ready, |Ready { name, listen, .. }| {
            let api = if self.etcd.is_some() { "etcd's API" } else { "HTTP and gRPC" };
            let scheme = if self.tls_cert.is_some() { "https" } else { "http" };
            format!("{name}: {api} at {scheme}://{listen}; Ctrl-C ends the gateway")
        })?;
        Ok((gateway, listener))
    }
}

/// Idempotency keys belong to a client key, so a gateway needs the same one after a restart.
fn key_in_home() -> Result<ClientKey, Trouble> {
    let home = services::home()?;
    if !home.path().exists() {
        files::private_dir(home.path()).map_err(Trouble::new)?;
    }
    Ok(ClientKey::read_or_make(&home.path().join(KEY_FILE))?.0)
}

/// Prefers IPv4, so that callers of `127.0.0.1` reach a gateway on `localhost`.
fn resolve(address: &str) -> io::Result<SocketAddr> {
    let first = address.to_socket_addrs()?.min_by_key(SocketAddr::is_ipv6);
    first.ok_or_else(|| io::Error::other("the name has no address"))
}

async fn listen(address: SocketAddr) -> Result<TcpListener, Trouble> {
    TcpListener::bind(address).await.map_err(|error| {
        Trouble::new(format!("cannot listen on {address}: {error}")).help("--listen names another address")
    })
}

/// Opens a port, and warns if the network cannot use it, or can read it.
pub(super) async fn bind(
    address: SocketAddr,
    callers: Callers,
    output: Output,
) -> Result<TcpListener, Trouble> {
    let listener = listen(address).await?;
    let listen = listener.local_addr().map_err(Trouble::new)?;
    if !listen.ip().to_canonical().is_loopback() {
        let consequence = match callers {
            Callers::OwnUser => {
                "the gateway refuses other machines; --token-file or --tls-client-ca lets them in"
            }
            _ => "the network can read and change calls, tokens and answers",
        };
        output.warning(&format!("{listen} is not a loopback address: {consequence}"));
    }
    Ok(listener)
}

/// The gateway that this command makes without flags. It needs a runtime.
pub(super) fn usual(name: &str) -> Result<smr_gateway::Gateway, Trouble> {
    with_flags(&["--", name], &usual_key(name)?)
}

/// Like [`usual`], for a service with `builtin = "etcd"`. It does not listen.
pub(super) fn of_store(name: &str, key: Option<&Path>) -> Result<smr_gateway::Gateway, Trouble> {
    let key = if key.is_some() { ClientKey::of(key)? } else { usual_key(name)? };
    with_flags(&["--etcd", "127.0.0.1:0", "--", name], &key)
}

fn usual_key(name: &str) -> Result<ClientKey, Trouble> {
    ClientKey::of_owner(&Callee::find(name)?.descriptor)?.map_or_else(key_in_home, Ok)
}

fn with_flags(flags: &[&str], key: &ClientKey) -> Result<smr_gateway::Gateway, Trouble> {
    let flags = Gateway::augment_args(Command::new("gateway").no_binary_name(true)).get_matches_from(flags);
    let gateway = Gateway::from_arg_matches(&flags).map_err(Trouble::new)?;
    gateway.connect(gateway.config(gateway.callee()?), key)
}

/// The limit of `service` in its record or descriptor file as it is now.
fn command_bytes_max(name_or_file: &str, service: ServiceId) -> Option<u32> {
    current(name_or_file, service).map(|callee| callee.command_bytes_max)
}

fn current(name_or_file: &str, service: ServiceId) -> Option<Callee> {
    // Reading a pipe again would wait for ever.
    if services::is_file(name_or_file) && !Path::new(name_or_file).is_file() {
        return None;
    }
    let callee = Callee::find(name_or_file).ok()?;
    (callee.descriptor.service == service).then_some(callee)
}
