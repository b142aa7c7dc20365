//! The packages of a virtual environment of Python.
//!
//! Some only point to code elsewhere: `.pth` files, and the finders of editable installs. That code is copied
//! too, and their paths are rewritten to lead to the copies. Code below the description's directory keeps its
//! place among the files, so an edit leaves the packages as they are.

use std::fs;
use std::path::{Path, PathBuf};

use crate::PackError;
use crate::abi::Abi;
use crate::archive::{Origin, children, real};
use crate::importable::{DEPTH_MAX, importable};
use crate::interpreter::{Python, Sites};
use crate::manifest::{Runtime, Venv};
use crate::sources::{PACKAGES, Sources, loadable};

/// The name of `site-packages` among the packages.
pub(crate) const SITE: &str = "site";

/// Its name if an offer has installed packages, which take precedence.
pub(crate) const LENT: &str = "lent";

const WHEEL_FILE_BYTES_MAX: usize = 16 << 10;

/// Files of an installed package that depend on how and where it was installed.
const VARYING: [&str; 5] = ["INSTALLER", "REQUESTED", "direct_url.json", "uv_cache.json", "uv_build.json"];

pub(crate) fn is_interpreter(program: &Path) -> bool {
    let name = program.file_name().unwrap_or_default().to_string_lossy();
    let version = name.strip_prefix("python").or(name.strip_prefix("pypy"));
    version.is_some_and(|version| version.chars().all(|c| c.is_ascii_digit() || ".t".contains(c)))
}

/// The virtual environment whose interpreter or Python script this program is.
pub(crate) fn environment_of(program: &Path) -> Option<PathBuf> {
    let root = program.parent()?.parent().filter(|root| root.join("pyvenv.cfg").is_file())?;
    root.canonicalize().ok().filter(|_| is_interpreter(program) || script(program).is_some())
}

/// Adds the packages of the virtual environment at `root`, which `program` belongs to.
pub(crate) fn add(sources: &mut Sources, root: &Path, program: &Path) -> Result<(), PackError> {
    let config = fs::read_to_string(root.join("pyvenv.cfg")).unwrap_or_default();
    let site = |python: &Python| root.join("lib").join(&python.library).join("site-packages");
    let python = base(root, &config).and_then(|base| Python::ask(&sources.line, &base, Sites::Skipped));
    let Some(python) = python.filter(|python| site(python).is_dir()) else {
        let what = format!("the packages of {}, whose interpreter is gone", root.display());
        sources.stays_installed(&what, "Create that virtual environment again");
        return Ok(());
    };
    let name = if sources.packages.is_empty() { SITE } else { LENT };
    if name == LENT {
        let line = format!("import site; site.addsitedir({})\n", expression(&Path::new(PACKAGES).join(LENT)));
        let file = Path::new(SITE).join("~lent.pth");
        sources.packages.replace(file.clone(), sources.base.join(PACKAGES).join(file), line);
    }
    let glibc = sources.line.native().map_or(0, |abi| abi.glibc);
    let mut walk = Walk { sources, root, created_at: created_at(root), sites: Vec::new(), linked: 0, glibc };
    walk.site(Path::new(name), &real(&site(&python))?)?;
    let glibc = walk.glibc.min(python.abi.glibc);
    let script = script(program).filter(|_| !is_interpreter(program)).map(|text| {
        let name = Path::new("bin").join(program.file_name().unwrap_or_default());
        sources.packages.replace(name.clone(), program.to_owned(), text);
        name
    });
    let has_system_packages =
        setting(&config, "include-system-site-packages").is_some_and(|it| it.eq_ignore_ascii_case("true"));
    if has_system_packages {
        let what = format!("the system's packages, which {} includes", root.display());
        sources.stays_installed(&what, "Create it without --system-site-packages");
    }
    sources.imported.extend(own_module(&sources.base, &sources.line.arguments));
    sources.left_out.push(root.to_owned());
    sources.packages.finish()?;
    let native = sources.packages.has_extension("so").then_some(Abi { glibc, ..python.abi });
    sources.line.runtime =
        Some(Runtime::Python(Venv { base: python.base, script, has_system_packages, native }));
    Ok(())
}

struct Walk<'a> {
    sources: &'a mut Sources,
    root: &'a Path,
    created_at: Option<PathBuf>,
    /// The real path of each folder of installed packages, and its name among the packages.
    sites: Vec<(PathBuf, PathBuf)>,
    /// How many other folders and files were copied.
    linked: usize,
    /// The oldest glibc for which all wheels were built.
    glibc: u32,
}

impl Walk<'_> {
    fn site(&mut self, name: &Path, dir: &Path) -> Result<(), PackError> {
        self.sites.push((dir.to_owned(), name.to_owned()));
        for child in children(dir)? {
            let (path, entry, child) = (dir.join(&child), name.join(&child), child.to_string_lossy());
            let text = || fs::read_to_string(&path).ok();
            if child == "pip" || child.starts_with("pip-") || child.ends_with(".egg-link") {
                self.sources.packages.leave_out(path);
            } else if child.ends_with(".dist-info") {
                self.metadata(&entry, &path);
            } else if let Some(text) = child.ends_with(".pth").then(text).flatten() {
                let lines = text.lines().map(|line| Ok(self.pth_line(dir, line)? + "\n"));
                let text = lines.collect::<Result<_, PackError>>()?;
                self.sources.packages.replace(entry, path, text);
            } else if let Some(text) = is_finder(&child).then(text).flatten() {
                let text = self.literals(&text, Walk::module)?;
                self.sources.packages.replace(entry, path, text);
            } else if child.ends_with("_editable.py") || child.ends_with("_editable_loader.py") {
                self.sources
                    .stays_installed(&format!("the code that {child} builds"), "Install it without -e");
            }
        }
        self.sources.packages.add(name, dir, Origin::Installed)
    }

    fn metadata(&mut self, name: &Path, dir: &Path) {
        let packages = &mut self.sources.packages;
        VARYING.iter().for_each(|file| packages.leave_out(dir.join(file)));
        if let Ok(record) = fs::read_to_string(dir.join("RECORD")) {
            let varies = |file: &str| {
                let name = file.rsplit('/').next().unwrap_or_default();
                file.starts_with("../")
                    || file.contains("__pycache__/")
                    || name.ends_with(".pth")
                    || is_finder(name)
                    || VARYING.contains(&name)
            };
            let lines = record.lines().filter(|line| !varies(line.split(',').next().unwrap_or_default()));
            packages.replace(
                name.join("RECORD"),
                dir.join("RECORD"),
                lines.flat_map(|l| [l, "\n"]).collect(),
            );
        }
        self.glibc = self.glibc.max(glibc_of_wheel(dir));
    }

    /// A line of a `.pth` file is a comment, a statement or a path.
    fn pth_line(&mut self, site: &Path, line: &str) -> Result<String, PackError> {
        if line.starts_with("import ") || line.starts_with("import\t") {
            let extends_path = line.contains("addsitedir") || line.contains("sys.path");
            return if extends_path { self.literals(line, Walk::search_path) } else { Ok(line.to_owned()) };
        }
        if line.trim().is_empty() || line.starts_with('#') {
            return Ok(String::new());
        }
        let copy = self.search_path(&site.join(line.trim_end()))?;
        Ok(copy.map(|copy| format!("import sys; sys.path.append({})", expression(&copy))).unwrap_or_default())
    }

    /// The text, with each absolute path in quotes replaced by that of its copy.
    fn literals(&mut self, text: &str, copy: Copier<Self>) -> Result<String, PackError> {
        let (mut rewritten, mut rest) = (String::new(), text);
        while let Some(start) = ["'/", "\"/"].iter().filter_map(|opening| rest.find(opening)).min() {
            let Some(length) = rest[start + 1..].find(&rest[start..=start]) else { break };
            let (path, end) = (Path::new(&rest[start + 1..=start + length]), start + length + 2);
            match path.parent().map(|_| copy(self, path)).transpose()?.flatten() {
                Some(copy) => rewritten.extend([&rest[..start], &expression(&copy)]),
                None => rewritten += &rest[..end],
            }
            rest = &rest[end..];
        }
        Ok(rewritten + rest)
    }

    /// Copies what Python can import from an entry of `sys.path`.
    fn search_path(&mut self, path: &Path) -> Result<Option<PathBuf>, PackError> {
        let Some(path) = self.find(path) else { return Ok(None) };
        let is_site = path.ends_with("site-packages") || path.ends_with("dist-packages");
        if is_site && self.in_site(&path).is_none() {
            let name = self.next_name(&path);
            self.site(&name, &path)?;
        }
        let parts = path.is_dir().then(|| importable(&path, &self.sources.base, &self.sites[0].0));
        self.copy(&path, &parts.unwrap_or_else(|| vec![path.clone()])).map(Some)
    }

    /// Copies a package or a module. Finders name a module with or without its ending.
    fn module(&mut self, path: &Path) -> Result<Option<PathBuf>, PackError> {
        if let Some(package) = path.parent().filter(|_| path.ends_with("__init__.py")) {
            return Ok(self.module(package)?.map(|copy| copy.join("__init__.py")));
        }
        match (self.find(path), self.find(&path.with_added_extension("py"))) {
            (Some(path), _) => self.copy(&path, std::slice::from_ref(&path)).map(Some),
            (None, Some(path)) => Ok(Some(self.copy(&path, std::slice::from_ref(&path))?.with_extension(""))),
            (None, None) => Ok(None),
        }
    }

    /// Copies the `parts` of `path`. Returns its place in the copy of the files.
    fn copy(&mut self, path: &Path, parts: &[PathBuf]) -> Result<PathBuf, PackError> {
        if let Some(name) = self.in_site(path) {
            return Ok(Path::new(PACKAGES).join(name));
        }
        let is_own = path.starts_with(&self.sources.base) && !path.starts_with(self.root);
        let below = |path: &Path, dir: &Path| path.strip_prefix(dir).expect("it is below").to_owned();
        if is_own {
            self.sources.imported.extend(parts.iter().map(|part| below(part, &self.sources.base)));
            return Ok(below(path, &self.sources.base));
        }
        let name = self.next_name(path);
        for part in parts {
            self.sources.packages.add(
                &name.join(below(part, path)).components().collect::<PathBuf>(),
                part,
                Origin::Imported.behind_link(part),
            )?;
        }
        Ok(Path::new(PACKAGES).join(name))
    }

    fn in_site(&self, path: &Path) -> Option<PathBuf> {
        self.sites.iter().find_map(|(site, name)| Some(name.join(path.strip_prefix(site).ok()?)))
    }

    /// The name of a folder is no part of a release. That of a file has an ending that Python needs.
    fn next_name(&mut self, path: &Path) -> PathBuf {
        self.linked += 1;
        let mut name = Path::new("linked").join(self.linked.to_string());
        name.extend(path.file_name().filter(|_| path.is_file()));
        name
    }

    /// The real path. An environment that has moved with its project still has the old paths.
    fn find(&self, path: &Path) -> Option<PathBuf> {
        path.canonicalize().ok().or_else(|| {
            let rest = path.strip_prefix(self.created_at.as_ref()?.parent()?).ok()?;
            self.root.parent()?.join(rest).canonicalize().ok()
        })
    }
}

/// Copies what is at a path, and returns its place in the copy of the files. `None` if nothing is there.
type Copier<W> = fn(&mut W, &Path) -> Result<Option<PathBuf>, PackError>;

/// Python code for the absolute path of this place in the copy of the files.
fn expression(place: &Path) -> String {
    let rest = serde_json::Value::from(format!("/../{}", place.display()));
    format!("__import__('os').path.normpath(__import__('sys').prefix + {rest})")
}

/// Whether setuptools or the package `editables` has written this module.
fn is_finder(name: &str) -> bool {
    name.ends_with(".py") && (name.starts_with("__editable__") || name.starts_with("_editable_impl_"))
}

/// The N of the glibc 2.N that a wheel with this tag needs. One that was built here may need any.
fn glibc_of(tag: &str) -> u32 {
    let of_platform = |platform: &str| match platform.split('_').collect::<Vec<_>>()[..] {
        ["manylinux", "2", minor, ..] => minor.parse().unwrap_or(u32::MAX),
        ["manylinux1" | "manylinux2010" | "manylinux2014", ..] => 17,
        ["linux", ..] => u32::MAX,
        _ => 0,
    };
    tag.rsplit('-').next().unwrap_or_default().split('.').map(of_platform).min().unwrap_or(0)
}

/// The same for the wheel that has installed this folder of metadata.
pub(crate) fn glibc_of_wheel(metadata: &Path) -> u32 {
    let wheel = smr_os::files::read(&metadata.join("WHEEL"), WHEEL_FILE_BYTES_MAX).ok().flatten();
    let wheel = String::from_utf8_lossy(wheel.as_deref().unwrap_or_default());
    wheel.lines().filter_map(|line| line.strip_prefix("Tag: ")).map(glibc_of).min().unwrap_or(0)
}

/// The module or package that follows `-m`, if it lies in `base`.
pub(crate) fn own_module(base: &Path, arguments: &[String]) -> Vec<PathBuf> {
    let module = arguments.iter().skip_while(|word| *word != "-m").nth(1);
    let Some(top) = module.and_then(|module| module.split('.').next()) else { return Vec::new() };
    let own = loadable(base, &["py"], DEPTH_MAX).into_iter().map(PathBuf::from);
    own.filter(|name| name.file_stem().is_some_and(|stem| stem == top)).collect()
}

fn base(root: &Path, config: &str) -> Option<PathBuf> {
    // With `--copies`, the interpreter is no link.
    let linked = root.join("bin/python").canonicalize().ok().filter(|path| !path.starts_with(root));
    let stated = || setting(config, "executable").map(PathBuf::from);
    linked.or_else(stated).or_else(|| Some(Path::new(setting(config, "home")?).join("python3")))
}

fn setting<'a>(config: &'a str, key: &str) -> Option<&'a str> {
    let mut settings = config.lines().filter_map(|line| line.split_once('='));
    settings.find(|(name, _)| name.trim() == key).map(|(_, value)| value.trim())
}

/// Where the environment was created.
fn created_at(root: &Path) -> Option<PathBuf> {
    let activate = fs::read_to_string(root.join("bin/activate")).ok()?;
    let values = activate.lines().filter_map(|line| line.split_once("VIRTUAL_ENV="));
    values.map(|(_, path)| PathBuf::from(path.trim_matches(['"', '\'']))).find(|path| path.is_absolute())
}

/// The text of a script that an installer has written, without the lines that name its interpreter. Those
/// are three if the path is long or has spaces.
fn script(program: &Path) -> Option<String> {
    let text = fs::read_to_string(program).ok().filter(|text| text.starts_with("#!"))?;
    let (head, rest) = text.split_once("\n' '''\n").or_else(|| text.split_once('\n'))?;
    head.contains("/bin/python").then(|| rest.to_owned())
}
