//! The shares of each address, of each user, and of all callers of a service, as a pure value.
//!
//! A rate follows the generic cell rate algorithm: each use moves a time ahead by its cost, and is refused if
//! that time would lie more than a burst ahead. A refusal costs nothing.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;
use std::time::Duration;

use smr_crypto::PublicKey;

use super::recent::Recent;
use crate::error::{Code, Error};

/// A party that was quiet may use the requests of this time at once.
const BURST: Duration = Duration::from_secs(2);

/// The unit in which bodies count. The limits of calls and streams bound the smaller ones.
pub(super) const BLOCK_BYTES: usize = 16 << 10;

/// Blocks for each of [`Limits::address_calls`], and at least. The largest response with its proof must fit.
const CALL_BLOCKS: u32 = 4;
const BLOCKS_MIN: u32 = 256;

/// Half of the places that the sessions of a gateway have for one verb.
pub(super) const STRANGER_CALLS_MAX: u32 = 512;

const MINUTE: Duration = Duration::from_secs(60);

/// The limits for each service of a gateway. Larger ones let fewer callers occupy the service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Requests a second from one address.
    pub address_rate: u32,
    /// Calls a second of one user.
    pub user_rate: u32,
    /// Calls a second of all callers.
    pub service_rate: u32,
    /// Sign-ins a minute from one address.
    pub sign_ins: u32,
    /// Requests in progress from one address.
    pub address_calls: u32,
    /// Calls in progress of one user.
    pub user_calls: u32,
    /// Open streams from one address.
    pub address_streams: u32,
    /// Open streams of one user.
    pub user_streams: u32,
    /// Connections from one address, to all services together.
    pub connections: u32,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            address_rate: 200,
            user_rate: 50,
            service_rate: 5000,
            sign_ins: 120,
            address_calls: 64,
            user_calls: 32,
            address_streams: 64,
            user_streams: 16,
            connections: 128,
        }
    }
}

impl Limits {
    /// With one limit changed.
    #[must_use]
    pub fn with(mut self, Setting { field, value }: Setting) -> Limits {
        *field(&mut self) = value;
        self
    }

    /// Most that a party may hold at once. Windows, feeds and the listener limit all callers together.
    fn held_max(&self, party: Party, resource: Resource) -> Option<(u32, &'static str)> {
        match (party, resource) {
            (Party::Address(_), Resource::Call) => Some((self.address_calls, "requests in progress")),
            (Party::User(_), Resource::Call) => Some((self.user_calls, "calls in progress")),
            (Party::Strangers, Resource::Call) => Some((STRANGER_CALLS_MAX, "calls in progress")),
            (Party::Address(_), Resource::Stream) => Some((self.address_streams, "open streams")),
            (Party::User(_), Resource::Stream) => Some((self.user_streams, "open streams")),
            (Party::Address(_), Resource::Connection) => Some((self.connections, "connections")),
            (Party::Address(_), Resource::Block) => Some((
                self.address_calls.saturating_mul(CALL_BLOCKS).max(BLOCKS_MIN),
                "times 16 KiB of bodies",
            )),
            _ => None,
        }
    }

    /// Most that a party may take in a period.
    fn rate(&self, party: Party, resource: Resource) -> Option<(u32, Duration, &'static str)> {
        let second = Duration::from_secs(1);
        match (party, resource) {
            (Party::Address(_), Resource::Call) => Some((self.address_rate, second, "requests a second")),
            // Each handshake of TLS costs a signature.
            (Party::Address(_), Resource::Connection) => {
                Some((self.address_rate.saturating_mul(2), second, "connections a second"))
            }
            (Party::User(_), Resource::Call) => Some((self.user_rate, second, "calls a second")),
            (Party::All, Resource::Call) => Some((self.service_rate, second, "calls a second")),
            (Party::Strangers, Resource::Call) => {
                Some((self.service_rate - self.service_rate / 4, second, "calls a second"))
            }
            (_, Resource::SignIn) => Some((self.sign_ins, MINUTE, "sign-ins a minute")),
            _ => None,
        }
    }
}

type Field = fn(&mut Limits) -> &mut u32;

const FIELDS: [(&str, Field); 9] = [
    ("address-rate", |limits| &mut limits.address_rate),
    ("user-rate", |limits| &mut limits.user_rate),
    ("service-rate", |limits| &mut limits.service_rate),
    ("sign-ins", |limits| &mut limits.sign_ins),
    ("address-calls", |limits| &mut limits.address_calls),
    ("user-calls", |limits| &mut limits.user_calls),
    ("address-streams", |limits| &mut limits.address_streams),
    ("user-streams", |limits| &mut limits.user_streams),
    ("connections", |limits| &mut limits.connections),
];

/// The value for one of the [`Limits`]. Its text is `NAME=N`.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    field: Field,
    value: u32,
}

impl FromStr for Setting {
    type Err = String;

    fn from_str(text: &str) -> Result<Setting, String> {
        let (name, value) = text.split_once('=').ok_or("write a name and a number, such as user-rate=100")?;
        let name = name.trim().to_ascii_lowercase().replace('_', "-");
        let Some((_, field)) = FIELDS.into_iter().find(|(known, _)| *known == name) else {
            return Err(format!("the limits are {}", FIELDS.map(|(name, _)| name).join(", ")));
        };
        let value = value.trim().parse().ok().filter(|value| *value > 0);
        Ok(Setting { field, value: value.ok_or(format!("{name} is a whole number from 1 to {}", u32::MAX))? })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Party {
    Address(IpAddr),
    /// The id of a user, or a key whose user is not known.
    User(PublicKey),
    /// All callers that are not known to be users.
    Strangers,
    All,
}

impl Party {
    /// In IPv6, one subscriber has all addresses with the same first 64 bits.
    pub(super) fn address(address: IpAddr) -> Party {
        Party::Address(match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address => address,
        })
    }

    fn at_limit(self, count: u32, unit: &str) -> Error {
        let subject = match self {
            Party::Address(_) => "this address",
            Party::User(_) => "this user",
            Party::Strangers => "the share of anonymous callers",
            Party::All => "the service",
        };
        Code::Limited.because(format!("{subject} is at its limit of {count} {unit}; call later"))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Resource {
    Call,
    SignIn,
    Stream,
    Connection,
    /// [`BLOCK_BYTES`] of a request, or of a response that is not written yet.
    Block,
}

/// The use of all parties. Times count from any fixed moment.
pub(super) struct Usage {
    limits: Limits,
    /// Without zeros, so each entry stands for an open request or connection.
    held: BTreeMap<(Party, Resource), u32>,
    /// A party that is dropped here gains at most a burst.
    paid_until: Recent<(Party, Resource), Duration>,
}

impl Usage {
    pub(super) fn new(limits: Limits) -> Usage {
        Usage { limits, held: BTreeMap::new(), paid_until: Recent::default() }
    }

    pub(super) fn take(&mut self, party: Party, resource: Resource, now: Duration) -> Result<(), Error> {
        let held = self.held.get(&(party, resource)).copied().unwrap_or(0);
        if let Some((count, unit)) = self.limits.held_max(party, resource).filter(|(count, _)| held >= *count)
        {
            return Err(party.at_limit(count, unit));
        }
        if let Some((count, period, unit)) = self.limits.rate(party, resource) {
            let paid_until = self.paid_until.get_or((party, resource), || now);
            let next = period.checked_div(count).map(|cost| now.max(*paid_until) + cost);
            let next = next.filter(|next| *next <= now + period.max(BURST));
            *paid_until = next.ok_or_else(|| party.at_limit(count, unit))?;
        }
        self.held.insert((party, resource), held + 1);
        Ok(())
    }

    pub(super) fn release(&mut self, party: Party, resource: Resource) {
        let held = self.held.get_mut(&(party, resource)).expect("the party has taken it");
        *held -= 1;
        if *held == 0 {
            self.held.remove(&(party, resource));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: Party = Party::User(PublicKey([1; 32]));
    const BOB: Party = Party::User(PublicKey([2; 32]));

    fn address(text: &str) -> Party {
        Party::address(text.parse().unwrap())
    }

    #[test]
    fn each_party_gets_a_burst_and_then_its_rate() {
        let mut usage = Usage::new(Limits::default());
        for (party, resource, burst, rate) in [
            (ANN, Resource::Call, 100, 50),
            (BOB, Resource::Call, 100, 50),
            (address("192.0.2.1"), Resource::Call, 400, 200),
            (address("192.0.2.1"), Resource::Connection, 800, 400),
            (address("192.0.2.1"), Resource::SignIn, 120, 2),
            (Party::All, Resource::Call, 10_000, 5000),
        ] {
            let served = [0, 1, 999].map(Duration::from_secs).map(|now| {
                let call = |_| usage.take(party, resource, now).map(|()| usage.release(party, resource));
                (0..burst + 9).flat_map(call).count()
            });
            assert_eq!(served, [burst, rate, burst], "{party:?} {resource:?}");
        }
        assert!(usage.held.is_empty());
    }

    #[test]
    fn each_party_holds_its_share_and_gets_back_what_it_releases() {
        let mut usage = Usage::new(Limits::default());
        for (party, resource, share) in [
            (ANN, Resource::Call, 32),
            (BOB, Resource::Call, 32),
            (ANN, Resource::Stream, 16),
            (address("192.0.2.1"), Resource::Call, 64),
            (address("192.0.2.1"), Resource::Stream, 64),
            (address("192.0.2.1"), Resource::Connection, 128),
            (address("192.0.2.1"), Resource::Block, 256),
        ] {
            let taken =
                |usage: &mut Usage| (0..999).flat_map(|_| usage.take(party, resource, MINUTE)).count();
            assert_eq!(taken(&mut usage), share, "{party:?} {resource:?}");
            usage.release(party, resource);
            assert_eq!(taken(&mut usage), 1);
        }
    }

    #[test]
    fn addresses_of_ipv6_count_by_their_network_and_mapped_ones_by_themselves() {
        assert_eq!(address("2001:db8::1"), address("2001:db8::ffff:0:0:2"));
        assert_ne!(address("2001:db8::1"), address("2001:db8:0:1::1"));
        assert_eq!(address("::ffff:192.0.2.1"), address("192.0.2.1"));
    }

    #[test]
    fn a_setting_has_a_known_name_and_a_positive_number() {
        assert_eq!(Limits::default().with("User_Rate = 7".parse().unwrap()).user_rate, 7);
        for wrong in ["user-rate", "rate=1", "user-rate=0", "user-rate=1/s"] {
            assert!(wrong.parse::<Setting>().is_err(), "{wrong}");
        }
    }
}
