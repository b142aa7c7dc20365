//! The packages of Node.js. Each `node_modules` between a script and the description is copied whole.
//!
//! A package outside of them, hoisted in a parent folder or behind a link, is copied if a `package.json`
//! depends on it. Links in the copy lead from each package to the ones that Node.js would find for it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::PackError;
use crate::abi::Abi;
use crate::archive::{MODULES, Origin, children, is_hidden, real};
use crate::manifest::{Modules, Runtime};
use crate::sources::Sources;

const PACKAGE_FILE: &str = "package.json";

/// Hidden folders in which tools keep what they have computed.
const CACHES: [&str; 4] = [".cache", ".tmp", ".vite", ".vite-temp"];

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Package {
    dependencies: BTreeMap<String, IgnoredAny>,
    optional_dependencies: BTreeMap<String, IgnoredAny>,
    peer_dependencies: BTreeMap<String, IgnoredAny>,
    dev_dependencies: BTreeMap<String, IgnoredAny>,
}

pub(crate) fn is_node(base: &Path, program: &Path) -> bool {
    ["node", "nodejs", "npm", "npx"].iter().any(|name| program.ends_with(name))
        || tool(base, program).is_some()
}

pub(crate) fn add(sources: &mut Sources, program: &Path) -> Result<(), PackError> {
    let (base, words) = (sources.base.clone(), sources.line.arguments.clone());
    if let Some(tool) = tool(&base, program) {
        (sources.line.program, sources.line.found_at) = (tool, None);
    }
    let dirs = dirs(sources);
    let mut walk = Walk { sources, dirs: &dirs, visited: BTreeSet::new(), linked: 0 };
    let (mut folders, mut roots) = (BTreeSet::new(), Vec::new());
    for dir in &dirs {
        let name = dir.strip_prefix(&base).expect("it is below");
        walk.sources.files.extend(dir.join(PACKAGE_FILE).is_file().then(|| name.join(PACKAGE_FILE)));
        if let Ok(modules) = dir.join(MODULES).canonicalize() {
            walk.folder(&name.join(MODULES), &modules)?;
            roots.extend(listed(&modules).into_iter().map(|package| (dir, package)));
            folders.insert(name.join(MODULES));
        }
        roots.extend(wanted(dir, &words).into_iter().map(|package| (dir, package)));
    }
    for (dir, package) in &roots {
        let name = dir.strip_prefix(&base).expect("it is below");
        if walk.depend(dir, name, package)? {
            folders.insert(name.join(MODULES));
        }
    }
    sources.packages.finish()?;
    if folders.is_empty() {
        if !roots.is_empty() {
            sources.stays_installed("the dependencies in package.json", crate::sources::USE_NPM);
        }
        return Ok(());
    }
    let covers = |file: &PathBuf| folders.iter().any(|it| it.starts_with(file) || file.starts_with(it));
    let is_listed = sources.files.iter().any(covers) || words.iter().any(|word| word == ".");
    let node = if program.ends_with("node") { program } else { Path::new("node") };
    let native = sources.packages.has_extension("node").then(|| Abi::of_node(&sources.line, node)).flatten();
    let native = native.map(prebuilt_for);
    let folders = folders.into_iter().collect();
    sources.line.runtime = Some(Runtime::Node(Modules { folders, is_listed, native }));
    Ok(())
}

/// Prebuilt addons are made for old versions of glibc.
pub(crate) fn prebuilt_for(node: Abi) -> Abi {
    Abi { glibc: node.glibc.min(17), ..node }
}

/// Removes from the files what the packages have already.
pub(crate) fn leave_out_modules(sources: &mut Sources) -> Result<(), PackError> {
    let Some(Runtime::Node(Modules { folders, .. })) = &sources.line.runtime else { return Ok(()) };
    for folder in folders {
        for file in sources.files.extract_if(.., |file| file.starts_with(folder)) {
            real(&sources.base.join(file))?;
        }
        sources.left_out.extend(sources.base.join(folder).canonicalize());
    }
    Ok(())
}

struct Walk<'a> {
    sources: &'a mut Sources,
    /// The folders of the application itself.
    dirs: &'a BTreeSet<PathBuf>,
    /// The real paths of the packages whose dependencies are known.
    visited: BTreeSet<PathBuf>,
    linked: usize,
}

impl Walk<'_> {
    /// Copies a `node_modules`, without the state of the package manager and the command `smrcloud`.
    fn folder(&mut self, name: &Path, dir: &Path) -> Result<(), PackError> {
        for child in children(dir)? {
            let is_state = is_hidden(&child) && dir.join(&child).is_file();
            if is_state || CACHES.iter().any(|cache| child == *cache) {
                self.sources.packages.leave_out(dir.join(child));
            }
        }
        for file in [".bin/smrcloud", ".pnpm/lock.yaml"] {
            self.sources.packages.leave_out(dir.join(file));
        }
        // A workspace has a link to each of its members.
        self.dirs
            .iter()
            .flat_map(|own| own.ancestors())
            .for_each(|own| self.sources.packages.leave_out(own.into()));
        dir.join("smrcloud").canonicalize().iter().for_each(|sdk| self.leave_out_command(sdk));
        self.sources.packages.add(name, dir, Origin::Installed)
    }

    fn leave_out_command(&mut self, sdk: &Path) {
        ["bin", "share"].iter().for_each(|folder| self.sources.packages.leave_out(sdk.join(folder)));
    }

    /// Lets the code in `dir`, which has this `name` in the copy, find a `package`. Returns whether that took
    /// a new link.
    fn depend(&mut self, dir: &Path, name: &Path, package: &str) -> Result<bool, PackError> {
        let Some((modules, found)) = resolve(dir, package) else { return Ok(false) };
        if self.dirs.iter().any(|own| own.starts_with(&found)) {
            return Ok(false);
        }
        let is_copied = |path: &Path| self.sources.packages.name_of(path).map(Path::to_owned);
        let is_found =
            is_copied(&modules).is_some_and(|copy| copy.parent().is_some_and(|it| name.starts_with(it)));
        let copy = is_copied(&found).map_or_else(|| self.copy(&found, package), Ok)?;
        // Most installations have no package outside, and reading all their manifests takes time.
        let is_outside = |dir: &Path| {
            dir.join(MODULES).canonicalize().is_ok_and(|it| self.sources.packages.name_of(&it).is_none())
        };
        if (copy.starts_with("linked") || found.ancestors().any(is_outside))
            && self.visited.insert(found.clone())
        {
            for dependency in Package::read(&found).unwrap_or_default().needed() {
                self.depend(&found, &copy, &dependency)?;
            }
        }
        if !is_found {
            self.sources.packages.add(&name.join(MODULES).join(package), &found, Origin::Linked)?;
        }
        Ok(!is_found)
    }

    /// Copies a package from outside, without its own `node_modules`.
    fn copy(&mut self, dir: &Path, package: &str) -> Result<PathBuf, PackError> {
        self.linked += 1;
        let mut name = Path::new("linked").join(self.linked.to_string());
        // Node.js strips types only outside of `node_modules`.
        name.extend(dir.iter().any(|part| part == MODULES).then(|| Path::new(MODULES).join(package)));
        self.sources.packages.leave_out(dir.join(MODULES));
        if package == "smrcloud" {
            self.leave_out_command(dir);
        }
        self.sources.packages.add(&name, dir, Origin::Linked.behind_link(dir)).map(|()| name)
    }
}

impl Package {
    fn read(dir: &Path) -> Option<Package> {
        serde_json::from_slice(&fs::read(dir.join(PACKAGE_FILE)).ok()?).ok()
    }

    fn needed(self) -> Vec<String> {
        let all = [self.dependencies, self.optional_dependencies, self.peer_dependencies];
        all.into_iter().flat_map(BTreeMap::into_keys).collect()
    }
}

/// The path below `base` of a program that a package has installed, such as `tsx`.
fn tool(base: &Path, program: &Path) -> Option<PathBuf> {
    let bin = Path::new(MODULES).join(".bin");
    let is_there =
        base.join(&bin).canonicalize().ok()? == base.join(program).parent()?.canonicalize().ok()?;
    is_there.then_some(bin.join(program.file_name()?))
}

/// The description's directory, and the folders between it and the scripts that the command names.
fn dirs(sources: &Sources) -> BTreeSet<PathBuf> {
    let base = &sources.base;
    let scripts = sources.line.arguments.iter().filter_map(|word| base.join(word).canonicalize().ok());
    let scripts: Vec<PathBuf> = scripts.collect();
    let is_own = |dir: &&Path| {
        dir.is_dir() && dir.strip_prefix(base).is_ok_and(|name| name.iter().all(|part| part != MODULES))
    };
    scripts.iter().flat_map(|it| it.ancestors()).filter(is_own).chain([&**base]).map(Path::to_owned).collect()
}

/// The packages that the application in `dir` needs. A tool for development counts if the command names it.
fn wanted(dir: &Path, words: &[String]) -> Vec<String> {
    let Some(mut package) = dir.ancestors().find_map(Package::read) else {
        let nearest = dir.ancestors().map(|dir| dir.join(MODULES)).find(|modules| modules.is_dir());
        return nearest.map(|modules| listed(&modules)).unwrap_or_default();
    };
    let tools = std::mem::take(&mut package.dev_dependencies).into_keys();
    let is_named = |tool: &String| {
        words.iter().filter_map(|it| it.rsplit('=').next()).any(|it| Path::new(it).starts_with(tool))
    };
    tools.filter(is_named).chain(package.needed()).collect()
}

/// The names of the packages in a `node_modules`.
pub(crate) fn listed(modules: &Path) -> Vec<String> {
    let names = |dir: &Path| children(dir).into_iter().flatten().filter_map(|name| name.into_string().ok());
    let packages = |name: String| match name.chars().next() {
        Some('.') => Vec::new(),
        Some('@') => names(&modules.join(&name)).map(|inner| format!("{name}/{inner}")).collect(),
        _ => vec![name],
    };
    names(modules).flat_map(packages).collect()
}

/// The real paths of the `node_modules` in which the code in `dir` finds a package, and of that package.
fn resolve(dir: &Path, package: &str) -> Option<(PathBuf, PathBuf)> {
    if package.split('/').any(|part| part.is_empty() || part.starts_with('.')) {
        return None;
    }
    let modules = dir.ancestors().map(|dir| dir.join(MODULES)).find(|it| it.join(package).is_dir())?;
    Some((modules.canonicalize().ok()?, modules.join(package).canonicalize().ok()?))
}
