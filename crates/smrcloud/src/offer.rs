//! A client of an offer's HTTP API. It tries the servers of a login in turn.

mod attempts;
mod login;

use std::cell::Cell;
use std::fs::File;
use std::io::{Read, Seek};
use std::ops::ControlFlow;
use std::thread::sleep;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use smr_admin::{Answer, AnyRequest, Mode};
use smr_crypto::Digest;
use smr_offer::documents::{self, ANSWER_TYPE};
use smr_offer_state::Reason;
use smr_text::untrusted::one_line;
use smr_transport::outbound::{system_roots, tls};
use smr_transport::tls::system_seed;
use ureq::http::{Method, Request, Response, StatusCode};
use ureq::tls::{Certificate, PemItem, parse_pem};
use ureq::{Agent, Body, SendBody};

pub(crate) use login::{Login, client_key_file, public_client_key};

use self::attempts::{Attempts, Effect, Failure};
use crate::output::{Output, Trouble};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A server waits at most 8 s for each step in the ledger.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// A server sends an order for up to 60 s.
const ORDER_TIMEOUT: Duration = Duration::from_secs(90);

/// For the body of a request or a reply, and for the copy of an upload to a second server.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);

const JSON_BYTES_MAX: u64 = 256 << 20;

pub(crate) struct Offer {
    pub(crate) login: Login,
    agent: Agent,
    /// The server for the next attempt.
    first: Cell<usize>,
}

/// What a request carries.
pub(crate) enum Payload<'a> {
    Nothing,
    Json(Vec<u8>),
    /// With a bar for its progress.
    File(&'a File, Output),
}

impl Payload<'_> {
    pub(crate) fn of(value: &impl Serialize) -> Payload<'static> {
        Payload::Json(serde_json::to_vec(value).expect("plain data"))
    }
}

/// A request, and how its answer is awaited.
struct Exchange<'a> {
    method: &'a Method,
    path: &'a str,
    payload: &'a Payload<'a>,
    effect: Effect,
    accepts: &'static str,
    timeout: Duration,
}

impl<'a> Exchange<'a> {
    fn new(method: &'a Method, path: &'a str, payload: &'a Payload<'a>) -> Exchange<'a> {
        let effect = if method.is_safe() { Effect::None } else { Effect::Once };
        Exchange { method, path, payload, effect, accepts: "*/*", timeout: REPLY_TIMEOUT }
    }
}

impl Offer {
    /// The offer at `url`, or else the only one with a login.
    pub(crate) fn at(url: Option<&str>) -> Result<Offer, Trouble> {
        Offer::with(Login::find(url)?)
    }

    pub(crate) fn with(login: Login) -> Result<Offer, Trouble> {
        let is_plain = login.urls.iter().any(|url| url.starts_with("http:"));
        let roots = match &login.authority {
            Some(pem) => certificates(pem)?,
            None if login.urls.iter().all(|url| url.starts_with("http:")) => Vec::new(),
            None => system_roots(),
        };
        let config = Agent::config_builder()
            .tls_config(tls(&roots))
            .http_status_as_error(false)
            .max_redirects(0)
            .timeout_connect(Some(CONNECT_TIMEOUT));
        // A proxy would see the token.
        let config = if is_plain { config.proxy(None) } else { config };
        Ok(Offer { login, agent: config.build().into(), first: Cell::new(0) })
    }

    pub(crate) fn url(&self) -> &str {
        &self.login.urls[0]
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Trouble> {
        self.ask(&Method::GET, path, &Payload::Nothing)
    }

    /// As [`Offer::get`], for something that may not exist.
    pub(crate) fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Trouble> {
        self.send(&Exchange::new(&Method::GET, path, &Payload::Nothing), |response| {
            (response.status() != StatusCode::NOT_FOUND).then(|| document(response)).transpose()
        })
    }

    pub(crate) fn ask<T: DeserializeOwned>(
        &self,
        method: &Method,
        path: &str,
        payload: &Payload<'_>,
    ) -> Result<T, Trouble> {
        self.send(&Exchange::new(method, path, payload), document)
    }

    /// For a request that only prepares another one, so that a lost answer leaves nothing unknown.
    pub(crate) fn post_harmless<T: DeserializeOwned>(
        &self,
        path: &str,
        payload: &Payload<'_>,
    ) -> Result<T, Trouble> {
        self.send(&Exchange { effect: Effect::None, ..Exchange::new(&Method::POST, path, payload) }, document)
    }

    /// Has a server perform a view or an order.
    pub(crate) fn answer(
        &self,
        path: &str,
        payload: &Payload<'_>,
        request: &dyn AnyRequest,
    ) -> Result<Answer, Trouble> {
        let effect = if request.mode() == Mode::View { Effect::None } else { Effect::EachTime };
        let timeout = if request.is_heavy() { TRANSFER_TIMEOUT } else { ORDER_TIMEOUT };
        self.send(
            &Exchange { method: &Method::POST, path, payload, effect, accepts: ANSWER_TYPE, timeout },
            document,
        )
    }

    pub(crate) fn download(&self, path: &str) -> Result<impl Read, Trouble> {
        Ok(self
            .send(&Exchange::new(&Method::GET, path, &Payload::Nothing), accepted)?
            .into_body()
            .into_reader())
    }

    fn send<T>(
        &self,
        exchange: &Exchange<'_>,
        read: fn(Response<Body>) -> Result<T, Failure>,
    ) -> Result<T, Trouble> {
        if exchange.effect != Effect::None {
            // After most errors the outcome is unknown, so a change goes to a server that has just answered.
            self.get::<serde::de::IgnoredAny>("account")?;
        }
        let key = Digest(system_seed().ok_or_else(|| Trouble::new("the system gives no chance for a key"))?);
        let urls = &self.login.urls;
        let mut attempts = Attempts::new(exchange.effect, urls.len());
        loop {
            let url = &urls[self.first.get()];
            let request = Request::builder()
                .method(exchange.method)
                .uri(format!("{url}/v1/{}", exchange.path))
                .header("accept", exchange.accepts)
                .header("authorization", format!("Bearer {}", self.login.token))
                .header("idempotency-key", key.to_string());
            let failure = match self.attempt(request, exchange).map_err(Failure::from).and_then(read) {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            match attempts.after(url, failure) {
                ControlFlow::Continue(pause) => sleep(pause),
                ControlFlow::Break(trouble) => return Err(trouble),
            }
            self.first.set((self.first.get() + 1) % urls.len());
        }
    }

    fn attempt(
        &self,
        request: ureq::http::request::Builder,
        exchange: &Exchange<'_>,
    ) -> Result<Response<Body>, ureq::Error> {
        let run = |request: ureq::http::request::Builder, body: SendBody<'_>, reply| {
            let config = self.agent.configure_request(request.body(body)?).timeout_recv_response(Some(reply));
            self.agent.run(
                config
                    .timeout_send_body(Some(TRANSFER_TIMEOUT))
                    .timeout_recv_body(Some(TRANSFER_TIMEOUT))
                    .build(),
            )
        };
        let sized = |media_type, bytes: u64| {
            request.header("content-type", media_type).header("content-length", bytes)
        };
        match exchange.payload {
            Payload::Nothing => run(sized("application/json", 0), SendBody::none(), exchange.timeout),
            Payload::Json(json) => run(
                sized("application/json", json.len() as u64),
                SendBody::from_reader(&mut &json[..]),
                exchange.timeout,
            ),
            &Payload::File(mut file, output) => {
                file.rewind()?;
                let bytes = file.metadata()?.len();
                let bar = output.bar(Some(bytes), "{bar:30} {bytes}/{total_bytes} uploaded");
                let sent = run(
                    sized("application/octet-stream", bytes),
                    SendBody::from_reader(&mut bar.wrap_read(file)),
                    TRANSFER_TIMEOUT,
                );
                bar.finish_and_clear();
                sent
            }
        }
    }
}

fn certificates(pem: &str) -> Result<Vec<Certificate<'static>>, Trouble> {
    let found = parse_pem(pem.as_bytes()).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    Some(Vec::from_iter(found))
        .filter(|all| !all.is_empty())
        .ok_or_else(|| Trouble::new("--ca names no certificate in PEM"))
}

/// A response with an error becomes that error. A proxy answers 502 or 504 also if the server has acted.
fn accepted(response: Response<Body>) -> Result<Response<Body>, Failure> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let error = json::<documents::Error>(response);
    if status.is_server_error() {
        return Err(Failure::Lost(error.map_or_else(|_| status.to_string(), |error| error.error)));
    }
    let foreign = |_| Failure::Refused(Trouble::new(format!("the server answers {status}, and is no offer")));
    let error = error.map_err(foreign)?;
    let trouble = Trouble::new(&error.error).details(serde_json::json!(error));
    Err(Failure::Refused(match error.reason {
        Reason::Unauthenticated => trouble.help("`smrcloud login URL` stores another token"),
        _ => trouble,
    }))
}

fn document<T: DeserializeOwned>(response: Response<Body>) -> Result<T, Failure> {
    json(accepted(response)?)
        .map_err(|why| Failure::Lost(format!("cannot read the answer: {}", one_line(&why))))
}

/// An empty body stands for `null`.
fn json<T: DeserializeOwned>(response: Response<Body>) -> Result<T, String> {
    let body = response.into_body().into_with_config().limit(JSON_BYTES_MAX);
    let bytes = body.read_to_vec().map_err(|error| error.to_string())?;
    serde_json::from_slice(if bytes.is_empty() { b"null" } else { &bytes }).map_err(|error| error.to_string())
}
