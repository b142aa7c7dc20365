//! `smrcloud serve-web`: the public gateway of all services of an offer, in one zone.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use clap::Args;
use serde_json::json;
use smr_crypto::IdentityKey;
use smr_gateway::public::{self, Service};
use smr_offer::web::{GatewayReport, Site, Sites};
use smr_os::files::{self, Secrecy};
use smr_plan::ZoneName;
use smr_transport::pem::Credentials;
use tokio::task::spawn_blocking;

use super::gateway::public::Access;
use super::login::Servers;
use crate::offer::{Offer, Payload};
use crate::output::{Output, Trouble};
use crate::services;
use crate::stop::Stop;

const ASK_EVERY: Duration = Duration::from_secs(2);

const FILE: &str = "sites.json";
const FILE_BYTES_MAX: usize = 64 << 20;

#[derive(Args)]
pub(crate) struct ServeWeb {
    #[command(flatten)]
    servers: Servers,
    /// A file with what `smrcloud tokens add NAME --role gateway` prints.
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
    /// The zone of this machine.
    #[arg(long, value_name = "NAME", value_parser = ZoneName::new)]
    zone: ZoneName,
    /// The address for browsers. Port 0 takes a free one.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8080")]
    listen: SocketAddr,
    /// The certificate for `*.DOMAIN` and its chain, in PEM.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The key of that certificate, in PEM.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Keeps the last list of services. The default is `web-ZONE` in the home of smrcloud.
    #[arg(long)]
    dir: Option<PathBuf>,
    #[command(flatten)]
    access: Access,
}

/// Brings the sites of an offer to the gateway, and to a file for its next start.
struct Mirror {
    offer: Offer,
    report: GatewayReport,
    file: PathBuf,
    served: public::Sites,
    output: Output,
}

impl ServeWeb {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let in_home = || services::home().map(|home| home.path().join(format!("web-{}", self.zone)));
        let dir = self.dir.map_or_else(in_home, Ok)?;
        files::private_dir(&dir).map_err(Trouble::new)?;
        let offer = self.servers.with_token(&self.token_file)?;
        let tls = self.tls_cert.zip(self.tls_key).map(|(certificate, key)| Credentials { certificate, key });
        let runtime = services::runtime()?;
        let served = runtime.block_on(async {
            let entrance = self.access.entrance(self.listen, tls, output).await?;
            let sites = self.access.sites();
            let report = GatewayReport { zone: self.zone, version: None };
            let mut mirror = Mirror { offer, report, file: dir.join(FILE), served: sites.clone(), output };
            // A silent server must not delay a restart.
            if !mirror.load()? {
                mirror.update()?;
            }
            spawn_blocking(|| mirror.follow());
            let (stop, address) = (Stop::listen(), entrance.address());
            output.event(&json!({ "address": address }), |_| format!("The gateway listens at {address}"))?;
            public::serve(sites, entrance, stop.asked()).await;
            Ok(ExitCode::SUCCESS)
        });
        // The mirror never returns.
        runtime.shutdown_background();
        served
    }
}

impl Mirror {
    /// Returns whether the file has sites. The next answer replaces a damaged one.
    fn load(&self) -> Result<bool, Trouble> {
        let bytes = files::read_secret(&self.file, FILE_BYTES_MAX).map_err(Trouble::new)?;
        let Ok(sites) = serde_json::from_slice(&bytes.unwrap_or_default()) else { return Ok(false) };
        self.serve(&sites);
        Ok(true)
    }

    fn follow(mut self) {
        let mut is_failing = false;
        loop {
            let updated = self.update();
            match &updated {
                Err(why) if !is_failing => {
                    self.output.warning(&format!("{}; the known services stay", why.what()));
                }
                Ok(()) if is_failing => self.output.note("the services are up to date again"),
                _ => {}
            }
            is_failing = updated.is_err();
            thread::sleep(ASK_EVERY);
        }
    }

    fn update(&mut self) -> Result<(), Trouble> {
        let news: Option<Sites> = self.offer.post_harmless("sites", &Payload::of(&self.report))?;
        let Some(sites) = news else { return Ok(()) };
        self.serve(&sites);
        files::write_atomically(&self.file, json!(sites).to_string().as_bytes(), Secrecy::Secret)
            .map_err(Trouble::new)?;
        self.report.version = Some(sites.version);
        Ok(())
    }

    fn serve(&self, Sites { domain, sites, .. }: &Sites) {
        let service = |Site { label, descriptor, command_bytes_max, origins, relay_key, .. }| Service {
            host: Some(format!("{label}.{domain}")),
            key: Arc::new(move || IdentityKey::from_seed(&relay_key.0)),
            descriptor,
            command_bytes_max,
            origins,
            refusal_statuses: Default::default(),
        };
        if let Err(why) = self.served.set(sites.iter().cloned().map(service).collect()) {
            self.output.warning(&format!("a service is left out: {why}"));
        }
    }
}
