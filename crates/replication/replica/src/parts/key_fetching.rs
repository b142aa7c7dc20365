//! Decides when this replica fetches the keys of the OpenID providers, and reports them to the log.

use std::collections::BTreeMap;

use smr_wire::Timestamp;

use super::context::Context;
use super::view::View;
use crate::interface::effect::Effect;
use crate::state::system::SystemCommand;
use crate::state::web::{KeyReport, ProviderKey};

/// Age at which a report is renewed, in ms. A key that the provider withdraws holds for so long.
const RENEW_MS: u64 = 3_600_000;

/// Least time between two fetches for one cause, in ms. Any caller can name an unknown key. It is shorter
/// than the deadline of a call, so that such a caller cannot make a rotation fail the calls of others.
const PAUSE_MS: u64 = 10_000;

/// By issuer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fetching(BTreeMap<String, Fetch>);

#[derive(Clone, Debug, Default)]
struct Fetch {
    /// Whether a token had a key that the reports lack.
    is_outdated: bool,
    /// The last fetch for such a token, and the last for the age of the report.
    for_token: Option<Timestamp>,
    for_age: Option<Timestamp>,
    /// Offered until the log has it.
    report: Option<KeyReport>,
}

impl Fetching {
    pub(crate) fn note_outdated(&mut self, issuer: String) {
        self.0.entry(issuer).or_default().is_outdated = true;
    }

    pub(crate) fn tick_fetching(&mut self, view: &View, cx: &mut Context) {
        let is_active = cx.offline.is_none() && !view.replaying.is_under_way() && !view.health.is_silent();
        let Some(policy) = cx.system.web.policy().filter(|_| is_active).cloned() else { return };
        self.0.retain(|issuer, _| policy.issuers.contains_key(issuer));
        for (issuer, _) in policy.issuers.iter().filter(|(_, issuer)| issuer.pinned.is_empty()) {
            let reported = cx.system.web.reported(issuer, &cx.secrets.identity.public());
            let fetch = self.0.entry(issuer.clone()).or_default();
            if fetch.begins(reported, cx.clock) {
                let private_hosts = policy.private_hosts.clone();
                cx.effects.push(Effect::FetchKeys { issuer: issuer.clone(), private_hosts });
            }
            if let Some(report) = fetch.report.clone() {
                view.slots.offer_system(&SystemCommand::ProviderKeys(report), cx);
            }
        }
    }

    pub(crate) fn on_provider_keys(
        &mut self,
        issuer: String,
        keys: Vec<ProviderKey>,
        view: &View,
        cx: &mut Context,
    ) {
        if let Some(fetch) = self.0.get_mut(&issuer) {
            fetch.report = Some(KeyReport { issuer, fetched: cx.clock, keys: keys.into_iter().collect() });
            self.tick_fetching(view, cx);
        }
    }
}

impl Fetch {
    /// Whether a fetch begins now. `reported` is the time of this replica's report in the log.
    fn begins(&mut self, reported: Option<Timestamp>, clock: Timestamp) -> bool {
        let is_over =
            |since: Option<Timestamp>, ms| since.is_none_or(|since| since.0.abs_diff(clock.0) >= ms);
        self.report
            .take_if(|report| Some(report.fetched) <= reported || is_over(Some(report.fetched), PAUSE_MS));
        if self.is_outdated && is_over(self.for_token, PAUSE_MS) {
            (self.is_outdated, self.for_token) = (false, Some(clock));
        } else if is_over(reported, RENEW_MS) && is_over(self.for_age, PAUSE_MS) {
            self.for_age = Some(clock);
        } else {
            return false;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use smr_wire::Timestamp;

    use super::{Fetch, RENEW_MS};

    #[test]
    fn keys_are_fetched_hourly_and_a_flood_of_unknown_keys_adds_one_fetch_for_each_pause() {
        let fetches = |is_flooded: bool, succeeds: bool| {
            let (mut fetch, mut reported) = (Fetch::default(), None);
            let begins = |clock: &Timestamp| {
                fetch.is_outdated |= is_flooded;
                let begins = fetch.begins(reported, *clock);
                reported = reported.max((begins && succeeds).then_some(*clock));
                begins
            };
            (0..2 * RENEW_MS).step_by(500).map(Timestamp).filter(begins).count()
        };
        assert_eq!([fetches(false, true), fetches(true, true), fetches(false, false)], [2, 720, 720]);
    }
}
