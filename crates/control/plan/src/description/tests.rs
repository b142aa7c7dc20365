use super::reader::Section;
use super::*;
use proptest::prelude::*;
use smr_crypto::PublicKey;
use smr_replica::Right;
use std::collections::{BTreeMap, BTreeSet};

const GOOD: &str = include_str!("../../../../../examples/kv.toml");

fn parse(text: &str) -> Result<Description, DescriptionError> {
    Description::parse(text, "kv.toml", &["kv", "counter"])
}

/// The error message for a wrong description.
fn complaint(text: &str) -> String {
    parse(text).expect_err("it is wrong").to_string()
}

/// The error message for a correct short description in which `right` is replaced by `wrong`.
fn complaint_of(right: &str, wrong: &str) -> String {
    let good = "name = \"kv\"\napplication.builtin = \"kv\"\n[wish]\nfaults = 1\nagainst = \"byzantine\"\n\
                durability = \"memory\"\n";
    assert!(good.contains(right), "{right} is in the description");
    complaint(&good.replace(right, wrong))
}

#[test]
fn the_example_is_a_wish() {
    let description = parse(GOOD).expect("it is right");
    assert_eq!(description.name.as_str(), "kv");
    assert_eq!(description.application, Application::Builtin("kv".to_owned()));
    assert_eq!((description.faults, description.against), (1, FaultModel::Byzantine));
    assert_eq!(description.durability, Durability::Disk);

    let program = parse(&GOOD.replace("builtin = \"kv\"", "program = \"bin/kv\"")).expect("it is right");
    assert_eq!(program.application, Application::Program("bin/kv".to_owned()));
}

#[test]
fn text_that_is_not_toml_is_shown_at_the_place() {
    assert_eq!(
        complaint_of("faults = 1", "faults = one"),
        "\
error: this is not TOML: string values must be quoted, expected literal string
 --> kv.toml:4:10
  |
4 | faults = one
  |          ^^^
  = help: a line is `key = value`, `[section]` or `# comment`; texts stand in
          double quotes"
    );
    assert_eq!(
        complaint_of("against", "faults"),
        "\
error: this is not TOML: duplicate key
 --> kv.toml:5:1
  |
5 | faults = \"byzantine\"
  | ^^^^^^
  = help: say it once"
    );
}

#[test]
fn all_that_is_missing_is_named() {
    assert_eq!(
        complaint("name = \"kv\"\n[application]\n"),
        "\
error: [application] names no application
 --> kv.toml:2:2
  |
2 | [application]
  |  ^^^^^^^^^^^
  = help: add builtin = \"kv\" for the example that comes along, or program =
          \"path to your binary\", or command = [\"python3\", \"app.py\"]"
    );
    assert!(complaint("name = \"kv\"\n").starts_with("error: the section [application] is missing"));
    assert_eq!(
        complaint("[application]\nbuiltin = \"kv\"\n[wish]\n"),
        "\
error: the description does not say `name`
 --> kv.toml:1:1
  |
1 | [application]
  | ^
  = help: for example: name = \"kv\""
    );
}

#[test]
fn an_unknown_key_is_named_once_with_the_closest_known_one() {
    assert_eq!(
        complaint_of("faults", "fautls"),
        "\
error: [wish] has no `fautls`
 --> kv.toml:4:1
  |
4 | fautls = 1
  | ^^^^^^
  = help: did you mean `faults`?"
    );
    assert_eq!(
        complaint_of("faults = 1", "faults = 1\nreplicas = 4"),
        "\
error: [wish] has no `replicas`
 --> kv.toml:5:1
  |
5 | replicas = 4
  | ^^^^^^^^
  = help: [wish] has `survives`, `availability`, `answers_within`, `clients_in`,
          `load`, `command_takes`, `data`, `back_within`, `lose_at_most`,
          `faults`, `against`, `durability`, `checkpoints` and
          `trusted_hardware`"
    );
    assert_eq!(
        complaint_of("[wish]\nfaults = 1", "faults = 1\n[wish]"),
        "\
error: the description has no `faults`
 --> kv.toml:3:1
  |
3 | faults = 1
  | ^^^^^^
  = help: `faults` stands below [wish]"
    );
    assert_eq!(
        complaint_of("[wish]", "[wisch]"),
        "\
error: the description has no `wisch`
 --> kv.toml:3:2
  |
3 | [wisch]
  |  ^^^^^
  = help: did you mean `wish`?"
    );
}

#[test]
fn a_value_of_the_wrong_type_is_shown_with_an_example() {
    assert_eq!(
        complaint_of("faults = 1", "faults = \"one\""),
        "\
error: `faults` must be a whole number, not a text
 --> kv.toml:4:10
  |
4 | faults = \"one\"
  |          ^^^^^
  = help: for example: faults = 1"
    );
    for (wrong, given) in [("1.5", "a number with a point"), ("true", "true or false"), ("[1]", "a list")] {
        let text = complaint_of("faults = 1", &format!("faults = {wrong}"));
        assert!(
            text.starts_with(&format!("error: `faults` must be a whole number, not {given}\n")),
            "{text}"
        );
    }
    assert_eq!(
        complaint_of("application.builtin = \"kv\"", "application = \"kv\""),
        "\
error: `application` must be a section
 --> kv.toml:2:1
  |
2 | application = \"kv\"
  | ^^^^^^^^^^^
  = help: write a line `[application]`, and below it for example: builtin = \"kv\""
    );
}

#[test]
fn a_value_of_any_wrong_type_is_refused_wherever_a_description_takes_one() {
    let mut tried = 0;
    for section in Section::ALL {
        for key in section.keys() {
            for wrong in ["true", "1.5", "[1]", "1979-05-27"] {
                if wrong == "1.5" && ["load", "price", "cores"].contains(key)
                    || wrong == "true" && ["confine", "bearer_despite_byzantine"].contains(key)
                {
                    continue;
                }
                let begun = if section == Section::Root { "" } else { section.title() };
                // Some keys are only read together with another one.
                let beside = match *key {
                    "steps" => "primaries = 4\n",
                    _ if section == Section::Backups && super::archive::OWN_KEYS.contains(key) => {
                        "to = 's3://b'\n"
                    }
                    "namespace" | "zone_label" | "storage_class" | "storage" | "pod" => "kubernetes = 'c'\n",
                    _ => "",
                };
                let text = complaint(&format!("{begun}\n{beside}{key} = {wrong}\n"));
                // A key that takes a number in a text reads this one as that.
                let is_read = wrong == "1.5" && text.contains(&format!("error: `{key}` cannot be \"1.5\""));
                let is_explained = is_read && text.contains("write for example")
                    || text.contains(&format!("error: `{key}` must be ")) && text.contains("example: ");
                assert!(is_explained, "{begun} {key} = {wrong}: {text}");
                tried += 1;
            }
        }
    }
    assert!(tried > 60, "only {tried}");
}

#[test]
fn a_section_written_as_a_value_is_shown_as_a_section() {
    for (right, wrong) in [
        ("faults = 1", "faults = 1\nprotocol = \"minbft\""),
        ("name = \"kv\"\napp", "protocol = \"minbft\"\nname = \"kv\"\napp"),
    ] {
        let text = complaint_of(right, wrong);
        assert!(
            text.contains("= help: write a line `[protocol]`, and below it: name = \"minbft\""),
            "{text}"
        );
    }
    let text = complaint_of("faults = 1", "faults = 1\nscheduler = \"mat\"");
    assert!(
        text.contains("write a line `[scheduler]`, and below it for example: preset = \"mat\""),
        "{text}"
    );
    let text = complaint(&format!("{GOOD}\n[protocol]\n"));
    assert!(
        text.contains("[protocol] does not say `name`") && text.contains("example: name = \"ebawa\""),
        "{text}"
    );
    let text = complaint_of("faults = 1", "faults = 1\ntrusted_hardware = \"none\"");
    assert!(text.ends_with("= help: to do without, leave `trusted_hardware` out"), "{text}");
}

#[test]
fn an_impossible_number_of_faults_is_refused_with_the_reason() {
    let reason = "  = help: say 0 to 5; every replica talks to every other, and 6 faults take 13
          to 19 replicas, which would be slower than it is worth";
    let expected = format!(
        "\
error: `faults` cannot be more than 5
 --> kv.toml:4:10
  |
4 | faults = 6
  |          ^
{reason}"
    );
    assert_eq!(complaint_of("faults = 1", "faults = 6"), expected);
    for (faults, message) in [
        ("-1", "`faults` counts machines and cannot be negative"),
        ("-99999999999999999999999999999999999999999999", "`faults` counts machines and cannot be negative"),
        ("99999999999999999999999999999999999999999999", "`faults` cannot be more than 5"),
        ("65536", "`faults` cannot be more than 5"),
    ] {
        let text = complaint_of("faults = 1", &format!("faults = {faults}"));
        assert!(text.starts_with(&format!("error: {message}\n")) && text.ends_with(reason), "{text}");
    }
}

#[test]
fn an_unknown_choice_is_refused_with_the_nearest() {
    assert_eq!(
        complaint_of("\"byzantine\"", "\"byzantin\""),
        "\
error: `against` cannot be \"byzantin\"
 --> kv.toml:5:11
  |
5 | against = \"byzantin\"
  |           ^^^^^^^^^^
  = help: did you mean \"byzantine\"?"
    );
    let text = complaint_of("\"byzantine\"", "\"fire\"");
    assert!(text.ends_with("= help: against is \"byzantine\" or \"crash\""), "{text}");
}

#[test]
fn how_states_are_taken_may_be_said_or_left_open() {
    let said = |line: &str| {
        let text = format!(
            "name = \"kv\"\napplication.builtin = \"kv\"\n[wish]\nfaults = 1\nagainst = \"crash\"\n{line}"
        );
        parse(&text).map(|description| description.checkpoints)
    };
    assert_eq!(said("").expect("it is right"), None);
    assert_eq!(
        said("checkpoints = \"quiescent\"\n").expect("it is right"),
        Some(CheckpointStrategy::Quiescent)
    );
    assert_eq!(said("checkpoints = \"rolling\"\n").expect("it is right"), Some(CheckpointStrategy::Rolling));
    assert!(said("checkpoints = \"daily\"\n").is_err());
}

#[test]
fn the_default_durability_is_the_safe_choice() {
    let said = |line: &str| {
        let text = format!(
            "name = \"kv\"\n[application]\nbuiltin = \"kv\"\n[wish]\nfaults = 1\nagainst = \"crash\"\n{line}"
        );
        parse(&text).expect("it is right").durability
    };
    assert_eq!([said(""), said("durability = \"disk\"\n")], [Durability::Disk; 2]);
    assert_eq!(said("durability = \"memory\"\n"), Durability::Memory);
    let text = complaint_of("\"memory\"", "\"tape\"");
    assert!(text.ends_with("= help: durability is \"disk\" or \"memory\""), "{text}");
}

#[test]
fn a_bad_name_is_refused_with_one_that_would_do() {
    assert_eq!(
        complaint_of("\"kv\"\napp", "\"My Störe\"\napp"),
        "\
error: \"My Störe\" cannot be the name of a service
 --> kv.toml:1:8
  |
1 | name = \"My Störe\"
  |        ^^^^^^^^^^
  = help: a service's name has 1 to 40 characters, only a-z, 0-9 and `-`, and
          begins with a letter; for example \"my-st-re\""
    );
    assert!(ServiceName::new(&"a".repeat(40)).is_ok());
    for bad in ["", "9lives", "-a", "Kv", "a_b", "../a", &"a".repeat(41)] {
        assert_eq!(ServiceName::new(bad), Err(BadName), "{bad}");
    }
}

#[test]
fn one_application_is_named_and_it_exists() {
    assert_eq!(
        complaint_of(".builtin = \"kv\"", ".builtin = \"countr\""),
        "\
error: there is no builtin application \"countr\"
 --> kv.toml:2:23
  |
2 | application.builtin = \"countr\"
  |                       ^^^^^^^^
  = help: did you mean \"counter\"?"
    );
    let text = complaint_of(".builtin = \"kv\"", ".builtin = \"redis\"");
    let help = "= help: there is \"kv\" or \"counter\"; your own is given as program = \"path\"";
    assert!(text.ends_with(help), "{text}");
    assert_eq!(
        complaint_of(".builtin = \"kv\"", " = { builtin = \"kv\", program = \"a\" }"),
        "\
error: both `builtin` and `program` are given, but one application runs in a
       service
 --> kv.toml:2:33
  |
2 | application = { builtin = \"kv\", program = \"a\" }
  |                                 ^^^^^^^
  = help: leave one of them out"
    );
    assert_eq!(
        complaint_of("builtin = \"kv\"", "program = \"a\\u001b[2J\""),
        "\
error: this cannot be the path of a program
 --> kv.toml:2:23
  |
2 | application.program = \"a\\u001b[2J\"
  |                       ^^^^^^^^^^^^
  = help: a path has 1 to 4096 bytes and no control characters"
    );
}

#[test]
fn settings_change_only_if_they_may_and_only_to_values_that_fit() {
    let read = |lines: &str| parse(&format!("{GOOD}\n[settings]\n{lines}")).map(|read| read.settings);
    assert_eq!(parse(GOOD).expect("it is right").settings, None);
    assert_eq!(read(""), Ok(Some(BTreeMap::new())));
    assert_eq!(read("patience_ms = 800"), Ok(Some([("patience_ms".to_owned(), 800)].into())));
    for (lines, message, help) in [
        ("transfer = 800", "[settings] has no `transfer`", "did you mean `transfer_ms`?"),
        ("window_slots = 8", "`window_slots` cannot be set here", "it never changes"),
        ("client_sessions_max = 0", "`client_sessions_max` cannot be 0", "say 1 to 4096"),
        ("client_sessions_max = 4097", "`client_sessions_max` cannot be 4097", "say 1 to 4096"),
        ("checkpoint_slots = 0", "`checkpoint_slots` cannot be 0", "say 1 to 1024"),
        ("checkpoint_slots = -1", "`checkpoint_slots` cannot be -1", "say 1 to 1024"),
        ("checkpoint_slots = '1k'", "`checkpoint_slots` must be a whole number", "checkpoint_slots = 256"),
        ("patience_ms = -1", "`patience_ms` cannot be -1", "cannot be negative"),
        (
            "patience_ms = '2h'",
            "`patience_ms` cannot be 7200000",
            "say 1 to 3600000, which is \"1 ms\" to \"1 h\"",
        ),
        ("patience_ms = 1.5", "`patience_ms` must be a whole number, or a duration", "patience_ms = \"2s\""),
        ("patience_ms = '1 MiB'", "`patience_ms` cannot be \"1 MiB\"", "a size, not a duration"),
        ("pool_bytes_max = '1,5G'", "`pool_bytes_max` cannot be \"1,5G\"", "no comma"),
        ("image_pin_ms = 1", "`image_pin_ms` cannot be 1", "say 300 to"),
    ] {
        let text = complaint(&format!("{GOOD}\n[settings]\n{lines}"));
        assert!(text.contains(message) && text.contains(help), "{text}");
    }
    let both = complaint(&format!("{GOOD}\n[settings]\ntransfer_ms = 0\nwaiting_max = 0"));
    assert!(
        both.contains("`transfer_ms` cannot be 0") && both.contains("`waiting_max` cannot be 0"),
        "{both}"
    );
}

#[test]
fn settings_of_time_and_size_may_have_units() {
    let read = |lines: &str| parse(&format!("{GOOD}\n[settings]\n{lines}")).expect("it is right").settings;
    assert_eq!(
        read(
            "patience_ms = '0.8 s'\nimage_pin_ms = '2m'\ncheckpoint_bytes = '2m'\ncommand_bytes_max = '100 KiB'"
        ),
        read(
            "patience_ms = 800\nimage_pin_ms = 120_000\ncheckpoint_bytes = 0x200000\ncommand_bytes_max = 102400"
        ),
    );
}

#[test]
fn clients_that_are_let_in_are_listed_by_their_keys_or_are_all() {
    let key = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
    let read = |clients: &str| {
        parse(&format!("{GOOD}\n[access]\nclients = {clients}")).map(|description| description.clients)
    };
    assert_eq!(parse(GOOD).expect("it is right").clients, None);
    let listed = |keys| Ok(Some(Clients::Listed(keys)));
    assert_eq!(read("\"all\""), Ok(Some(Clients::All)));
    assert_eq!(read("\"owner\""), Ok(Some(Clients::Owner)));
    assert_eq!(read("[]"), listed(BTreeSet::new()));
    assert_eq!(read(&format!("[\"{key}\"]")), listed([key.parse().expect("a key")].into()));
    for (clients, message, help) in [
        (
            "[\"alice\"]",
            "\"alice\" is not the public key of a client",
            "expected 64 hexadecimal digits, found 5",
        ),
        ("\"alice\"", "`clients` must be a list of texts in double quotes, not a text", "clients = ["),
        ("[1]", "`clients` must be a list of texts in double quotes, not a number", "clients = ["),
        (&format!("[\"{key}\", \"{key}\"]"), "this client is listed twice", "leave one of them out"),
    ] {
        let text = complaint(&format!("{GOOD}\n[access]\nclients = {clients}"));
        assert!(text.contains(message) && text.contains(help), "{text}");
    }
    let secret = format!("{GOOD}\n[access]\nclients = [\"SMRCLOUD-CLIENT-KEY-{key}\"]");
    let text = complaint(&secret);
    assert!(text.contains("secret key") && !text.contains("d75a"), "{text}");
    let text = complaint(&format!("{GOOD}\n[access]"));
    assert!(text.contains("[access] does not say `clients`"), "{text}");
}

#[test]
fn clients_have_names_and_rights() {
    let keys = ["11", "22"].map(|byte| byte.repeat(32));
    let [alice, bob] = keys.each_ref().map(|key| key.parse::<PublicKey>().expect("a key"));
    let lines = format!(
        "alice = {{ key = \"{}\", may = \"read\" }}\n[access.clients.all]\nkey = \"{}\"\nmay = \"all\"",
        keys[0], keys[1]
    );
    let read = parse(&format!("{GOOD}\n[access.clients]\n{lines}")).expect("it is right");
    let clients = read.clients.expect("there are some");
    assert_eq!(clients.rights(), Some([(alice, Right::Read), (bob, Right::All)].into()));
    for clients in [
        clients,
        Clients::All,
        Clients::Owner,
        Clients::Listed([bob].into()),
        Clients::Named(BTreeMap::new()),
    ] {
        let json = serde_json::to_string(&clients).expect("plain data");
        assert_eq!(serde_json::from_str::<Clients>(&json).expect("the same"), clients, "{json}");
    }
    assert_eq!(
        parse(&format!("{GOOD}\n[access]\nclients = {{}}")).expect("it is right").clients,
        Some(Clients::Named(BTreeMap::new())),
        "none is let in"
    );

    let one = format!("key = \"{}\"", keys[0]);
    for (lines, message, help) in [
        (
            format!("\"a b\" = {{ {one}, may = \"all\" }}"),
            "\"a b\" cannot be the name of a client",
            "1 to 40 letters",
        ),
        (
            format!("a = {{ {one}, may = \"write\" }}"),
            "`may` cannot be \"write\"",
            "may is \"all\" or \"read\"",
        ),
        (format!("a = {{ {one}, may = \"reed\" }}"), "`may` cannot be \"reed\"", "did you mean \"read\"?"),
        (format!("a = {{ {one} }}"), "[access.clients.NAME] does not say `may`", "alice = { key"),
        (format!("a = {{ {one}, may = \"all\", right = 1 }}"), "has no `right`", "`key` and `may`"),
        (
            "a = { key = \"11\", may = \"all\" }".to_owned(),
            "\"11\" is not the public key of a client",
            "found 2 characters; `smrcloud key",
        ),
        (format!("a = \"{}\"", keys[0]), "\"a\" needs a key and what the client may do", "alice = { key"),
        (
            format!("a = {{ {one}, may = \"all\" }}\nb = {{ {one}, may = \"read\" }}"),
            "\"b\" has the key of \"a\"",
            "name it once",
        ),
    ] {
        let text = complaint(&format!("{GOOD}\n[access.clients]\n{lines}"));
        assert!(text.contains(message) && text.contains(help), "{text}");
    }
}

#[test]
fn a_file_that_is_too_large_is_not_read() {
    let text = complaint(&"#".repeat(DESCRIPTION_BYTES_MAX + 1));
    let message =
        "error: 65537 bytes are too many; a service description has at most 65536\n --> kv.toml:1:1";
    assert!(text.starts_with(message), "{text}");
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(200) })]

    #[test]
    fn any_text_is_read_or_refused_with_a_harmless_message(text in "[a-c\"'= \\[\\]{}.#\n\t\r0-9\u{0}\u{1b}ä]{0,80}") {
        let shown = complaint(&text);
        let harmless = !shown.contains('\u{1b}') && shown.contains("error: ");
        prop_assert!(harmless);
    }

    #[test]
    fn any_damage_to_the_example_is_read_or_refused(at in 0..GOOD.len(), length in 0usize..40, by in "\\PC{0,3}") {
        prop_assume!(GOOD.is_char_boundary(at) && GOOD.is_char_boundary((at + length).min(GOOD.len())));
        let mut text = GOOD.to_owned();
        text.replace_range(at..(at + length).min(GOOD.len()), &by);
        if let Err(error) = parse(&text) {
            prop_assert!(error.to_string().contains(" --> kv.toml:"));
        }
    }
}

#[test]
fn a_scheduler_is_a_preset_or_numbers_and_may_be_left_out() {
    let read = |section: &str| Description::parse(&format!("{GOOD}{section}"), "kv.toml", &["kv"]);
    assert_eq!(read("").expect("right").scheduler, None);
    for (section, title) in [
        ("[scheduler]\npreset = \"sequential\"", "sequential"),
        ("[scheduler]\npreset = \"pds2\"\nprimaries = 6", "pds2 6"),
        ("[scheduler]\nprimaries = 4", "rounds 4 x 1"),
        ("[scheduler]\nprimaries = 4\nsteps = 2\norder = \"blocks\"", "blocks 4 x 2"),
        ("[scheduler]\nprimaries = 3\norder = \"clocks\"", "kendo 3"),
    ] {
        let scheduler = read(section).expect(section).scheduler.expect("stated");
        assert_eq!(scheduler.title(), title);
    }
    for (section, complaint) in [
        ("[scheduler]", "[scheduler] names no scheduler"),
        ("[scheduler]\npreset = \"mut\"", "did you mean \"mat\"?"),
        (
            "[scheduler]\npreset = \"mat\"\nprimaries = 4",
            "the scheduler \"mat\" has no choice of `primaries`",
        ),
        ("[scheduler]\npreset = \"mat\"\norder = \"blocks\"", "both `preset` and `order` are given"),
        ("[scheduler]\npreset = \"pds1\"", "does not say `primaries`"),
        ("[scheduler]\nprimaries = 0", "say 1 to 256"),
        ("[scheduler]\nprimaries = 4\nsteps = 65", "say 1 to 64"),
        ("[scheduler]\nprimarys = 4", "did you mean `primaries`?"),
        ("scheduler = 4", "`scheduler` must be a section"),
    ] {
        let text =
            if section.starts_with('[') { format!("{GOOD}{section}") } else { format!("{section}\n{GOOD}") };
        let error = Description::parse(&text, "kv.toml", &["kv"]).expect_err(section).to_string();
        assert!(error.contains(complaint), "{section}: {error}");
    }
}

#[test]
fn a_program_may_have_several_builds_which_replicas_run_in_turn() {
    let read = |programs: &str| parse(&GOOD.replace("builtin = \"kv\"", programs));
    let several = read("programs = [\"a\", \"b\", \"c\"]").expect("it is right");
    assert_eq!(several.application, Application::Program("a".to_owned()));
    assert_eq!(several.programs, ["a", "b", "c"]);
    let single = read("programs = [\"a\"]").expect("it is right");
    assert_eq!((single.application, single.programs), (Application::Program("a".to_owned()), Vec::new()));
    for (programs, message) in [
        ("programs = []", "`programs` cannot list 0 programs"),
        ("programs = [\"a\", \"a\"]", "this program is listed twice"),
        ("programs = [\"a\", \"\"]", "this cannot be the path of a program"),
        ("programs = [\"a\"]\nprogram = \"b\"", "both `program` and `programs` are given"),
    ] {
        let error = read(programs).expect_err(programs).to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn faults_and_against_follow_from_the_other_wishes_unless_they_are_stated() {
    let read = |wish: &str| {
        let text = format!("name = \"kv\"\napplication.builtin = \"kv\"\n[wish]\n{wish}");
        let read = Description::parse(&text, "kv.toml", &["kv"]);
        read.map(|it| (it.faults, it.against)).map_err(|problems| problems.to_string())
    };
    for (wish, implied) in [
        ("", (1, FaultModel::Crash)),
        ("faults = 0", (0, FaultModel::Crash)),
        ("faults = 2", (2, FaultModel::Crash)),
        ("against = \"byzantine\"", (1, FaultModel::Byzantine)),
        ("survives = [\"Zones\", \"bit_flips\"]", (1, FaultModel::Byzantine)),
    ] {
        assert_eq!(read(wish), Ok(implied), "{wish}");
    }
    for (wish, complaint) in [
        ("survives = \"intruder\"\nagainst = \"crash\"", "does not survive \"intruder\""),
        ("survives = [\"zoen\"]", "did you mean \"zone\"?"),
        ("answers_within = 50", "lacks its unit"),
        ("data = \"1.500 MB\"", "thousands or decimals"),
        ("[[place]]\nname = \"a\"\nprice = \"40/m\"", "minute or a month"),
        ("load = true", "must be a text"),
        ("clients_in = \"b\"\n[[place]]\nname = \"a\"", "name a zone or region of a place: a"),
        ("lose_at_most = \"1h\"\n[backups]\nevery = \"never\"", "backups must be more frequent"),
        (
            "[[place]]\nname = \"a\"\nregion = \"x\"\n[[place]]\nname = \"b\"\nzone = \"a\"",
            "in different regions",
        ),
    ] {
        assert!(read(wish).is_err_and(|error| error.contains(complaint)), "{wish}: {:?}", read(wish));
    }
}
