//! What all changes on behalf of a caller share: the audit log, and idempotency keys.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Command;
use crate::audit::AuditEntry;
use crate::customer::{Caller, Remembered};
use crate::refusal::{Reason, Refusal};
use crate::state::Ledger;
use crate::usage::DAY_MS;
use crate::values::{Name, Sha256};

/// For each customer. None is forgotten before its day has passed.
const KEYS_MAX: usize = 2000;

/// A change that a caller asks for. The server has checked the role.
pub trait Action {
    type Reply: Serialize + DeserializeOwned;

    /// Otherwise the audit log has one entry for repeats within a few minutes, which displaces no change.
    const IS_CHANGE: bool = true;

    /// For the audit log. It has no secret.
    fn words(&self) -> String;

    /// Another customer, whose audit log shows the action too.
    fn concerns(&self, _ledger: &Ledger) -> Option<Name> {
        None
    }

    /// # Errors
    /// Why the ledger stays as it is.
    fn act(self, caller: &Caller, ledger: &mut Ledger) -> Result<Self::Reply, Refusal>;
}

#[derive(Serialize, Deserialize)]
pub struct Acting<A> {
    pub caller: Caller,
    pub repeatable: Option<Repeatable>,
    pub action: A,
}

/// A request with an idempotency key.
#[derive(Clone, Serialize, Deserialize)]
pub struct Repeatable {
    pub key: String,
    /// Of the request and its token.
    pub request: Sha256,
}

/// The reply that an earlier request with this key has got.
#[derive(Serialize, Deserialize)]
pub struct Recall(pub Name, pub Repeatable);

/// Only appends these words to the audit log, for the reading of logs and backups.
#[derive(Serialize, Deserialize)]
pub struct Note(pub String);

/// As [`Note`], for an order that the server is about to send. It counts as a change.
#[derive(Serialize, Deserialize)]
pub struct NoteOrder(pub String);

impl<A: Action> Command for Acting<A> {
    type Reply = A::Reply;

    fn apply(self, ledger: &mut Ledger) -> Result<A::Reply, Refusal> {
        let Acting { caller, repeatable, action } = self;
        let own = caller.customer().clone();
        if let Some(repeatable) = &repeatable
            && let Some(reply) = Recall(own.clone(), repeatable.clone()).apply(ledger)?
        {
            return serde_json::from_value(reply).map_err(|_| reused());
        }
        let (words, other) = (action.words(), action.concerns(ledger).filter(|other| *other != own));
        let reply = action.act(&caller, ledger);
        let (id, time_ms, refused) = (ledger.next_id(), ledger.now_ms, reply.as_ref().err());
        let refused = refused.map(ToString::to_string);
        let entry = AuditEntry { id, time_ms, caller: caller.to_string(), action: words, refused };
        // A stranger cannot write into the log of another customer by being refused.
        if let Some(other) =
            other.filter(|_| reply.is_ok()).and_then(|other| ledger.customers.get_mut(&other))
        {
            other.audit.add_change(entry.clone());
        }
        let customer = ledger.customer(&own)?;
        match A::IS_CHANGE && reply.is_ok() {
            true => customer.audit.add_change(entry),
            false => customer.audit.add_other(entry),
        }
        if let (Some(Repeatable { key, request }), Ok(reply)) = (repeatable, &reply) {
            let reply = serde_json::to_value(reply).expect("plain data");
            customer.replies.insert(key, Remembered { request, reply, expires_ms: time_ms + DAY_MS });
        }
        reply
    }
}

impl Command for Recall {
    type Reply = Option<serde_json::Value>;

    fn apply(self, ledger: &mut Ledger) -> Result<Self::Reply, Refusal> {
        let Recall(customer, Repeatable { key, request }) = self;
        let replies = &ledger.customer(&customer)?.replies;
        match replies.get(&key) {
            Some(remembered) if remembered.request == request => Ok(Some(remembered.reply.clone())),
            Some(_) => Err(reused()),
            None if replies.len() < KEYS_MAX => Ok(None),
            None => Err(Reason::TooMany.because(format!("a customer has {KEYS_MAX} idempotency keys a day"))),
        }
    }
}

impl Action for Note {
    type Reply = ();

    const IS_CHANGE: bool = false;

    fn words(&self) -> String {
        self.0.clone()
    }

    fn act(self, _: &Caller, _: &mut Ledger) -> Result<(), Refusal> {
        Ok(())
    }
}

impl Action for NoteOrder {
    type Reply = ();

    fn words(&self) -> String {
        self.0.clone()
    }

    fn act(self, _: &Caller, _: &mut Ledger) -> Result<(), Refusal> {
        Ok(())
    }
}

fn reused() -> Refusal {
    Reason::KeyReused.because("another request has used this idempotency key")
}
