//! Customers and their tokens.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Acting, Action, Command};
use crate::customer::{Caller, Customer, Quota, Role, Terms, Token};
use crate::refusal::{Reason, Refusal};
use crate::service::{Service, Spec, Stored};
use crate::state::Ledger;
use crate::usage::Meter;
use crate::values::{Name, Sealed, Sha256};

const CUSTOMERS_MAX: usize = 1000;

/// For each customer.
const TOKENS_MAX: usize = 100;

/// The first command: adds the provider, and the ledger as its service. The reply says whether it was the
/// first.
#[derive(Serialize, Deserialize)]
pub struct Found {
    pub spec: Spec,
    pub stored: Stored,
    pub token: AddToken,
}

/// The token whose secret has this digest. One that is limited to services is [`Reason::Forbidden`], since
/// the server that asks in this way ignores the limit.
#[derive(Serialize, Deserialize)]
pub struct Authenticate(pub Sha256);

/// As [`Authenticate`], for a server that enforces [`Token::services`].
#[derive(Serialize, Deserialize)]
pub struct AuthenticateLimited(pub Sha256);

/// Adds a customer, or changes its terms. Services beyond a lower quota run on, and cannot grow.
#[derive(Serialize, Deserialize)]
pub struct SetCustomer(pub Name, pub Terms);

#[derive(Serialize, Deserialize)]
pub struct RemoveCustomer(pub Name);

#[derive(Serialize, Deserialize)]
pub struct AddToken {
    pub name: Name,
    pub customer: Name,
    pub role: Role,
    pub valid_ms: u64,
    pub digest: Sha256,
    /// It is part of the reply, so that a repeated request shows the same one.
    pub secret: Sealed,
}

/// Adds a token that reaches only these services. They need not exist yet.
#[derive(Serialize, Deserialize)]
pub struct AddLimitedToken(pub AddToken, pub BTreeSet<Name>);

#[derive(Serialize, Deserialize)]
pub struct RevokeToken(pub u64);

impl Command for Found {
    type Reply = bool;

    fn apply(self, ledger: &mut Ledger) -> Result<bool, Refusal> {
        if !ledger.customers.is_empty() {
            return Ok(false);
        }
        let (id, name) = (ledger.next_id(), crate::NAME.parse::<Name>().expect("it is a name"));
        // The largest number that every reader of JSON keeps exactly.
        let most = (1 << 53) - 1;
        let quota = Quota { services: most, millicores: most, memory_bytes: most, state_bytes: most };
        let (terms, services) = (Terms { quota, trusted: true }, [(name.clone(), id)].into());
        ledger.customers.insert(Name::provider(), Customer { terms, services, ..Customer::default() });
        let service = Service {
            id,
            customer: Name::provider(),
            name,
            version: id,
            spec: self.spec,
            open: None,
            stored: Some(self.stored),
            is_created: true,
            status: None,
            meter: Meter::default(),
            site: None,
        };
        ledger.services.insert(id, service);
        Acting { caller: Caller::Server(Name::provider()), repeatable: None, action: self.token }
            .apply(ledger)?;
        Ok(true)
    }
}

impl Command for Authenticate {
    type Reply = Token;

    fn apply(self, ledger: &mut Ledger) -> Result<Token, Refusal> {
        let token = Some(AuthenticateLimited(self.0).apply(ledger)?).filter(|token| token.services.is_none());
        token.ok_or_else(|| Reason::Forbidden.because("this server is too old for a token that has services"))
    }
}

impl Command for AuthenticateLimited {
    type Reply = Token;

    fn apply(self, ledger: &mut Ledger) -> Result<Token, Refusal> {
        let token = ledger.tokens.get(&self.0).filter(|token| token.expires_ms > ledger.now_ms);
        token
            .cloned()
            .ok_or_else(|| Reason::Unauthenticated.because("the token is unknown, revoked or expired"))
    }
}

impl Action for SetCustomer {
    type Reply = Terms;

    fn words(&self) -> String {
        let SetCustomer(name, Terms { quota, trusted }) = self;
        let Quota { services, millicores, memory_bytes, state_bytes } = quota;
        format!(
            "set the customer {name}: {services} services, {millicores} millicores, {memory_bytes} bytes of memory, \
             {state_bytes} of state{}",
            if *trusted { ", trusted" } else { "" }
        )
    }

    fn concerns(&self, _: &Ledger) -> Option<Name> {
        Some(self.0.clone())
    }

    fn act(self, _: &Caller, ledger: &mut Ledger) -> Result<Terms, Refusal> {
        let SetCustomer(name, terms) = self;
        not_the_provider(&name)?;
        if !ledger.customers.contains_key(&name) && ledger.customers.len() >= CUSTOMERS_MAX {
            return Err(Reason::Conflict.because(format!("an offer has at most {CUSTOMERS_MAX} customers")));
        }
        ledger.customers.entry(name).or_default().terms = terms;
        Ok(terms)
    }
}

impl Action for RemoveCustomer {
    type Reply = ();

    fn words(&self) -> String {
        format!("remove the customer {}", self.0)
    }

    fn act(self, _: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        let RemoveCustomer(name) = self;
        not_the_provider(&name)?;
        let customer = ledger.customer(&name)?;
        if !customer.services.is_empty() || !customer.backups.is_empty() {
            return Err(
                Reason::Conflict.because(format!("{name} has services or backups; remove them first"))
            );
        }
        ledger.customers.remove(&name);
        ledger.archives.give_up(&name);
        ledger.tokens.retain(|_, token| token.customer != name);
        Ok(())
    }
}

impl Action for AddToken {
    type Reply = (Token, Sealed);

    fn words(&self) -> String {
        format!("add the token {}/{} with the role {}", self.customer, self.name, self.role)
    }

    fn concerns(&self, _: &Ledger) -> Option<Name> {
        Some(self.customer.clone())
    }

    fn act(self, caller: &Caller, ledger: &mut Ledger) -> Result<Self::Reply, Refusal> {
        let AddToken { name, customer, role, valid_ms, digest, secret } = self;
        if !caller.manages(&customer) || !caller.role().includes(role) {
            return Err(
                Reason::Forbidden.because("a new token has the caller's customer, and at most its role")
            );
        }
        ledger.customer(&customer)?;
        if role.spans_customers() && customer != Name::provider() {
            return Err(Reason::Conflict.because("only tokens of the customer `provider` have that role"));
        }
        // A provider that has lost its tokens gets another one from a server.
        let count = ledger.tokens.values().filter(|token| token.customer == customer).count();
        if count >= TOKENS_MAX && matches!(caller, Caller::Token(_)) {
            return Err(
                Reason::Conflict.because(format!("a customer has at most {TOKENS_MAX} tokens; revoke one"))
            );
        }
        let expires_ms = ledger.now_ms.saturating_add(valid_ms);
        let token = Token { id: ledger.next_id(), name, customer, role, expires_ms, services: None };
        ledger.tokens.insert(digest, token.clone());
        Ok((token, secret))
    }
}

impl Action for AddLimitedToken {
    type Reply = (Token, Sealed);

    fn words(&self) -> String {
        format!("{} for {}", self.0.words(), Vec::from_iter(self.1.iter().map(Name::as_str)).join(", "))
    }

    fn concerns(&self, ledger: &Ledger) -> Option<Name> {
        self.0.concerns(ledger)
    }

    fn act(self, caller: &Caller, ledger: &mut Ledger) -> Result<Self::Reply, Refusal> {
        let AddLimitedToken(add, services) = self;
        if add.role.spans_customers() {
            return Err(
                Reason::Conflict.because(format!("the role `{}` cannot be limited to services", add.role))
            );
        }
        let digest = add.digest.clone();
        let (mut token, secret) = add.act(caller, ledger)?;
        token.services = Some(services);
        ledger.tokens.insert(digest, token.clone());
        Ok((token, secret))
    }
}

impl Action for RevokeToken {
    type Reply = ();

    fn words(&self) -> String {
        format!("revoke the token {}", self.0)
    }

    fn concerns(&self, ledger: &Ledger) -> Option<Name> {
        Some(ledger.tokens.values().find(|token| token.id == self.0)?.customer.clone())
    }

    fn act(self, caller: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        let (RevokeToken(id), count) = (self, ledger.tokens.len());
        ledger.tokens.retain(|_, it| {
            !(it.id == id && caller.manages(&it.customer) && caller.role().includes(it.role))
        });
        let unknown = || Reason::NotFound.because(format!("there is no token {id}"));
        (ledger.tokens.len() < count).then_some(()).ok_or_else(unknown)
    }
}

fn not_the_provider(name: &Name) -> Result<(), Refusal> {
    let fixed = || Reason::Conflict.because("the customer `provider` has no quota, and cannot be removed");
    (*name != Name::provider()).then_some(()).ok_or_else(fixed)
}
