use smr_state::{Chunk, Section};
use smr_wire::encode;

use super::*;
use crate::state::tests::{Memory, Rows};

const CSV: Format = Format::Csv(Audience::Spreadsheet);

fn hosted(rows: &[(&[u8], &[u8])]) -> Rows {
    rows.iter().map(|(key, value)| (key.to_vec(), encode(value))).collect()
}

fn exported(
    memory: &mut Memory,
    encoding: Encoding,
    format: Format,
) -> (Result<Written, WriteError>, Vec<String>) {
    let mut to = Vec::new();
    let result = write(&mut memory.state(), encoding, &Request { table: None, format }, &mut to);
    (result, String::from_utf8(to).unwrap().lines().map(String::from).collect())
}

fn lines(rows: Rows, encoding: Encoding, format: Format) -> Vec<String> {
    exported(&mut Memory::new(&[("t", 4, rows)], 2), encoding, format).1
}

fn unequal_rows() -> Rows {
    hosted(&[
        (b"007", br#"{"a":1.50,"=b":"=1"}"#),
        (b"b", br#"{"_key":null,"\u0061":"1.50","A":["x",1]}"#),
        (b"c", b"{}"),
        (b"d", br#"{"a":1,"a":2}"#),
        (b"\xff", b"1\n"),
    ])
}

#[test]
fn json_lines_name_the_kind_and_keep_digits_and_bytes() {
    let all = [
        ("\0index[]", 1, hosted(&[(b"hidden", b"1")])),
        ("c", 1, hosted(&[(b"", b"1234")])),
        ("n", 1, Rows::from([(vec![], encode(&4_u64))])),
        ("o", 1, Rows::from([(vec![], encode(&4_294_967_300_u64))])),
        ("t", 4, hosted(&[(b"", b"[1e400,0.10]"), (b"\xff", b"1},{")])),
    ];
    let expected = [
        r#"{"cell":"c","value":1234}"#,
        r#"{"counter":"n","value":4}"#,
        r#"{"counter":"o","value":4294967300}"#,
        r#"{"table":"t","key":"","value":[1e400,0.10]}"#,
        r#"{"table":"t","key_base64":"/w==","value_base64":"MX0sew=="}"#,
    ];
    let mut memory = Memory::new(&all, 3);
    assert_eq!(exported(&mut memory, Encoding::Hosted, Format::JsonLines).1, expected);
    assert!(matches!(exported(&mut memory, Encoding::Hosted, CSV).0, Err(WriteError::WhichTable(_))));
    let of = |encoding| lines(Rows::from([(vec![1], b"12".into())]), encoding, Format::JsonLines);
    assert_eq!(of(Encoding::Plain), [r#"{"table":"t","key":"\u0001","value":"12"}"#]);
    assert_eq!(of(Encoding::Rust), [r#"{"table":"t","key_base64":"AQ==","value_base64":"MTI="}"#]);
}

#[test]
fn an_own_snapshot_is_exported_as_bytes() {
    let chunks = [Chunk::before_others(&[0; 16]), vec![Chunk::new(b"own".into()); 2]].concat();
    let mut memory = Memory::of(Section::of_all(&chunks));
    let expected = [0, 3].map(|offset| format!(r#"{{"snapshot":{offset},"value_base64":"b3du"}}"#));
    assert_eq!(exported(&mut memory, Encoding::Rust, Format::JsonLines).1, expected);
    assert!(exported(&mut memory, Encoding::Rust, Format::Sql).0.is_err());
}

#[test]
fn csv_has_a_column_for_each_field_of_any_row() {
    let expected = [
        "\u{feff}_key,_key_base64,_value,_value_base64,a,'=b,'_key,A",
        "'007,,,,1.50,'=1,,",
        r#"b,,,,'1.50,,null,"[""x"",1]""#,
        "c,,{},,,,,",
        r#"d,,"{""a"":1,""a"":2}",,,,,"#,
        ",'/w==,,MQo=,,,,",
    ];
    assert_eq!(lines(unequal_rows(), Encoding::Hosted, CSV), expected);
    let rows = hosted(&[(b"007", br#"{"key":"=1","b":"","c":null}"#)]);
    assert_eq!(
        lines(rows, Encoding::Hosted, Format::Csv(Audience::Program)),
        ["key_,key,b,c", r#"007,=1,"","#]
    );
}

#[test]
fn sql_renames_columns_that_collide() {
    let sql = lines(unequal_rows(), Encoding::Hosted, Format::Sql);
    assert_eq!(sql[1], r#"CREATE TABLE "t"("_key" TEXT PRIMARY KEY,"_value","a","=b","_key_2","A_2");"#);
    assert_eq!(sql[6], r#"INSERT INTO "t" VALUES(X'ff',X'310a',NULL,NULL,NULL,NULL);"#);
    assert_eq!(sql::identifiers(&["a", "A", "a_2"], &mut Vec::new()).concat(), r#""a""A_3""a_2""#);
}

#[test]
fn a_number_that_sqlite_would_round_is_text() {
    let exact = ["-9223372036854775808", "12.50", "0.30000000000000004", "0.0", "1E+300"];
    for literal in
        exact.into_iter().chain(["'9223372036854775808'", "'0.10000000000000000001'", "'1e400'", "'1e-400'"])
    {
        let sql =
            lines(hosted(&[(b"k", literal.trim_matches('\'').as_bytes())]), Encoding::Hosted, Format::Sql);
        assert_eq!(sql[2], format!(r#"INSERT INTO "t" VALUES('k',{literal});"#));
    }
}

#[test]
fn maps_with_too_many_names_stay_whole() {
    let rows = (0..=FIELDS_MAX).map(|it| (format!("k{it}").into(), encode(&format!(r#"{{"{it}":1}}"#))));
    let (written, lines) = exported(&mut Memory::new(&[("t", 2, rows.collect())], 64), Encoding::Hosted, CSV);
    assert_eq!(lines[..2], ["\u{feff}_key,_value", r#"k0,"{""0"":1}""#]);
    assert_eq!(written.unwrap().warnings.len(), 1);
}

#[test]
fn output_after_a_failure_is_empty_or_ends_with_an_invalid_line() {
    let rows = (b'a'..b'e').map(|key| (vec![key], vec![b'x'; BUFFER_BYTES]));
    let mut memory = Memory::new(&[("t", 1, rows.collect())], 1);
    for format in [Format::JsonLines, CSV, Format::Sql] {
        let failures = (2..).map_while(|reads| {
            memory.reads_left = reads;
            let (result, mut lines) = exported(&mut memory, Encoding::Plain, format);
            result.is_err().then(|| lines.pop())
        });
        let ends = Vec::from_iter(failures.flatten());
        assert!(!ends.is_empty() && ends.iter().all(|end| end.as_bytes() == INCOMPLETE.trim_ascii()));
    }
}
