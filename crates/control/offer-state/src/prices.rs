//! The provider's prices for what a service reserves. Amounts are integers, so that all replicas agree.

use std::ops::Range;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::room::Footprint;

/// A twelfth of a year of 365 days.
const MONTH_MS: u128 = 730 * 3_600_000;

/// For a month of 730 hours, in millionths of the currency.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Prices {
    /// As in ISO 4217, such as `EUR`.
    #[schemars(pattern(r"^[A-Z]{3}$"))]
    pub currency: String,
    /// Of a core, for each replica.
    pub core_micros: u64,
    /// Of a GiB of memory, for each replica.
    pub memory_gib_micros: u64,
    /// Of a GiB in the limit of the state, once for the service.
    pub state_gib_micros: u64,
}

impl Prices {
    #[must_use]
    pub fn monthly_micros(&self, footprint: &Footprint) -> u64 {
        let room = footprint.total();
        let part = |amount: u64, unit: u128, price: u64| u128::from(amount) * u128::from(price) / unit;
        let sum = part(room.millicores, 1000, self.core_micros)
            + part(room.memory_bytes, 1 << 30, self.memory_gib_micros)
            + part(footprint.state_bytes, 1 << 30, self.state_gib_micros);
        sum.try_into().unwrap_or(u64::MAX)
    }
}

/// The part of a monthly price that falls into a period. Both ends count from 1970, so that the rounding of
/// many short periods does not add up.
pub(crate) fn share(monthly_micros: u64, period_ms: Range<u64>) -> u64 {
    let until = |ms: u64| u128::from(monthly_micros) * u128::from(ms) / MONTH_MS;
    (until(period_ms.end) - until(period_ms.start)).try_into().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::room::Room;

    #[test]
    fn cores_and_memory_count_for_each_replica_and_the_state_once() {
        let each = Room { replicas: 1, millicores: 500, memory_bytes: 2 << 30 };
        let places = ["a", "b", "c"].map(|place| (place.to_owned(), each)).into();
        let prices = Prices {
            currency: "EUR".into(),
            core_micros: 10_000,
            memory_gib_micros: 100,
            state_gib_micros: 8,
        };
        assert_eq!(prices.monthly_micros(&Footprint { places, state_bytes: 256 << 20 }), 15_602);
    }

    #[test]
    fn the_shares_of_a_month_add_up_to_its_price() {
        let starts = (0..730 * 360).map(|period| 1_800_000_000_123 + period * 10_000);
        assert_eq!(starts.map(|ms| share(99_999, ms..ms + 10_000)).sum::<u64>(), 99_999);
    }
}
