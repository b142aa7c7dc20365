//! The routes of the provider's prices.

use smr_offer_state::commands::{GetPrices, SetPrices};
use smr_offer_state::{Footprint, Prices, Reason};

use super::call::Call;
use super::input::malformed;
use super::reply::Json;
use crate::documents::{Error, Price};

pub(super) async fn get_prices(call: Call, (): ()) -> Result<Json<Option<Prices>>, Error> {
    call.prices().await.map(Json)
}

pub(super) async fn set_prices(call: Call, Json(prices): Json<Prices>) -> Result<(), Error> {
    if prices.currency.len() != 3 || !prices.currency.bytes().all(|it| it.is_ascii_uppercase()) {
        return Err(malformed("body", "a currency has three capital letters, such as EUR").into());
    }
    call.act(SetPrices(prices)).await
}

impl Call {
    pub(super) async fn prices(&self) -> Result<Option<Prices>, Error> {
        match self.ask(GetPrices).await {
            // Until `fleet upgrade`, the ledger may not know the question.
            Err(error) if error.reason == Reason::Conflict => Ok(None),
            prices => prices,
        }
    }
}

impl Price {
    pub(super) fn of(footprint: &Footprint, prices: Prices) -> Price {
        Price { monthly: amount(prices.monthly_micros(footprint)), currency: prices.currency }
    }
}

pub(super) fn amount(micros: u64) -> f64 {
    micros as f64 / 1e6
}
