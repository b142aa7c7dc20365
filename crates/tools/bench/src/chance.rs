//! Random numbers and distributions of a workload. The same seed gives the same numbers. Source for the
//! Zipfian distribution: Gray et al., Quickly Generating Billion-Record Synthetic Databases, SIGMOD 1994,
//! with the constant of YCSB.

use std::ops::RangeInclusive;

use smr_sim::rng::Rng;

/// At least 0 and less than 1, in steps of 2^-53.
pub(super) fn fraction(rng: &mut Rng) -> f64 {
    float(rng.draw() >> 11) / float(1 << 53)
}

/// A number below `end`, which is at least 1. For the sizes here, the bias is negligible.
pub(super) fn below(rng: &mut Rng, end: u64) -> u64 {
    let product = u128::from(rng.draw()) * u128::from(end);
    u64::try_from(product >> 64).expect("below a number of that size")
}

/// A distribution of lengths.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Lengths {
    Uniform(RangeInclusive<u32>),
    /// The shortest length, and the distribution of what is added to it. Short lengths are the most frequent.
    Zipfian(u32, Zipfian),
    /// Lengths with their weights. The sum of the weights is at least 1.
    Weighted(Vec<(u32, u32)>),
}

impl Lengths {
    pub(super) fn zipfian(range: &RangeInclusive<u32>) -> Lengths {
        Lengths::Zipfian(*range.start(), Zipfian::new(u64::from(range.end() - range.start()) + 1))
    }

    pub(super) fn longest(&self) -> u32 {
        match self {
            Lengths::Uniform(range) => *range.end(),
            Lengths::Zipfian(shortest, beyond) => shortest + narrow(beyond.items - 1),
            Lengths::Weighted(lengths) => lengths.iter().map(|(length, _)| *length).max().unwrap_or(0),
        }
    }

    pub(super) fn draw(&self, rng: &mut Rng) -> u32 {
        match self {
            Lengths::Uniform(range) => {
                range.start() + narrow(below(rng, u64::from(range.end() - range.start()) + 1))
            }
            Lengths::Zipfian(shortest, beyond) => shortest + narrow(beyond.draw(rng)),
            Lengths::Weighted(lengths) => {
                let mut left = below(rng, lengths.iter().map(|(_, weight)| u64::from(*weight)).sum());
                let drawn = lengths.iter().find(|(_, weight)| {
                    let is_drawn = left < u64::from(*weight);
                    left = left.saturating_sub(u64::from(*weight));
                    is_drawn
                });
                drawn.expect("below the sum of all weights").0
            }
        }
    }
}

fn narrow(length: u64) -> u32 {
    u32::try_from(length).expect("within a range of lengths")
}

/// Skew of the Zipfian distribution: item i has a probability proportional to 1 / (i+1)^THETA.
pub(super) const THETA: f64 = 0.99;

/// Numbers from 0, with falling probability.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Zipfian {
    items: u64,
    zeta: f64,
    eta: f64,
}

impl Zipfian {
    pub(super) fn new(items: u64) -> Zipfian {
        let zeta = zeta(items);
        let n = float(items);
        let eta = (1.0 - (2.0 / n).powf(1.0 - THETA)) / (1.0 - ZETA_OF_TWO / zeta);
        Zipfian { items, zeta, eta }
    }

    pub(super) fn resize(&mut self, items: u64) {
        if items != self.items {
            *self = Zipfian::new(items);
        }
    }

    pub(super) fn draw(&self, rng: &mut Rng) -> u64 {
        let u = fraction(rng);
        let weight = u * self.zeta;
        if weight < 1.0 || self.items == 1 {
            return 0;
        }
        if weight < ZETA_OF_TWO || self.items == 2 {
            return 1;
        }
        let n = float(self.items);
        let item = n * (self.eta * u - self.eta + 1.0).powf(1.0 / (1.0 - THETA));
        whole(item).min(self.items - 1)
    }
}

/// The sum of 1 / i^THETA for i = 1 and 2.
pub(super) const ZETA_OF_TWO: f64 = 1.503_477_775_028_359_4;

/// The sum of 1 / i^THETA for i = 1 to `items`. The first terms are added exactly, because they change
/// quickly. The Euler-Maclaurin formula gives the others, so that growing services cost no time.
pub(super) fn zeta(items: u64) -> f64 {
    const EXACT: u64 = 64;
    let exact: f64 = (1..=items.min(EXACT)).map(|i| float(i).powf(-THETA)).sum();
    if items <= EXACT {
        return exact;
    }
    let (first, last) = (float(EXACT), float(items));
    let integral = (last.powf(1.0 - THETA) - first.powf(1.0 - THETA)) / (1.0 - THETA);
    let ends = (last.powf(-THETA) - first.powf(-THETA)) / 2.0;
    let slopes = THETA / 12.0 * (first.powf(-THETA - 1.0) - last.powf(-THETA - 1.0));
    exact + integral + ends + slopes
}

#[expect(clippy::cast_precision_loss, reason = "a chooser needs no more than 53 bits")]
pub(super) fn float(number: u64) -> f64 {
    number as f64
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the conversion saturates, and choosers want the whole part"
)]
pub(super) fn whole(number: f64) -> u64 {
    number as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_drawn_as_often_as_they_weigh() {
        let (lengths, mut rng) = (Lengths::Weighted(vec![(10, 1), (20, 0), (30, 3)]), Rng::new(1));
        let drawn: Vec<u32> = (0..10_000).map(|_| lengths.draw(&mut rng)).collect();
        let count = |length| drawn.iter().filter(|drawn| **drawn == length).count();
        assert_eq!((count(10) + count(30), lengths.longest()), (10_000, 30));
        assert!((2300..=2700).contains(&count(10)), "{}", count(10));
    }

    #[test]
    fn the_sum_for_ten_thousand_million_items_is_the_constant_that_ycsb_states() {
        assert!((zeta(10_000_000_000) - 26.469_028_201_783_02).abs() < 1e-6);
        assert!((zeta(2) - ZETA_OF_TWO).abs() < 1e-15);
        let exact: f64 = (1..=5000).map(|i| float(i).powf(-THETA)).sum();
        assert!((zeta(5000) - exact).abs() < 1e-9);
    }
}
