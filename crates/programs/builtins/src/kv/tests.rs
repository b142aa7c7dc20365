mod hosted;

use smr_state::Section;

use super::*;

/// The replies of a store with small limits to `commands`, executed one after the other.
fn replies(commands: &[&str]) -> Vec<String> {
    let limits = Limits { key_bytes_max: 8, value_bytes_max: 16, scan_lines_max: 100, scan_bytes_max: 24 };
    crate::tests::replies(Kv::new(limits), commands)
}

#[test]
fn values_are_put_read_replaced_and_deleted() {
    let commands = ["get k", "put k v", "get k", "put k w", "get k", "size", "delete k", "delete k", "size"];
    assert_eq!(replies(&commands), ["(none)", "ok", "v", "ok", "w", "1", "ok", "(none)", "0"]);
}

#[test]
fn a_value_is_the_rest_of_the_line_as_it_is() {
    let commands = ["put k  a \"b\"  ", "get k", "put k", "get k", "put \"a b\" c", "get \"a b\""];
    assert_eq!(replies(&commands), ["ok", " a \"b\"  ", "ok", "", "ok", "c"]);
}

#[test]
fn cas_stores_only_if_the_value_is_the_expected_one() {
    let commands = [
        "cas k x y",
        "cas k (none) y z",
        "cas k (none) n",
        "cas k y n",
        "cas k \"y z\" n",
        "get k",
        "put k (none)",
        "cas k (none) n",
        "cas k \"(none)\" n",
    ];
    let expected = [
        "differs (none)",
        "ok",
        "differs \"y z\"",
        "differs \"y z\"",
        "ok",
        "n",
        "ok",
        "differs \"(none)\"",
        "ok",
    ];
    assert_eq!(replies(&commands), expected);
}

#[test]
fn a_scan_gives_lines_in_order_up_to_its_limits() {
    let commands = [
        "put b 2",
        "put a 1 1",
        "put c",
        "scan \"\" 9",
        "scan b 1",
        "scan d 9",
        "put a 123456789012345",
        "put b 123456789",
        "scan \"\" 9",
    ];
    let all = replies(&commands);
    assert_eq!(all[3..6], ["a \"1 1\"\nb 2\nc \"\"\n", "b 2\n", ""]);
    assert_eq!(all[8], "a 123456789012345\nb 123456789\n");
}

#[test]
fn a_scan_over_bytes_that_are_long_as_text_may_exceed_its_limit_by_a_line() {
    let put = format!("put a {}", "\u{1}".repeat(15));
    let all = replies(&[&put, "put b short", "scan \"\" 9"]);
    assert_eq!(all[2], format!("a \"{}\"\n", "\\x01".repeat(15)));
}

#[test]
fn pages_give_every_entry_and_show_whether_there_are_more() {
    let long = "\u{1}".repeat(15);
    let put = |key: &str, value: &str| format!("put {key} {value}");
    let (a, b, c, d) = (put("a", &long), put("b", "short"), put("c", "5"), put("d", &long));
    let all = replies(&[&a, &b, &c, &d, "page \"\" 9", "page b 9", "page b 2", "page d 9", "page e 9"]);
    let line_of = |key: &str| format!("\"{key}\" \"{long}\"\n");
    let (b, c) = ("\"b\" \"short\"\n", "\"c\" \"5\"\n");
    let expected =
        [line_of("a") + "...", format!("{b}{c}..."), format!("{b}{c}"), line_of("d"), String::new()];
    assert_eq!(all[4..], expected);
}

#[test]
fn a_page_with_the_longest_value_that_fits_into_a_command_fits_into_a_reply() {
    let command_bytes_max = Limits::default().scan_bytes_max;
    for byte in ["\\", "\u{1}"] {
        let put = format!("put k {}", byte.repeat(command_bytes_max - 6));
        let commands = [&put, "put l 1", "page \"\" 2"];
        let replies = crate::tests::replies(Kv::new(Limits::default()), &commands);
        assert!((command_bytes_max..=2 * command_bytes_max).contains(&replies[2].len()));
    }
}

#[test]
fn errors_name_the_right_form() {
    let commands = [
        "",
        "frob",
        "get",
        "get a b",
        "cas k v",
        "scan a",
        "scan a x",
        "scan a 101",
        "get 123456789",
        "put k 12345678901234567",
        "get \"k",
    ];
    let expected = [
        "error: the command is empty; try: help",
        "error: there is no command \"frob\"; there are get, put, delete, cas, scan, size and help",
        "error: write: get KEY",
        "error: write: get KEY",
        "error: write: cas KEY EXPECTED NEW",
        "error: write: scan START COUNT",
        "error: COUNT is a number from 0 to 100",
        "error: COUNT is a number from 0 to 100",
        "error: the key has 9 bytes; at most 8 are allowed",
        "error: the value has 17 bytes; at most 16 are allowed",
        "error: a word that begins with \" ends with \"",
    ];
    assert_eq!(replies(&commands), expected);
}

#[test]
fn a_restored_store_has_the_chunks_of_the_one_that_wrote_the_snapshot() {
    let limits = Limits::default();
    let full = Kv::new(limits);
    let puts: Vec<String> =
        (0..400).map(|number| format!("put k{number} 0123456789012345678901234567890")).collect();
    let puts: Vec<&str> = puts.iter().map(String::as_str).collect();
    let (full, _) = crate::tests::after(full, &puts);
    let copy = Kv::new(limits);
    let chunks = Section::flat(&full.cut().sections().unwrap());
    copy.restore_chunks(&chunks).unwrap();
    assert_eq!(Section::flat(&copy.cut().sections().unwrap()), chunks);
}

#[test]
fn commands_that_change_the_store_do_not_only_read() {
    let store = Kv::new(Limits::default());
    for command in ["get k", "scan \"\" 9", "page k 1", "size", "help", "", "put", "cas k v", "frob"] {
        assert!(store.only_reads(command.as_bytes()), "{command}");
    }
    for command in ["put k v", "put k", "delete k", "cas k v w", " put k v", "\"put\" k v"] {
        assert!(!store.only_reads(command.as_bytes()), "{command}");
    }
}
