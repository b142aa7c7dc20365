//! Lengths of the fields of records.

use smr_text::words::quoted;

use super::RECORD_BYTES_MAX;
use super::reader::Reader;
use crate::chance::Lengths;

#[derive(Clone, Copy)]
enum Kind {
    Constant,
    Uniform,
    Zipfian,
    Histogram,
}

/// Reads the lengths from a workload. `other_file` reads a file with a histogram.
pub(super) fn read(
    reader: &mut Reader<'_>,
    other_file: impl FnOnce(&str) -> Result<String, String>,
) -> Lengths {
    let bytes_max = u32::try_from(RECORD_BYTES_MAX).expect("a part of a command");
    let longest = reader.length("fieldlength", 100, 0..=bytes_max);
    let kinds = [
        ("constant", Kind::Constant),
        ("uniform", Kind::Uniform),
        ("zipfian", Kind::Zipfian),
        ("histogram", Kind::Histogram),
    ];
    match reader.choice("fieldlengthdistribution", &kinds) {
        Kind::Constant => Lengths::Uniform(longest..=longest),
        Kind::Uniform => {
            Lengths::Uniform(reader.length("minfieldlength", longest.min(1), 0..=longest)..=longest)
        }
        Kind::Zipfian => {
            Lengths::zipfian(&(reader.length("minfieldlength", longest.min(1), 0..=longest)..=longest))
        }
        Kind::Histogram => {
            let name = reader.text("fieldlengthhistogram").unwrap_or("hist.txt").to_owned();
            let weights = other_file(&name).and_then(|text| {
                weights(&text).ok_or_else(|| format!("{} is no histogram of lengths", quoted(&name)))
            });
            Lengths::Weighted(weights.unwrap_or_else(|why| {
                let help = "the first line is `BlockSize`, a tab and a number of bytes; then each line is the number of a \
                            block, from 0, a tab and its weight";
                reader.wrong(&["fieldlengthhistogram", "fieldlengthdistribution"], why, help);
                vec![(1, 1)]
            }))
        }
    }
}

/// The lengths of a histogram with their weights. Each block counts with its greatest length.
fn weights(text: &str) -> Option<Vec<(u32, u32)>> {
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    let block: u32 = lines.next()?.strip_prefix("BlockSize")?.trim().parse().ok()?;
    let weight = |line: &str| {
        let (number, weight) = line.split_once('\t')?;
        let length = number.trim().parse::<u32>().ok()?.checked_add(1)?.checked_mul(block)?;
        Some((length, weight.trim().parse().ok()?))
    };
    let weights: Vec<(u32, u32)> = lines.map(weight).collect::<Option<_>>()?;
    let has_weight = block > 0 && weights.iter().any(|(_, weight)| *weight > 0);
    has_weight.then_some(weights)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_histogram_weighs_the_longest_length_of_each_block() {
        assert_eq!(weights("BlockSize\t50\n0\t3\n2\t1\r\n\n"), Some(vec![(50, 3), (150, 1)]));
        for other in [
            "",
            "0\t3\n",
            "BlockSize\t0\n0\t1\n",
            "BlockSize\t5\n",
            "BlockSize\t5\n0 1\n",
            "BlockSize\t5\n0\t0\n",
        ] {
            assert_eq!(weights(other), None, "{other:?}");
        }
    }
}
