//! A request whose token has the role of its route.

use std::str::FromStr;
use std::sync::Arc;

use hyper::header::{HeaderName, IF_MATCH, IF_NONE_MATCH};
use hyper::http::request::Parts;
use smr_crypto::Digest;
use smr_gateway::unquoted;
use smr_offer_state::commands::{Acting, Action, Any, Command, Find, Recall, Repeatable, Submit};
use smr_offer_state::{Caller, Name, Operation, Plan, Reason, Refusal, Service, Token, Work};

use super::reply::Accepted;
use crate::documents::Error;
use crate::ledger::sha256;
use crate::server::Server;

pub(super) const KEY_BYTES_MAX: usize = 255;

pub(super) struct Call<B = Server> {
    pub(super) server: Arc<B>,
    pub(super) token: Token,
    pub(super) head: Parts,
    /// The one parameter of the path.
    pub(super) subject: String,
    /// Of a body in JSON. With the head, it identifies the request.
    pub(super) body: Digest,
}

impl<B> Call<B> {
    pub(super) fn new(server: Arc<B>, token: Token, head: Parts, subject: String) -> Call<B> {
        Call { server, token, head, subject, body: Digest::default() }
    }

    /// The name or id in the path.
    pub(super) fn subject<T: FromStr>(&self) -> Result<T, Refusal> {
        self.subject.parse().map_err(|_| Reason::NotFound.because("the path has no valid name or id"))
    }

    /// The request under its idempotency key, which may be in quotes.
    pub(super) fn repeatable(&self) -> Result<Option<Repeatable>, Refusal> {
        let Some(key) = self.head.headers.get("idempotency-key").filter(|_| !self.head.method.is_safe())
        else {
            return Ok(None);
        };
        let content = unquoted(key.as_bytes());
        let bare = content.as_deref().unwrap_or(key.as_bytes());
        if !(1..=KEY_BYTES_MAX).contains(&bare.len()) || !bare.iter().all(u8::is_ascii_graphic) {
            return Err(Reason::Malformed.because(format!(
                "an idempotency key has 1 to {KEY_BYTES_MAX} characters of ASCII, and no space"
            )));
        }
        Ok(Some(self.under(bare)))
    }

    fn under(&self, key: &[u8]) -> Repeatable {
        // A key belongs to its token and its route, so that callers need not agree on theirs.
        let scope = format!("{} {} {}", self.token.id, self.head.method, self.head.uri.path());
        let key = Digest::of("SMRCLOUD-OFFER-KEY-V1", &[scope.as_bytes(), key]).to_string();
        let query = self.head.uri.query().unwrap_or_default();
        Repeatable {
            key,
            request: sha256(Digest::of("SMRCLOUD-OFFER-REQUEST-V1", &[query.as_bytes(), &self.body.0])),
        }
    }
}

impl Call {
    pub(super) fn customer(&self) -> Name {
        self.token.customer.clone()
    }

    pub(super) fn caller(&self) -> Caller {
        Caller::Token(self.token.clone())
    }

    pub(super) async fn ask<C: Command + Into<Any>>(&self, command: C) -> Result<C::Reply, Error> {
        Ok(self.server.ledger.call(command).await?)
    }

    pub(super) async fn act<A: Action>(&self, action: A) -> Result<A::Reply, Error>
    where
        Any: From<Acting<A>>,
    {
        self.ask(Acting { caller: self.caller(), repeatable: self.repeatable()?, action }).await
    }

    /// The service of the path, if the customer has it.
    pub(super) async fn find(&self) -> Result<Option<Service>, Error> {
        self.ask(Find { customer: self.customer(), name: self.subject()? }).await
    }

    pub(super) async fn service(&self) -> Result<Service, Error> {
        Ok(self.find().await?.ok_or_else(|| self.no_service())?)
    }

    pub(super) fn no_service(&self) -> Refusal {
        Reason::NotFound.because(format!("there is no service {}", self.subject))
    }

    /// Opens an operation on the service of the path. `prepare` gets that service, if it exists. A repeated
    /// request gets its first operation, whatever has happened since.
    pub(super) async fn submit<F>(
        &self,
        prepare: impl FnOnce(Option<Service>) -> F,
    ) -> Result<Accepted, Error>
    where
        F: Future<Output = Result<(Work, Option<Plan>), Error>>,
    {
        if let Some(repeatable) = self.repeatable()?
            && let Some(reply) = self.ask(Recall(self.customer(), repeatable)).await?
            && let Ok(operation) = serde_json::from_value::<Operation>(reply)
        {
            return Ok(Accepted(operation));
        }
        let service = self.find().await?;
        let version = service.as_ref().map(|service| service.version);
        // RFC 9110, 13.2.1: the other errors of a request precede its conditions.
        let (work, plan) = prepare(service).await?;
        let is_conditional = self.check_conditions(version)?;
        let submitted = self.act(Submit { service: self.subject()?, version, work, plan }).await;
        self.server.news.notify_one();
        submitted.map(Accepted).map_err(|error| match error.reason {
            Reason::Changed if !is_conditional => Error { reason: Reason::Conflict, ..error },
            _ => error,
        })
    }

    /// Checks `If-Match` and `If-None-Match`. Returns whether there is one.
    fn check_conditions(&self, version: Option<u64>) -> Result<bool, Refusal> {
        let names_it = |name: HeaderName| {
            let values =
                self.head.headers.get_all(name).iter().map(|value| value.to_str().unwrap_or_default());
            let tags: Vec<&str> = values.flat_map(|value| value.split(',')).map(str::trim).collect();
            let is_it =
                |tag: &&str| version.is_some_and(|it| *tag == "*" || tag.trim_matches('"') == it.to_string());
            (!tags.is_empty()).then(|| tags.iter().any(is_it))
        };
        match (names_it(IF_MATCH), names_it(IF_NONE_MATCH)) {
            (Some(false), _) | (_, Some(true)) => Err(Reason::Changed.because(match version {
                Some(version) => format!("{} has the version {version} now", self.subject),
                None => format!("there is no service {}", self.subject),
            })),
            conditions => Ok(conditions != (None, None)),
        }
    }
}
