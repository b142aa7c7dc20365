//! The imports between the top-level modules of a crate, outside its tests. A module with its folder is one
//! unit. A name that the crate's root re-exports counts for the module that defines it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use syn::visit::{self, Visit};
use syn::{Attribute, ImplItem, Item, UseTree};

/// A path, by its segments.
type Name = Vec<String>;

pub(super) struct Imports {
    pub(super) modules: BTreeSet<String>,
    /// For each pair of an importing and an imported module, the first file and name that connect them.
    edges: BTreeMap<(String, String), String>,
}

impl Imports {
    /// Reads the crate whose sources are in `src`.
    pub(super) fn of(src: &Path) -> Imports {
        let root = ["lib.rs", "main.rs"].map(|name| src.join(name)).into_iter().find(|file| file.exists());
        Imports::read(Reader { src: src.into(), file: root.expect("a root"), ..Reader::default() })
    }

    /// Reads the modules inside one module of that crate, such as `state/events`.
    pub(super) fn inside(src: &Path, module: &str) -> Imports {
        let (src, root) = (src.join(module), module.split('/').map(str::to_owned).collect());
        Imports::read(Reader { file: src.with_extension("rs"), src, root, ..Reader::default() })
    }

    fn read(mut reader: Reader) -> Imports {
        reader.read();
        let Reader { modules, exported, mentions, .. } = reader;
        let mut edges = BTreeMap::new();
        for (from, name, file) in mentions {
            let to = name
                .first()
                .map(|first| exported.get(first).filter(|_| !modules.contains(first)).unwrap_or(first));
            assert!(to.is_none_or(|to| to != "*"), "{} imports all names of the root", file.display());
            if let Some(to) = to.filter(|to| modules.contains(*to) && **to != from) {
                let evidence = || format!("{} names {}", file.display(), name.join("::"));
                edges.entry((from, to.clone())).or_insert_with(evidence);
            }
        }
        Imports { modules, edges }
    }

    /// The imports that are part of a circle.
    pub(super) fn in_circles(&self) -> Vec<&str> {
        self.such_that(|from, to| self.reachable(to).contains(from))
    }

    /// The imports that do not point to a later one of `layers`.
    pub(super) fn against(&self, layers: &[&[&str]]) -> Vec<&str> {
        let layer = |module: &str| layers.iter().position(|layer| layer.contains(&module));
        self.such_that(|from, to| layer(from) >= layer(to))
    }

    fn such_that(&self, is_wanted: impl Fn(&str, &str) -> bool) -> Vec<&str> {
        let wanted = self.edges.iter().filter(|((from, to), _)| is_wanted(from, to));
        wanted.map(|(_, evidence)| evidence.as_str()).collect()
    }

    fn reachable<'a>(&'a self, start: &'a str) -> BTreeSet<&'a str> {
        let (mut found, mut open) = (BTreeSet::new(), vec![start]);
        while let Some(module) = open.pop() {
            let imported = self.edges.keys().filter(|(from, _)| from == module).map(|(_, to)| to.as_str());
            open.extend(imported.filter(|to| found.insert(*to)));
        }
        found
    }
}

/// Follows the `mod` lines of a crate, and notes each path that begins with `crate` or `super`.
#[derive(Default)]
struct Reader {
    src: PathBuf,
    file: PathBuf,
    /// The module whose parts are compared; empty for the whole crate.
    root: Name,
    /// The module that is being read, below the root.
    module: Name,
    modules: BTreeSet<String>,
    /// The names that the root imports, each with the first segment of its path.
    exported: BTreeMap<String, String>,
    /// A top-level module, a path from the root that it names, and the file.
    mentions: Vec<(String, Name, PathBuf)>,
}

impl Reader {
    fn read(&mut self) {
        let parsed = syn::parse_file(&super::read(&self.file));
        self.visit_file(&parsed.unwrap_or_else(|error| panic!("{}: {error}", self.file.display())));
    }

    fn note(&mut self, name: &[String]) {
        let Some(from) = self.module.first() else { return };
        let supers = name.iter().take_while(|segment| *segment == "super").count();
        let absolute = match name {
            [first, rest @ ..] if first == "crate" && rest.starts_with(&self.root) => {
                rest[self.root.len()..].to_vec()
            }
            _ if supers == 0 || supers > self.module.len() => return,
            _ => [&self.module[..self.module.len() - supers], &name[supers..]].concat(),
        };
        self.mentions.push((
            from.clone(),
            absolute,
            self.file.strip_prefix(&self.src).unwrap_or(&self.file).into(),
        ));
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
        self.note(&name);
        if self.module.is_empty() {
            assert!(alias != "*", "{} hides the origin of names behind `*`", self.file.display());
            let origin = name.into_iter().find(|segment| segment != "crate" && segment != "self");
            self.exported.extend(origin.map(|origin| (alias, origin)));
        }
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
        self.modules.insert(self.module[0].clone());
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
        assert_eq!(imports.in_circles().len(), 3, "{code}");
        let upwards = imports.against(PLANTED_LAYERS);
        assert!(
            matches!(upwards[..], [only] if only.starts_with("low/part.rs names")),
            "{code}: {upwards:?}"
        );
    }
}

#[test]
fn a_circle_inside_a_module_is_found() {
    let src = tempfile::tempdir().expect("a directory");
    for (import, count) in [("crate::room::a", 2), ("super::a", 2), ("crate::a", 0), ("super::super::a", 0)] {
        let code = format!("mod a {{ use super::b; }} mod b {{ use {import}; }}");
        std::fs::write(src.path().join("room.rs"), code).expect("a file");
        assert_eq!(Imports::inside(src.path(), "room").in_circles().len(), count, "{import}");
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
        assert_eq!([imports.in_circles(), imports.against(PLANTED_LAYERS)], [[""; 0]; 2], "{code}");
    }
}
