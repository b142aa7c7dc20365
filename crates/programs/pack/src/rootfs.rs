//! Reads an image archive, as `docker save` writes it or in the OCI layout. Its files become the packages of
//! a confined command, so no machine needs an engine.

mod digests;
#[cfg(test)]
mod tests;
pub(crate) mod tree;

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use serde_json::Value;
use smr_crypto::Digest;
use smr_plan::{Env, Transport};

use crate::archive::{Archive, Entry};
use crate::manifest::Runtime;
use crate::spool::{BYTES_MAX, Spool};
use crate::{CommandLine, Draft, Manifest};
use digests::{Blob, Verifier};
use tree::Tree;

/// The root of the image among the packages.
pub(crate) const ROOT: &str = "root";

const JSON_BYTES_MAX: u64 = 1 << 20;

const LAYERS_MAX: usize = 256;

/// Indexes that may lead to a manifest.
const DEPTH_MAX: usize = 4;

const MOUNT_POINTS: [&str; 3] = ["dev", "proc", "tmp"];

pub(crate) fn draft(archive: impl Read) -> io::Result<Draft> {
    let (archive, mut files) = (Spool::new()?.add(archive)?, Tree::default());
    files.apply(&archive)?;
    let mut verifier = Verifier { files: &files, warnings: Vec::new() };
    let (config, layers) = if files.file("manifest.json").is_ok() { saved(&files)? } else { oci(&verifier)? };
    if layers.len() > LAYERS_MAX {
        return Err(io::Error::other(format!("it has more than {LAYERS_MAX} layers")));
    }
    // A layer may be listed many times, and decompress to nothing.
    let sizes = layers.iter().map(|layer| files.file(&layer.path).map(|part| part.bytes));
    if sizes.sum::<io::Result<u64>>()? > BYTES_MAX {
        return Err(io::Error::other(format!("its layers have more than {BYTES_MAX} bytes")));
    }
    let image = verified_json(&verifier, &config)?;
    let dir = Path::new("/").join(text(&image["config"]["WorkingDir"]));
    if let Some(point) =
        MOUNT_POINTS.iter().find(|it| dir.parent().is_some_and(|up| up.starts_with(format!("/{it}"))))
    {
        return Err(io::Error::other(format!(
            "its working directory is below /{point}, which the sandbox replaces"
        )));
    }
    let mut line = line(&image, dir.clone())?;
    line.stamp = Some(Digest::of_stream(archive.reader(u64::MAX))?);
    let (spool, mut root) = (Spool::new()?, Tree::default());
    let diff_ids = verifier.diff_ids(&image, layers.len())?;
    for (index, layer) in layers.iter().enumerate() {
        let plain = spool.add(verifier.open(layer)?.reader(u64::MAX))?;
        if let Some(diff_id) = diff_ids.get(index) {
            digests::verify(&format!("layer {}", index + 1), &plain, &text(diff_id))?;
        }
        root.apply(&plain)?;
    }
    for folder in MOUNT_POINTS.map(PathBuf::from).into_iter().chain([root.resolve(&dir)?]) {
        root.insert(&folder, Entry::Folder)?;
    }
    let manifest = Manifest::Command(Box::new(line));
    Ok(Draft {
        manifest,
        files: Archive::default(),
        packages: archive_of(
            root.entries.into_iter().map(|(path, entry)| (Path::new(ROOT).join(path), entry)),
        ),
        warnings: verifier.warnings,
    })
}

/// The configuration and the layers in the format of Docker.
fn saved(files: &Tree) -> io::Result<(Blob, Vec<Blob>)> {
    let images = json(files, "manifest.json")?;
    let image = only(items(&images))?;
    Ok((Blob::named(&image["Config"]), items(&image["Layers"]).map(Blob::named).collect()))
}

/// The same in the OCI layout.
fn oci(verifier: &Verifier<'_>) -> io::Result<(Blob, Vec<Blob>)> {
    let blob = Blob::described;
    let mut found = json(verifier.files, "index.json")?;
    for _ in 0..DEPTH_MAX {
        let fits = |it: &&Value| it["platform"].is_null() || runs_here(&it["platform"]);
        found = verified_json(verifier, &blob(only(items(&found["manifests"]).filter(fits))?))?;
        if found["manifests"].is_null() {
            return Ok((blob(&found["config"]), items(&found["layers"]).map(blob).collect()));
        }
    }
    Err(io::Error::other("its indexes lead to no image"))
}

fn line(image: &Value, dir: PathBuf) -> io::Result<CommandLine> {
    if !runs_here(image) {
        let (os, other) = (text(&image["os"]), text(&image["architecture"]));
        return Err(io::Error::other(format!("it is for {os}/{other}, not for linux/{}", architecture())));
    }
    let config = &image["config"];
    let mut words = items(&config["Entrypoint"]).chain(items(&config["Cmd"])).map(text);
    let variables = items(&config["Env"]).filter_map(|variable| variable.as_str()?.split_once('='));
    Ok(CommandLine {
        program: words.next().ok_or_else(|| io::Error::other("it has no entry point and no command"))?.into(),
        found_at: None,
        arguments: words.collect(),
        transport: Transport::Unix,
        env: Env(variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()),
        has_siblings: false,
        is_confined: true,
        packages: None,
        stamp: None,
        runtime: Some(Runtime::Image { dir }),
    })
}

/// A file with several names is stored once. Otherwise hard links would multiply the bytes.
pub(crate) fn archive_of(entries: impl Iterator<Item = (PathBuf, Entry)>) -> Archive {
    let mut names = BTreeMap::new();
    Archive::of(entries.map(|(name, entry)| {
        let Entry::Part(part, _) = &entry else { return (name, entry) };
        let first = names.entry(part.start).or_insert_with(|| name.clone());
        if *first == name { (name, entry) } else { (name, Entry::HardLink(first.clone())) }
    }))
}

fn runs_here(platform: &Value) -> bool {
    platform["os"] == "linux" && platform["architecture"] == architecture()
}

pub(crate) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn only<'a>(images: impl Iterator<Item = &'a Value>) -> io::Result<&'a Value> {
    match Vec::from_iter(images)[..] {
        [image] => Ok(image),
        ref all => Err(io::Error::other(format!("it has {} images for this machine; save one", all.len()))),
    }
}

fn verified_json(verifier: &Verifier<'_>, blob: &Blob) -> io::Result<Value> {
    verifier.open(blob)?;
    json(verifier.files, &blob.path)
}

fn json(files: &Tree, path: &str) -> io::Result<Value> {
    let read = serde_json::from_reader(BufReader::new(files.file(path)?.reader(JSON_BYTES_MAX)));
    read.map_err(|error| io::Error::other(format!("{path}: {error}")))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
