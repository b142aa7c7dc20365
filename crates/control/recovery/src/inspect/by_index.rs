//! The entries of an index that `--key` or `--prefix` selects.

use serde_json::Value;
use smr_rows::json;
use smr_rows::state::Keys;
use smr_state::{IndexDefinition, JsonRange, KeyBytes};

use super::Selection;
use crate::certified::ReadError;

/// Ascending ranges that do not overlap.
pub(super) fn ranges(index: &IndexDefinition, selection: &Selection) -> Result<Vec<Keys>, ReadError> {
    let (Selection::Key(typed) | Selection::Prefix(typed)) = selection;
    let text = String::from_utf8_lossy(typed);
    let readings = match selection {
        Selection::Prefix(_) if typed.is_empty() => return Ok(vec![Keys::default()]),
        _ if index.fields.is_empty() => return Ok(vec![of_rust(selection)]),
        Selection::Key(_) => equal(&text),
        Selection::Prefix(_) => vec![beginning(&text)],
    };
    let mut bounds = Vec::from_iter(readings.iter().filter_map(|range| index.bounds(range).ok()));
    if let ([], Err(error)) = (&bounds[..], index.bounds(&readings[0])) {
        return Err(ReadError::Selection(error.to_string()));
    }
    bounds.sort();
    bounds.dedup();
    Ok(bounds.into_iter().map(|(start, end)| Keys { start, end }).collect())
}

/// An index does not know the types of its fields, so `7` means both the number and the text.
fn equal(text: &str) -> Vec<JsonRange> {
    let readings = match list(text) {
        Some(values) => vec![values],
        None if json::is_valid(text) => vec![vec![text.to_owned()], vec![Value::from(text).to_string()]],
        None => vec![vec![Value::from(text).to_string()]],
    };
    readings.into_iter().map(|equal| JsonRange { equal, ..JsonRange::default() }).collect()
}

/// A text at the end of a list is the beginning of its field.
fn beginning(text: &str) -> JsonRange {
    let mut equal = list(text).unwrap_or_else(|| vec![Value::from(text).to_string()]);
    let starts_with = equal.last().and_then(|last| json::text(last)).map(String::from);
    equal.pop_if(|_| starts_with.is_some());
    JsonRange { equal, starts_with, ..JsonRange::default() }
}

fn list(text: &str) -> Option<Vec<String>> {
    (text.starts_with('[') && json::is_valid(text)).then(|| json::items(text).map(String::from).collect())
}

/// An entry is the pair of the fields and the row's key.
fn of_rust(selection: &Selection) -> Keys {
    let first_of_pair = |bytes: &[u8]| (bytes.to_vec(), Vec::<u8>::new()).key_bytes().to_vec();
    match selection {
        Selection::Key(fields) => Keys::with_prefix(&first_of_pair(fields)),
        Selection::Prefix(prefix) => {
            let ended = first_of_pair(prefix);
            Keys::with_prefix(&ended[..ended.len() - first_of_pair(&[]).len()])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_of_a_rust_program_is_selected_by_the_bytes_of_its_fields() {
        let selected = |selection| {
            let Keys { start, end } = of_rust(&selection);
            let range = start..end.unwrap();
            ["a", "an", "an\0", "ann", "b"]
                .map(|fields| u8::from(range.contains(&(fields, 7_u64).key_bytes().to_vec())))
        };
        assert_eq!(selected(Selection::Key("an".into())), [0, 1, 0, 0, 0]);
        assert_eq!(selected(Selection::Prefix("an".into())), [0, 1, 1, 1, 0]);
    }
}
