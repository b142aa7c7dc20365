//! Keeps the URLs that customers choose out of the offer's own network: the addresses that are not public,
//! and those of its places and servers.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use smr_offer_state::{Reason, Refusal};
use smr_plan::{Blueprint, Place, PlaceKind};
use smr_transport::outbound::{Failure, Guard, Url};
use tokio::net::lookup_host;
use tokio::sync::{Mutex, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// After this time, the names of the machines are looked up again.
const VALID: Duration = Duration::from_secs(20);

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// A lookup keeps its thread beyond the timeout, and a customer's name server may be slow on purpose.
static LOOKUPS: Semaphore = Semaphore::const_new(32);

pub(crate) struct OwnNetwork {
    /// By the provider.
    listed: Vec<String>,
    machines: Mutex<Machines>,
}

struct Machines {
    /// It only grows, so neither a failed lookup nor a server that is away opens an address.
    addresses: BTreeSet<IpAddr>,
    /// Whether each name had an address at the last lookup.
    are_all_known: bool,
    looked_up: Option<Instant>,
}

impl OwnNetwork {
    pub(crate) fn new(listed: Vec<String>, this_server: &[IpAddr]) -> OwnNetwork {
        let machines = Machines {
            addresses: this_server.iter().copied().collect(),
            are_all_known: false,
            looked_up: None,
        };
        OwnNetwork { listed, machines: Mutex::new(machines) }
    }

    /// The entries for [`Guard::public_and`]. `hosts` has each machine, with any port. While a lookup fails,
    /// the `previous` rules of a service stand in for it: an earlier leader may have known that address.
    pub(crate) async fn rules(
        &self,
        hosts: impl Future<Output = Result<Vec<String>, Refusal>>,
        previous: &[String],
    ) -> Result<Vec<String>, Refusal> {
        let mut machines = self.machines.lock().await;
        if machines.looked_up.is_none_or(|time| time.elapsed() > VALID) {
            let found = join_all(hosts.await?.into_iter().map(look_up)).await;
            machines.are_all_known = found.iter().all(|addresses| !addresses.is_empty());
            machines.addresses.extend(found.concat());
            machines.looked_up = Some(Instant::now());
        }
        if !machines.are_all_known {
            machines
                .addresses
                .extend(previous.iter().filter_map(|rule| rule.strip_prefix('!')?.parse::<IpAddr>().ok()));
        }
        Ok(rules(&self.listed, &machines.addresses))
    }
}

pub(crate) fn hosts_of(place: &Place) -> Vec<String> {
    let login = if let PlaceKind::Ssh(target) = &place.kind { Some(&target.host) } else { None };
    login.into_iter().chain([&place.address]).map(|host| host.with_port(0)).collect()
}

/// The URLs that a service or the offer would call, each with the words for it.
pub(crate) fn urls_in(blueprint: &Blueprint) -> Vec<(String, String)> {
    let provider = blueprint.web.iter().filter_map(|web| web.provider.as_ref());
    let issuer =
        provider.filter(|it| it.keys.is_none()).map(|it| ("the issuer".to_owned(), it.issuer.clone()));
    issuer
        .chain(blueprint.webhooks.iter().map(|it| (format!("the webhook `{}`", it.name), it.url.clone())))
        .collect()
}

/// Only gives an early error: a name may lead elsewhere later, so the guard judges each connection too.
pub(crate) async fn admit(rules: &[String], (subject, url): &(String, String)) -> Result<(), Refusal> {
    let refused = |why: &dyn std::fmt::Display| {
        Reason::Unplannable.because(format!(
            "the offer does not call {subject}: {why}. Use a public https address outside of the offer's own \
             network, or ask the provider to list this one in --private-hosts"
        ))
    };
    let guard = Guard::public_and(rules).map_err(|why| refused(&why))?;
    let url: Url = url.parse().map_err(|why| refused(&why))?;
    let Ok(turn) = LOOKUPS.try_acquire() else { return guard.admits(&url).map_err(|why| refused(&why)) };
    match timeout(LOOKUP_TIMEOUT, spawn_blocking(move || (guard.check(&url), turn))).await {
        Ok(Ok((Err(Failure::Refused(why)), _))) => Err(refused(&why)),
        // A receiver may get its name later.
        _ => Ok(()),
    }
}

/// Each service keeps these in its log, so they leave out the addresses that are closed anyway.
fn rules(listed: &[String], machines: &BTreeSet<IpAddr>) -> Vec<String> {
    let guard = Guard::public_and(listed).expect("the server has checked the list at its start");
    let unlisted: Url = "https://unlisted.invalid".parse().expect("it is a URL");
    let open = guard.judge(&unlisted, &Vec::from_iter(machines.iter().copied())).unwrap_or_default();
    listed.iter().cloned().chain(open.iter().map(|address| format!("!{address}"))).collect()
}

async fn look_up(host: String) -> Vec<IpAddr> {
    let found = timeout(LOOKUP_TIMEOUT, lookup_host(host)).await.ok().and_then(Result::ok);
    found.into_iter().flatten().map(|address| address.ip().to_canonical()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_new_leader_keeps_the_previous_addresses_only_while_a_machine_has_none() {
        // Neither host reaches a name server.
        for (host, expected) in [("11.0.0.2:0", "!11.0.0.2"), ("", "!11.0.0.1")] {
            let (network, previous) = (OwnNetwork::new(Vec::new(), &[]), ["!11.0.0.1".to_owned()]);
            assert_eq!(
                network.rules(async { Ok(vec![host.to_owned()]) }, &previous).await.unwrap(),
                [expected]
            );
        }
    }

    /// No name is looked up, and nothing is dialled.
    #[test]
    fn a_url_leads_neither_to_a_private_address_nor_to_a_machine_unless_it_is_listed() {
        let machines = ["10.0.0.1", "11.0.0.1", "11.0.0.2"].map(|it| it.parse().unwrap()).into();
        let rules = rules(&["login.test:8443".to_owned(), "10.9.0.0/16".to_owned()], &machines);
        assert_eq!(rules[2..], ["!11.0.0.1", "!11.0.0.2"]);
        for (url, addresses, is_allowed) in [
            ("https://a.test", "11.0.0.3", true),
            ("https://a.test", "11.0.0.1", false),
            ("https://a.test", "::ffff:11.0.0.1", false),
            ("https://a.test", "11.0.0.2 10.0.0.7", false),
            ("https://a.test", "127.0.0.1", false),
            ("https://a.test", "10.9.0.1", true),
            ("https://login.test:8443", "11.0.0.2", true),
            ("https://login.test", "11.0.0.2", false),
        ] {
            let found = Vec::from_iter(addresses.split(' ').map(|it| it.parse().unwrap()));
            let verdict = Guard::public_and(&rules).unwrap().judge(&url.parse().unwrap(), &found);
            assert_eq!(verdict.is_ok(), is_allowed, "{url} at {addresses}");
        }
    }
}
