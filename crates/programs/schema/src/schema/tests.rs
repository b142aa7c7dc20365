use super::*;

fn schemas() -> Schemas {
    let seat = r#"{"type": "object", "properties": {"row": {"type": "integer", "minimum": 1}},
                   "required": ["row"], "additionalProperties": false}"#;
    let circle = r#"{"anyOf": [{"$ref": "@Circle"}, {"$ref": "@Circle"}]}"#;
    let wide = r#"{"anyOf": [{"items": {"$ref": "@Wide"}, "type": "array"},
                             {"items": {"$ref": "@Wide"}, "type": "array"}]}"#;
    let all = [("Seat", seat), ("Circle", circle), ("Wide", wide)];
    Schemas::new(&all.map(|(name, text)| (name.to_owned(), text.replace('@', REFERENCE_PREFIX))).into())
        .unwrap()
}

/// The refusal for the argument `a` without its beginning, or `ok`.
fn verdict(schema: &str, value: &str) -> String {
    let schemas = schemas();
    let schema = schemas.read(&schema.replace('@', REFERENCE_PREFIX)).unwrap();
    match Check::new(&schemas).value(&schema, &Json::parse(value.as_bytes()).unwrap()) {
        Ok(()) => "ok".to_owned(),
        Err(mismatch) => mismatch.within(Step::field("a")).refusal().replace("argument ", ""),
    }
}

#[test]
fn each_keyword_refuses_with_the_path_and_the_reason() {
    let pets = r#"{"oneOf": [{"properties": {"age": {"type": "string"}, "kind": {"const": "cat"}}},
                             {"properties": {"age": {"type": "integer"}, "kind": {"const": "dog"}}}]}"#;
    let optional = r#"{"anyOf": [{"type": "null"}, {"$ref": "@Seat"}]}"#;
    let pair = r#"{"prefixItems": [{"type": "string"}], "items": {"type": "boolean"}}"#;
    for (schema, value, expected) in [
        (r#"{"type": "integer"}"#, "2.0", "ok"),
        (r#"{"type": "integer"}"#, "2.5", "`a`: expected an integer"),
        (r#"{"type": ["null", "number"]}"#, "true", "`a`: expected a number or null"),
        (r#"{"enum": ["x", 1.0]}"#, "1", "ok"),
        (r#"{"enum": ["x", 1]}"#, "2", r#"`a`: expected one of "x", 1"#),
        (r#"{"maximum": 9007199254740992}"#, "9007199254740993", "`a`: expected at most 9007199254740992"),
        (r#"{"exclusiveMinimum": -0.5}"#, "-0.50", "`a`: expected more than -0.5"),
        (r#"{"exclusiveMaximum": 10, "minimum": -10}"#, "9.99", "ok"),
        (r#"{"minLength": 2, "maxLength": 2}"#, r#""é😀""#, "ok"),
        (r#"{"maxLength": 1}"#, r#""ab""#, "`a`: expected at most 1 character"),
        (r#"{"allOf": [true, {"minItems": 2}]}"#, "[1]", "`a`: expected at least 2 items"),
        (pair, r#"["x", true, 1]"#, "`a[2]`: expected a boolean"),
        (r#"{"items": {"$ref": "@Seat"}}"#, r#"[{"row": 1}, {"row": 0}]"#, "`a[1].row`: expected at least 1"),
        (optional, "{}", "`a.row`: it is missing"),
        (optional, r#"{"row": 1, "x": 1}"#, "`a.x`: it is unknown"),
        (optional, "1", "`a`: expected an object or null"),
        (pets, r#"{"kind": "dog", "age": true}"#, "`a.age`: expected an integer"),
        (r#"{"patternProperties": {"x": {}}, "additionalProperties": false}"#, r#"{"x": 1}"#, "ok"),
        (r#"{"pattern": "y", "minimum": "many"}"#, "1", "ok"),
    ] {
        assert_eq!(verdict(schema, value), expected, "{value} as {schema}");
    }
}

#[test]
fn depth_and_work_are_bounded() {
    let nested = format!("{}1{}", "[".repeat(60), "]".repeat(60));
    for (schema, value) in [(r#"{"$ref": "@Circle"}"#, "1"), (r#"{"$ref": "@Wide"}"#, &nested)] {
        assert!(verdict(schema, value).ends_with("too deeply nested to be checked"), "{schema}");
    }
}

#[test]
fn a_schema_is_json_and_refers_only_to_declared_ones() {
    for wrong in ["", "[]", r##"{"properties": {"default": {"$ref": "#/$defs/Seat"}}}"##] {
        assert!(schemas().read(wrong).is_err(), "{wrong}");
    }
    assert!(schemas().read(r#"{"default": {"$ref": "data"}, "properties": {"$ref": {}}}"#).is_ok());
}
