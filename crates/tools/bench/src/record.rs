//! Records as `kv` stores them: all fields of a record in one value.
//!
//! ```text
//!   AAAABBBBCCCC      fields of equal length, without separators
//!   AA BBBB C         fields of different lengths, separated by spaces
//! ```

use std::ops::Range;

/// The format of a workload's records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Layout {
    /// Number of fields, at least 1.
    pub(super) fields: u32,
    /// Length of the longest field.
    pub(super) field_bytes_max: u32,
    /// Whether all fields have this length.
    pub(super) is_fixed: bool,
}

impl Layout {
    pub(super) fn record_bytes_max(self) -> u64 {
        let spaces = if self.is_fixed { 0 } else { self.fields - 1 };
        u64::from(self.fields) * u64::from(self.field_bytes_max) + u64::from(spaces)
    }

    /// The record with these fields.
    pub(super) fn join(self, fields: &[Vec<u8>]) -> Vec<u8> {
        if self.is_fixed { fields.concat() } else { fields.join(&b' ') }
    }

    /// Parses `value` as a record. Returns the value itself if it is not a record of this workload.
    pub(super) fn read(self, value: Vec<u8>) -> Result<Record, Vec<u8>> {
        match self.split(&value) {
            Some(fields) => Ok(Record { value, fields }),
            None => Err(value),
        }
    }

    /// The position of each field in `value`.
    fn split(self, value: &[u8]) -> Option<Vec<Range<usize>>> {
        let length = self.field_bytes_max as usize;
        let (mut fields, mut start) = (Vec::new(), 0);
        while fields.len() < self.fields as usize {
            let rest = value.get(start..)?;
            let end = if self.is_fixed { length } else { next_space(rest) };
            if end > length.min(rest.len()) {
                return None;
            }
            fields.push(start..start + end);
            start += end + usize::from(!self.is_fixed);
        }
        let is_all = fields.last()?.end == value.len();
        is_all.then_some(fields)
    }
}

/// A value that is a record of the workload. Only [`Layout::read`] creates it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Record {
    value: Vec<u8>,
    fields: Vec<Range<usize>>,
}

impl Record {
    /// The record with another content of field `field`, counted from 0.
    pub(super) fn with(mut self, field: usize, content: Vec<u8>) -> Vec<u8> {
        self.value.splice(self.fields[field].clone(), content);
        self.value
    }
}

fn next_space(text: &[u8]) -> usize {
    text.iter().position(|byte| *byte == b' ').unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_distinguished_from_other_values_and_gives_its_fields() {
        let fixed = Layout { fields: 3, field_bytes_max: 2, is_fixed: true };
        let varying = Layout { is_fixed: false, ..fixed };
        assert_eq!(fixed.split(b"aabbcc"), Some(vec![0..2, 2..4, 4..6]));
        assert_eq!(varying.split(b"aa b "), Some(vec![0..2, 3..4, 5..5]));
        assert_eq!((fixed.record_bytes_max(), varying.record_bytes_max()), (6, 8));
        for other in [&b""[..], b"aabb", b"aabbccd", b"(none)d"] {
            assert_eq!(fixed.split(other), None, "{other:?}");
        }
        for other in [&b"aa b"[..], b"aa b c d", b"aaa b c", b"(none)"] {
            assert_eq!(varying.split(other), None, "{other:?}");
        }
        for layout in [fixed, varying] {
            let fields = [b"ab".to_vec(), b"cd".to_vec(), b"ef".to_vec()];
            let record = layout.read(layout.join(&fields)).expect("a record");
            let changed = layout.join(&[b"ab".to_vec(), b"xy".to_vec(), b"ef".to_vec()]);
            assert_eq!(record.with(1, b"xy".to_vec()), changed);
        }
    }
}
