mod databases;

use std::io::Write;

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

const CLEAN: &str =
    "id,name,born,weight,insured\n007,\"Änne, M\",1980-03-04,1234.5,true\nb,Bo,1975-12-25,,false\n";

fn patient() -> Value {
    json!({"$ref": "#/$defs/P", "$defs": {"P": {"required": ["name"], "properties": {
        "name": {"type": "string"},
        "born": {"type": "string", "format": "date"},
        "seen": {"type": "string", "format": "date-time"},
        "bed": {"type": "integer"},
        "weight": {"anyOf": [{"type": "number"}, {"type": "null"}]},
        "insured": {"type": "boolean"},
    }}}})
}

fn by_id() -> Options {
    Options { key_column: Some("id".into()), ..Options::default() }
}

/// The keys and values, or else the problems or the error.
fn read_as(schema: Value, options: &Options, bytes: impl AsRef<[u8]>) -> String {
    read_into(Some("t".into()), schema, options, bytes)
}

fn read_into(table: Option<String>, schema: Value, options: &Options, bytes: impl AsRef<[u8]>) -> String {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(bytes.as_ref()).unwrap();
    let to = Destination { table, is_json: true, schema, row_bytes_max: 1000 };
    let show = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match Input(file).check(&to, options, &|_| {}) {
        Ok(mut checked) if checked.bad == 0 => {
            let rows = checked.from(0).unwrap().take(usize::MAX, b"", usize::MAX).unwrap();
            Vec::from_iter(rows.iter().map(|row| format!("{} {}", show(&row.key), show(&row.value))))
                .join("\n")
        }
        Ok(bad) => {
            Vec::from_iter(bad.problems.iter().map(|it| format!("{}: {}", it.line, it.reason))).join("\n")
        }
        Err(Error::Content { why, help }) => format!("{why}; {help}"),
        Err(other) => panic!("{other}"),
    }
}

fn read(bytes: impl AsRef<[u8]>) -> String {
    let options = if bytes.as_ref().starts_with(b"_key") { Options::default() } else { by_id() };
    read_as(patient(), &options, bytes)
}

/// Reads a column with these cells.
fn column(options: &Options, name: &str, cells: &str) -> String {
    let rows = Vec::from_iter(cells.split('|').map(|cell| format!("k;n;{cell}")));
    let all = read_as(patient(), options, format!("id;name;{name}\n{}", rows.join("\n")));
    all.replace(&format!("k {{\"name\":\"n\",\"{name}\":"), "").replace(['}', '"'], "").replace('\n', "|")
}

#[test]
fn a_sheet_reads_alike_however_it_was_saved() {
    let clean = read(CLEAN);
    assert_eq!(
        clean,
        r#"007 {"name":"Änne, M","born":"1980-03-04","weight":1234.5,"insured":true}
b {"name":"Bo","born":"1975-12-25","weight":null,"insured":false}"#
    );
    let german =
        "ID ; Name;BORN;Weight;Insured;\n007;Änne, M;04.03.1980;1.234,5;WAHR;\n;;;;;\nb; Bo ;25.12.1975;;no;";
    for text in [
        CLEAN.replace('\n', "\r\n"),
        CLEAN.replace('\n', "\r"),
        CLEAN.replace('\n', "\n  \n"),
        CLEAN.replace("\"Änne, M\"", " \"Änne, M\" "),
        format!("\u{feff}Patients, ward 3\nname,Dr. X\n\n{CLEAN}"),
        german.to_owned(),
        german.replace(';', "\t"),
        format!("sep=^\n{}", german.replace(';', "^")),
    ] {
        assert_eq!(read(&text), clean, "{text}");
        let marked = format!("\u{feff}{}", smr_text::unmarked(&text));
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(read(Vec::from_iter(marked.encode_utf16().flat_map(unit))), clean, "{text}");
        }
    }
    let unmarked = Vec::from_iter(CLEAN.encode_utf16().flat_map(u16::to_le_bytes));
    assert!(read(&unmarked).starts_with("line 1 is not in UTF-8; save the file as UTF-8"));
    assert_eq!(
        read_as(patient(), &Options { encoding: "utf-16le".parse().ok(), ..by_id() }, unmarked),
        clean
    );
    let (legacy, ..) = encoding_rs::WINDOWS_1252.encode(CLEAN);
    let refusal = read(&legacy);
    assert!(refusal.starts_with("line 2 is not in UTF-8") && refusal.contains("--encoding"), "{refusal}");
    assert_eq!(read_as(patient(), &Options { encoding: "Latin-1".parse().ok(), ..by_id() }, legacy), clean);
}

#[test]
fn only_a_flag_or_its_own_column_decides_an_ambiguous_cell() {
    let stated = Options {
        decimal: Some(Decimal::Comma),
        dates: "MM/DD/YYYY".parse().ok(),
        time_zone: "UTC".parse().ok(),
        ..by_id()
    };
    for (options, name, cells, expected) in [
        (&by_id(), "weight", "1.234|0.125|1,234,567|-.5|1.234e3", "1.234|0.125|1234567|-0.5|1.234e3"),
        (&by_id(), "weight", "1.234|1\u{a0}234,5", "1234|1234.5"),
        (&by_id(), "weight", "7|1,234", "3: `weight`: 1,234 is ambiguous; add --decimal"),
        (&by_id(), "weight", "1.234|1,5|1.5", "2: `weight`: 1.234 is ambiguous"),
        (&by_id(), "weight", "1,23,4", "2: `weight`: 1,23,4 is no number"),
        (&stated, "weight", "1.234|1,234", "1234|1.234"),
        (&stated, "weight", "1.5", "2: `weight`: 1.5 does not fit --decimal"),
        (&by_id(), "bed", "1,5", "2: `bed`: 1,5 is no whole number"),
        (&by_id(), "bed", "1.23457E+11", "2: `bed`: 1.23457E+11 was rounded"),
        (&by_id(), "born", "1/2/2024|1/31/2024|3-Feb-2024 0:00", "2024-01-02|2024-01-31|2024-02-03"),
        (&by_id(), "born", "2/2/2024|1/2/2024", "3: `born`: 1/2/2024 is ambiguous; add --dates"),
        (&stated, "born", "1/2/2024|2024/03/04|May 6, 2024", "2024-01-02|2024-03-04|2024-05-06"),
        (&by_id(), "born", "31.12.24", "2: `born`: 31.12.24 has no century"),
        (&by_id(), "born", "45322", "2: `born`: 45322 is no date, but may be the serial"),
        (&by_id(), "born", "1900-02-29", "2: `born`: 1900-02-29 is no date"),
        (&stated, "seen", "1/2/2024 12:05 AM", "2024-01-02T00:05:00Z"),
        (&by_id(), "seen", "2024-01-02 13:04:05.5+02", "2024-01-02T13:04:05.5+02:00"),
    ] {
        let found = column(options, name, cells);
        assert!(found.starts_with(expected), "{cells}: {found}");
    }
}

#[test]
fn a_file_that_could_lose_or_invent_a_row_is_refused_with_its_cause() {
    for (text, expected) in [
        ("id,name\na,\"open\nb,B\nc,\"C\"\n", "line 2: cell 2 begins with a quote"),
        ("id,name\na,A\nb,\"cut", "line 3: cell 2 begins with a quote"),
        ("id,name\r\n\r\na,\"two\r\nlines\"\r\nb,B,x\r\n", "5: it has 3 cells"),
        ("id,name,bed\na,A\n", "2: it has 2 cells"),
        ("a,A\nid,name\nz,Z\n", "line 1 looks like a row"),
        ("id,name\na,A\nid,name\n", "3: it repeats the header"),
        ("id,name,bed\na,A,1\nTotal,,1\n", "line 3 looks like a row of totals; --last-line 2"),
        ("id,name,wieght\na,A,1\n", "the program has no field for the column `wieght`; add --rename"),
        ("id,name,Name\na,A,B\n", "two columns"),
        ("id,bed\na,1\n", "it has no column for the field `name`"),
        ("id,name\n,A\n", "2: its key in `id` is empty"),
        ("id,name\n1.23457E+11,A\n", "2: its key was rounded"),
        ("_key,name\r\na,A\r\nb,B", "its last line has no end"),
        ("_key,name\na,A\n\u{feff}_key,name\n", "3: it repeats the header"),
        ("_key;weight\na;61,5\n", "2: the number 61,5 has a comma"),
        ("id,name\n", "it has no rows"),
        ("[{\"id\":1}]", "it is one JSON array"),
        ("{\"id\":1}\n\n{\"id\":2,", "1: it has no field `name`\n3: it is no JSON"),
        ("{\"id\":1,\"name\":\"a\",\"Name\":\"b\"}", "1: it has the field `name` twice"),
    ] {
        assert!(read(text).starts_with(expected), "{text}: {}", read(text));
    }
}

#[test]
fn a_column_without_a_declared_type_has_one_type_and_keeps_leading_zeros() {
    let found = read_as(Value::Null, &by_id(), "id,zip,n,ok\n1,99999,2.5,TRUE\n2,01234,3,\n");
    let expected = r#"1 {"id":"1","zip":"99999","n":2.5,"ok":true}
2 {"id":"2","zip":"01234","n":3}"#;
    assert_eq!(found, expected);
    assert_eq!(read_as(json!({"type": "integer"}), &Options::default(), "key,value\na,7"), "a 7");
}

#[test]
fn an_export_gives_the_rows_of_one_table_with_all_their_digits() {
    let lines = r#"{"table":"t","key":"a","value":{"n":0.12345678901234567890123}}
{"table":"u","key":"a","value":1}
{"timer":"t","due":1}
{"table":"t","key_base64":"Yg==","value_base64":"eA=="}"#;
    assert_eq!(read_as(patient(), &Options::default(), lines), "a {\"n\":0.12345678901234567890123}\nb x");
}

#[test]
fn a_named_key_column_counts_also_beside_that_of_an_export() {
    let found = read_as(Value::Null, &by_id(), "_key,id\na,b\n");
    assert!(found.starts_with("b {"), "{found}");
}

#[test]
fn an_export_keeps_its_types_through_a_spreadsheet() {
    let found = read("_key;a;b;c;d\r\n'_key;TRUE;FALSCH;'TRUE;'1,5\r\n");
    assert_eq!(found, r#"_key {"a":true,"b":false,"c":"TRUE","d":"1,5"}"#);
}

proptest! {
    #[test]
    fn quoted_text_is_read_as_it_was_written(names in prop::collection::vec("[a ,;\"\r\n\té]{0,200}", 1..8)) {
        let rows = names.iter().map(|name| format!("k,\"{}\"\r\n", name.replace('"', "\"\"")));
        let expected = Vec::from_iter(names.iter().map(|name| format!("k {}", json!({"name": name}))));
        prop_assert_eq!(read(format!("id,name\r\n{}", String::from_iter(rows))), expected.join("\n"));
    }

    #[test]
    fn any_cell_gives_valid_json_or_a_problem(cell in "(2024-01-02[ T]1:02)?[-+0-9.,eE:/ é\"\\[Z]{0,9}") {
        for name in ["weight", "bed", "born", "seen"] {
            let found = read(format!("id;name;{name}\nk;n;{cell}"));
            prop_assert!(found.strip_prefix("k ").is_none_or(crate::json::is_valid), "{}", found);
        }
    }
}

#[test]
fn a_verb_takes_the_exported_rows_of_one_table() {
    let options = Options { rename: vec![("key".into(), "id".into())], ..Options::default() };
    let via = |fields: Value, text: &str| read_into(None, json!({"properties": fields}), &options, text);
    let row = r#"{"table":"t","key":"7","value":{"table":1.50}}"#;
    for (fields, expected) in [
        (json!({"id": {}, "table": {}}), r#"{"id":"7","table":1.50}"#),
        (json!({"id": {"type": "integer"}, "value": {}}), r#"{"id":7,"value":{"table":1.50}}"#),
        (json!({"id": {}, "table": {}, "value": {}}), r#"{"id":"7","table":"t","value":{"table":1.50}}"#),
    ] {
        assert_eq!(via(fields, row).trim(), expected);
    }
    let mixed = format!("{row}\n{}", row.replace("\"t\"", "\"u\""));
    assert!(via(json!({"id": {}, "table": {}}), &mixed).contains("several tables"));
}
