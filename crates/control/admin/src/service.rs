//! The service on which an operation acts, and the caller that follows the operation.

use std::future::{pending, ready};

use futures_util::future::LocalBoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use smr_machines::Places;
use smr_offer_state::Answer;
use smr_orchestrator::Progress;
use smr_plan::{Application, Blueprint};
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};

use crate::error::Error;

/// A service, on the machine that has its administrator's files. It need not exist yet.
#[derive(Clone, Copy)]
pub struct Service<'a> {
    pub home: &'a Home,
    pub dir: &'a ServiceDir,
    pub provider: &'a Places,
    pub options: &'a DeployOptions,
    /// `None` if the caller owns the machines.
    pub customer: Option<Customer<'a>>,
    pub follower: &'a dyn Follower,
}

/// The owner of a service at an offer.
#[derive(Clone, Copy)]
pub struct Customer<'a> {
    /// Whether it may start a program that cannot be confined.
    pub is_trusted: bool,
    /// Removes from a text what it may not see, and gives the service the name that it knows.
    pub shown: &'a dyn Fn(&str) -> String,
}

pub trait Follower {
    fn say(&self, line: &str);

    fn progress(&self, progress: Progress) {
        self.say(&progress.words());
    }

    /// A fact beside the progress, which programs find in the report.
    fn remark(&self, text: &str) {
        self.say(text);
    }

    /// Progress that changes too often for lines.
    fn count(&self, _done: u64, _of: Option<u64>, _what: &'static str) {}

    /// Completes when the operation is to stop at its next safe point.
    fn cancelled(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(pending())
    }

    /// Completes when the next attempt at this operation would get `memo`. Only the first one counts.
    fn note(&self, _memo: String) -> LocalBoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// That of an earlier attempt.
    fn memo(&self) -> Option<&str> {
        None
    }
}

/// A caller that only waits for the answer.
pub struct Unfollowed;

impl Follower for Unfollowed {
    fn say(&self, _: &str) {}
}

impl Service<'_> {
    /// # Errors
    /// It is missing or unreadable.
    pub fn record(&self) -> Result<Record, Error> {
        let missing = || Error::failed(format!("the record of {} is missing", self.dir.name()));
        self.dir.record().map_err(Error::failed)?.ok_or_else(missing)
    }

    /// # Errors
    /// The provider has withdrawn its trust since the program was accepted.
    pub fn check_trust(&self, blueprint: &Blueprint) -> Result<(), Error> {
        match (&blueprint.application, self.customer) {
            (Application::Program(_), Some(Customer { is_trusted: false, .. })) => Err(Error::failed(
                "a Rust program cannot be confined, and the provider no longer trusts this customer",
            )),
            _ => Ok(()),
        }
    }

    /// The name that the caller knows.
    pub(crate) fn name(&self) -> String {
        self.shown(self.dir.name().as_str())
    }

    /// The answer with a report of the control plane. It hides the provider's paths, so it would alter a
    /// customer's data that looks like one.
    pub(crate) fn answer(&self, report: &impl Serialize, text: &str) -> Answer {
        match self.customer {
            Some(Customer { shown, .. }) => Answer::new(&with_texts(json!(report), shown), shown(text)),
            None => Answer::new(report, text.to_owned()),
        }
    }

    pub(crate) fn warn(&self, text: impl Into<String>) {
        self.follower.progress(Progress::Warning { text: text.into() });
    }

    pub(crate) async fn note(&self, memo: &impl Serialize) {
        self.follower.note(json!(memo).to_string()).await;
    }

    pub(crate) fn recalled<T: DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_str(self.follower.memo()?).ok()
    }

    pub(crate) fn shown(&self, text: &str) -> String {
        self.customer.map_or_else(|| text.to_owned(), |customer| (customer.shown)(text))
    }
}

fn with_texts(value: Value, shown: &dyn Fn(&str) -> String) -> Value {
    match value {
        Value::String(text) => shown(&text).into(),
        Value::Array(items) => items.into_iter().map(|item| with_texts(item, shown)).collect(),
        Value::Object(fields) => fields.into_iter().map(|(name, it)| (name, with_texts(it, shown))).collect(),
        plain => plain,
    }
}
