//! Commands that only read. A customer's query names the customer, so it cannot reach the data of another
//! one.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::RangeInclusive;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Command;
use crate::audit::AuditEntry;
use crate::customer::{Backup, Caller, Quota, StoredBackup, Token};
use crate::operation::Operation;
use crate::refusal::{Reason, Refusal};
use crate::room::Room;
use crate::service::{Service, State, Status};
use crate::state::Ledger;
use crate::usage::Usage;
use crate::values::{Name, Sha256, shortened};

/// Items in one reply to a query with pages. A reply has at most 512 KiB.
const PAGE: usize = 500;

const SUMMARY_BYTES_MAX: usize = 120;

/// Declares a query: its fields, its reply, and the function that makes one from the other.
macro_rules! query {
    ($(#[$doc:meta])* $name:ident { $($field:ident: $kind:ty),* } -> $reply:ty, |$ledger:ident| $body:expr) => {
        $(#[$doc])*
        #[derive(Serialize, Deserialize)]
        pub struct $name {
            $(pub $field: $kind),*
        }

        impl Command for $name {
            type Reply = $reply;

            fn apply(self, $ledger: &mut Ledger) -> Result<$reply, Refusal> {
                let $name { $($field),* } = self;
                $body
            }
        }
    };
}

/// A service in a list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Summary {
    pub name: Name,
    /// The value of its `ETag`.
    pub version: u64,
    pub state: State,
    pub verdict: Option<String>,
    pub summary: Option<String>,
    /// The operation that is under way.
    pub operation: Option<u64>,
    pub reserved: Room,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Account {
    pub name: Name,
    pub quota: Quota,
    pub used: Quota,
    pub trusted: bool,
}

impl Summary {
    #[must_use]
    pub fn of(service: &Service) -> Summary {
        Summary {
            version: service.version,
            operation: service.open.as_ref().map(|open| open.operation),
            reserved: service.reserved().total(),
            ..Summary::new(service.name.clone(), service.state(), service.status.as_ref())
        }
    }

    /// Without the facts that only a ledger has.
    #[must_use]
    pub fn new(name: Name, state: State, status: Option<&Status>) -> Summary {
        Summary {
            name,
            version: 0,
            state,
            verdict: status.map(|status| status.verdict.clone()),
            summary: status.map(|status| shortened(status.summary.clone(), SUMMARY_BYTES_MAX)),
            operation: None,
            reserved: Room::default(),
        }
    }
}

query!(Load { service: u64 } -> Option<Service>, |ledger| Ok(ledger.services.get(&service).cloned()));

query!(Find { customer: Name, name: Name } -> Option<Service>, |ledger| Ok(ledger.find(&customer, &name).cloned()));

query!(ListServices { customer: Name } -> Vec<Summary>, |ledger| {
    Ok(ledger.services_of(&customer).map(Summary::of).collect())
});

query!(FindOperation { customer: Name, id: u64 } -> Operation, |ledger| {
    let found = ledger.customer(&customer)?.operations.get(&id).cloned();
    found.ok_or_else(|| Reason::NotFound.because(format!("there is no operation {id}")))
});

query!(
    /// The last ones first, without their texts.
    ListOperations { customer: Name } -> Vec<Operation>,
    |ledger| {
        let brief = |operation: &Operation| Operation {
            earlier_lines: operation.earlier_lines + operation.progress.len() as u64,
            progress: Vec::new(),
            warnings: Vec::new(),
            report: None,
            answer: None,
            error: operation.error.clone().map(|error| shortened(error, SUMMARY_BYTES_MAX)),
            ..operation.clone()
        };
        Ok(ledger.customer(&customer)?.operations.values().rev().take(PAGE).map(brief).collect())
    }
);

query!(FindBackup { customer: Name, id: u64 } -> StoredBackup, |ledger| {
    let found = ledger.customer(&customer)?.backups.get(&id).cloned();
    found.ok_or_else(|| Reason::NotFound.because(format!("there is no backup {id}")))
});

query!(ListBackups { customer: Name } -> Vec<Backup>, |ledger| {
    Ok(ledger.customer(&customer)?.backups.values().map(|stored| stored.backup.clone()).collect())
});

query!(ListTokens { caller: Caller, customer: Name } -> Vec<Token>, |ledger| {
    visible(&caller, &customer, ledger)?;
    let tokens = ledger.tokens.values().filter(|it| it.customer == customer && it.expires_ms > ledger.now_ms);
    let mut tokens: Vec<Token> = tokens.cloned().collect();
    tokens.sort_by_key(|token| token.id);
    Ok(tokens)
});

query!(
    /// The last entries below the id `before`, the latest first.
    ListAudit { caller: Caller, customer: Name, before: Option<u64> } -> Vec<AuditEntry>,
    |ledger| {
        visible(&caller, &customer, ledger)?;
        Ok(ledger.customer(&customer)?.audit.last(PAGE, before))
    }
);

query!(
    /// That of one customer, or else all.
    ListAccounts { customer: Option<Name> } -> Vec<Account>,
    |ledger| {
        let asked = ledger.customers.iter().filter(|(name, _)| customer.as_ref().is_none_or(|it| it == *name));
        Ok(Vec::from_iter(asked.map(|(name, customer)| Account {
            name: name.clone(),
            quota: customer.terms.quota,
            used: ledger.used_quota(name, None),
            trusted: customer.terms.trusted,
        })))
    }
);

query!(
    /// The usage of each service of one customer or of all, for the services `after` a customer and a name.
    ListUsage { customer: Option<Name>, days: RangeInclusive<u64>, after: Option<(Name, Name)> }
        -> Vec<(Name, Name, Usage)>,
    |ledger| {
        let asked = ledger.customers.iter().filter(|(name, _)| customer.as_ref().is_none_or(|it| it == *name));
        let services = asked.flat_map(|(name, customer)| customer.usage.iter().map(move |it| (name, it.0, it.1)));
        let later = services.filter(|(customer, name, _)| after.as_ref().is_none_or(|it| (*customer, *name) > (&it.0, &it.1)));
        let rows = later.filter_map(|(customer, name, used)| {
            let sum = used.iter().filter(|(day, _)| days.contains(day)).map(|(_, usage)| *usage).reduce(Usage::then)?;
            Some((customer.clone(), name.clone(), sum))
        });
        Ok(rows.take(PAGE).collect())
    }
);

query!(
    /// The files that servers have to keep, in the order of their digests.
    Blobs { after: Option<Sha256> } -> Vec<Sha256>,
    |ledger| {
        let of_customers = ledger.customers.values().flat_map(|customer| {
            customer.uploads.keys().chain(customer.backups.values().map(|stored| &stored.backup.sha256))
        });
        let all: BTreeSet<&Sha256> = ledger.services.values().flat_map(Service::blobs).chain(of_customers).collect();
        let later = all.range::<&Sha256, _>((after.as_ref().map_or(Unbounded, Excluded), Unbounded));
        Ok(later.take(8 * PAGE).map(|file| (*file).clone()).collect())
    }
);

/// Another customer does not exist, except for the provider.
fn visible(caller: &Caller, customer: &Name, ledger: &Ledger) -> Result<(), Refusal> {
    let unknown = || Reason::NotFound.because(format!("there is no customer {customer}"));
    (caller.manages(customer) && ledger.customers.contains_key(customer)).then_some(()).ok_or_else(unknown)
}
