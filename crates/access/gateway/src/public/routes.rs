//! The routes of one service. A request counts for its address first. It counts for a user only after it has
//! shown that user's key, so no stranger can use up that share.

use std::future::ready;
use std::sync::Arc;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::header::{ALLOW, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use http_body_util::BodyExt;
use percent_encoding::percent_decode_str;
use smr_crypto::PublicKey;
use smr_wire::client::READS_ONLY;
use smr_wire::stream::Request;
use smr_wire::web::{Content, Envelope, Once, Sealed, TOKEN_BYTES_MAX};
use smr_wire::{Outcome, encode};
use tokio::time::Instant;

use super::callers::{Caller, Credential};
use super::following;
use super::limits::{Party, Resource};
use super::meter::Permit;
use super::sites::Site;
use crate::commands::{self, Named};
use crate::envelopes::{Exchange, LIFE_MAX, random};
use crate::error::{Code, Error};
use crate::gateway::DEADLINE;
use crate::keys::Key;
use crate::unsent::Unsent;
use crate::{headers, json, openapi, streams};

const BINARY: &str = "application/octet-stream";

/// Room for the fields around a command or a token.
const ENVELOPE_BYTES: usize = 1 << 10;

const ROUTES: &str = "there are POST /v1/commands/VERB, GET /v1/streams/STREAM, GET /v1/openapi.json, \
    POST /v1/envelopes, POST /v1/follow, GET /v1/descriptor and GET /v1/health";

pub(super) async fn respond(
    site: Arc<Site>,
    address: Party,
    head: Parts,
    body: Body,
    unsent: Unsent,
) -> Result<Response, Error> {
    let permit = site.meter.take(address, Resource::Call)?;
    let (method, route) = Route::of(head.uri.path()).ok_or_else(|| Code::NotFound.because(ROUTES))?;
    if head.method != method && (head.method != "HEAD" || method != "GET") {
        return Ok(([(ALLOW, method)], Code::MethodNotAllowed.because(ROUTES)).into_response());
    }
    let bytes_max = TOKEN_BYTES_MAX.max(site.service.command_bytes_max as usize) + ENVELOPE_BYTES;
    let announced = body.size_hint().exact().and_then(|length| usize::try_from(length).ok());
    let room = site.meter.bytes(address, announced.unwrap_or(bytes_max).min(bytes_max))?;
    let (body, _part) = site.gateway.read_body(body, bytes_max).await?;
    let mut visit = Visit { site: &site, address, head, body, permits: vec![permit] };
    let response = match route {
        Route::Envelopes => visit.envelope().await?,
        Route::Follow => visit.follow().await?,
        Route::Command(verb) => visit.command(&verb).await?,
        Route::Stream(name) => visit.stream(name).await?,
        Route::Descriptor => json::response(&serde_json::json!(site.service.descriptor)),
        Route::Document => visit.document().await?,
    };
    drop(room);
    visit.counted(response, unsent).await
}

enum Route {
    Envelopes,
    Follow,
    Command(String),
    Stream(String),
    Descriptor,
    Document,
}

impl Route {
    /// With its method.
    fn of(path: &str) -> Option<(&'static str, Route)> {
        let decoded = |name| Some(percent_decode_str(name).decode_utf8().ok()?.into_owned());
        Some(match Vec::from_iter(path.strip_prefix("/v1/")?.split_terminator('/'))[..] {
            ["envelopes"] => ("POST", Route::Envelopes),
            ["follow"] => ("POST", Route::Follow),
            ["commands", verb] => ("POST", Route::Command(decoded(verb)?)),
            ["streams", name] => ("GET", Route::Stream(decoded(name)?)),
            ["descriptor"] => ("GET", Route::Descriptor),
            ["openapi.json"] => ("GET", Route::Document),
            _ => return None,
        })
    }
}

/// A request with its whole body.
struct Visit<'a> {
    site: &'a Site,
    address: Party,
    head: Parts,
    body: Bytes,
    /// They count until the response is written, so that one address cannot fill the budget with unread ones.
    permits: Vec<Permit>,
}

impl Visit<'_> {
    async fn envelope(&self) -> Result<Response, Error> {
        let (sealed, key) = self.verified().await?;
        if let Content::SignIn(token) | Content::SignInAsBearer(token) = &sealed.envelope.content {
            if token.len() > TOKEN_BYTES_MAX {
                return Err(Code::TooLarge.because(format!("a token has {TOKEN_BYTES_MAX} bytes at most")));
            }
            self.site.meter.take(self.address, Resource::SignIn)?;
        }
        let exchange = self.relay(sealed, key).await?;
        self.site.meter.note(&exchange);
        Ok(([(CONTENT_TYPE, BINARY)], encode(&exchange.bound)).into_response())
    }

    async fn follow(&mut self) -> Result<Response, Error> {
        let (sealed, key) = self.verified().await?;
        let name = match &sealed.envelope.content {
            Content::Call { once: None, command } => Request::subscribed_by(command),
            _ => None,
        };
        let name =
            name.ok_or_else(|| Code::Invalid.because("the envelope is no read of a stream without a key"))?;
        let permits = self.site.meter.stream(self.address, key)?;
        let events = following::proven(&self.site.gateway, name, self.relay(sealed, key).await?)?;
        self.permits = permits.into();
        Ok(streams::event_stream(events))
    }

    /// A key takes room in the service, and takes a read into the log. So only a write gets one.
    async fn command(&self, verb: &str) -> Result<Response, Error> {
        let Named { command, key, deadline, wants_proof } =
            Named::parse(verb, self.head.uri.query(), &self.head.headers, &self.body)?;
        let (caller, until) = (self.caller()?, Instant::now() + deadline.min(LIFE_MAX));
        let _permits = self.site.meter.call(caller.key(until).await?.public())?;
        let mut envelope =
            Envelope { wants_proof, ..caller.question(Content::Call { once: None, command }, until) };
        if self.site.catalog(until).await?.commands.get(verb).is_none_or(|listed| listed.reads_only) {
            let exchange = caller.ask(envelope, until).await?;
            if !matches!(&exchange.bound.outcome, Outcome::Fault(why) if why == READS_ONLY) {
                return Ok(commands::response(&self.site.gateway, exchange));
            }
            envelope = exchange.envelope;
        }
        if let Content::Call { once, .. } = &mut envelope.content {
            *once = Some(match key {
                Some(key) => Once { key, kept_until: None, replaces: None },
                None => {
                    Once { key: Key::of(&random()), kept_until: Some(envelope.not_after), replaces: None }
                }
            });
        }
        Ok(commands::response(&self.site.gateway, caller.ask(envelope, until).await?))
    }

    async fn stream(&mut self, name: String) -> Result<Response, Error> {
        let (from, caller) = (streams::start(self.head.uri.query(), &self.head.headers)?, self.caller()?);
        let key = caller.key(Instant::now() + DEADLINE).await?.public();
        let (permits, _call) = (self.site.meter.stream(self.address, key)?, self.site.meter.call(key)?);
        let events = following::plain(caller, name, from).await?;
        self.permits = permits.into();
        Ok(streams::event_stream(events))
    }

    async fn document(&self) -> Result<Response, Error> {
        self.site.meter.call_of_stranger()?;
        let catalog = Arc::unwrap_or_clone(self.site.catalog(Instant::now() + DEADLINE).await?);
        Ok(json::response(&openapi::public_document(&self.site.service.descriptor.name, catalog)))
    }

    /// The envelope in the body, and the key that has signed it. Its encoding is canonical, so the service
    /// gets the same bytes.
    async fn verified(&self) -> Result<(Sealed, PublicKey), Error> {
        if !headers::has_type(&self.head.headers, BINARY) {
            return Err(
                Code::Invalid.because(format!("an envelope needs the header `Content-Type: {BINARY}`"))
            );
        }
        let sealed: Sealed = borsh::from_slice(&self.body)
            .map_err(|error| Code::Invalid.because(format!("the body is no sealed envelope: {error}")))?;
        if sealed.envelope.service != self.site.service.descriptor.service {
            return Err(Code::OtherService.because(
                "the envelope is for another service; after a restore under a new key, generate the client again",
            ));
        }
        // `Sender::Client` would have the gateway's own rights, and read each exposed stream.
        let claim = sealed
            .claim()
            .ok_or_else(|| Code::Forbidden.because("the envelope names no key as its sender"))?;
        if !self.site.signatures.verify(claim).await {
            return Err(Code::Invalid.because("the signature of the envelope is not that of its sender"));
        }
        Ok((sealed, claim.key))
    }

    async fn relay(&self, sealed: Sealed, key: PublicKey) -> Result<Exchange, Error> {
        let (deadline, _) = commands::parameters(self.head.uri.query())?;
        let _permits = self.site.meter.call(key)?;
        self.site.gateway.relay(sealed, Instant::now() + deadline.min(LIFE_MAX)).await
    }

    /// Lets a response count until it is written. Beyond the share of its address, a stream ends.
    async fn counted(self, response: Response, unsent: Unsent) -> Result<Response, Error> {
        let Visit { site, address, permits, .. } = self;
        let (meter, bodies, permits) =
            (site.meter.clone(), site.gateway.bodies.clone(), Arc::<[Permit]>::from(permits));
        let count = move |data: Bytes| {
            let _permits = (Arc::clone(&permits), meter.bytes(address, data.len()).ok()?);
            Some(Bytes::from_owner(Unwritten { data: bodies.count(data, &unsent), _permits }))
        };
        let (head, body) = response.into_parts();
        let body = if body.size_hint().exact().is_some() {
            let whole = body.collect().await.ok().and_then(|whole| count(whole.to_bytes()));
            let full = || Code::Unknown.because("the bodies of this address leave no room for the response");
            Body::from(whole.ok_or_else(full)?)
        } else {
            let parts = body.into_data_stream();
            Body::from_stream(parts.scan((), move |(), part| ready(part.map(&count).transpose())))
        };
        Ok(Response::from_parts(head, body))
    }

    fn caller(&self) -> Result<Caller, Error> {
        Ok(Caller {
            credential: Credential::of(&self.head.headers, self.site.service.descriptor.service)?,
            gateway: Arc::clone(&self.site.gateway),
            meter: self.site.meter.clone(),
            logins: Arc::clone(&self.site.logins),
            address: self.address,
        })
    }
}

struct Unwritten {
    data: Bytes,
    _permits: (Arc<[Permit]>, Vec<Permit>),
}

impl AsRef<[u8]> for Unwritten {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
