//! The words of the page that no doc comment gives: titles of types, and meanings of fields whose comments
//! are missing, or speak of Rust. An entry takes precedence over the comment.

use std::collections::{BTreeMap, BTreeSet};

use super::shapes::{Named, Shape, words};
use super::sources::Sources;

#[derive(Default)]
pub(super) struct Meanings {
    titles: BTreeMap<Named, String>,
    /// By the full name of a type, and that of a field or variant in JSON.
    texts: BTreeMap<String, String>,
    used: BTreeSet<String>,
    missing: BTreeSet<String>,
}

impl Meanings {
    /// A line has a type, perhaps with ` = TITLE`. Each indented line below it has `FIELD: MEANING`.
    pub(super) fn parse(text: &str, sources: &mut Sources) -> Meanings {
        let (mut meanings, mut owner) = (Meanings::default(), String::new());
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if let Some((field, meaning)) = line.strip_prefix("  ").and_then(|line| line.split_once(": ")) {
                meanings.texts.insert(format!("{owner} {field}"), meaning.to_owned());
                continue;
            }
            let (written, title) =
                line.split_once(" = ").map_or((line, None), |(it, title)| (it, Some(title)));
            let Shape::Named(named) = sources.shape_of(written) else { panic!("{written} has no fields") };
            owner = named.name.join("::");
            meanings.titles.extend(title.map(|title| (named, title.to_owned())));
        }
        meanings
    }

    pub(super) fn title(&self, named: &Named) -> String {
        self.titles.get(named).cloned().unwrap_or_else(|| {
            let name = &named.name[named.name.len() - 1];
            name[..1].to_owned() + &words(name, " ")[1..]
        })
    }

    /// The entry for a field or a variant, or else its `comment`.
    pub(super) fn find(&mut self, owner: &Named, part: &str, comment: &str) -> Option<String> {
        let key = key(owner, part);
        let text = self.texts.get(&key).map_or(comment, String::as_str).to_owned();
        self.used.insert(key);
        // A link of rustdoc leads nowhere on the page.
        Some(text).filter(|text| !text.is_empty() && !text.contains("[`") && !text.contains("::"))
    }

    /// As [`Meanings::find`], for a part that needs a meaning.
    pub(super) fn of(&mut self, owner: &Named, part: &str, comment: &str) -> String {
        self.find(owner, part, comment).unwrap_or_else(|| {
            self.missing.insert(key(owner, part));
            String::new()
        })
    }

    pub(super) fn assert_exact(&self) {
        let Meanings { missing, texts, used, .. } = self;
        let unused = Vec::from_iter(texts.keys().filter(|key| !used.contains(*key)));
        assert!(
            missing.is_empty() && unused.is_empty(),
            "these need a doc comment without links, or an entry in meanings.txt: {missing:#?}\n\
             no output has these entries of meanings.txt: {unused:#?}"
        );
    }
}

fn key(owner: &Named, part: &str) -> String {
    format!("{} {part}", owner.name.join("::"))
}
