//! Compares a state with the result of reversing its migrations and running them again. A value that does not
//! return is lost by the reversal.

use std::collections::BTreeMap;

use serde_json::Value;
use smr_state::outline::CheckedPage;
use smr_state::{Chunk, PageReader, entry_name, is_differing, is_index};

/// Encoded keys with their values, sorted.
type Rows<'a> = Vec<(&'a [u8], &'a [u8])>;

/// For each collection with such values, their number and an example. Both are the chunks of an application.
pub(super) fn lost_rows(stored: &[Chunk], returned: &[Chunk]) -> Vec<String> {
    let (mut stored, mut returned) = (collections(stored), collections(returned));
    stored.retain(|name, pages| returned.get(name) != Some(pages));
    let lost = |(name, stored): (String, Vec<&Chunk>)| {
        let checked = |pages: Vec<&Chunk>| Vec::from_iter(pages.into_iter().filter_map(CheckedPage::new));
        let [stored, returned] = [stored, returned.remove(&name).unwrap_or_default()].map(checked);
        lost_in(&name, &rows(&stored), &rows(&returned))
    };
    stored.into_iter().filter_map(lost).collect()
}

fn lost_in(collection: &str, stored: &[(&[u8], &[u8])], returned: &[(&[u8], &[u8])]) -> Option<String> {
    let mut lost = stored.iter().filter(|(key, value)| {
        let found = returned.binary_search_by_key(key, |(key, _)| *key);
        !found.is_ok_and(|index| has_returned(value, returned[index].1))
    });
    let first = entry_name(collection, lost.next()?.0);
    Some(match lost.count() {
        0 => first,
        more => format!("{first} and {more} more of its rows"),
    })
}

fn collections(chunks: &[Chunk]) -> BTreeMap<String, Vec<&Chunk>> {
    let mut all = BTreeMap::<String, Vec<&Chunk>>::new();
    let Some((mut reader, pages)) = PageReader::begin(chunks) else { return all };
    for page in pages {
        if let Some((name, _)) = reader.read(page).filter(|(name, _)| !is_index(name)) {
            all.entry(name.to_owned()).or_default().push(page);
        }
    }
    all
}

fn rows(pages: &[CheckedPage]) -> Rows<'_> {
    let all = pages.iter().flat_map(CheckedPage::entries);
    let mut rows = Vec::from_iter(all.filter(|(_, value)| !is_differing(value)));
    rows.sort_unstable();
    rows
}

fn has_returned(stored: &[u8], returned: &[u8]) -> bool {
    let json =
        |value: &[u8]| serde_json::from_slice(&smr_wire::decode::<Vec<u8>>(value, value.len()).ok()?).ok();
    stored == returned
        || json(stored).zip(json(returned)).is_some_and(|(stored, returned): (Value, Value)| {
            // Equal ones differ in digits that a float lacks.
            stored != returned && is_within(&stored, &returned)
        })
}

/// A migration may add the default of a later field, and omit a null.
fn is_within(stored: &Value, returned: &Value) -> bool {
    match (stored, returned) {
        (Value::Object(fields), Value::Object(_)) => {
            fields.iter().all(|(name, value)| is_within(value, &returned[name]))
        }
        (Value::Array(stored), Value::Array(returned)) => {
            stored.len() == returned.len()
                && stored.iter().zip(returned).all(|(one, other)| is_within(one, other))
        }
        _ => stored == returned,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn returns(stored: &str, returned: &str) -> bool {
        let [stored, returned] = [stored, returned].map(|json| smr_wire::encode(&json.as_bytes().to_vec()));
        has_returned(&stored, &returned)
    }

    #[test]
    fn a_value_may_gain_fields_but_loses_no_part() {
        assert!(returns(r#"{"a":[{"b":1}],"c":null}"#, r#"{"a":[{"b":1,"d":2}]}"#));
        assert!(!returns(r#"{"cents":399}"#, r#"{"cents":300}"#));
        assert!(!returns(r#"{"email":"a@b"}"#, r#"{"email":null}"#));
        assert!(!returns("[1,2]", "[1]"));
        assert!(!returns("0.10000000000000000001", "0.1"));
    }

    #[test]
    fn changed_and_removed_rows_are_lost_and_added_ones_are_not() {
        let stored: Rows<'_> = vec![(b"a", b"1"), (b"b", b"2"), (b"c", b"3")];
        let lost = lost_in("t", &stored, &[(b"a", b"1"), (b"b", b"0")]);
        assert_eq!(lost.unwrap(), "key `b` of `t` and 1 more of its rows");
        assert_eq!(lost_in("t", &stored[1..], &stored), None);
    }
}
