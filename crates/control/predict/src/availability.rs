//! The share of time in which more than f replicas are down.
//!
//! Regions, zones and machines fail independently, and each takes all that it contains with it. So the
//! distribution of replicas that are down is the convolution of those of the parts, unless the whole is down.

/// Something that fails as a whole: a region, a zone or a machine.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Domain {
    /// The share of time in which it is down.
    pub down: f64,
    /// Replicas that run in it, and in none of its parts.
    pub replicas: usize,
    pub parts: Vec<Domain>,
}

impl Domain {
    #[must_use]
    pub fn of(down: f64, parts: impl Iterator<Item = Domain>) -> Domain {
        Domain { down, replicas: 0, parts: parts.collect() }
    }

    /// The share of time in which more than `faults` replicas are down.
    #[must_use]
    pub fn outage(&self, faults: u16) -> f64 {
        self.distribution().iter().skip(usize::from(faults) + 1).sum()
    }

    /// The probability of each number of replicas that are down, from none to all.
    fn distribution(&self) -> Vec<f64> {
        let mut own = vec![0.0; self.replicas + 1];
        own[0] = 1.0;
        let mut sum = self.parts.iter().fold(own, |sum, part| convolution(&sum, &part.distribution()));
        sum.iter_mut().for_each(|probability| *probability *= 1.0 - self.down);
        *sum.last_mut().expect("has the case of no replica") += self.down;
        sum
    }
}

fn convolution(one: &[f64], other: &[f64]) -> Vec<f64> {
    let mut sum = vec![0.0; one.len() + other.len() - 1];
    for (i, first) in one.iter().enumerate() {
        for (j, second) in other.iter().enumerate() {
            sum[i + j] += first * second;
        }
    }
    sum
}
