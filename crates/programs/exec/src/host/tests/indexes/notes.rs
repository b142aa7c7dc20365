//! A table of JSON, as programs in other languages have it. Its rows may lack a field, or have a null in it.

use serde_json::{Value, json};
use smr_state::{FieldDefault, Index, IndexDefinition, JsonField, JsonRange, Table, TextOrder};

use super::*;

pub(super) struct Notes {
    pub(super) table: Table<Vec<u8>, Vec<u8>>,
    by_room: Index<JsonRange, Vec<u8>, Vec<u8>>,
    /// What the program reads in a row without a floor.
    floor: Option<u8>,
}

impl Notes {
    pub(super) fn new(state: &mut State, floor: Option<u8>) -> Notes {
        let default =
            |floor: u8| FieldDefault { depth: 0, replaces_null: false, value: Some(floor.to_string()) };
        let field = |pointer: &str, defaults| JsonField {
            pointer: pointer.into(),
            order: TextOrder::Bytes,
            defaults,
        };
        let fields = vec![field("/floor", Vec::from_iter(floor.map(default))), field("/room", Vec::new())];
        let definition =
            IndexDefinition { table: "notes".into(), name: "room".into(), is_unique: false, fields };
        let table = state.table("notes");
        Notes { by_room: state.json_index(&table, definition), table, floor }
    }

    pub(super) fn draw_row(chance: &mut Chance) -> String {
        let mut row = json!({});
        for field in ["floor", "room"] {
            match chance.below(5) {
                4 => {}
                3 => row[field] = Value::Null,
                number => row[field] = number.into(),
            }
        }
        row.to_string()
    }

    pub(super) async fn compare_with_scans(&self, chance: &mut Chance) {
        let mut number = || chance.pick(&[None, Some(0), Some(1), Some(2)]);
        let ([floor, room], [start, end]) = ([number(), number()], [number(), number()]);
        for equal in [&[][..], &[floor], &[floor, room]] {
            self.compare(equal, [None, None]).await;
            if equal.len() < 2 {
                self.compare(equal, [start, end]).await;
            }
        }
    }

    async fn compare(&self, equal: &[Option<u64>], [start, end]: [Option<u64>; 2]) {
        let fields = |row: &[u8]| {
            let row: Value = serde_json::from_slice(row).unwrap();
            [row.get("floor").map_or(self.floor.map(u64::from), Value::as_u64), row["room"].as_u64()]
        };
        let is_within = |next: Option<u64>| {
            next.is_some_and(|next| (start.unwrap_or(0)..end.unwrap_or(u64::MAX)).contains(&next))
        };
        let mut expected = Vec::from_iter(self.table.view().await.iter());
        expected.retain(|(_, row)| {
            fields(row).starts_with(equal) && (start.or(end).is_none() || is_within(fields(row)[equal.len()]))
        });
        expected.sort_by_key(|(_, row)| fields(row));
        let [start, end] = [start, end].map(|bound| bound.map(|number| number.to_string()));
        let equal = equal.iter().map(|value| json!(value).to_string()).collect();
        let range = JsonRange { equal, start, end, starts_with: None };
        assert_eq!(self.by_room.select(&range).unwrap().rows().await, expected, "{range:?}");
    }
}
