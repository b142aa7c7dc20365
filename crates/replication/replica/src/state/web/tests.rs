mod tokens;

use serde_json::json;
use smr_consensus::ProtocolName;

use super::logins::{USER_ENTRIES_MAX, USER_LOGINS_MAX};
use super::*;
use crate::common::genesis;
use crate::common::provider::{ISSUER, claims, keys, policy, token};
use crate::state::snapshot::Snapshot;
use crate::state::system::SystemState;

const NOW: Timestamp = Timestamp(1_800_000_000_000);

/// The state of a service with four members.
#[derive(Clone)]
struct Service {
    web: Web,
    group: Group,
    now: Timestamp,
}

fn browser(number: usize) -> PublicKey {
    PublicKey(Digest::of_value("TEST", &number).0)
}

impl Service {
    fn new(pinned: Vec<ProviderKey>) -> Service {
        let mut web = Web::default();
        web.set_policy(1, Some(policy(pinned)));
        Service { web, group: genesis(ProtocolName::Pbft, 1).group(), now: NOW }
    }

    fn present(&mut self, number: usize, token: &str) -> Result<(), Denial> {
        let purpose = Purpose::Bound("bound".into());
        self.web.sign_in(browser(number), (token, &purpose), self.now, &self.group).map_err(|it| it.denial)
    }

    fn sign_in(&mut self, number: usize, subject: &str) -> Result<(), Reason> {
        self.present(number, &token(1, &claims(subject, "bound", self.now))).map_err(|denial| denial.reason)
    }

    fn user(&self, number: usize) -> Option<Visitor> {
        self.web.visitor(Sender::Login(browser(number)), self.now).ok().flatten()
    }

    fn report(&mut self, member: usize, fetched: Timestamp, numbers: &[u8]) {
        let report = KeyReport { issuer: ISSUER.into(), fetched, keys: keys(numbers).into_iter().collect() };
        self.web.report(self.group.keys[member], report, self.now, &self.group);
    }

    fn has_key(&self, number: u8) -> bool {
        self.web.keys(ISSUER, self.now, &self.group).contains(&&keys(&[number])[0])
    }
}

#[test]
fn a_key_holds_while_the_latest_reports_of_two_current_members_have_it() {
    let mut service = Service::new(Vec::new());
    service.report(0, NOW, &[1, 6]);
    assert_eq!(service.sign_in(0, "ann"), Err(Reason::Later));
    service.report(1, NOW, &[1]);
    assert_eq!((service.sign_in(0, "ann"), service.has_key(6)), (Ok(()), false));

    let mut replaced = service.clone();
    replaced.group.keys[1] = browser(9);
    assert!(!replaced.has_key(1), "a former member does not count");
    assert!(
        !Service { now: NOW.plus_ms(86_400_000), ..service.clone() }.has_key(1),
        "nor does an old report"
    );

    service.report(1, NOW.plus_ms(1), &[2]);
    service.report(1, NOW, &[1]);
    service.report(2, NOW.plus_ms(61_000), &[1]);
    assert!(!service.has_key(1), "neither a repeated report counts, nor one from the future");
    assert!(service.user(0).is_some(), "a login outlasts the key of its token");
    (1..4).for_each(|member| service.report(member, NOW.plus_ms(PUBLISHED_MS + 1), &[2]));
    assert_eq!(service.sign_in(1, "ann"), Err(Reason::Token), "the provider does not have that key");
}

#[test]
fn no_repeat_of_a_sign_in_extends_a_login_changes_its_user_or_undoes_its_end() {
    let (mut service, first) = (Service::new(keys(&[1])), token(1, &claims("ann", "bound", NOW)));
    assert_eq!([service.present(0, &first), service.present(1, &first)], [Ok(()), Ok(())]);
    service.web.logins.sign_out(&browser(1));
    assert_eq!(service.sign_in(0, "bob"), Err(Reason::SignedOut));
    for ms in [0, 299_999, 300_000, 3_599_999, 3_600_000] {
        service.now = NOW.plus_ms(ms);
        service.web.logins.expire(service.now);
        assert_eq!(
            [0, 1].map(|number| service.present(number, &first).is_ok()),
            [ms < 300_000, false],
            "{ms}"
        );
        assert_eq!([0, 1].map(|number| service.user(number).is_some()), [ms < 3_600_000, false], "{ms}");
    }
    assert_eq!(service.web.logins, Logins::default());
}

#[test]
fn a_user_has_a_bounded_number_of_logins_and_takes_none_from_another() {
    let mut service = Service::new(keys(&[1]));
    (0..USER_ENTRIES_MAX).for_each(|number| service.sign_in(number, "ann").unwrap());
    let current = (0..USER_ENTRIES_MAX).filter(|number| service.user(*number).is_some());
    assert!(current.eq(USER_ENTRIES_MAX - USER_LOGINS_MAX..USER_ENTRIES_MAX));
    assert_eq!([service.sign_in(100, "ann"), service.sign_in(101, "bob")], [Err(Reason::Limit), Ok(())]);
    service.now = NOW.plus_ms(300_000);
    assert_eq!(service.sign_in(100, "ann"), Ok(()));
}

#[test]
fn a_revocation_a_restore_and_other_rules_end_logins_and_other_keys_do_not() {
    let mut service = Service::new(keys(&[1]));
    let earlier = token(1, &claims("ann", "bound", NOW));
    assert_eq!((service.present(0, &earlier), service.sign_in(1, "bob")), (Ok(()), Ok(())));
    service.now = NOW.plus_ms(1000);
    let revoked = [(service.user(0).unwrap().identity.id(), NOW)].into();
    let revoking = Policy { revoked, ..policy(keys(&[1])) };
    let mut other = policy(keys(&[1]));
    other.issuers.values_mut().for_each(|issuer| issuer.roles_claim = "groups".into());
    let after = |change: &dyn Fn(&mut Web)| {
        let mut it = service.clone();
        change(&mut it.web);
        [
            it.user(0).is_some(),
            it.user(1).is_some(),
            it.present(2, &earlier).is_ok(),
            it.sign_in(3, "ann").is_ok(),
        ]
    };
    assert_eq!(after(&|web| web.set_policy(2, Some(policy(keys(&[1, 2]))))), [true; 4]);
    assert_eq!(after(&|web| web.set_policy(2, Some(revoking.clone()))), [false, true, false, true]);
    assert_eq!(after(&|web| web.set_policy(2, Some(other.clone()))), [false, false, true, true]);
    assert_eq!(after(&|web| web.begin_again(service.now)), [false, false, false, true]);
    assert_eq!(after(&|web| web.set_policy(2, None)), [false; 4]);
}

#[test]
fn a_snapshot_has_the_logins_and_a_further_one_changes_one_page() {
    let (mut service, genesis) = (Service::new(keys(&[1])), genesis(ProtocolName::Pbft, 1));
    (0..600).for_each(|number| service.sign_in(number, &number.to_string()).unwrap());
    service.web.logins.sign_out(&browser(7));
    let system = SystemState { web: service.web.clone(), ..SystemState::new(&genesis) };
    let web = Snapshot::new(&system, Vec::new()).read().unwrap().0.web;
    let (before, mut read) = (web.logins.sections(), Service { web, ..service.clone() });
    assert_eq!([read.sign_in(600, "ann"), service.sign_in(600, "ann")], [Ok(()); 2]);
    assert!(read.web == service.web && read.user(7).is_none() && read.user(8).is_some());
    let changed = read.web.logins.sections().into_iter().filter(|section| !before.contains(section));
    assert_eq!((before.len(), changed.count()), (4, 1));
}

#[test]
fn a_user_has_the_roles_and_only_the_listed_claims_of_the_token() {
    for (name, value, roles) in [
        ("realm", json!({"roles": ["clerk", 7, "b"]}), vec!["b", "clerk"]),
        ("realm.roles", json!("former clerk"), vec!["former clerk"]),
        ("realm", json!({"roles": {"clerk": false}}), vec![]),
        ("roles", json!(["clerk"]), vec![]),
    ] {
        let (mut service, mut claims) = (Service::new(keys(&[1])), claims("ann", "bound", NOW));
        (claims[name], claims["name"], claims["email"]) = (value, json!("Ä\"n"), json!("a@example.org"));
        service.present(0, &token(1, &claims)).unwrap();
        let user = service.user(0).unwrap();
        assert!(user.roles.iter().eq(roles) && user.claims == r#"{"name":"Ä\"n"}"#, "{user:?}");
    }
}
