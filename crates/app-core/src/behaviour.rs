//! The release whose behaviour a slot has. Replicas execute old logs again, and must reach the same state.

use borsh::{BorshDeserialize, BorshSerialize};

/// How the host of an application in another language stores the numbers of a JSON value.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
#[non_exhaustive]
pub enum JsonNumbers {
    /// As integers or floats of 64 bits, up to release 0.2.0.
    #[default]
    Rounded,
    /// With all their digits.
    Exact,
}

/// A version of the behaviour of hosts and built-in applications. Later versions are greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Behaviour(u8);

impl Behaviour {
    /// Releases 0.1.0 and 0.2.0.
    pub const V0_2_0: Behaviour = Behaviour(0);
    /// Release 0.3.0.
    pub const V0_3_0: Behaviour = Behaviour(1);
    /// Release 0.4.0.
    pub const V0_4_0: Behaviour = Behaviour(2);
    /// That of new services.
    pub const LATEST: Behaviour = Behaviour::V0_4_0;

    /// How it stores the numbers of a JSON value.
    #[must_use]
    pub fn json_numbers(self) -> JsonNumbers {
        if self < Behaviour::V0_3_0 { JsonNumbers::Rounded } else { JsonNumbers::Exact }
    }
}

/// The first behaviour that stores numbers in this way.
impl From<JsonNumbers> for Behaviour {
    fn from(numbers: JsonNumbers) -> Behaviour {
        match numbers {
            JsonNumbers::Rounded => Behaviour::V0_2_0,
            JsonNumbers::Exact => Behaviour::V0_3_0,
        }
    }
}
