//! Finds the definition of a type in the sources of the workspace, as the compiler resolves its path.

use std::collections::BTreeMap;
use std::rc::Rc;

use syn::{File, Item, UseTree};

use crate::manual::{in_repository, read};

/// The segments of a path. That of a module or a definition begins with its crate, such as
/// `smr_orchestrator`.
pub(super) type Name = Vec<String>;

/// The files that were parsed so far, by their modules.
#[derive(Default)]
pub(super) struct Sources(BTreeMap<Name, Option<Rc<File>>>);

impl Sources {
    /// The full name and the definition of the type that `path` names within `module`. `None` for the types
    /// of other projects, and for those that a macro defines.
    pub(super) fn find(&mut self, module: &[String], path: &[String]) -> Option<(Name, Item)> {
        let (first, rest) = path.split_first()?;
        let (child, root) = ([module, &path[..1]].concat(), &path[..1]);
        match first.as_str() {
            "crate" => return self.find(&module[..1], rest),
            "self" => return self.find(module, rest),
            "super" => return self.find(&module[..module.len() - 1], rest),
            _ if first.starts_with("smr_") => return self.find(root, rest),
            _ if !rest.is_empty() && self.file(&child).is_some() => return self.find(&child, rest),
            _ => {}
        }
        let file = self.file(module)?;
        let mut imports = Vec::new();
        for item in &file.items {
            let ident = match item {
                Item::Struct(it) => &it.ident,
                Item::Enum(it) => &it.ident,
                Item::Type(it) => &it.ident,
                Item::Use(it) => {
                    imports.extend(imported(&it.tree, first).into_iter().map(|it| [&it[..], rest].concat()));
                    continue;
                }
                _ => continue,
            };
            if ident == first && rest.is_empty() {
                return Some((child, item.clone()));
            }
        }
        imports.iter().filter(|import| *import != path).find_map(|import| self.find(module, import))
    }

    fn file(&mut self, module: &[String]) -> Option<Rc<File>> {
        let parse = || {
            let folder = module[0].trim_start_matches("smr_").replace('_', "-");
            let paths = match module[1..].join("/") {
                root if root.is_empty() => ["lib.rs", "main.rs"].map(str::to_owned),
                inner => [format!("{inner}.rs"), format!("{inner}/mod.rs")],
            };
            let crates = in_repository("crates");
            let planes = crates.read_dir().expect("a folder").map(|plane| plane.expect("an entry").path());
            let sources = planes.chain([crates]).map(|plane| plane.join(&folder).join("src"));
            let path =
                sources.flat_map(|src| paths.clone().map(|path| src.join(path))).find(|it| it.is_file())?;
            Some(Rc::new(syn::parse_file(&read(&path)).expect("the file compiles")))
        };
        self.0.entry(module.to_vec()).or_insert_with(parse).clone()
    }
}

/// The paths for which `name` may stand because of this `use`.
fn imported(tree: &UseTree, name: &str) -> Vec<Name> {
    match tree {
        UseTree::Name(it) if it.ident == name => vec![vec![name.to_owned()]],
        UseTree::Rename(it) if it.rename == name => vec![vec![it.ident.to_string()]],
        // Only types are sought behind a glob. A module would lead to the same glob again.
        UseTree::Glob(_) if name.starts_with(char::is_uppercase) => vec![vec![name.to_owned()]],
        UseTree::Group(it) => it.items.iter().flat_map(|tree| imported(tree, name)).collect(),
        UseTree::Path(it) => {
            let has_self = it.ident == name && !imported(&it.tree, "self").is_empty();
            let inner = imported(&it.tree, name).into_iter().chain(has_self.then(Vec::new));
            inner.map(|rest| [vec![it.ident.to_string()], rest].concat()).collect()
        }
        _ => Vec::new(),
    }
}
