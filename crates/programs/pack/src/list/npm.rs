//! Reads `package.json` and its lock file; see package-json(5) and package-lock-json(5) of npm.

use std::path::Path;

use serde_json::{Map, Value};
use smr_text::words::quoted;

use super::{List, SDK, file_in, text};

const PACKAGE: &str = "package.json";
const LOCK: &str = "package-lock.json";

/// npm prefers it to [`LOCK`].
const SHRINKWRAP: &str = "npm-shrinkwrap.json";

const FILE_BYTES_MAX: u64 = 4 << 20;

const INSTALLED: [&str; 3] = ["dependencies", "optionalDependencies", "peerDependencies"];

pub(super) fn read(folder: &Path) -> Result<Option<List>, String> {
    let Some(mut package) = object(folder, PACKAGE)? else { return Ok(None) };
    let mut list = List::default();
    let section = |key: &str| package.get(key).and_then(Value::as_object).into_iter().flatten();
    if INSTALLED.into_iter().flat_map(section).next().is_none() {
        return Ok(None);
    }
    if package.contains_key("workspaces") {
        return Err(format!("{PACKAGE} has workspaces; bring `node_modules`, or a bundle without that file"));
    }
    for (name, source) in INSTALLED.into_iter().flat_map(section) {
        add(&mut list, folder, name, source.as_str().unwrap_or_default())
            .map_err(|why| format!("{PACKAGE}: {} {why}", quoted(name)))?;
    }
    list.names.extend(section("dependencies").map(|(name, _)| name.clone()));
    let lock = object(folder, SHRINKWRAP)?.or(object(folder, LOCK)?);
    package.retain(|key, _| match key.as_str() {
        "overrides" | "peerDependenciesMeta" => true,
        // `npm ci` compares them with the lock file.
        "devDependencies" => lock.is_some(),
        key => INSTALLED.contains(&key),
    });
    list.texts.insert(PACKAGE, Value::Object(package).to_string());
    if let Some(mut lock) = lock {
        forget_addresses(&mut lock);
        list.texts.insert(LOCK, Value::Object(lock).to_string());
    }
    Ok(Some(list))
}

fn add(list: &mut List, folder: &Path, name: &str, source: &str) -> Result<(), &'static str> {
    let is_tarball = [".tgz", ".tar.gz", ".tar"].iter().any(|ending| source.ends_with(ending));
    let path = source.trim_start_matches("file:").replace('\\', "/");
    match file_in(folder, Path::new(&path)).filter(|_| is_tarball) {
        Some(file) => _ = list.archives.insert(file.clone(), folder.join(file)),
        None if name == SDK => {
            return Err("is in no registry. Name its tarball in the folder, as `smrcloud init` does");
        }
        None if source.starts_with("npm:") => {}
        None if is_tarball || source.starts_with('.') || source.contains([':', '/']) => {
            return Err(
                "is neither a package of the provider's registry nor a tarball in the folder. `npm pack` \
                        makes a tarball of any package",
            );
        }
        None => {}
    }
    Ok(())
}

/// Without `resolved`, npm asks its registry for the version, and still checks `integrity`.
fn forget_addresses(entry: &mut Map<String, Value>) {
    entry
        .retain(|key, value| key != "resolved" || !value.as_str().is_some_and(|url| url.starts_with("http")));
    entry.values_mut().filter_map(Value::as_object_mut).for_each(forget_addresses);
}

fn object(folder: &Path, name: &str) -> Result<Option<Map<String, Value>>, String> {
    let parsed = text(folder, Path::new(name), FILE_BYTES_MAX)?.map(|text| serde_json::from_str(&text));
    parsed.transpose().map_err(|error| format!("{name}: {error}"))
}
