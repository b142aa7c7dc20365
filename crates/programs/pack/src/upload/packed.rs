//! Turns a pack back into an upload, for the restore of a backup at an offer. A server runs only packs that
//! it has made itself, since the `smrcloud` in a pack is not confined.

use std::fs::File;
use std::io::{self, BufWriter, Seek};
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::json;
use smr_plan::{Application, Commands};

use super::{START_FILE, Start};
use crate::Pack;
use crate::archive::{Archive, Entry};
use crate::manifest::{CommandLine, Runtime};
use crate::rootfs::tree::Tree;
use crate::rootfs::{ROOT, architecture, archive_of};
use crate::sources::PACKAGES;
use crate::spool::Spool;

impl Pack {
    /// The application for a description, and its upload. `None` for an image that only an engine has.
    ///
    /// # Errors
    /// The pack is damaged, or a temporary file cannot be written.
    pub fn to_upload(&self) -> io::Result<Option<(Application, File)>> {
        let Some(line) = self.manifest.line() else { return Ok(None) };
        let (application, archive) = match &line.runtime {
            Some(Runtime::Image { dir }) => {
                (Application::Image("image.tar".to_owned()), self.image(line, dir)?)
            }
            _ => self.folder(line)?,
        };
        Ok(Some((application, written(&archive)?)))
    }

    fn folder(&self, line: &CommandLine) -> io::Result<(Application, Archive)> {
        let start = Start::of(line);
        let own = [(START_FILE.into(), Entry::Text(serde_json::to_string(&start)?))];
        let packages =
            self.entries(&self.packages)?.map(|(name, entry)| (Path::new(PACKAGES).join(name), entry));
        let builds = vec![[vec![start.program], start.arguments].concat()];
        let commands = Commands { builds, env: line.env.clone(), ..Commands::default() };
        Ok((
            Application::Command(commands),
            Archive::of(self.entries(&self.files)?.chain(packages).chain(own)),
        ))
    }

    /// One layer, in the format of `docker save`.
    fn image(&self, line: &CommandLine, dir: &Path) -> io::Result<Archive> {
        let below_root = self.entries(&self.packages)?.filter(|(name, _)| name != Path::new(ROOT));
        let layer = archive_of(below_root.map(|(name, entry)| (name.iter().skip(1).collect(), entry)));
        let env = Vec::from_iter(line.env.0.iter().map(|(name, value)| format!("{name}={value}")));
        let start =
            json!({ "Entrypoint": [line.program], "Cmd": line.arguments, "Env": env, "WorkingDir": dir });
        let config = json!({ "os": "linux", "architecture": architecture(), "config": start });
        let manifest = json!([{ "Config": "config.json", "Layers": ["layer.tar"] }]);
        let files = [
            ("manifest.json".into(), Entry::Text(manifest.to_string())),
            ("config.json".into(), Entry::Text(config.to_string())),
            ("layer.tar".into(), Entry::Part(Spool::new()?.add(written(&layer)?)?, 0)),
        ];
        Ok(Archive::of(files.into_iter()))
    }

    fn entries(&self, part: &Range<u64>) -> io::Result<impl Iterator<Item = (PathBuf, Entry)> + use<>> {
        let mut tree = Tree::default();
        tree.apply(&Spool::new()?.add(self.part(part)?)?)?;
        Ok(tree.entries.into_iter().filter(|(name, _)| name != Path::new("")))
    }
}

fn written(archive: &Archive) -> io::Result<File> {
    let mut file = BufWriter::new(tempfile::tempfile()?);
    archive.write(&mut file)?;
    file.rewind()?;
    Ok(file.into_inner()?)
}
