//! `smrcloud gateway --public`: serves the exposed verbs and streams of a service to the web.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use smr_crypto::IdentityKey;
use smr_gateway::public::{Entrance, Limits, Network, Service, Setting, Sites, serve};
use smr_transport::pem::Credentials;
use smr_wire::ClientId;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::callee::Callee;
use crate::client_key::ClientKey;
use crate::output::{Output, Trouble};
use crate::services;
use crate::stop::Stop;

/// Time between two looks at the record or the descriptor file.
const REREAD_EVERY: Duration = Duration::from_secs(2);

// The flags of each public gateway. A doc comment would become the help of its command.
#[derive(Args)]
pub(crate) struct Access {
    /// Believe X-Forwarded-For from this IP address or network, such as 10.0.0.0/8. May be repeated.
    #[arg(long, value_name = "NETWORK", value_delimiter = ',')]
    proxy: Vec<Network>,
    /// Change a limit, as in user-rate=100. For each second: address-rate, user-rate, service-rate. For each
    /// minute: sign-ins. At one time: address-calls, user-calls, address-streams, user-streams, connections.
    /// May be repeated.
    #[arg(long, value_name = "NAME=N", value_delimiter = ',')]
    limit: Vec<Setting>,
}

impl Access {
    pub(crate) fn sites(&self) -> Sites {
        Sites::new(self.limit.iter().copied().fold(Limits::default(), Limits::with))
    }

    pub(crate) async fn entrance(
        &self,
        address: SocketAddr,
        tls: Option<Credentials>,
        output: Output,
    ) -> Result<Entrance, Trouble> {
        let entrance = Entrance::new(super::listen(address).await?, tls, self.proxy.clone());
        Ok(entrance.map_err(Trouble::new)?.warning(move |text| output.warning(text)))
    }
}

/// The output of the command.
#[derive(Serialize)]
struct Ready {
    /// The service's name.
    name: String,
    /// The address at which the gateway listens.
    listen: SocketAddr,
    /// The public key with which it calls the service.
    client: ClientId,
    /// The URL for browsers.
    url: String,
}

pub(super) fn run(flags: &super::Gateway, output: Output) -> Result<(), Trouble> {
    let key = flags.key.as_deref().map(|file| ClientKey::of(Some(file))).transpose()?;
    let key = key.map(|key| -> Key { Arc::new(move || key.identity()) });
    let (origins, refusal_statuses) = (flags.origin.clone(), flags.refusal_status.iter().cloned().collect());
    let source = Source { name_or_file: flags.service.clone(), key, origins, refusal_statuses };
    let (service, runtime) = (source.read()?, services::runtime()?);
    let served = runtime.block_on(async {
        let (stop, sites) = (Stop::listen(), flags.access.sites());
        let entrance = flags.access.entrance(flags.listen, flags.credentials(), output).await?;
        let (name, client) = (service.descriptor.name.clone(), ClientId((service.key)().public()));
        sites.set(vec![service]).map_err(Trouble::new)?;
        let ready = Ready { name, listen: entrance.address(), client, url: entrance.url() };
        output.event(&ready, |Ready { name, url, .. }| {
            format!("{name}: public at {url}; Ctrl-C ends the gateway")
        })?;
        tokio::spawn(source.follow(sites.clone(), output));
        serve(sites, entrance, stop.asked()).await;
        Ok(())
    });
    // The name of a replica may still be looked up. That cannot be interrupted.
    runtime.shutdown_background();
    served
}

type Key = Arc<dyn Fn() -> IdentityKey + Send + Sync>;

#[derive(Clone)]
struct Source {
    name_or_file: String,
    key: Option<Key>,
    origins: Vec<String>,
    refusal_statuses: smr_gateway::RefusalStatuses,
}

impl Source {
    fn read(&self) -> Result<Service, Trouble> {
        let Source { name_or_file, mut key, mut origins, refusal_statuses } = self.clone();
        let Callee { descriptor, command_bytes_max, .. } = Callee::find(&name_or_file)?;
        if !services::is_file(&name_or_file) {
            let (dir, record) = services::service(&name_or_file)?;
            let web = record.blueprint.web.ok_or_else(|| {
                Trouble::new(format!("{name_or_file} is closed to the web"))
                    .help("add [web] to its description, and run `smrcloud apply`")
            })?;
            origins.extend(web.origins);
            if key.is_none() {
                let seed = dir.relay_seed().map_err(Trouble::new)?;
                key = Some(Arc::new(move || IdentityKey::from_seed(&seed)));
            }
        }
        let key = key.ok_or_else(|| {
            Trouble::new("a public gateway needs --key FILE with a descriptor file")
                .help("`smrcloud key FILE` makes a key; list its public half under `gateways` in [web]")
        })?;
        Ok(Service { host: None, descriptor, key, command_bytes_max, origins, refusal_statuses })
    }

    async fn follow(self, sites: Sites, output: Output) {
        // Reading a pipe again would wait for ever.
        if services::is_file(&self.name_or_file) && !Path::new(&self.name_or_file).is_file() {
            return;
        }
        let mut has_warned = false;
        loop {
            sleep(REREAD_EVERY).await;
            let source = self.clone();
            let Ok(read) = spawn_blocking(move || source.read()).await else { return };
            let set = read.and_then(|service| sites.set(vec![service]).map_err(Trouble::new));
            if let (Err(trouble), false) = (&set, has_warned) {
                output.warning(&format!("the gateway cannot follow changes of the service: {trouble}"));
            }
            has_warned = set.is_err();
        }
    }
}
