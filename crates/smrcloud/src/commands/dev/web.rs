//! The public gateway and the provider that `dev` serves for a description with `[web]`. They listen on
//! loopback, at the two ports after that of the private gateway, so a generated client stays valid.

use std::net::Ipv4Addr;
use std::sync::Arc;

use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Request, Response};
use serde::{Deserialize, Serialize};
use smr_crypto::IdentityKey;
use smr_gateway::Callers;
use smr_gateway::public::{self, Entrance, Limits, Sites};
use smr_http::{Connection, Handler, Http1, Listener, Protocols, Task};
use smr_node::identity::fresh_seed;
use smr_os::files::{self, Secrecy};
use smr_plan::Blueprint;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::provider::{CLIENT_ID, Provider, refusal};
use crate::output::Trouble;

/// In the directory of the service.
const URLS_FILE: &str = "dev-web.json";

/// Of that file, and of a request to the provider.
const BYTES_MAX: usize = 16 << 10;

/// Of the provider. Further ones wait.
const CONNECTIONS_MAX: usize = 256;

/// A browser sends the provider the cookies of all other servers on `localhost`.
const PROTOCOLS: Protocols =
    Protocols::Http1(Http1 { head_bytes_max: 400 << 10, head_timeout: None, keep_alive: true });

pub(super) struct DevWeb {
    /// As `--listen` states it.
    private_port: u16,
    /// Besides those of the description.
    origins: Vec<String>,
    callers: Callers,
    provider: watch::Sender<Provider>,
    sites: Sites,
    serving: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

/// Where a page finds the service of `dev`.
#[derive(Serialize, Deserialize)]
pub(crate) struct DevUrls {
    /// The URL of the public gateway.
    pub(crate) url: String,
    /// The URL of the OpenID provider of `dev`.
    pub(crate) issuer: String,
    /// The id under which a page signs in there.
    pub(crate) client_id: String,
}

impl DevUrls {
    /// Those of the last run. `None` for any other service.
    pub(crate) fn of(service: &ServiceDir) -> Option<DevUrls> {
        files::read_json(&service.path().join(URLS_FILE), BYTES_MAX).ok()?
    }
}

impl DevWeb {
    pub(super) fn new(private_port: u16, origins: Vec<String>, callers: Callers) -> Result<DevWeb, Trouble> {
        let provider = watch::Sender::new(Provider::new(&*fresh_seed().map_err(Trouble::new)?));
        Ok(DevWeb {
            private_port,
            origins,
            callers,
            provider,
            sites: Sites::new(Limits::default()),
            serving: None,
        })
    }

    /// Gives a blueprint with `[web]` the provider and the origins of this process.
    pub(super) fn adapt(&self, blueprint: &mut Blueprint) {
        if let Some(web) = &mut blueprint.web {
            web.origins.extend_from_slice(&self.origins);
            self.provider.send_modify(|provider| provider.stand_in(web));
        }
    }

    /// Follows the record after a release. Returns the URLs if it begins to listen.
    pub(super) async fn follow(&mut self, service: &ServiceDir) -> Result<Option<DevUrls>, Trouble> {
        let site = site(service)?;
        let begins = site.is_some() && self.serving.is_none();
        self.sites.set(Vec::from_iter(site)).map_err(Trouble::new)?;
        if begins { self.open(service).await.map(Some) } else { Ok(None) }
    }

    pub(super) async fn close(&mut self) {
        if let Some((close, serving)) = self.serving.take() {
            drop(close);
            // The service must stop, however the gateway ends.
            let _ = serving.await;
        }
    }

    async fn open(&mut self, service: &ServiceDir) -> Result<DevUrls, Trouble> {
        let entrance = Entrance::new(self.bind(1).await?, None, Vec::new()).map_err(Trouble::new)?;
        let listener = self.bind(2).await?;
        let issuer = format!("http://{}", listener.local_addr().map_err(Trouble::new)?);
        let urls = DevUrls { url: entrance.url(), issuer, client_id: CLIENT_ID.to_owned() };
        let json = serde_json::to_vec(&urls).expect("plain data");
        files::write_atomically(&service.path().join(URLS_FILE), &json, Secrecy::Public)
            .map_err(Trouble::new)?;
        tokio::spawn(serve_provider(listener, self.callers, self.provider.subscribe()));
        let (close, closed) = oneshot::channel();
        let serving = public::serve(self.sites.clone(), entrance, async { closed.await.unwrap_or(()) });
        self.serving = Some((close, tokio::spawn(serving)));
        Ok(urls)
    }

    async fn bind(&self, offset: u16) -> Result<TcpListener, Trouble> {
        let port = self.private_port.checked_add(offset).filter(|_| self.private_port != 0).unwrap_or(0);
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(|error| {
            Trouble::new(format!("cannot listen at port {port}: {error}"))
                .help("[web] takes the two ports after that of --listen; choose another one there")
        })
    }
}

/// `None` without `[web]`.
fn site(service: &ServiceDir) -> Result<Option<public::Service>, Trouble> {
    let (record, seed) =
        (service.record().map_err(Trouble::new)?, service.relay_seed().map_err(Trouble::new)?);
    Ok(record.and_then(|record| {
        Some(public::Service {
            host: None,
            descriptor: record.descriptor?,
            key: Arc::new(move || IdentityKey::from_seed(&seed)),
            command_bytes_max: record.blueprint.command_bytes_max(),
            origins: record.blueprint.web?.origins,
            refusal_statuses: Default::default(),
        })
    }))
}

/// Its form signs in as any user with any role, so it is closed to the same callers as the gateway.
async fn serve_provider(listener: TcpListener, callers: Callers, provider: watch::Receiver<Provider>) {
    let admit = |stream: TcpStream, _| {
        let provider = provider.clone();
        let handler = Handler::new(move |request| answer(request, provider.borrow().clone()));
        callers
            .admits(&stream)
            .then(|| Box::pin(Connection::new(Box::new(stream), PROTOCOLS, handler)) as Task)
    };
    Listener::new(listener, CONNECTIONS_MAX).run(admit).await;
}

async fn answer(request: Request<Incoming>, provider: Provider) -> Response<String> {
    let (head, body) = request.into_parts();
    match Limited::new(body, BYTES_MAX).collect().await {
        Ok(body) => provider.answer(&Request::from_parts(head, body.to_bytes().to_vec()), smr_node::clock()),
        Err(error) => refusal(&format!("cannot read the body: {error}")),
    }
}
