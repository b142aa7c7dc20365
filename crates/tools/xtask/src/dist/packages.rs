//! Packs the tree with the usual tool of each format. Each function returns the name of its file.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use super::VERSION;
use super::platform::Platform;
use crate::process::{Trouble, output, read, write};

/// The tool that unpacks and packs wheels, and writes their `RECORD`.
const WHEEL_TOOL: &str = "wheel==0.48.0";

const LICENSES: [&str; 2] = ["LICENSE-APACHE", "LICENSE-MIT"];

/// Each shell, and where Debian has its completions below `/usr/share`.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "bash-completion/completions/smrcloud"),
    ("zsh", "zsh/vendor-completions/_smrcloud"),
    ("fish", "fish/vendor_completions.d/smrcloud.fish"),
];

pub(super) struct Tree {
    /// Has `bin` and `share`.
    pub(super) dir: PathBuf,
    pub(super) work: PathBuf,
    pub(super) out: PathBuf,
    pub(super) platform: Platform,
}

impl Tree {
    pub(super) fn archive(&self) -> Result<String, Trouble> {
        let folder = format!("smrcloud-{VERSION}-linux-{}", self.platform.machine);
        self.link("bin", &self.work.join(&folder).join("bin"))?;
        self.link("share", &self.work.join(&folder).join("share"))?;
        output(Command::new("cp").args(LICENSES).arg(self.work.join(&folder)).current_dir(crate::root()))?;
        self.tar(&folder, format!("{folder}.tar.gz"))
    }

    pub(super) fn debian(&self) -> Result<String, Trouble> {
        let root = self.work.join("debian");
        let share = root.join("usr/share");
        self.link("bin", &root.join("usr/bin"))?;
        self.link("share", &share)?;
        for (shell, file) in COMPLETIONS {
            write(
                &share.join(file),
                &output(Command::new(self.dir.join("bin/smrcloud")).args(["completion", shell]))?,
            )?;
        }
        let licenses: Result<Vec<String>, _> =
            LICENSES.iter().map(|file| read(crate::root().join(file))).collect();
        let copyright = format!("License: {}\n\n{}", env!("CARGO_PKG_LICENSE"), licenses?.join("\n"));
        write(&share.join("doc/smrcloud/copyright"), &copyright)?;
        let size = output(Command::new("du").args(["--summarize", "--apparent-size", "-k"]).arg(&root))?;
        let control = format!(
            "Package: smrcloud\nVersion: {VERSION}\nArchitecture: {}\nMaintainer: {}\nInstalled-Size: {}\n{}\
             Recommends: bubblewrap (>= 0.8), ca-certificates, mount\n\
             Suggests: openssh-client\nSection: net\nPriority: optional\n\
             Description: run a service as a replicated state machine\n \
             The command that plans, deploys and supervises services, with the SDKs for\n \
             Python, TypeScript, Go, Java and Rust.\n",
            self.platform.debian,
            maintainer(),
            size.split_whitespace().next().unwrap_or_default(),
            if self.platform.is_static { "" } else { "Depends: libc6, libgcc-s1\n" },
        );
        write(&root.join("DEBIAN/control"), &control)?;
        output(Command::new("chmod").args(["-R", "u=rwX,go=rX"]).arg(&root))?;
        let name = format!("smrcloud_{VERSION}_{}.deb", self.platform.debian);
        let mut build = Command::new("dpkg-deb");
        output(
            build
                .args(["--root-owner-group", "-Zgzip", "-z6", "--build"])
                .arg(root)
                .arg(self.out.join(&name)),
        )?;
        Ok(name)
    }

    /// The wheel of the SDK, with `bin` and `share` for the environment that installs it.
    pub(super) fn wheel(&self) -> Result<String, Trouble> {
        let tools = self.work.join("tools");
        let python = || Command::new(crate::root().join("sdk/python/.build/venv/bin/python"));
        let wheel = |verb: &str| {
            let mut command = python();
            command.env("PYTHONPATH", &tools).args(["-m", "wheel", verb]);
            command
        };
        output(python().args(["-m", "pip", "install", WHEEL_TOOL, "--target"]).arg(&tools))?;
        let pure = self.dir.join(format!("share/smrcloud/python/smrcloud-{VERSION}-py3-none-any.whl"));
        output(wheel("unpack").arg(pure).arg("--dest").arg(&self.work))?;
        let stem = format!("smrcloud-{VERSION}");
        let root = self.work.join(&stem);
        self.link("bin", &root.join(format!("{stem}.data/scripts")))?;
        self.link("share", &root.join(format!("{stem}.data/data/share")))?;
        let tags = self.platform.wheel_tags();
        let lines: String = tags.iter().map(|tag| format!("Tag: py3-none-{tag}\n")).collect();
        let facts = format!("Wheel-Version: 1.0\nGenerator: xtask\nRoot-Is-Purelib: false\n{lines}");
        write(&root.join(format!("{stem}.dist-info/WHEEL")), &facts)?;
        output(wheel("pack").arg(root).arg("--dest-dir").arg(&self.out))?;
        Ok(format!("{stem}-py3-none-{}.whl", tags.join(".")))
    }

    /// The package of the SDK, with the command in it. A second package for the platform would have to come
    /// from a registry.
    pub(super) fn npm(&self) -> Result<String, Trouble> {
        let sdk = self.dir.join(format!("share/smrcloud/typescript/smrcloud-{VERSION}.tgz"));
        output(Command::new("tar").args(["--extract", "--file"]).arg(sdk).current_dir(&self.work))?;
        let root = self.work.join("package");
        self.link("bin", &root.join("bin"))?;
        self.link("share", &root.join("share"))?;
        let file = root.join("package.json");
        let Ok(Value::Object(mut manifest)) = serde_json::from_str(&read(&file)?) else {
            return Err(Trouble::Lacks {
                place: file.display().to_string(),
                expected: "an object".to_owned(),
            });
        };
        manifest.retain(|key, _| !["scripts", "devDependencies", "files"].contains(&key.as_str()));
        manifest.insert("bin".to_owned(), json!({ "smrcloud": "bin/smrcloud" }));
        manifest.insert("os".to_owned(), json!(["linux"]));
        manifest.insert("cpu".to_owned(), json!([self.platform.node]));
        write(&file, &format!("{:#}\n", Value::Object(manifest)))?;
        self.tar("package", format!("smrcloud-{VERSION}-linux-{}.tgz", self.platform.node))
    }

    /// Makes `to` a copy of a folder of the tree, which shares its files.
    fn link(&self, folder: &str, to: &Path) -> Result<(), Trouble> {
        fs::create_dir_all(to).map_err(|error| Trouble::File(to.into(), error))?;
        output(Command::new("cp").args(["-R", "--link", "-T"]).arg(self.dir.join(folder)).arg(to)).map(drop)
    }

    fn tar(&self, folder: &str, name: String) -> Result<String, Trouble> {
        let mut tar = Command::new("tar");
        tar.args([
            "--create",
            "--gzip",
            "--sort=name",
            "--owner=0",
            "--group=0",
            "--mode=u=rwX,go=rX",
            "--file",
        ]);
        output(tar.arg(self.out.join(&name)).arg(folder).current_dir(&self.work))?;
        Ok(name)
    }
}

/// Debian demands an address. The project has none, so the default is in a domain that cannot exist.
fn maintainer() -> String {
    let stated = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let name = stated("DEBFULLNAME").unwrap_or("SMRCloud".to_owned());
    format!("{name} <{}>", stated("DEBEMAIL").unwrap_or("packages@smrcloud.invalid".to_owned()))
}
