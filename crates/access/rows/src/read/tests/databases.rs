//! Files as PostgreSQL and MongoDB write them.

use super::*;

fn payment() -> Value {
    let text = |format: &str| json!({"type": "string", "format": format});
    json!({"properties": {
        "memo": {"type": ["string", "null"]},
        "greeting": {"type": "string"},
        "count": {"type": "integer"},
        "amount": {"anyOf": [text("decimal"), {"type": "number"}]},
        "photo": {"type": "object", "format": "binary"},
        "hash": text("byte"),
        "day": text("date"),
        "paid": text("date-time"),
        "opens": text("local-date-time"),
        "parts": {"type": "array", "items": {"$ref": "#"}},
    }})
}

/// Each case has flags, a file, and a part of its rows or its refusal.
fn check(cases: &[(&str, &str, &str)]) {
    for (flags, file, expected) in cases {
        let mut options = Options::default();
        for (flag, value) in flags.split(' ').filter_map(|flag| flag.split_once('=')) {
            match flag {
                "dialect" => options.dialect = value.parse().ok(),
                "zone" => options.time_zone = value.parse().ok(),
                "unix" => options.unix_times = value.parse().ok(),
                "bytes" => options.bytes = value.parse().ok(),
                "null" => options.null = Some(value.into()),
                "default" => options.default_if_null.push(value.into()),
                column => options.types.push((column.into(), value.parse().unwrap())),
            }
        }
        let found = read_as(payment(), &options, file);
        assert!(found.contains(expected), "{flags} {file}: {found}");
    }
}

#[test]
fn a_file_that_shows_its_dialect_is_read_as_with_the_flag() {
    check(&[
        ("", "key,memo\na,\"\"\nb,cu", "may have been cut off"),
        ("", "key,memo\na,\"\"\n\"\",\n", "its key in `key` is empty"),
    ]);
}

#[test]
fn both_formats_of_copy_give_the_values_of_the_database() {
    let rows = r#"a {"memo":" \"x\"\t\\N\n","amount":"1.250","photo":{"base64":"AP8="},"hash":"AA=="}
b {"memo":"","amount":"-0.10","photo":{"base64":""},"hash":""}
c {"memo":null,"amount":"7","photo":{"base64":"IA=="},"hash":"IA=="}"#;
    let csv = "key,memo,amount,photo,hash\n\
               a,\" \"\"x\"\"\t\\N\n\",1.250,\\x00ff,\\x00\nb,\"\",-0.10,\\x,\\x\n\
               c,,7,\\x20,\\x20\n";
    let text = r#"key|memo|amount|photo|hash
a| "x"\t\\N\n|1.250|\\x00ff|\\x00
b||-0.10|\\x|\\x
c|\N|7|\\x20|\\x20
\.
"#;
    let text = text.replace('|', "\t");
    check(&[
        ("", csv, rows),
        ("dialect=postgres-csv", csv, rows),
        ("dialect=postgres-text", &text, rows),
        ("dialect=postgres-text", "key\tmemo\na\t\\101\\x42\\q\\\n\\\t\n", r#""ABq\n\t""#),
        ("dialect=postgres-text", "key\tmemo\na\tcut", "cut off"),
        ("dialect=postgres-csv", "key,greeting\na,\n", "--default-if-null greeting"),
        ("dialect=postgres-csv default=memo", "key,memo\na,\n", "a {}"),
        ("dialect=postgres-csv", "key,parts\na,\"{1,2}\"\n", "to_json"),
    ]);
}

#[test]
fn a_file_whose_readings_differ_is_refused_with_the_flag_that_decides() {
    check(&[
        ("", "key\tmemo\na\t\\N\n", "--dialect postgres-text"),
        ("", "key\tmemo\na\t\"quoted\"\n", "--dialect postgres-text"),
        ("", "key\tmemo\na\t\n", "--dialect postgres-text"),
        ("dialect=spreadsheet", "key\tmemo\na\tC:\\new\n", r#""C:\\new""#),
        ("", "key,memo\na,NULL\n", "--null NULL"),
        ("null=NULL", "key,memo\na,NULL\nb,\n", "a {\"memo\":null}\nb {\"memo\":\"\"}"),
        ("", "key,memo\na,Dr. \n", "--dialect postgres-csv keeps them"),
        ("", "\"key\",\"memo\"\n\"a\",\"\"\n", "may be empty text or no value"),
        ("", "key,photo\na,cafe\n", "--bytes hex"),
        ("", "key,photo\na,\"{\"\"base64\"\":\"\"yv4=\"\"}\"\n", r#":{"base64":"yv4="}"#),
        ("", "// today\n{\"key\":1}\n", "line 1 is a comment"),
        ("bytes=hex", "key,photo\na,cafe\n", "yv4="),
        ("", "key,count\n1.0,1\n", "key=integer"),
        ("key=integer memo=integer", "key,count,memo\n1.0,2.0,3.0\n", r#"1 {"count":2,"memo":"3"}"#),
        ("key=text", "key,count\n1.0,1\n", "1.0 {"),
        ("", "key,memo\na,17.0\nb,\n", "memo=integer"),
        ("", "key,count\na,1.2345678901234568e+16\n", "was rounded"),
        ("", r#"{"key":1.0,"count":3}"#, r#"1 {"count":3}"#),
    ]);
}

#[test]
fn a_time_gets_only_a_stated_zone_and_a_number_only_a_stated_unit() {
    let berlin = "zone=Europe/Berlin";
    check(&[
        ("", "key,paid\na,2024-07-01 18:00\n", "--time-zone Europe/Berlin"),
        ("", r#"{"key":1,"parts":[{"parts":[{"paid":"2024-07-01"}]}]}"#, "--time-zone"),
        ("", "key,paid\na,1890-01-01 00:53:28+00:53:28\n", "1890-01-01T00:00:00Z"),
        (berlin, "key,paid\na,2024-07-01 18:00\n", "2024-07-01T18:00:00+02:00"),
        (berlin, "key,paid\na,2024-07-01 18:00:00.5+00\n", "2024-07-01T18:00:00.5+00:00"),
        (berlin, "key,paid\na,2024-03-31 02:30\n", "does not exist"),
        (berlin, "key,paid\na,2024-10-27 02:30\n", "occurs twice"),
        ("zone=none", "key,paid\na,2024-07-01 18:00\n", "\"2024-07-01T18:00:00\""),
        ("", "key,opens\na,2024-07-01 18:00Z\n", "takes a local time"),
        (berlin, "key,opens\na,2024-07-01 18:00Z\n", "\"2024-07-01T20:00:00\""),
        ("", r#"{"key":1,"day":20240131}"#, "--unix-times"),
        ("", r#"{"key":1,"value":{"paid":1719849600}}"#, "--unix-times"),
        ("", r#"{"table":"t","key":"1","value":{"paid":"2024-07-01T18:00:00"}}"#, "T18:00:00\"}"),
        ("unix=seconds", r#"{"key":1,"paid":-0.25}"#, "1969-12-31T23:59:59.75Z"),
        ("unix=milliseconds", "key,day\na,86400000\n", "\"1970-01-02\""),
    ]);
}

#[test]
fn the_wrappers_of_mongoexport_become_the_types_of_the_fields() {
    let line = |fields: &str| format!(r#"{{"key":{{"$oid":"65f1"}},{fields}}}"#);
    for (fields, expected) in [
        (r#""amount":{"$numberDecimal":"19.90"}"#, r#"65f1 {"amount":"19.90"}"#),
        (r#""count":{"$numberLong":"9007199254740993"}"#, ":9007199254740993}"),
        (r#""parts":[{"paid":{"$date":{"$numberLong":"-1"}}}]"#, r#"[{"paid":"1969-12-31T23:59:59.999Z"}]"#),
        (r#""day":{"$date":"2024-03-13T00:00:00.000Z"}"#, r#":"2024-03-13"}"#),
        (r#""photo":{"$binary":{"base64":"AP8=","subType":"00"}}"#, r#":{"base64":"AP8="}}"#),
        (r#""memo":{"$binary":{"base64":"c//SZESzTGmQ6OfR38A11A==","subType":"04"}}"#, "73ffd264-44b3-4c69-"),
        (r#""amount":{"$numberDouble":"NaN"}"#, "is no finite number"),
        (r#""memo":{"$timestamp":{"t":1,"i":2}}"#, "--skip"),
    ] {
        check(&[("", &line(fields), expected)]);
    }
}
