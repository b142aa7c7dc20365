//! Decides which gateways a caller sees as members. Clients replace their endpoints by that list, so it
//! leaves out those that the caller cannot use.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use axum::http::Uri;
use smr_etcd_store::Member;

use crate::options::{Advertised, Options};

#[derive(Default)]
pub(crate) struct Membership {
    pub(crate) options: Options,
    pub(crate) own: Member,
    /// Identifies the loopback interface of this gateway.
    loopback: u64,
    /// The last list of the service. It serves during an outage.
    known: Mutex<Vec<Member>>,
}

impl Membership {
    pub(crate) fn new(options: Options, own: Member, loopback: u64) -> Membership {
        Membership { options, own, loopback, known: Mutex::default() }
    }

    pub(crate) fn is_listed(&self) -> bool {
        self.options.advertised != Advertised::Nothing
    }

    pub(crate) fn note(&self, members: Vec<Member>) {
        *self.known.lock().unwrap_or_else(PoisonError::into_inner) = members;
    }

    /// The members for a caller that has used `url`. This gateway is among them, and the leader is first.
    pub(crate) fn seen_from(&self, url: String) -> Vec<Member> {
        let mut members = self.known.lock().unwrap_or_else(PoisonError::into_inner).clone();
        // Some clients name their first endpoint in all requests.
        let is_of_other = |it: &Member| it.id != self.own.id && it.urls.contains(&url);
        let near = is_loopback(&url).then_some(self.loopback);
        members.retain(|it| {
            let is_reachable = it.loopback.is_none() || it.loopback == near;
            it.id == self.own.id || (self.is_listed() && is_reachable && has_tls(it) == has_tls(&self.own))
        });
        let mut own = self.own.clone();
        // The caller's own URL also works through a tunnel, and matches the certificate.
        if !matches!(self.options.advertised, Advertised::Urls(_)) && !members.iter().any(is_of_other) {
            own.urls = vec![url];
        }
        match members.iter_mut().find(|it| it.id == own.id) {
            Some(listed) => *listed = own,
            None => members.push(own),
        }
        members
    }
}

pub(crate) fn is_loopback(url: &str) -> bool {
    let uri = url.parse::<Uri>().unwrap_or_default();
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn has_tls(member: &Member) -> bool {
    member.urls.iter().any(|url| url.starts_with("https:"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(advertised: Advertised, own: u64, url: &str) -> String {
        let member = |id, url: &str, loopback| Member { id, urls: vec![url.to_owned()], loopback };
        let options = Options { advertised, ..Options::default() };
        let membership = Membership::new(options, member(own, "http://own:1", None), 7);
        membership.note(vec![
            member(1, "http://[::1]:1", Some(8)),
            member(2, "http://[::1]:2", Some(7)),
            member(3, "http://a:1", None),
            member(4, "https://b:1", None),
            member(5, "http://c:1", None),
        ]);
        let members = membership.seen_from(format!("http://{url}"));
        Vec::from_iter(members.into_iter().flat_map(|it| it.urls)).join(" ").replace("http://", "")
    }

    #[test]
    fn a_caller_sees_the_gateways_that_it_can_use() {
        assert_eq!(seen(Advertised::Address, 3, "[::1]:1"), "[::1]:2 [::1]:1 c:1");
        assert_eq!(seen(Advertised::Address, 3, "name:1"), "name:1 c:1");
        assert_eq!(seen(Advertised::Address, 3, "c:1"), "own:1 c:1");
        assert_eq!(seen(Advertised::Urls(Vec::new()), 3, "name:1"), "own:1 c:1");
    }

    #[test]
    fn a_gateway_without_an_entry_still_lists_itself() {
        assert_eq!(seen(Advertised::Address, 9, "name:1"), "a:1 c:1 name:1");
        assert_eq!(seen(Advertised::Nothing, 9, "name:1"), "name:1");
    }
}
