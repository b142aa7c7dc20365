//! The imports between the modules of a crate, outside its tests.
//!
//! Only siblings are compared, in every folder, and a module with its folder is one unit. A module and its
//! own children may name each other: the parent defines what they share, and calls them. But a name that
//! a parent only imports counts for the module that it comes from, so a re-export hides no circle. A call of
//! a method names no module, and is not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use syn::visit::{self, Visit};
use syn::{Attribute, ImplItem, Item, UseTree};

/// A path, by its segments.
type Name = Vec<String>;

pub(super) struct Imports {
    /// The top-level modules.
    pub(super) modules: BTreeSet<String>,
    /// For each module and a sibling that it imports, the first file and name that connect them.
    edges: BTreeMap<(Name, Name), String>,
}

impl Imports {
    /// Reads the crate whose sources are in `src`.
    pub(super) fn of(src: &Path) -> Imports {
        let root = ["lib.rs", "main.rs"].map(|name| src.join(name)).into_iter().find(|file| file.exists());
        let mut reader = Reader { src: src.into(), file: root.expect("a root"), ..Reader::default() };
        reader.read();
        let mut edges = BTreeMap::new();
        for (from, name, file) in &reader.mentions {
            let sibling =
                reader.branch(from, reader.scope(from, name), name).filter(|to| to.len() <= from.len());
            if let Some(to) = sibling {
                let evidence = || format!("{} names {}", file.display(), name.join("::"));
                edges.entry((from[..to.len()].to_vec(), to)).or_insert_with(evidence);
            }
        }
        Imports { modules: reader.modules.iter().map(|module| module[0].clone()).collect(), edges }
    }

    /// The imports that are part of a circle, by their folder below `src`.
    pub(super) fn in_circles(&self) -> BTreeMap<String, Vec<&str>> {
        let mut folders = BTreeMap::<_, Vec<_>>::new();
        for ((from, to), evidence) in &self.edges {
            if self.reachable(to).contains(from) {
                folders.entry(from[..from.len() - 1].join("/")).or_default().push(evidence.as_str());
            }
        }
        folders
    }

    /// The imports between top-level modules that do not point to a later one of `layers`.
    pub(super) fn against(&self, layers: &[&[&str]]) -> Vec<&str> {
        let layer = |module: &str| layers.iter().position(|layer| layer.contains(&module));
        let is_upward = |from: &Name, to: &Name| from.len() == 1 && layer(&from[0]) >= layer(&to[0]);
        let upward = self.edges.iter().filter(|((from, to), _)| is_upward(from, to));
        upward.map(|(_, evidence)| evidence.as_str()).collect()
    }

    fn reachable<'a>(&'a self, start: &'a Name) -> BTreeSet<&'a Name> {
        let (mut found, mut open) = (BTreeSet::new(), vec![start]);
        while let Some(module) = open.pop() {
            let later = self.edges.range((module.clone(), Name::new())..).map(|(edge, _)| edge);
            let imported = later.take_while(|(from, _)| from == module).map(|(_, to)| to);
            open.extend(imported.filter(|to| found.insert(*to)));
        }
        found
    }
}

/// Follows the `mod` lines of a crate, and notes each path.
#[derive(Default)]
struct Reader {
    src: PathBuf,
    file: PathBuf,
    /// The module that is being read.
    module: Name,
    modules: BTreeSet<Name>,
    /// The path that a name stands for in a module, because of a `use`.
    aliases: BTreeMap<(Name, String), Name>,
    /// The modules with `use super::*`.
    heirs: BTreeSet<Name>,
    /// A module, a path that it names, and the file.
    mentions: Vec<(Name, Name, PathBuf)>,
}

impl Reader {
    fn read(&mut self) {
        let parsed = syn::parse_file(&super::read(&self.file));
        self.visit_file(&parsed.unwrap_or_else(|error| panic!("{}: {error}", self.file.display())));
    }

    /// The module in which a path of the module `from` begins.
    fn scope(&self, from: &Name, path: &[String]) -> Name {
        let is_known_in = |at: &Name| match path {
            [first, ..] if ["self", "super"].contains(&first.as_str()) => true,
            [first, ..] if self.aliases.contains_key(&(at.clone(), first.clone())) => true,
            // A variable may have the name of a module.
            _ => path.len() > 1 && self.modules.contains(&[at, &path[..1]].concat()),
        };
        let mut at = from.clone();
        while self.heirs.contains(&at) && !is_known_in(&at) {
            at.pop();
        }
        if is_known_in(&at) { at } else { from.clone() }
    }

    /// Follows `path` from the module `at` to the first module that does not contain the module `from`.
    fn branch(&self, from: &Name, mut at: Name, path: &[String]) -> Option<Name> {
        let (first, rest) = path.split_first()?;
        match first.as_str() {
            "crate" => at.clear(),
            "super" => drop(at.pop()?),
            "self" => {}
            _ if self.modules.contains(&[&at, &path[..1]].concat()) => at.push(first.clone()),
            _ => {
                // `use jiff::jiff` would lead to itself.
                let alias = self.aliases.get(&(at.clone(), first.clone())).filter(|it| it[0] != *first)?;
                return self.branch(from, at, &[alias, rest].concat());
            }
        }
        if from.starts_with(&at) { self.branch(from, at, rest) } else { Some(at) }
    }

    fn note(&mut self, name: &[String]) {
        let file = self.file.strip_prefix(&self.src).unwrap_or(&self.file).into();
        self.mentions.push((self.module.clone(), name.to_vec(), file));
    }

    fn note_use(&mut self, before: &[String], tree: &UseTree) {
        let with = |last: &dyn ToString| [before, &[last.to_string()]].concat();
        let (name, alias) = match tree {
            UseTree::Path(path) => return self.note_use(&with(&path.ident), &path.tree),
            UseTree::Group(group) => return group.items.iter().for_each(|tree| self.note_use(before, tree)),
            UseTree::Name(name) if name.ident == "self" => {
                (before.to_vec(), before[before.len() - 1].clone())
            }
            UseTree::Name(name) => (with(&name.ident), name.ident.to_string()),
            UseTree::Rename(rename) => (with(&rename.ident), rename.rename.to_string()),
            UseTree::Glob(_) => (with(&"*"), "*".to_owned()),
        };
        if name == ["super", "*"] {
            self.heirs.insert(self.module.clone());
        }
        let is_child = name[0] == "self" || self.modules.contains(&[&self.module, &name[..1]].concat());
        assert!(alias != "*" || !is_child, "{} hides the origin of names behind `*`", self.file.display());
        self.note(&name);
        self.aliases.insert((self.module.clone(), alias), name);
    }

    /// Notes the paths in the arguments of a macro or an attribute, which `syn` does not parse.
    fn note_tokens(&mut self, tokens: &str) {
        let code = tokens.replace(" :: ", "::");
        for word in
            code.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c)).filter(|word| word.contains("::"))
        {
            self.note(&word.split("::").map(str::to_owned).collect::<Name>());
        }
    }
}

impl Visit<'_> for Reader {
    fn visit_item(&mut self, item: &Item) {
        let attributes = match item {
            Item::Const(item) => &item.attrs[..],
            Item::Fn(item) => &item.attrs,
            Item::Impl(item) => &item.attrs,
            Item::Mod(item) => &item.attrs,
            Item::Struct(item) => &item.attrs,
            Item::Use(item) => &item.attrs,
            _ => &[],
        };
        if !is_for_tests(attributes) {
            visit::visit_item(self, item);
        }
    }

    fn visit_impl_item(&mut self, item: &ImplItem) {
        if !matches!(item, ImplItem::Fn(function) if is_for_tests(&function.attrs)) {
            visit::visit_impl_item(self, item);
        }
    }

    fn visit_item_mod(&mut self, item: &syn::ItemMod) {
        self.module.push(item.ident.to_string());
        self.modules.insert(self.module.clone());
        if item.content.is_some() {
            visit::visit_item_mod(self, item);
        } else {
            let folder = self.src.join(self.module.join("/"));
            let file = Some(folder.join("mod.rs")).filter(|file| file.exists());
            let outer = std::mem::replace(&mut self.file, file.unwrap_or(folder.with_extension("rs")));
            self.read();
            self.file = outer;
        }
        self.module.pop();
    }

    fn visit_item_use(&mut self, item: &syn::ItemUse) {
        self.note_use(&[], &item.tree);
    }

    fn visit_path(&mut self, path: &syn::Path) {
        self.note(&path.segments.iter().map(|segment| segment.ident.to_string()).collect::<Name>());
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        self.visit_path(&call.path);
        self.note_tokens(&call.tokens.to_string());
    }

    fn visit_meta_list(&mut self, list: &syn::MetaList) {
        self.note_tokens(&list.tokens.to_string());
    }
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    let is_test =
        |attribute: &Attribute| attribute.parse_args::<syn::Ident>().is_ok_and(|name| name == "test");
    attributes.iter().any(|attribute| attribute.path().is_ident("cfg") && is_test(attribute))
}

/// A crate in which `top` imports `low`, and `low/part.rs` has this code.
fn planted(code: &str) -> Imports {
    let src = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(src.path().join("low")).expect("a folder");
    for (file, text) in [
        ("lib.rs", "mod low; mod middle; mod top; pub use top::{Thing, inner, make as build};"),
        ("top.rs", "use crate::middle::Part;"),
        ("middle.rs", "pub use super::low::part::Part;"),
        ("low.rs", "pub mod part;"),
        ("low/part.rs", code),
    ] {
        std::fs::write(src.path().join(file), text).expect("a file");
    }
    Imports::of(src.path())
}

const PLANTED_LAYERS: &[&[&str]] = &[&["top"], &["middle"], &["low"]];

#[test]
fn a_planted_circle_is_found_however_it_is_written() {
    for code in [
        "use crate::top::Thing;",
        "use crate::{low::Own, top::{self, Thing}};",
        "use super::super::top;",
        "use crate::Thing;",
        "use crate::inner::Deep;",
        "fn f() { crate::build(); }",
        "fn f() -> Vec<crate::top::Thing> { Vec::new() }",
        "fn f() { assert!(crate::top::is_well()); }",
        "#[serde(with = \"crate::top\")] struct S;",
        "mod inline { use super::super::super::Thing; }",
    ] {
        let imports = planted(code);
        assert_eq!(imports.in_circles()[""].len(), 3, "{code}");
        let upwards = imports.against(PLANTED_LAYERS);
        assert!(
            matches!(upwards[..], [only] if only.starts_with("low/part.rs names")),
            "{code}: {upwards:?}"
        );
    }
}

#[test]
fn a_circle_in_any_folder_is_found() {
    for (import, count) in [
        ("use crate::low::part::a;", 2),
        ("use super::a;", 2),
        ("use super::Passed;", 2),
        ("use crate::low::part; fn f() { part::a::g(); }", 2),
        ("mod inner { use crate::low::part::Passed; }", 2),
        ("use super::*; fn f(_: Passed) {}", 2),
        ("use super::*; fn f(a: Own) { a.g(); }", 0),
        ("use super::Own;", 0),
        ("use crate::a;", 0),
        ("use super::super::a;", 0),
    ] {
        let imports =
            planted(&format!("use a::Passed; struct Own; mod a {{ use super::b; }} mod b {{ {import} }}"));
        assert_eq!(imports.in_circles().get("low/part").map_or(0, Vec::len), count, "{import}");
    }
}

#[test]
fn tests_comments_and_the_own_folder_make_no_circle() {
    for code in [
        "#[cfg(test)] mod tests { use crate::top::Thing; }",
        "impl S { #[cfg(test)] fn f() { crate::build(); } }",
        "/// See [`crate::top`].\nstruct S;",
        "use super::top; use crate::low::Own;",
    ] {
        let imports = planted(code);
        assert!(imports.in_circles().is_empty() && imports.against(PLANTED_LAYERS).is_empty(), "{code}");
    }
}
