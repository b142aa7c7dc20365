//! One declared command, and its arguments in both forms.

use std::collections::BTreeMap;

use crate::allow;
use crate::declaration::{Command, Parameter};
use crate::form::wrong_argument;
use crate::json::{Json, NumberBytes};
use crate::schema::{Check, Mismatch, Reason, Schemas, Step, Types};

/// A declared command, checked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Verb {
    pub(crate) index: u32,
    /// With single spaces in its usage.
    pub(crate) declared: Command,
    pub(crate) inputs: Vec<Input>,
    pub(crate) result: Option<Json>,
}

/// An argument with its type.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Input {
    pub(crate) argument: Argument,
    /// Of one item, if the argument repeats.
    pub(crate) schema: Json,
    pub(crate) types: Types,
    /// Whether it takes a decimal as text.
    is_decimal: bool,
}

/// A word of a usage after the verb.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Argument {
    /// The field in an object of named arguments.
    pub name: String,
    /// Whether it stands in brackets.
    pub is_optional: bool,
    /// Whether it ends with `...`.
    pub repeats: bool,
}

/// The arguments as a handler gets them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Arguments {
    /// For a command without parameters.
    Words(Vec<String>),
    /// A JSON object, in the stored form.
    Typed(String),
}

/// Arguments that fit their declaration.
pub(crate) struct Read {
    pub(crate) arguments: Arguments,
    /// As [`crate::Call::unknown_field`].
    pub(crate) unknown_field: Option<String>,
}

impl Read {
    fn words(words: Vec<String>) -> Read {
        Read { arguments: Arguments::Words(words), unknown_field: None }
    }
}

/// The arguments in a usage, with their lower-case names. A name that is taken gets its position: `add N N`
/// has `n` and `n_2`.
#[must_use]
pub fn arguments_of(usage: &str) -> Vec<Argument> {
    let mut all: Vec<Argument> = Vec::new();
    for word in usage.split_whitespace().skip(1) {
        let mut name = word.trim_matches(['[', ']', '.']).to_ascii_lowercase();
        while name.is_empty() || all.iter().any(|earlier| earlier.name == name) {
            name = format!("{name}_{}", all.len() + 1);
        }
        let repeats = word.trim_end_matches(']').ends_with("...");
        all.push(Argument { name, is_optional: word.starts_with('['), repeats });
    }
    all
}

impl Verb {
    pub(crate) fn new(index: u32, mut declared: Command, schemas: &Schemas) -> Result<Verb, String> {
        let Command { usage, parameters, result_schema, .. } = &declared;
        if declared.is_private && declared.allow.is_some() {
            return Err(format!("`{usage}` is private, so it cannot have `allow`"));
        }
        declared.allow.iter().try_for_each(allow::check).map_err(|why| format!("in `{usage}`, {why}"))?;
        let arguments = arguments_of(usage);
        let is_ambiguous =
            |pair: &[Argument]| pair[0].repeats || (pair[0].is_optional && !pair[1].is_optional);
        if arguments.windows(2).any(is_ambiguous) {
            return Err(format!(
                "in `{usage}`, optional arguments must come last, and only the last may repeat"
            ));
        }
        if !parameters.is_empty() && parameters.len() != arguments.len() {
            return Err(format!(
                "`{usage}` has {} parameters, and not one for each argument",
                parameters.len()
            ));
        }
        let mut inputs: Vec<Input> = Vec::new();
        for (position, argument) in arguments.into_iter().enumerate() {
            let input = Input::new(argument, parameters.get(position), schemas);
            let input = input.map_err(|why| format!("in `{usage}`, {why}"))?;
            if inputs.iter().any(|earlier| earlier.argument.name == input.argument.name) {
                return Err(format!("in `{usage}`, two parameters have the name `{}`", input.argument.name));
            }
            inputs.push(input);
        }
        let result = (!result_schema.is_empty()).then(|| schemas.read(result_schema)).transpose();
        let result = result.map_err(|why| format!("in `{usage}`, the schema of the result {why}"))?;
        declared.usage = usage.split_whitespace().collect::<Vec<_>>().join(" ");
        Ok(Verb { index, declared, inputs, result })
    }

    pub(crate) fn is_typed(&self) -> bool {
        !self.declared.parameters.is_empty()
    }

    /// The arguments that these words after the verb mean.
    pub(crate) fn read_words(&self, words: Vec<String>, schemas: &Schemas) -> Result<Read, String> {
        let least = self.inputs.iter().filter(|input| !input.argument.is_optional).count();
        let repeats = self.inputs.last().is_some_and(|last| last.argument.repeats);
        if words.len() < least || (words.len() > self.inputs.len() && !repeats) {
            return Err(format!("say `{}`", self.declared.usage));
        }
        if !self.is_typed() {
            return Ok(Read::words(words));
        }
        let (mut check, mut words, mut fields) = (Check::new(schemas), words.into_iter(), BTreeMap::new());
        let mut numbers = NumberBytes::default();
        for input in &self.inputs {
            let value = if input.argument.repeats {
                let item = |(index, word)| {
                    input
                        .read(word, &mut check, &mut numbers)
                        .map_err(|wrong| wrong.within(Step::Item(index)))
                };
                words.by_ref().enumerate().map(item).collect::<Result<_, _>>().map(Json::Array)
            } else {
                let Some(word) = words.next() else { continue };
                input.read(word, &mut check, &mut numbers)
            };
            fields.insert(input.argument.name.clone(), value.map_err(|wrong| input.refusal(wrong))?);
        }
        Ok(self.typed(fields, schemas))
    }

    /// Writes a text as a JSON string if it fits its parameter, but would be read as another value.
    pub(crate) fn quote_texts<'a>(
        &self,
        texts: impl Iterator<Item = (usize, &'a mut String)>,
        schemas: &Schemas,
    ) {
        let (mut check, mut numbers) = (Check::new(schemas), NumberBytes::default());
        for (position, word) in texts {
            let input = self.inputs.get(position).or(self.inputs.last());
            let Some(input) = input.filter(|input| input.types != Types::TEXT) else { continue };
            let text = Json::String(word.clone());
            if Check::new(schemas).value(&input.schema, &text).is_ok()
                && input.read(word.clone(), &mut check, &mut numbers).as_ref() != Ok(&text)
            {
                *word = text.to_string();
            }
        }
    }

    /// The arguments that these fields of an object mean.
    pub(crate) fn read_named(
        &self,
        mut fields: BTreeMap<String, Json>,
        schemas: &Schemas,
    ) -> Result<Read, String> {
        let is_known = |name: &&String| self.inputs.iter().any(|input| input.argument.name == **name);
        if let Some(name) = fields.keys().find(|name| !is_known(name)) {
            return Err(Mismatch::from(Reason::UNKNOWN).within(Step::field(name)).refusal());
        }
        let mut check = Check::new(schemas);
        for input in &self.inputs {
            let name = &input.argument.name;
            input.check(fields.get(name), &mut check).map_err(|wrong| input.refusal(wrong))?;
        }
        if !self.is_typed() {
            return self.words_of(&fields).map(Read::words);
        }
        if let Some(last) = self.inputs.last().filter(|last| last.argument.repeats) {
            fields.entry(last.argument.name.clone()).or_insert(Json::Array(Vec::new()));
        }
        Ok(self.typed(fields, schemas))
    }

    fn typed(&self, fields: BTreeMap<String, Json>, schemas: &Schemas) -> Read {
        let mut check = Check::new(schemas);
        let unknown_field = self.inputs.iter().find_map(|input| {
            let (schema, value) = ([&input.schema], fields.get(&input.argument.name)?);
            let unknown = match value.items().filter(|_| input.argument.repeats) {
                Some(items) => (0..).zip(items).find_map(|(index, item)| {
                    Some(check.unknown_field(&schema, item)?.within(Step::Item(index)))
                }),
                None => check.unknown_field(&schema, value),
            };
            Some(input.refusal(unknown?))
        });
        Read { arguments: Arguments::Typed(Json::Object(fields).to_string()), unknown_field }
    }

    /// A handler without parameters knows its arguments by position, so none may be skipped.
    fn words_of(&self, fields: &BTreeMap<String, Json>) -> Result<Vec<String>, String> {
        let mut words = Vec::new();
        for Input { argument: Argument { name, .. }, .. } in self.inputs.iter().take(fields.len()) {
            let skipped = || wrong_argument(name, "it is missing, although a later argument is given");
            let value = fields.get(name).ok_or_else(skipped)?;
            let items = value.items().unwrap_or(std::slice::from_ref(value));
            words.extend(items.iter().filter_map(Json::text).map(str::to_owned));
        }
        Ok(words)
    }
}

impl Input {
    fn new(argument: Argument, parameter: Option<&Parameter>, schemas: &Schemas) -> Result<Input, String> {
        let Some(Parameter { name, schema }) = parameter else {
            let schema = Json::object([("type", Json::String("string".to_owned()))]);
            return Ok(Input { argument, schema, types: Types::TEXT, is_decimal: false });
        };
        let schema = schemas.read(schema).map_err(|why| format!("the schema of `{name}` {why}"))?;
        let types = Check::new(schemas).types(&schema);
        let is_decimal = types.include(&Json::String(String::new())) && schemas.is_decimal(&schema);
        Ok(Input { argument: Argument { name: name.clone(), ..argument }, schema, types, is_decimal })
    }

    /// The value of a word: JSON, unless the parameter takes only text, or only the text fits.
    fn read<'a>(
        &'a self,
        word: String,
        check: &mut Check<'a>,
        numbers: &mut NumberBytes,
    ) -> Result<Json, Mismatch<'a>> {
        let parsed = (self.types != Types::TEXT)
            .then(|| Json::parse_counting(word.as_bytes(), numbers).ok())
            .flatten();
        if numbers.exceed_limit() {
            return Err(Reason::TooComplex.into());
        }
        // A number would lose its scale.
        let is_scaled = self.is_decimal && matches!(parsed, Some(Json::Number(_)));
        let looks_like_json = word.starts_with(['{', '[']);
        let text = Json::String(word);
        let mut fitting = |value| check.value(&self.schema, &value).map(|()| value);
        match parsed.map(&mut fitting) {
            Some(Err(wrong)) if self.types.include(&text) => fitting(text).map_err(|other| wrong.or(other)),
            Some(Ok(number)) if is_scaled => Ok(fitting(text).unwrap_or(number)),
            Some(checked) => checked,
            None if looks_like_json && !self.types.include(&text) => Err(Reason::Malformed.into()),
            None => fitting(text),
        }
    }

    fn check<'a>(&'a self, value: Option<&Json>, check: &mut Check<'a>) -> Result<(), Mismatch<'a>> {
        let Argument { is_optional, repeats, .. } = self.argument;
        match value {
            None if is_optional => Ok(()),
            None => Err(Reason::Missing.into()),
            Some(value) if !repeats => check.value(&self.schema, value),
            Some(Json::Array(items)) if items.is_empty() && !is_optional => {
                Err(Reason::Count("at least", 1, "item").into())
            }
            Some(Json::Array(items)) => items.iter().enumerate().try_for_each(|(index, item)| {
                check.value(&self.schema, item).map_err(|wrong| wrong.within(Step::Item(index)))
            }),
            Some(_) => Err(Reason::Type(Types::ARRAY).into()),
        }
    }

    fn refusal(&self, wrong: Mismatch<'_>) -> String {
        wrong.within(Step::field(&self.argument.name)).refusal()
    }
}
