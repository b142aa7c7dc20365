//! Sets and reads the provider's prices.

use serde::{Deserialize, Serialize};

use super::{Action, Command};
use crate::customer::Caller;
use crate::prices::Prices;
use crate::refusal::{Reason, Refusal};
use crate::state::Ledger;
use crate::usage::DAY_MS;

/// They hold from now on.
#[derive(Serialize, Deserialize)]
pub struct SetPrices(pub Prices);

#[derive(Serialize, Deserialize)]
pub struct GetPrices;

impl Action for SetPrices {
    type Reply = ();

    fn words(&self) -> String {
        let Prices { currency, core_micros, memory_gib_micros, state_gib_micros } = &self.0;
        format!(
            "set the prices, in millionths of {currency}: core {core_micros}, memory {memory_gib_micros}, \
             state {state_gib_micros}"
        )
    }

    fn act(self, _: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        let services = ledger.customers.values().flat_map(|customer| customer.usage.values());
        let today = ledger.now_ms / DAY_MS;
        if let Some(Prices { currency, .. }) = &ledger.prices
            && *currency != self.0.currency
            && services.flat_map(|days| days.range(..today)).any(|(_, usage)| usage.price_micros > Some(0))
        {
            return Err(Reason::Conflict
                .because(format!("the usage of earlier days is in {currency}, so that currency stays")));
        }
        Vec::from_iter(ledger.services.keys().copied()).into_iter().for_each(|id| ledger.accrue(id));
        ledger.prices = Some(self.0);
        Ok(())
    }
}

impl Command for GetPrices {
    type Reply = Option<Prices>;

    fn apply(self, ledger: &mut Ledger) -> Result<Option<Prices>, Refusal> {
        Ok(ledger.prices.clone())
    }
}
