//! The processor cores of a replica: a fixed number, or a range within which the limit follows the load.

use std::fmt;
use std::num::NonZeroUsize;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use smr_text::numbers::{decimal, whole, with_point};

/// As text: `2`, `0.5` or `2-8`. It is stored as a number if it is a whole one, as releases store it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub struct Cores {
    least: Millicores,
    most: Millicores,
}

impl Cores {
    /// The upper bound is at most so many times the lower one. Replicas mark a command as endless on the
    /// assumption that no correct replica is ten times slower than the others.
    pub const SPREAD_MAX: u32 = 4;
    /// Below this, a replica misses its timeouts without any load.
    const MIN: Millicores = Millicores(100);
    /// Enough for any replica, and a typing error is noticed.
    const MAX: Millicores = Millicores(1_024_000);

    /// The lower bound, in cores.
    #[must_use]
    pub fn least(self) -> f64 {
        self.least.cores()
    }

    /// The upper bound, in cores.
    #[must_use]
    pub fn most(self) -> f64 {
        self.most.cores()
    }

    /// The lower and the upper bound.
    #[must_use]
    pub fn bounds(self) -> (Millicores, Millicores) {
        (self.least, self.most)
    }

    #[must_use]
    pub fn is_range(self) -> bool {
        self.least < self.most
    }

    /// The number of threads that can use the upper bound.
    #[must_use]
    pub fn threads(self) -> NonZeroUsize {
        NonZeroUsize::new(self.most.0.div_ceil(Millicores::PER_CORE) as usize).unwrap_or(NonZeroUsize::MIN)
    }
}

impl FromStr for Cores {
    type Err = BadCores;

    fn from_str(text: &str) -> Result<Cores, BadCores> {
        let text = text.trim().to_lowercase().replace(['–', '—', '−'], "-").replace("..", "-");
        let text = text.trim_end_matches("cores").trim_end_matches("core").replace(" to ", "-");
        let (least, most) = text.split_once('-').unwrap_or((&text, &text));
        let (least, most) = (bound(least)?, bound(most)?);
        if least > most {
            return Err(BadCores::Reversed);
        }
        if most.0 > least.0 * Cores::SPREAD_MAX {
            let least = Millicores(most.0.div_ceil(Cores::SPREAD_MAX));
            return Err(BadCores::TooWide(Cores { least, most }));
        }
        Ok(Cores { least, most })
    }
}

impl fmt::Display for Cores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_range() { write!(f, "{}-{}", self.least, self.most) } else { self.most.fmt(f) }
    }
}

/// Thousandths of a core. It is shown in cores.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Millicores(pub u32);

impl Millicores {
    const PER_CORE: u32 = 1000;

    /// The nearest value, which saturates.
    #[must_use]
    pub fn from_cores(cores: f64) -> Millicores {
        Millicores(u32::try_from(whole(cores * f64::from(Millicores::PER_CORE))).unwrap_or(u32::MAX))
    }

    #[must_use]
    pub fn cores(self) -> f64 {
        f64::from(self.0) / f64::from(Millicores::PER_CORE)
    }
}

impl fmt::Display for Millicores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cores().fmt(f)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadCores {
    #[error("say a number such as 2 or 0.5, or a range such as \"2-8\"")]
    NoNumber,
    #[error("say {} to {}", Cores::MIN, Cores::MAX)]
    OutOfBounds,
    #[error("the lower bound comes first, as in \"2-8\"")]
    Reversed,
    #[error("the upper bound is at most {max} times the lower one, as in \"{0}\"", max = Cores::SPREAD_MAX)]
    TooWide(Cores),
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Stored {
    Whole(u32),
    Text(String),
}

impl TryFrom<Stored> for Cores {
    type Error = BadCores;

    fn try_from(stored: Stored) -> Result<Cores, BadCores> {
        match stored {
            Stored::Whole(cores) => cores.to_string().parse(),
            Stored::Text(text) => text.parse(),
        }
    }
}

impl From<Cores> for Stored {
    fn from(cores: Cores) -> Stored {
        let text = cores.to_string();
        text.parse().map_or(Stored::Text(text), Stored::Whole)
    }
}

/// `2`, `0.5`, `0,5` or `500m`.
fn bound(text: &str) -> Result<Millicores, BadCores> {
    let text = with_point(text.trim());
    let cores = match text.strip_suffix('m') {
        Some(thousandths) => decimal(thousandths.trim()).map(|n| n / f64::from(Millicores::PER_CORE)),
        None => decimal(&text),
    };
    let bound = Millicores::from_cores(cores.ok_or(BadCores::NoNumber)?);
    if (Cores::MIN..=Cores::MAX).contains(&bound) { Ok(bound) } else { Err(BadCores::OutOfBounds) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cores_are_read_as_people_write_them() {
        for (shown, texts) in [
            ("2", &["2", "2.0", " 2 Cores", "2-2", "2000m"][..]),
            ("0.5", &["0.5", "0,5", "500m", "500 m"]),
            ("2-8", &["2-8", "2 – 8", "2..8", "2 to 8 cores"]),
            ("0.125-0.5", &["0.125-0.5", "0,125–0,5", "125m-500m"]),
        ] {
            for text in texts {
                assert_eq!(text.parse::<Cores>().map(|cores| cores.to_string()), Ok(shown.into()), "{text}");
            }
        }
        for (help, texts) in [
            ("a range such as", &["", "-", "-2", "2-", "1-2-3", "many", "nan", "inf", "1,000"][..]),
            ("say 0.1 to 1024", &["0", "50m", "1025", "0-2", "99999999999999999999"]),
            ("comes first", &["8-2"]),
            ("4 times the lower one, as in \"2-8\"", &["1-8", "1.999-8"]),
        ] {
            for text in texts {
                let error = text.parse::<Cores>().unwrap_err().to_string();
                assert!(error.contains(help), "{text}: {error}");
            }
        }
    }

    #[test]
    fn a_whole_number_is_stored_as_a_number_and_threads_are_for_the_upper_bound() {
        for (json, threads) in [("2", 2), ("\"0.5\"", 1), ("\"1-2.5\"", 3)] {
            let cores: Cores = serde_json::from_str(json).unwrap();
            assert_eq!(serde_json::to_string(&cores).unwrap(), json);
            assert_eq!(cores.threads().get(), threads);
        }
        assert!(serde_json::from_str::<Cores>("0").is_err());
    }
}
