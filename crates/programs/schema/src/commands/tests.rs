use smr_exec::declared::MARK;

use super::*;
use crate::declaration::{Command, Parameter};
use crate::form::{CATALOG, named};

fn command(usage: &str, schemas: &[&str]) -> Command {
    let parameter = |(argument, schema): (crate::Argument, &&str)| Parameter {
        name: argument.name,
        schema: (*schema).to_owned(),
    };
    let parameters = crate::arguments_of(usage).into_iter().zip(schemas).map(parameter).collect();
    Command { usage: usage.to_owned(), parameters, ..Command::default() }
}

fn untyped(usages: &[&str]) -> Result<Commands, String> {
    let commands = usages.iter().map(|usage| command(usage, &[])).collect();
    Commands::new(Declaration { commands, ..Declaration::default() })
}

fn shop(others: Others, builds: Builds) -> Commands {
    let schemas = [r#"{"type": "string"}"#, r#"{"type": ["integer", "string"]}"#, r#"{"type": "integer"}"#];
    let buy =
        Command { description: "Buys.\nNow.".to_owned(), ..command("buy ITEM [SIZE] [N...]", &schemas) };
    let secret = r##"{"$ref": "#/components/schemas/Secret"}"##;
    let expire = Command { is_private: true, ..command("expire ID", &[secret]) };
    let schemas = [("Secret".to_owned(), "{}".to_owned())].into();
    Commands::new(Declaration { commands: vec![buy, expire], streams: Vec::new(), schemas, others, builds })
        .unwrap()
}

fn shown(commands: &Commands, command: impl AsRef<[u8]>, rules: Rules<'_>) -> String {
    match commands.read(command.as_ref(), rules) {
        Ok(Meaning::Call(Call { handler: Handler::Fallback(_), .. })) => "fallback".to_owned(),
        Ok(Meaning::Call(Call { arguments: Arguments::Words(words), .. })) => words.join("|"),
        Ok(Meaning::Call(Call { arguments: Arguments::Typed(text), .. }) | Meaning::Reply(text)) => text,
        Err(why) => why,
    }
}

#[test]
fn a_usage_decides_how_many_arguments_a_command_takes() {
    let commands = untyped(&["tag SLOT WORD...", "list [DOCTOR]"]).unwrap();
    for rules in [Rules::Client, Rules::Program] {
        let call = |text: &str| shown(&commands, text, rules);
        assert_eq!(call(r#"tag "mon 9" a b"#), "mon 9|a|b");
        assert_eq!(call("list"), "");
        assert_eq!(call("tag mon"), "say `tag SLOT WORD...`");
        assert_eq!(call("list a b"), "say `list [DOCTOR]`");
        assert_eq!(call(r#"list "\xff""#), "an argument is not UTF-8");
        assert_eq!(call(""), "unknown command; there are: list [DOCTOR], tag SLOT WORD...");
    }
}

#[test]
fn ambiguous_usages_and_wrong_parameters_are_refused() {
    for usages in [&["a [B] C"][..], &["a B... C"], &[" "], &["a", "a B"]] {
        assert!(untyped(usages).is_err(), "{usages:?}");
    }
    let mut twice = command("a B C", &["{}", "{}"]);
    twice.parameters[1].name = "b".to_owned();
    for wrong in [command("a B C", &["{}"]), command("a B", &["{"]), twice] {
        assert!(Commands::new(Declaration { commands: vec![wrong], ..Declaration::default() }).is_err());
    }
}

#[test]
fn both_forms_give_a_typed_handler_the_same_object() {
    let shop = shop(Others::Refused, Builds::One);
    for (command, expected) in [
        ("buy 7 7 2.0 1e30", r#"{"item":"7","n":[2,1000000000000000000000000000000],"size":7}"#),
        (r#"buy "\"a\"" 1.5"#, r#"{"item":"\"a\"","n":[],"size":"1.5"}"#),
        (r#"buy a "\"7\"""#, r#"{"item":"a","n":[],"size":"7"}"#),
        ("buy a M 1 x", "argument `n[1]`: expected an integer"),
        ("buy a M [1", "argument `n[0]`: it is not valid JSON"),
        ("buy\n{\"item\": \"a\", \"n\": [2.0]}", r#"{"item":"a","n":[2]}"#),
        ("buy\n{\"item\": \"a\"}", r#"{"item":"a","n":[]}"#),
        ("buy\n{\"item\": 7}", "argument `item`: expected a string"),
        ("buy\n{\"item\": \"a\", \"n\": 1}", "argument `n`: expected an array"),
        ("buy\n{\"iten\": \"a\"}", "argument `iten`: it is unknown"),
        ("buy\n{}", "argument `item`: it is missing"),
        ("buy\n[]", WRONG_ARGUMENTS),
    ] {
        assert_eq!(shown(&shop, command, Rules::Client), expected, "{command}");
    }
}

#[test]
fn a_command_without_parameters_takes_named_texts() {
    let commands = untyped(&["add N N [UNIT] [NOTE...]"]).unwrap();
    let call = |object| shown(&commands, named("add", object), Rules::Client);
    assert_eq!(call(r#"{"n_2": "2", "n": "1", "unit": "m", "note": ["a", "b"]}"#), "1|2|m|a|b");
    assert_eq!(call(r#"{"n": 1, "n_2": "2"}"#), "argument `n`: expected a string");
    assert!(call(r#"{"n": "1", "n_2": "2", "note": ["a"]}"#).starts_with("argument `unit`: it is missing"));
}

#[test]
fn a_private_command_exists_only_for_the_program() {
    let shop = shop(Others::Refused, Builds::One);
    assert_eq!(shown(&shop, "expire 7", Rules::Program), r#"{"id":7}"#);
    assert_eq!(shown(&shop, named("expire", r#"{"id": 7}"#), Rules::Client), NO_SUCH_VERB);
    for command in ["expire 7", "expire\n{}", "help expire"] {
        assert_eq!(
            shown(&shop, command, Rules::Client),
            "unknown command; there are: buy ITEM [SIZE] [N...]"
        );
    }
    let catalog: crate::Catalog = serde_json::from_str(&shown(&shop, CATALOG, Rules::Client)).unwrap();
    assert_eq!((catalog.commands.len(), catalog.schemas.len()), (1, 0));
    assert_eq!(catalog.commands["buy"].arguments["required"], serde_json::json!(["item"]));
}

#[test]
fn help_lists_the_commands_unless_the_program_has_its_own() {
    let help = |builds, command| shown(&shop(Others::Passed, builds), command, Rules::Client);
    assert_eq!(help(Builds::One, "help"), "buy ITEM [SIZE] [N...]  # Buys.");
    let page = "buy ITEM [SIZE] [N...]\n  item: a string\n  size: a string or an integer\n  n: an integer\nBuys.\nNow.";
    assert_eq!(help(Builds::One, "help buy"), page);
    assert_eq!(["help", "help buy"].map(|words| help(Builds::Several, words)), ["buy ITEM [SIZE] [N...]"; 2]);
    assert_eq!(shown(&untyped(&["help TOPIC"]).unwrap(), "help me", Rules::Client), "me");
}

#[test]
fn help_lists_the_choices_of_an_argument_that_takes_no_other_value() {
    let [size, cycle] =
        ["Size", "Cycle"].map(|name| format!(r##"{{"$ref": "#/components/schemas/{name}"}}"##));
    let choices = |schema: &str| {
        let schemas = [("Size", r#"{"enum": ["s", "m"]}"#), ("Cycle", &cycle)];
        let schemas = schemas.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let commands = vec![command("buy SIZE", &[schema])];
        let shop = Commands::new(Declaration { commands, schemas, ..Declaration::default() }).unwrap();
        Vec::from_iter(shown(&shop, "help buy", Rules::Client).lines().skip(2).map(str::to_owned))
    };
    let size_or = |other: &str| choices(&format!(r#"{{"anyOf": [{size}, {other}]}}"#));
    assert_eq!(size_or(&size), [r#"    one of "s", "m""#]);
    assert_eq!(size_or(r#"{"type": "null"}"#), [r#"    one of "s", "m", null"#]);
    assert_eq!(choices(r#"{"oneOf": [{"const": 1}, {"enum": [2, 3]}], "maximum": 2}"#), ["    one of 1, 2"]);
    assert!(size_or(r#"{"type": "integer"}"#).is_empty() && choices(&cycle).is_empty());
    let many = choices(&format!(r#"{{"enum": {:?}}}"#, Vec::from_iter(1..100)));
    assert!(many.iter().all(|line| line.len() <= 80) && many.concat().ends_with("64, ..."), "{many:?}");
}

#[test]
fn a_fallback_gets_no_marked_command() {
    let shop = shop(Others::Passed, Builds::One);
    for command in [named("buy", "{}"), named("other", "{}"), [MARK, b"help"].concat(), CATALOG.to_vec()] {
        assert_ne!(shown(&shop, &command, Rules::Client), "fallback");
    }
    assert_eq!(shown(&shop, "other", Rules::Client), "fallback");
}

#[test]
fn the_numbers_of_all_words_share_one_limit() {
    let buy = |count| format!("buy a 1{}", " 1e4095".repeat(count));
    let shop = shop(Others::Refused, Builds::One);
    assert!(shop.check(buy(255).as_bytes(), Origin::Client).is_ok());
    let refusal = "argument `n[255]`: it is too large or too deeply nested to be checked";
    assert_eq!(shown(&shop, buy(30_000), Rules::Client), refusal);
}

#[test]
fn a_text_of_a_further_command_stays_text_where_text_fits() {
    let shop = shop(Others::Refused, Builds::One);
    let quoted = |size: &str, json_words: &[u32]| {
        let mut words = ["buy", "1", size, "3", "4"].map(str::to_owned);
        shop.quote_texts(&mut words, json_words);
        words.join(" ")
    };
    assert_eq!(quoted("2", &[]), r#"buy 1 "2" 3 4"#);
    assert_eq!(quoted(r#""a""#, &[3]), r#"buy 1 "\"a\"" 3 4"#);
    assert_eq!(quoted("2", &[2]), "buy 1 2 3 4");
    assert_eq!(quoted("null", &[]), "buy 1 null 3 4");
}

#[test]
fn a_strict_program_refuses_a_nested_field_that_no_fitting_schema_knows() {
    let seat = r##"{"$ref": "#/components/schemas/Seat"}"##;
    let schemas =
        BTreeMap::from([("Seat".to_owned(), r#"{"type": "object", "properties": {"row": {}}}"#.to_owned())]);
    for (schema, value, unknown) in [
        ("SEAT", r#"{"row": {"any": 1}}"#, None),
        ("SEAT", r#"{"rwo": 1}"#, Some("a[0].rwo")),
        (r#"{"items": {"anyOf": [SEAT, {"type": "null"}]}}"#, r#"[null, {"rwo": 1}]"#, Some("a[0][1].rwo")),
        (r#"{"additionalProperties": SEAT}"#, r#"{"key": {"rwo": 1}}"#, Some("a[0].key.rwo")),
        (r#"{"allOf": [SEAT, {"properties": {"b": {}}}]}"#, r#"{"row": 1, "b": 1}"#, None),
        (r#"{"anyOf": [SEAT, {"properties": {"b": {}}}]}"#, r#"{"b": 1}"#, None),
        (r#"{"anyOf": [SEAT, {"properties": {"b": {}}, "required": ["c"]}]}"#, r#"{"b": 1}"#, Some("a[0].b")),
        (r#"{"anyOf": [SEAT, {"type": "object"}]}"#, r#"{"b": 1}"#, None),
        (r#"{"properties": {}, "additionalProperties": true}"#, r#"{"b": {"c": 1}}"#, None),
    ] {
        let commands = vec![command("book A...", &[&schema.replace("SEAT", seat)])];
        let lax = Commands::new(Declaration { commands, schemas: schemas.clone(), ..Declaration::default() })
            .unwrap();
        let strict = lax.clone().with_strictness(true);
        let refusal = unknown.map(|path| format!("argument `{path}`: it is unknown"));
        let words = format!("book {value:?}");
        for command in [&words, &format!("book\n{{\"a\": [{value}]}}")] {
            assert_eq!(strict.read(command.as_bytes(), Rules::Client).err(), refusal, "{schema}");
            let Ok(Meaning::Call(call)) = lax.read(command.as_bytes(), Rules::Client) else {
                panic!("{schema}")
            };
            assert_eq!(call.unknown_field, refusal);
        }
        assert_eq!(strict.check(words.as_bytes(), Origin::Program), Ok(()));
    }
}

#[test]
fn a_word_for_a_decimal_keeps_its_scale() {
    let decimal = r#"{"anyOf": [{"type": "number", "minimum": 0}, {"type": "string", "format": "decimal"}]}"#;
    let commands = vec![command("pay EXACT ROUGH", &[decimal, r#"{"type": ["number", "string"]}"#])];
    let commands = Commands::new(Declaration { commands, ..Declaration::default() }).unwrap();
    assert_eq!(shown(&commands, "pay 10.50 10.50", Rules::Client), r#"{"exact":"10.50","rough":10.5}"#);
}
