//! The page of the JSON output. `json/forms.txt` is its text, with a type in braces for each form of a
//! command. Each type gets a table of its fields, in the first section that names it, or else reaches it.
//!
//! The tables come from the sources, and not from `JsonSchema`. Most of these types belong to lower crates,
//! which would all need that dependency and its derived code.

mod meanings;
mod shapes;
mod sources;
mod untyped;

use std::collections::BTreeSet;
use std::mem::take;

use self::meanings::Meanings;
use self::shapes::{Body, Field, Named, Shape, Variant};
use self::sources::Sources;
use super::{anchor, assert_recorded, in_repository, read, table, visible};
use crate::commands::command_line::Arguments;

struct Page {
    sources: Sources,
    meanings: Meanings,
    /// The types that the text names. A table that flattens one links to it, and repeats no field.
    forms: BTreeSet<Named>,
    /// The types with a link since the last table, in the order of their links.
    linked: Vec<Named>,
    written: BTreeSet<Named>,
}

#[test]
fn the_page_of_the_json_output_is_current() {
    let (text, mut sources) = (input("forms.txt"), Sources::default());
    let meanings = Meanings::parse(&input("meanings.txt"), &mut sources);
    let mut page =
        Page { sources, meanings, forms: BTreeSet::new(), linked: Vec::new(), written: BTreeSet::new() };
    page.with_links(&text);
    page.forms.extend(take(&mut page.linked));
    let sections = Vec::from_iter(text.split("\n## ").map(|section| page.section(section)));
    page.meanings.assert_exact();
    assert_recorded("docs/reference/json.md", "JSON output", &sections.join("\n\n## "));
}

#[test]
fn the_page_of_the_json_output_names_each_visible_command() {
    let (text, program) = (input("forms.txt"), Arguments::command());
    for (words, _) in program.get_subcommands().flat_map(visible) {
        let is_named = ["`", " "].iter().any(|end| text.contains(&format!("`{words}{end}")));
        assert!(is_named, "forms.txt lacks `{words}`");
    }
}

fn input(name: &str) -> String {
    read(&in_repository(&format!("crates/smrcloud/src/manual/json/{name}")))
}

impl Page {
    fn section(&mut self, text: &str) -> String {
        let text = self.with_links(text);
        format!("{text}\n{}", self.linked_tables()).trim_end().to_owned()
    }

    fn with_links(&mut self, text: &str) -> String {
        let part = |(index, part): (usize, &str)| match index % 2 {
            0 => part.to_owned(),
            _ => {
                let shape = self.sources.shape_of(part);
                self.words(&shape)
            }
        };
        text.split(['{', '}']).enumerate().map(part).collect()
    }

    /// The table of each linked type that has none yet, followed by those to which that table links.
    fn linked_tables(&mut self) -> String {
        let mut text = String::new();
        for named in take(&mut self.linked) {
            if self.written.insert(named.clone()) {
                text += &format!("### {}\n\n", self.meanings.title(&named));
                text += &match self.sources.body(&named) {
                    Body::Object(fields) => table(["field", "type", "meaning"], self.rows(&named, &fields)),
                    Body::Choice { tag, variants } => self.choice(&named, tag.as_deref(), &variants),
                };
                self.linked.retain(|inner| !self.forms.contains(inner));
                text += &self.linked_tables();
            }
        }
        text
    }

    fn rows(&mut self, owner: &Named, fields: &[Field]) -> Vec<[String; 3]> {
        let mut rows = Vec::new();
        for field in fields {
            if let Some(name) = &field.name {
                let meaning = self.meanings.of(owner, name, &field.comment);
                let none = if field.is_optional { "Absent" } else { "Null" };
                let meaning = meaning
                    .replace("`None`", "None")
                    .replace("; None", &format!("; {}", uncapitalized(none)))
                    .replace("None", none);
                rows.push([format!("`{name}`"), self.kind(field), meaning]);
            } else if let Shape::Named(inner) = &field.shape
                && !self.forms.contains(inner)
                && let Body::Object(fields) = self.sources.body(inner)
            {
                rows.extend(self.rows(inner, &fields));
            } else {
                rows.push(["…".to_owned(), String::new(), capitalized(&self.flattened(field)) + "."]);
            }
        }
        rows
    }

    fn choice(&mut self, owner: &Named, tag: Option<&str>, variants: &[Variant]) -> String {
        let row = |variant: &Variant| {
            let (name, fields) = (&variant.name, &variant.fields[..]);
            let meaning = self.meanings.of(owner, name, &variant.comment);
            let contents = match fields {
                [only @ Field { name: None, .. }] if tag.is_none() => self.kind(only),
                _ => Vec::from_iter(fields.iter().map(|field| self.member(field))).join("; "),
            };
            match tag {
                Some(_) => [format!("`\"{name}\"`"), contents, meaning],
                None if fields.is_empty() => [format!("`\"{name}\"`"), contents, meaning],
                None if variant.is_untagged => ["only the contents".to_owned(), contents, meaning],
                None => [format!("an object with `{name}`"), contents, meaning],
            }
        };
        let rows = Vec::from_iter(variants.iter().map(row));
        let first = tag.map_or("value".to_owned(), |tag| format!("`{tag}`"));
        if variants.iter().all(|variant| variant.fields.is_empty()) {
            return table([&first, "meaning"], rows.into_iter().map(|[value, _, meaning]| [value, meaning]));
        }
        table([&first, if tag.is_some() { "further fields" } else { "contents" }, "meaning"], rows)
    }

    /// A field of a variant, in a few words.
    fn member(&mut self, field: &Field) -> String {
        let Some(name) = &field.name else { return self.flattened(field) };
        match field.comment.trim_end_matches('.') {
            "" => format!("`{name}` ({})", self.kind(field)),
            comment => format!("`{name}` ({}): {}", self.kind(field), uncapitalized(comment)),
        }
    }

    fn flattened(&mut self, field: &Field) -> String {
        match field.shape {
            Shape::Named(_) => format!("all fields of {}", self.words(&field.shape)),
            _ => uncapitalized(field.comment.trim_end_matches('.')),
        }
    }

    fn kind(&mut self, field: &Field) -> String {
        self.words(&field.shape) + if field.is_optional { ", optional" } else { "" }
    }

    fn words(&mut self, shape: &Shape) -> String {
        match shape {
            Shape::Plain(words) => (*words).to_owned(),
            Shape::Nullable(inner) => format!("{} or null", self.words(inner)),
            Shape::List(item) => format!("list of {}", self.words(item)),
            Shape::Map(value) => format!("map of {}", self.words(value)),
            Shape::Named(named) => self.bare_values(named).unwrap_or_else(|| {
                self.linked.push(named.clone());
                let title = self.meanings.title(named);
                format!("[{title}](#{})", anchor(&title))
            }),
        }
    }

    /// The values of an enum whose table would have nothing else.
    fn bare_values(&mut self, named: &Named) -> Option<String> {
        let Body::Choice { tag: None, variants } = self.sources.body(named) else { return None };
        let value = |Variant { name, fields, comment, .. }: &Variant| {
            let is_bare = fields.is_empty() && self.meanings.find(named, name, comment).is_none();
            is_bare.then(|| format!("`\"{name}\"`"))
        };
        Some(variants.iter().map(value).collect::<Option<Vec<_>>>()?.join(", "))
    }
}

fn capitalized(text: &str) -> String {
    text[..1].to_uppercase() + &text[1..]
}

fn uncapitalized(text: &str) -> String {
    text[..1].to_lowercase() + &text[1..]
}
