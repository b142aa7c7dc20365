//! The modules and packages in a folder that an editable install has put on Python's `sys.path`.
//!
//! Python imports any folder as a namespace package. But the root of a project also has folders with data,
//! keys and scripts. So a folder there needs an `__init__.py`, or the metadata of the install must name it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::archive::children;
use crate::sources::loadable;

/// The endings of modules, of the metadata of packages, and of the folders with their libraries.
const LOADABLE: [&str; 6] = ["py", "pyc", "so", "dist-info", "egg-info", "libs"];

/// Folders of a namespace package that may lie above its first module.
pub(crate) const DEPTH_MAX: usize = 4;

/// The root of a project has one of these.
const PROJECT_FILES: [&str; 4] = ["pyproject.toml", "setup.py", "setup.cfg", ".git"];

/// `base` is the directory of the description, and `site` has the metadata of the installs.
pub(crate) fn importable(dir: &Path, base: &Path, site: &Path) -> Vec<PathBuf> {
    let parts = loadable(dir, &LOADABLE, DEPTH_MAX).into_iter().map(|part| dir.join(part));
    if !base.starts_with(dir) && !PROJECT_FILES.iter().any(|file| dir.join(file).exists()) {
        return parts.collect();
    }
    let declared: BTreeSet<String> = [site, dir].into_iter().flat_map(declared_in).collect();
    let is_package = |part: &PathBuf| {
        part.extension().is_some()
            || part.join("__init__.py").exists()
            || declared.contains(&part.file_name().unwrap_or_default().to_string_lossy().to_lowercase())
    };
    parts.filter(is_package).collect()
}

/// The top-level packages, in lower case, of the editable installs that have their metadata in `dir`.
fn declared_in(dir: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for child in children(dir).into_iter().flatten() {
        let text = |file: &str| fs::read_to_string(dir.join(&child).join(file)).unwrap_or_default();
        let name = child.to_string_lossy();
        let is_editable = name.ends_with(".dist-info") && text("direct_url.json").contains("\"editable\"");
        if is_editable || name.ends_with(".egg-info") {
            let distribution = name.split('-').next().unwrap_or_default().trim_end_matches(".egg");
            // The distribution `acme_shop` may have the package `acme.shop`.
            let namespace = distribution.split(['_', '.']).take(1);
            let top_level = text("top_level.txt");
            names.extend(top_level.lines().chain([distribution]).chain(namespace).map(str::to_lowercase));
        }
    }
    names
}
