//! Regions, and the latencies between them.

use std::time::Duration;

/// A host: the index of a replica, or the index of a client plus the number of replicas.
pub type Host = usize;

pub const REGIONS_MAX: usize = 64;

/// Maximum round-trip time in milliseconds.
pub const ROUND_TRIP_MS_MAX: u64 = 60_000;

/// Regions and their latencies. Hosts are distributed over them in turn.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Regions {
    names: Vec<String>,
    /// The latency from each region to each other one, in microseconds.
    one_way_us: Vec<Vec<u64>>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RegionsError {
    /// The table is empty.
    #[error(
        "no region is named; write one line for each: its name and its round-trip times in ms to all of them"
    )]
    Empty,
    /// The table has more than [`REGIONS_MAX`] regions.
    #[error("{0} regions, but there may be {REGIONS_MAX} at most")]
    TooMany(usize),
    /// The number of times in a line differs from the number of regions.
    #[error("{region} has {found} round-trip times, but there are {wanted} regions, and itself counts")]
    Count { region: String, found: usize, wanted: usize },
    /// A field is not a time.
    #[error("{region}: {text:?} is not a round-trip time in ms, from 0 to {ROUND_TRIP_MS_MAX}")]
    Time { region: String, text: String },
}

impl Regions {
    /// Five regions on four continents.
    pub fn five() -> Regions {
        Regions::parse(include_str!("regions/five.txt")).expect("a table that makes sense")
    }

    /// Parses a table. Each line has the name of a region and its round-trip times in ms to all regions,
    /// itself included, in the order of the lines. A comment starts with #.
    ///
    /// # Errors
    /// [`RegionsError`].
    pub fn parse(text: &str) -> Result<Regions, RegionsError> {
        let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
        let rows: Vec<Vec<&str>> =
            lines.filter(|line| !line.is_empty()).map(|line| line.split_whitespace().collect()).collect();
        if rows.is_empty() {
            return Err(RegionsError::Empty);
        }
        if rows.len() > REGIONS_MAX {
            return Err(RegionsError::TooMany(rows.len()));
        }
        let mut regions = Regions { names: Vec::new(), one_way_us: Vec::new() };
        for row in &rows {
            let (region, times) = (row[0].to_string(), &row[1..]);
            if times.len() != rows.len() {
                return Err(RegionsError::Count { region, found: times.len(), wanted: rows.len() });
            }
            let delays = times.iter().map(|time| {
                one_way_us(time)
                    .ok_or_else(|| RegionsError::Time { region: region.clone(), text: (*time).to_string() })
            });
            regions.one_way_us.push(delays.collect::<Result<_, _>>()?);
            regions.names.push(region);
        }
        Ok(regions)
    }

    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// The latency between two hosts, in microseconds.
    pub fn one_way_us(&self, from: Host, to: Host) -> u64 {
        let count = self.names.len();
        self.one_way_us[from % count][to % count]
    }
}

/// Half of a round-trip time.
fn one_way_us(text: &str) -> Option<u64> {
    let ms: f64 = text.parse().ok()?;
    let half = Duration::try_from_secs_f64(ms / 2000.0).ok()?;
    u64::try_from(half.as_micros()).ok().filter(|us| *us <= ROUND_TRIP_MS_MAX * 500)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_stand_in_regions_by_turns() {
        let five = Regions::five();
        assert_eq!(five.names().len(), 5);
        assert_eq!(five.one_way_us(0, 1), 46_000);
        assert_eq!(five.one_way_us(1, 5), 46_000);
        assert_eq!(five.one_way_us(3, 8), 250);
        for from in 0..5 {
            for to in 0..5 {
                assert_eq!(five.one_way_us(from, to), five.one_way_us(to, from));
            }
        }
    }

    #[test]
    fn a_table_that_makes_no_sense_is_refused_with_the_reason() {
        assert_eq!(Regions::parse("# nothing\n"), Err(RegionsError::Empty));
        let short = Regions::parse("here 0 1\nthere 1\n");
        assert_eq!(short, Err(RegionsError::Count { region: "there".into(), found: 1, wanted: 2 }));
        for text in ["-1", "NaN", "inf", "1e9", "x"] {
            let wrong = Regions::parse(&format!("here {text}"));
            assert_eq!(wrong, Err(RegionsError::Time { region: "here".into(), text: text.into() }));
        }
        assert_eq!(Regions::parse(&"a 1\n".repeat(65)), Err(RegionsError::TooMany(65)));
    }
}
