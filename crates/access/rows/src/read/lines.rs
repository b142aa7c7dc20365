//! JSON Lines: the lines of an export, or plain objects.

use std::borrow::Cow;

use serde::de::IgnoredAny;
use smr_state::import::Form;
use smr_text::words::counted;

use super::checked::{Collector, Entry, Object};
use super::exported::{DIFFERS, bytes};
use super::key;
use super::options::{Error, Kind, Options};
use super::schema::Schema;
use super::text::{Opener, Text};
use super::value::Values;
use crate::json;

/// The fields that name the collection of a line in an export.
const COLLECTIONS: [&str; 3] = ["table", "cell", "counter"];

const PARTS: [&str; 5] = ["key", "key_base64", "value", "value_base64", "differs"];

const NO_EXPORT: &str = "it is no row of an export; name the field with the key by --key-column";

/// Whether the text begins like JSON Lines.
pub(super) fn begins(mut text: Text<'_>) -> Result<bool, Error> {
    let mut comment = None;
    while let Some((number, line)) = text.line()? {
        match line.trim() {
            "" => {}
            line if line.starts_with('#') || line.starts_with("//") => comment = comment.or(Some(number)),
            line if let Some(number) = comment.filter(|_| line.starts_with('{')) => {
                return Err(Error::new(
                    format!("line {number} is a comment"),
                    "JSON Lines have none; delete it",
                ));
            }
            "{" => {
                return Err(Error::new("its objects span several lines", "`jq -c . FILE` prints JSON Lines"));
            }
            line if line.strip_prefix('[').is_some_and(|it| it.is_empty() || it.trim().starts_with('{')) => {
                return Err(Error::new("it is one JSON array", "`jq -c '.[]' FILE` prints JSON Lines"));
            }
            line if line.starts_with("```") => {
                return Err(Error::new(
                    "it begins with a code fence of Markdown",
                    "delete the lines with ```",
                ));
            }
            line => return Ok(line.starts_with('{')),
        }
    }
    if comment.is_some() {
        return Ok(false);
    }
    Err(Error::new("it is empty", "check the program that has written it"))
}

pub(super) fn read(
    text: Opener<'_>,
    schema: &Schema,
    options: &Options,
    rows: &mut Collector<'_>,
) -> Result<Form, Error> {
    let is_plain = options.key_column.is_some() || begins_with_plain_row(text()?, schema)?;
    let (exported, mut others, mut text) = (rows.table().filter(|_| !is_plain), 0, text()?);
    let (values, key) = (Values::new(schema, options), rows.table().map(|_| options.key_column()));
    if exported.is_some() {
        options.refuse_columns()?;
    } else {
        rows.expect_json()?;
    }
    let (is_unpacked, mut source) = (rows.table().is_none() && !takes_whole_lines(schema, options), None);
    while let Some((number, line)) = text.line()? {
        let line = smr_text::unmarked(line).trim();
        if line.is_empty() {
            continue;
        }
        match (Fields::of(line), exported) {
            (Err(why), _) => rows.add(number, Err(why))?,
            (Ok(fields), None) if is_unpacked && fields.is_exported_row() => {
                let table = fields.get("table").unwrap_or_default();
                if source.get_or_insert_with(|| table.to_owned()).as_str() != table {
                    return Err(Error::new("it has rows of several tables", "export only one, with --table"));
                }
                rows.add(number, fields.arguments(&values))?;
            }
            (Ok(fields), None) => rows.add(number, fields.plain(key, &values))?,
            (Ok(fields), Some(table)) => match fields.exported(table).transpose() {
                Some(Ok(entry)) if rows.expect_json().is_ok() => {
                    rows.add(number, fields.fitted(entry, &values))?;
                }
                Some(entry) => rows.add(number, entry.map_err(String::from))?,
                None => others += 1,
            },
        }
    }
    rows.notes
        .extend((others > 0).then(|| format!("left out: {} of other collections", counted(others, "line"))));
    Ok(if exported.is_some() { Form::Given } else { Form::Completed })
}

/// Whether the first object has the field `key`, and is no line of an export.
fn begins_with_plain_row(mut text: Text<'_>, schema: &Schema) -> Result<bool, Error> {
    while let Some((_, line)) = text.line()? {
        let Ok(fields) = Fields::of(smr_text::unmarked(line).trim()) else { continue };
        let is_declared = |name: &str| !schema.is_bare && schema.field(name).is_some();
        let is_exported = match fields.get("value").or(fields.get("value_base64")).or(fields.get("differs")) {
            _ if ["stream", "timer"].iter().any(|kind| fields.get(kind).is_some() && !is_declared(kind)) => {
                true
            }
            Some(value) if fields.0.len() == 2 && is_declared("value") => value.starts_with('{'),
            Some(_) => fields.has_only_parts(),
            None => false,
        };
        return Ok(fields.get("key").is_some() && !is_exported);
    }
    Ok(false)
}

/// Whether a line that looks like an exported row may be the arguments of the verb as it is.
fn takes_whole_lines(schema: &Schema, options: &Options) -> bool {
    let takes = |name: &str| options.field_of(name).is_none_or(|name| schema.field(name).is_some());
    schema.is_open || (takes("table") && takes("value"))
}

/// The names of an object in their order, each with its value as JSON.
struct Fields<'a>(Vec<(Cow<'a, str>, &'a str)>);

impl<'a> Fields<'a> {
    fn of(line: &'a str) -> Result<Fields<'a>, String> {
        if let Err(error) = serde_json::from_str::<IgnoredAny>(line) {
            return Err(format!("it is no JSON: {}", error.to_string().replace("line 1 ", "")));
        } else if !line.starts_with('{') {
            return Err("it is no JSON object".to_owned());
        }
        let fields = json::fields(line).map(|(name, value)| Some((json::text(name)?, value)));
        let mut fields = fields.collect::<Option<Vec<_>>>().ok_or("the name of a field is no Unicode")?;
        sort_unique(&mut fields)?;
        Ok(Fields(fields))
    }

    fn get(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|(found, _)| found == name).map(|(_, value)| *value)
    }

    /// `None` for a line of another collection.
    fn exported(&self, table: &str) -> Result<Option<Entry>, &'static str> {
        let named = COLLECTIONS.iter().find_map(|kind| self.get(kind));
        if named.is_none() && self.get("stream").or(self.get("timer")).is_some() {
            return Ok(None);
        } else if !self.has_only_parts() {
            return Err(NO_EXPORT);
        } else if named.is_some_and(|name| json::text(name).as_deref() != Some(table)) {
            return Ok(None);
        }
        let decoded = |base64| bytes(&json::text(base64).ok_or(NO_EXPORT)?);
        let key = match (self.get("key"), self.get("key_base64")) {
            (Some(key), None) => key::of_json(key)?,
            (None, Some(key)) => decoded(key)?,
            (None, None) if named.is_some() && self.get("table").is_none() => Vec::new(),
            _ => return Err(NO_EXPORT),
        };
        let value = match (self.get("value"), self.get("value_base64")) {
            (Some(value), None) => value.into(),
            (None, Some(value)) => decoded(value)?,
            _ => return Err(self.get("differs").map_or(NO_EXPORT, |_| DIFFERS)),
        };
        Ok(Some(Entry { key, value }))
    }

    /// Only a line of an export names its collection. Its value stays as it is, unless a flag converts times.
    fn fitted(&self, entry: Entry, values: &Values<'_>) -> Result<Entry, String> {
        let is_exported = COLLECTIONS.iter().any(|kind| self.get(kind).is_some());
        let Some(given) = self.get("value").filter(|_| !is_exported || values.options.converts_times())
        else {
            return Ok(entry);
        };
        let mut value = Vec::with_capacity(given.len());
        values.write("value", given, Some(&values.schema.whole), &mut value)?;
        Ok(Entry { value, ..entry })
    }

    fn has_only_parts(&self) -> bool {
        self.0.iter().all(|(name, _)| COLLECTIONS.contains(&&**name) || PARTS.contains(&&**name))
    }

    fn is_exported_row(&self) -> bool {
        self.0.len() == 3
            && self.get("table").is_some()
            && self.0.iter().all(|(name, _)| name == "table" || PARTS.contains(&&**name))
    }

    /// Of a verb, from an exported row.
    fn arguments(&self, values: &Values<'_>) -> Result<Entry, String> {
        let Values { schema, options, .. } = values;
        let (Some(mut key), Some(value)) = (self.get("key"), self.get("value")) else {
            return Err(self
                .get("differs")
                .map_or("it has bytes, which only --table takes", |_| DIFFERS)
                .into());
        };
        let [for_key, for_value] = ["key", "value"].map(|name| schema.field(options.field_of(name)?));
        let digits = key.trim_matches('"');
        if for_key.is_some_and(|it| matches!(it.of.kind, Some(Kind::Integer | Kind::Number)))
            && digits.parse::<i128>().is_ok_and(|number| number.to_string() == digits)
        {
            key = digits;
        }
        let is_whole = for_value.is_some_and(|it| matches!(it.of.kind, None | Some(Kind::Json)))
            && schema.fields.len() == 1 + usize::from(for_key.is_some());
        let mut fields = if is_whole || !value.starts_with('{') {
            Fields(vec![(Cow::Borrowed("value"), value)])
        } else {
            Fields::of(value)?
        };
        if fields.get("key") != Some(key) {
            fields.0.push((Cow::Borrowed("key"), key));
        }
        fields.plain(None, values)
    }

    fn plain(&self, key_field: Option<&str>, values: &Values<'_>) -> Result<Entry, String> {
        let Values { schema, options, .. } = values;
        let missing = |name: &str| format!("it has no field `{name}`");
        let key = match key_field {
            Some(name) => Some(key::of_json(self.get(name).ok_or_else(|| missing(name))?)?),
            None => None,
        };
        if key.as_ref().is_some_and(Vec::is_empty) {
            return Err("its key is empty".to_owned());
        }
        let (key, mut fields) = (key.unwrap_or_default(), Vec::with_capacity(self.0.len()));
        for (given, value) in &self.0 {
            let Some(name) = options.field_of(given) else { continue };
            let (name, of) = match schema.field(name) {
                _ if *value == "null" && options.is_default_if_null(given) => continue,
                Some(field) => (field.name.as_str(), Some(&field.of)),
                None if key_field == Some(given) && (!schema.is_open || options.key_column.is_none()) => {
                    continue;
                }
                None if schema.is_open => (name, None),
                None => return Err(format!("the program has no field `{name}`; {}", schema.advice(given))),
            };
            let mut fitted = Vec::with_capacity(value.len());
            values.write(given, value, of, &mut fitted)?;
            fields.push((name, fitted));
        }
        sort_unique(&mut fields)?;
        let mut object = Object::default();
        fields.iter().for_each(|(name, value)| object.field(name).extend(value));
        match schema
            .fields
            .iter()
            .find(|it| it.is_required && fields.iter().all(|(name, _)| *name != it.name))
        {
            Some(field) => Err(missing(&field.name)),
            None if schema.is_bare => Ok(Entry { key, value: fields.swap_remove(0).1 }),
            None => Ok(Entry { key, value: object.finish() }),
        }
    }
}

fn sort_unique(fields: &mut [(impl AsRef<str> + Ord, impl Ord)]) -> Result<(), String> {
    fields.sort_unstable();
    let repeated = fields.windows(2).find(|pair| pair[0].0 == pair[1].0);
    repeated.map_or(Ok(()), |pair| Err(format!("it has the field `{}` twice", pair[0].0.as_ref())))
}
