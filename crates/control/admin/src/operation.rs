//! What each operation and each request states about itself.

use futures_util::future::LocalBoxFuture;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use smr_offer_state::{Answer, Role, Work};

use crate::error::Error;
use crate::service::Service;

pub trait Operation {
    type Report;

    /// An offer's next leader performs an open operation again, from its beginning. So it must be
    /// repeatable. One that depends on the time of its beginning [notes](crate::Follower::note) that first.
    fn perform(&self, service: &Service<'_>) -> impl Future<Output = Result<Self::Report, Error>>;

    /// The report for people and for programs.
    fn answer(&self, service: &Service<'_>, report: &Self::Report) -> Answer;

    /// Performs it, and returns the answer.
    fn run<'a>(&'a self, service: &'a Service<'_>) -> LocalBoxFuture<'a, Result<Answer, Error>> {
        Box::pin(async { Ok(self.answer(service, &self.perform(service).await?)) })
    }
}

/// An operation that travels as JSON. The comment on the type is its help, and the summary of its route.
pub trait Request: Operation + Serialize + DeserializeOwned + JsonSchema + Send + 'static {
    /// Its command, and the end of its route. A ledger stores it, so it keeps its meaning.
    const NAME: &'static str;

    /// Its `operationId` in the OpenAPI document.
    const ID: &'static str = Self::NAME;

    /// The least role that an offer demands.
    const ROLE: Role;

    const MODE: Mode;

    /// Whether it transfers a state. A server performs few of these at a time.
    const IS_HEAVY: bool = false;

    /// Whether its JSON Schema states all rules of [`Request::check`]. A schema cannot count bytes.
    const HAS_EXACT_SCHEMA: bool = false;

    /// # Errors
    /// [`Error::Arguments`].
    fn check(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Whether these arguments make an order a mere view.
    fn only_reads(&self) -> bool {
        false
    }

    /// For the audit log, which appends the name of the service.
    fn purpose(&self) -> String {
        Self::NAME.to_owned()
    }

    /// Notes the id of the token that has asked an offer for a [`Mode::Change`].
    fn note_token(&mut self, _id: u64) {}

    /// The form in which a ledger stores a [`Mode::Change`].
    fn work(&self) -> Work {
        Work::Request { name: Self::NAME.to_owned(), arguments: json!(self) }
    }

    /// That of the document in its answer.
    fn report_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "object", "description": "What the command prints with `--json`" })
    }
}

/// How an offer performs a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// It changes nothing. Any server answers at once.
    View,
    /// It changes the replicated state, but no file of the administrator. Any server performs it at once,
    /// also while a change hangs. A repeat acts again.
    Order,
    /// The ledger stores it under its idempotency key, and the leader performs it. A service has one at a
    /// time.
    Change,
}

/// Receives the type of each request.
pub trait List {
    /// A request that a command with further duties submits.
    fn request<R: Request>(&mut self);

    /// A request that is a command by itself, below this heading of the help.
    fn command<R: Request + clap::Args>(&mut self, _heading: &'static str) {
        self.request::<R>();
    }
}

/// A [`Request`] of any type.
pub trait AnyRequest {
    fn name(&self) -> &'static str;

    fn mode(&self) -> Mode;

    fn is_heavy(&self) -> bool;

    /// # Errors
    /// As [`Request::check`].
    fn checked_arguments(&self) -> Result<Value, Error>;

    /// As [`Operation::run`].
    fn run_on<'a>(&'a self, service: &'a Service<'_>) -> LocalBoxFuture<'a, Result<Answer, Error>>;
}

impl<R: Request> AnyRequest for R {
    fn name(&self) -> &'static str {
        R::NAME
    }

    fn mode(&self) -> Mode {
        if self.only_reads() { Mode::View } else { R::MODE }
    }

    fn is_heavy(&self) -> bool {
        R::IS_HEAVY
    }

    fn checked_arguments(&self) -> Result<Value, Error> {
        self.check().map(|()| json!(self))
    }

    fn run_on<'a>(&'a self, service: &'a Service<'_>) -> LocalBoxFuture<'a, Result<Answer, Error>> {
        self.run(service)
    }
}
