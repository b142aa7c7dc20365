//! What the dealings of a ceremony contain, and how they make up the key.

use std::collections::BTreeSet;

use super::dealing::{BadDealing, Dealing};
use super::setup::Setup;
use crate::curve::{self, Scalar};
use crate::threshold::GroupKey;

/// The origin of the key in a ceremony.
pub(super) enum Origin<'a> {
    /// Random numbers of the dealers, which are summed.
    Chance,
    /// A key that has shares already. Each dealer deals its share.
    Shares {
        of: &'a GroupKey,
        /// Participants without such a share, and those that dealt badly before.
        barred: &'a BTreeSet<u16>,
    },
}

/// A dealing in the key.
pub(super) struct Part {
    pub(super) dealer: u16,
    /// The factor of the dealing; `None` for 1.
    pub(super) weight: Option<Scalar>,
}

impl Origin<'_> {
    pub(super) fn lets_deal(&self, dealer: u16) -> bool {
        match self {
            Origin::Chance => true,
            Origin::Shares { of, barred } => {
                usize::from(dealer) < of.share_keys.len() && !barred.contains(&dealer)
            }
        }
    }

    /// Checks the constant term of a dealing.
    pub(super) fn check(&self, dealer: u16, dealing: &Dealing) -> Result<(), BadDealing> {
        let Origin::Shares { of, .. } = self else { return Ok(()) };
        let share = of.share_keys.get(usize::from(dealer)).map(|key| key.0);
        let constant = dealing.commitment.first().map(|constant| constant.0);
        if share.is_some() && share == constant { Ok(()) } else { Err(BadDealing::OtherShare) }
    }

    /// Number of participants that may deal.
    pub(super) fn dealers(&self, setup: &Setup) -> usize {
        let participants = 0..u16::try_from(setup.participants()).unwrap_or(u16::MAX);
        participants.filter(|participant| self.lets_deal(*participant)).count()
    }

    /// Number of dealings that make up a key.
    pub(super) fn needed(&self, setup: &Setup) -> usize {
        match self {
            Origin::Chance => setup.threshold.into(),
            Origin::Shares { of, .. } => of.threshold.into(),
        }
    }

    /// The dealings that make up the key, among those of `dealers`. `None` if there are too few.
    pub(super) fn parts(&self, dealers: impl Iterator<Item = u16>) -> Option<Vec<Part>> {
        let Origin::Shares { of, .. } = self else {
            return Some(dealers.map(|dealer| Part { dealer, weight: None }).collect());
        };
        let dealers: Vec<u16> = dealers.take(of.threshold.into()).collect();
        let weights =
            curve::weights(&dealers).filter(|weights| weights.len() == usize::from(of.threshold))?;
        let part = |(dealer, weight)| Part { dealer, weight: Some(weight) };
        Some(dealers.into_iter().zip(weights).map(part).collect())
    }
}
