//! A client of an offer's HTTP API. It tries the servers of a login in turn.

mod login;

use std::cell::Cell;
use std::fs::File;
use std::io::{Read, Seek};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use smr_crypto::Digest;
use smr_offer::documents;
use smr_transport::tls::system_seed;
use smr_transport::untrusted::one_line;
use ureq::http::{Method, Request, Response, StatusCode};
use ureq::tls::{Certificate, PemItem, RootCerts, TlsConfig, parse_pem};
use ureq::{Agent, Body, SendBody};

pub(crate) use login::{Login, client_key_file};

use crate::output::{Code, Output, Trouble};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A server waits at most 8 s for each step in the ledger.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// For the body of a request or a reply, and for the copy of an upload to a second server.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);

const JSON_BYTES_MAX: u64 = 256 << 20;

pub(crate) struct Offer {
    pub(crate) login: Login,
    agent: Agent,
    /// The server that has answered last.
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
        let response = self.send(&Method::GET, path, &Payload::Nothing)?;
        (response.status() != StatusCode::NOT_FOUND).then(|| json(accepted(response)?)).transpose()
    }

    pub(crate) fn ask<T: DeserializeOwned>(
        &self,
        method: &Method,
        path: &str,
        payload: &Payload<'_>,
    ) -> Result<T, Trouble> {
        json(accepted(self.send(method, path, payload)?)?)
    }

    pub(crate) fn download(&self, path: &str) -> Result<impl Read, Trouble> {
        Ok(accepted(self.send(&Method::GET, path, &Payload::Nothing)?)?.into_body().into_reader())
    }

    /// All attempts have one idempotency key, so the request acts once.
    fn send(&self, method: &Method, path: &str, payload: &Payload<'_>) -> Result<Response<Body>, Trouble> {
        let key = Digest(system_seed().ok_or_else(|| Trouble::new("the system gives no chance for a key"))?);
        let (urls, mut errors, mut may_have_acted) = (&self.login.urls, Vec::new(), false);
        for index in (0..urls.len()).map(|step| (self.first.get() + step) % urls.len()).collect::<Vec<_>>() {
            let request = Request::builder()
                .method(method)
                .uri(format!("{}/v1/{path}", urls[index]))
                .header("authorization", format!("Bearer {}", self.login.token))
                .header("idempotency-key", key.to_string());
            let error = match self.attempt(request, payload) {
                Ok(response) if response.status() == StatusCode::SERVICE_UNAVAILABLE => {
                    may_have_acted = true;
                    accepted(response).err().map(|trouble| trouble.what().to_owned()).unwrap_or_default()
                }
                Ok(response) => {
                    self.first.set(index);
                    return Ok(response);
                }
                Err(error) => {
                    may_have_acted |= matches!(error, ureq::Error::Timeout(ureq::Timeout::RecvResponse));
                    error.to_string()
                }
            };
            errors.push(format!("{}: {error}", urls[index]));
        }
        let trouble = Trouble::new(format!("no server of the offer answers: {}", errors.join("; ")))
            .reason("unavailable");
        Err(match may_have_acted && !method.is_safe() {
            true => trouble.code(Code::Unknown).help("`smrcloud operations` shows whether it has begun"),
            false => trouble,
        })
    }

    fn attempt(
        &self,
        request: ureq::http::request::Builder,
        payload: &Payload<'_>,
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
        match payload {
            Payload::Nothing => run(sized("application/json", 0), SendBody::none(), REPLY_TIMEOUT),
            Payload::Json(json) => run(
                sized("application/json", json.len() as u64),
                SendBody::from_reader(&mut &json[..]),
                REPLY_TIMEOUT,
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

/// The certificate authorities that this machine trusts.
pub(crate) fn system_roots() -> Vec<Certificate<'static>> {
    let found = rustls_native_certs::load_native_certs().certs;
    found.iter().map(|der| Certificate::from_der(der).to_owned()).collect()
}

pub(crate) fn tls(roots: &[Certificate<'static>]) -> TlsConfig {
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()));
    tls.root_certs(RootCerts::new_with_certs(roots)).build()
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

/// A response with an error becomes that error.
fn accepted(response: Response<Body>) -> Result<Response<Body>, Trouble> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let error: documents::Error =
        json(response).map_err(|_| Trouble::new(format!("the server answers {status}, and is no offer")))?;
    let trouble = Trouble::new(&error.error).details(serde_json::json!(error));
    Err(if status == StatusCode::UNAUTHORIZED {
        trouble.help("`smrcloud login URL` stores another token")
    } else {
        trouble
    })
}

/// An empty body stands for `null`.
fn json<T: DeserializeOwned>(response: Response<Body>) -> Result<T, Trouble> {
    let unreadable = |error: &dyn std::fmt::Display| {
        Trouble::new(format!("cannot read the answer of the offer: {}", one_line(&error.to_string())))
    };
    let bytes = response
        .into_body()
        .into_with_config()
        .limit(JSON_BYTES_MAX)
        .read_to_vec()
        .map_err(|error| unreadable(&error))?;
    serde_json::from_slice(if bytes.is_empty() { b"null" } else { &bytes })
        .map_err(|error| unreadable(&error))
}
