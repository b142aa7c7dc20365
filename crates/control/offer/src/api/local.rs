//! `smrcloud console`: the routes that show a service, for the services of one operator's home.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::join_all;
use smr_admin::{Operation, Request};
use smr_crypto::IdentityKey;
use smr_machines::Places;
use smr_offer_state::Role::{Deploy, Own, View};
use smr_offer_state::commands::Summary;
use smr_offer_state::{Meter, Name, Reason, Sha256, State, Status, Token};
use smr_orchestrator::{health, releases};
use smr_plan::ServiceName;
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::Home;
use smr_recovery::timers::{TimerReport, TimerRequest};

use super::backend::{Backend, Opened};
use super::input::Query;
use super::listener::{Listener, Security};
use super::replicas::{self, look};
use super::reply::{Json, Versioned};
use super::route::routes;
use super::router::Router;
use super::{services, tokens, trial_calls};
use crate::documents::{Descriptor, Details, DetailsQuery, Error, Health, Identity};
use crate::server::{Failure, StartError};
use crate::views;

const SAMPLE_EVERY: Duration = Duration::from_secs(5);

const ASK_TIMEOUT: Duration = Duration::from_secs(3);

type Call = super::call::Call<Local>;

/// A console that listens, and answers once it [runs](Console::run).
pub struct Console {
    pub url: String,
    /// It lasts as long as the process.
    pub token: String,
    local: Arc<Local>,
    listener: Listener,
}

type TrialClient = dyn Fn(Option<&smr_wire::Descriptor>) -> IdentityKey + Send + Sync;

struct Local {
    home: Home,
    secret: Sha256,
    client: Box<TrialClient>,
    samples: Mutex<BTreeMap<ServiceName, (Status, Meter)>>,
}

impl Console {
    /// `client` gives the key for trial calls of a service.
    ///
    /// # Errors
    /// The address is taken, or not one of loopback.
    pub async fn start(
        home: Home,
        address: SocketAddr,
        client: impl Fn(Option<&smr_wire::Descriptor>) -> IdentityKey + Send + Sync + 'static,
    ) -> Result<Console, StartError> {
        if !address.ip().is_loopback() {
            return Err(Failure::of(
                "the console listens only on loopback; reach it from elsewhere with `ssh -L`",
            )
            .into());
        }
        let (listener, (token, secret)) =
            (Listener::bind(address, Security::Loopback).await?, tokens::new_secret());
        let local = Arc::new(Local { home, secret, client: Box::new(client), samples: Mutex::default() });
        Ok(Console { url: listener.url(), token, local, listener })
    }

    pub async fn run(self) {
        let routes = routes! {
            "GET /v1/account" View self::get_account "The token, and the key of trial calls"
            "GET /v1/services" View self::list_services "The services of the home"
            "GET /v1/services/{service}" View self::get_service "The status and the releases of a service"
            "GET /v1/services/{service}/descriptor" View self::get_descriptor "The service key and the endpoints"
            "GET /v1/services/{service}/logs" Deploy replicas::get_logs "The last lines in the logs"
            "GET /v1/services/{service}/data" Own replicas::get_data "A part of the state"
            "GET /v1/services/{service}/commands" Deploy trial_calls::get_commands "The declared commands"
            "POST /v1/services/{service}/timers" Own self::list_timers "Lists timers"
            "POST /v1/services/{service}/call" Deploy trial_calls::call "Sends a command, and returns the answer"
        };
        tokio::spawn(self.listener.serve(Router::new(self.local.clone(), routes)));
        loop {
            let names = self.local.home.services().unwrap_or_default();
            self.local.samples().retain(|name, _| names.contains(name));
            join_all(names.iter().map(|name| self.local.sample(name))).await;
            tokio::time::sleep(SAMPLE_EVERY).await;
        }
    }
}

impl Local {
    /// The page of a service shows why it has no sample.
    async fn sample(&self, name: &ServiceName) -> Option<()> {
        let Opened { dir, record, provider, shown, .. } = self.opened(name).ok()?;
        let diagnosis = health(&dir, &record, &provider, ASK_TIMEOUT).await.ok()?;
        let reading = views::reading(&record, &diagnosis, &provider).await?;
        let (status, mut samples) = (views::status(&dir, &record, diagnosis, &shown), self.samples());
        let mut meter = samples.remove(name).map(|(_, meter)| meter).unwrap_or_default();
        meter.read(reading, status.observed_ms);
        samples.insert(name.clone(), (status, meter));
        Some(())
    }

    fn opened(&self, name: &ServiceName) -> Result<Opened, Error> {
        let dir = self.home.service(name);
        let record = dir.record().map_err(|error| Reason::Conflict.because(error.to_string()))?;
        let record = record.ok_or_else(|| Reason::NotFound.because(format!("there is no service {name}")))?;
        Ok(Opened {
            options: DeployOptions::new(smr_node::program::this(), dir.path()),
            is_offered: false,
            home: self.home.clone(),
            dir,
            record,
            provider: Places::new(self.home.clone()),
            shown: Box::new(str::to_owned),
            _copy: None,
        })
    }

    fn samples(&self) -> MutexGuard<'_, BTreeMap<ServiceName, (Status, Meter)>> {
        self.samples.lock().expect("no holder panics")
    }
}

impl Backend for Local {
    async fn authenticate(&self, secret: Sha256) -> Result<Token, Error> {
        let name: Name = "operator".parse().expect("it is a name");
        let token = Token {
            id: 0,
            name: name.clone(),
            customer: name,
            role: Own,
            expires_ms: u64::MAX,
            services: None,
        };
        let other =
            || Reason::Unauthenticated.because("each start of `smrcloud console` prints a new token").into();
        (secret == self.secret).then_some(token).ok_or_else(other)
    }

    fn health(&self) -> Result<Health, Error> {
        Ok(Health { leads: false })
    }

    async fn open(call: &Call, _: &str) -> Result<Opened, Error> {
        call.server.opened(&name_of(call)?)
    }

    fn trial_client(call: &Call, record: &Record) -> IdentityKey {
        (call.server.client)(record.descriptor.as_ref())
    }
}

async fn get_account(call: Call, (): ()) -> Result<Json<Identity>, Error> {
    let trial_key = (call.server.client)(None).public().to_string();
    Ok(Json(Identity {
        token: call.token,
        customer: None,
        trial_key,
        owner_key: None,
        interpreters: Vec::new(),
        with_packages: Vec::new(),
        with_index: Vec::new(),
    }))
}

async fn list_services(call: Call, (): ()) -> Result<Json<Vec<Summary>>, Error> {
    let names = call.server.home.services().map_err(|error| Reason::Conflict.because(error.to_string()))?;
    let summary = |name: &ServiceName| {
        let state = call.server.opened(name).map_or(State::Creating, |opened| state(&opened.record));
        Some(Summary::new(
            name.as_str().parse().ok()?,
            state,
            call.server.samples().get(name).map(|it| &it.0),
        ))
    };
    Ok(Json(names.iter().filter_map(summary).collect()))
}

/// It always asks the replicas.
async fn get_service(call: Call, _: Query<DetailsQuery>) -> Result<Versioned<Details>, Error> {
    let opened = call.server.opened(&name_of(&call)?)?;
    let ((status, verbs, consumers), releases) = (
        look(&opened, smr_orchestrator::watch_of(&opened.record)).await?,
        releases::list(&opened.dir, &opened.record),
    );
    let details = Details {
        service: Summary::new(call.subject()?, state(&opened.record), Some(&status)),
        hour: call
            .server
            .samples()
            .get(opened.dir.name())
            .map(|it| it.1.hour.intervals())
            .unwrap_or_default(),
        releases: releases.iter().flatten().map(views::release).collect(),
        status: Some(status),
        verbs,
        consumers,
        url: None,
        archive: None,
        sign_in: None,
    };
    Ok(Versioned(0, details))
}

async fn get_descriptor(call: Call, (): ()) -> Result<Json<Descriptor>, Error> {
    services::descriptor(views::descriptor(&call.server.opened(&name_of(&call)?)?.record, &call.subject()?))
}

async fn list_timers(call: Call, Json(request): Json<TimerRequest>) -> Result<Json<TimerReport>, Error> {
    if request.action.is_some() {
        return Err(Reason::Forbidden.because("this console changes nothing; use `smrcloud timers`").into());
    }
    let opened = call.server.opened(&name_of(&call)?)?;
    opened
        .administer(TimerRequest::IS_HEAVY, async move |service| request.perform(service).await)
        .await
        .map(Json)
}

fn name_of(call: &Call) -> Result<ServiceName, Error> {
    Ok(ServiceName::new(&call.subject).map_err(|_| Reason::NotFound.because("the path has no valid name"))?)
}

fn state(record: &Record) -> State {
    match record.descriptor {
        None => State::Creating,
        Some(_) if record.stopped => State::Stopped,
        Some(_) => State::Running,
    }
}
