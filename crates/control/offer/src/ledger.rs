//! The connection of a server to the ledger.

use std::sync::{Mutex, MutexGuard};

use smr_client::connect::BadClient;
use smr_client::{Client, Config, Failure};
use smr_crypto::Digest;
use smr_offer_state::commands::{Acting, Action, Any, Command};
use smr_offer_state::{Caller, Name, Reason, Refusal, Sha256};
use smr_wire::{Descriptor, ServiceId};

use crate::key::Key;

/// It covers the replacement of a primary, and is shorter than a lease.
const TIMEOUT_MS: u64 = 8000;

pub(crate) struct Ledger {
    key: Key,
    connection: Mutex<(Descriptor, Client)>,
}

impl Ledger {
    pub(crate) fn connect(descriptor: Descriptor, key: Key) -> Result<Ledger, BadClient> {
        Ok(Ledger { connection: Mutex::new(connection(descriptor, &key)?), key })
    }

    /// Connects to other endpoints. Returns whether they are news.
    pub(crate) fn follow(&self, descriptor: &Descriptor) -> Result<bool, BadClient> {
        let mut current = self.connection();
        let is_news = current.0 != *descriptor;
        if is_news {
            *current = connection(descriptor.clone(), &self.key)?;
        }
        Ok(is_news)
    }

    pub(crate) fn id(&self) -> ServiceId {
        self.connection().0.service
    }

    pub(crate) async fn call<C: Command + Into<Any>>(&self, command: C) -> Result<C::Reply, Refusal> {
        self.send::<C::Reply>(encoded(command)).await
    }

    /// Acts on behalf of this server, for a customer.
    pub(crate) async fn act<A: Action>(&self, customer: Name, action: A) -> Result<A::Reply, Refusal>
    where
        Any: From<Acting<A>>,
    {
        self.call(Acting { caller: Caller::Server(customer), repeatable: None, action }).await
    }

    pub(crate) async fn send<R: serde::de::DeserializeOwned>(&self, command: Vec<u8>) -> Result<R, Refusal> {
        let client = self.connection().1.clone();
        let answer = client.call(command).await.map_err(|failure| match failure {
            Failure::Fault(_) | Failure::Refused(smr_wire::client::Refusal::TooLarge) => {
                Reason::TooLarge.because(format!("the ledger cannot store this: {failure}"))
            }
            _ if failure.may_have_executed() => Reason::Unavailable
                .because("the ledger of the offer does not answer, and the request may have taken effect"),
            _ => Reason::Unavailable.because("the ledger of the offer does not answer"),
        })?;
        let unreadable = |_| Reason::Unavailable.because("the ledger runs another smrcloud than this server");
        let reply: Result<R, Refusal> = serde_json::from_slice(&answer.outcome).map_err(unreadable)?;
        // An earlier ledger refuses so what it does not know. That is certain, and no repeat helps.
        reply.map_err(|it| {
            if it.reason == Reason::Unavailable { Reason::Conflict.because(it.message) } else { it }
        })
    }

    fn connection(&self) -> MutexGuard<'_, (Descriptor, Client)> {
        self.connection.lock().expect("no holder panics")
    }
}

pub(crate) fn encoded(command: impl Into<Any>) -> Vec<u8> {
    serde_json::to_vec(&command.into()).expect("plain data")
}

pub(crate) fn sha256(digest: Digest) -> Sha256 {
    digest.to_string().parse().expect("a digest has 32 bytes")
}

fn connection(descriptor: Descriptor, key: &Key) -> Result<(Descriptor, Client), BadClient> {
    let config = Config { deadline_ms: TIMEOUT_MS, ..Config::default() };
    Ok((descriptor.clone(), Client::connect(descriptor, key.client(), config)?))
}
