mod languages;

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::sync::LazyLock;
use std::time::SystemTime;

use smr_plan::Commands;
use tempfile::TempDir;

use super::*;

static ENGINE: LazyLock<Engine<'static>> =
    LazyLock::new(|| Engine { binary: Path::new("Cargo.toml"), digest: Digest([1; 32]) });

/// The directory of a description. Each file contains its own name.
struct Project(TempDir);

impl Project {
    fn with(files: &[&str]) -> Project {
        let project = Project(tempfile::tempdir().unwrap());
        for name in ["home/admin.key"].iter().chain(files) {
            fs::create_dir_all(project.path(name).parent().unwrap()).unwrap();
            fs::write(project.path(name), name).unwrap();
        }
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().canonicalize().unwrap().join("base").join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    fn draft(&self, line: &str, files: &[&str]) -> Result<Draft, PackError> {
        let builds = vec![line.split(' ').map(str::to_owned).collect()];
        let files = files.iter().map(ToString::to_string).collect();
        let commands = Commands { builds, files, ..Commands::default() };
        let (base, home) = (self.path(""), self.path("home"));
        // The interpreters of these tests need not be installed.
        let search =
            std::env::var_os("PATH").filter(|_| !line.starts_with("node") && !line.starts_with("java"));
        Packer {
            base: &base,
            home: &home,
            secrets: &["phrase".into()],
            variable: &|_| None,
            is_confined: false,
        }
        .command(&commands, 0, search.as_deref())
    }

    fn pack(&self, line: &str, files: &[&str]) -> Result<Vec<u8>, PackError> {
        let _ = fs::remove_file(self.path("../pack"));
        self.draft(line, files)?.write(ENGINE.digest, None, &[], &self.path("../pack"))?;
        Ok(fs::read(self.path("../pack")).unwrap())
    }

    fn unpacked(&self, line: &str, files: &[&str]) -> (CommandLine, Scratch) {
        self.pack(line, files).unwrap();
        let pack = Pack::open(&self.path("../pack")).unwrap();
        (pack.manifest.line().unwrap().clone(), pack.unpack(self.path("../copy"), None).unwrap().dir)
    }
}

#[test]
fn a_passphrase_is_never_packed_neither_in_a_folder_nor_by_its_name_or_a_link() {
    let project = Project::with(&["a.py", "lib/b.py"]);
    project.write("phrase", "correct horse");
    std::os::unix::fs::symlink("../phrase", project.path("lib/link")).unwrap();
    for files in [".", "phrase", "lib", "lib/link"] {
        let pack = project.pack("sh a.py", &[files]).unwrap();
        assert!(!String::from_utf8_lossy(&pack).contains("correct horse"), "{files}");
    }
}

#[test]
fn a_pack_has_the_files_that_the_command_and_the_list_name() {
    let long = format!("lib/{}", "ä".repeat(100));
    let project = Project::with(&["bin/run", "a.py", &long, "other", "../copy/stale"]);
    fs::set_permissions(project.path("bin/run"), Permissions::from_mode(0o755)).unwrap();
    let (_, copy) = project.unpacked("./bin/run --fast a.py", &["lib/", &long]);
    for name in ["bin/run", "a.py", &long] {
        assert_eq!(fs::read_to_string(copy.path().join(name)).unwrap(), name);
    }
    assert_eq!(fs::read_dir(copy.path()).unwrap().count(), 3);
    assert_eq!(fs::metadata(copy.path().join("bin/run")).unwrap().permissions().mode() & 0o777, 0o700);
    drop(copy);
    assert!(!project.path("../copy").exists());
}

#[test]
fn a_pack_changes_with_contents_and_not_with_times_caches_or_the_home() {
    let pack = |project: &Project| project.pack("sh a", &["."]).unwrap();
    let one = Project::with(&["a", "lib/b"]);
    let other = Project::with(&["lib/b", "lib/__pycache__/b", ".git/HEAD", "home/more", "a"]);
    File::open(other.path("a")).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert!(pack(&one) == pack(&other));
    fs::remove_dir_all(other.path("home")).unwrap();
    assert!(pack(&one) == pack(&other), "`plan` packs before the home exists");
    fs::write(other.path("a"), "A").unwrap();
    assert!(pack(&one) != pack(&other));
}

#[test]
fn links_lead_to_copies_also_in_a_cycle() {
    let project = Project::with(&["lib/z/main", "../sdk/index"]);
    let links = [("lib/a", "z"), ("lib/sdk", "../../sdk"), ("../sdk/back", "../base/lib"), ("lib/no", "no")];
    for (link, target) in links {
        symlink(target, project.path(link)).unwrap();
    }
    let (_, copy) = project.unpacked("sh", &["lib"]);
    let real = |name| copy.path().join(name).canonicalize().unwrap();
    assert_eq!(real("lib/sdk/back/a/main"), real("").join("lib/z/main"));
    assert_eq!(real("lib/sdk/index"), real("").join("lib/sdk/index"));
}

#[test]
fn an_interpreter_is_named_by_its_path_and_not_copied() {
    let project = Project::with(&[".venv/real"]);
    symlink("real", project.path(".venv/python")).unwrap();
    let (linked, copy) = project.unpacked(".venv/python", &[]);
    assert!(matches!(linked, CommandLine { program, .. } if program == project.path(".venv/python")));
    assert_eq!(fs::read_dir(copy.path()).unwrap().count(), 0);
    let (searched, _) = project.unpacked("sh", &[]);
    assert!(matches!(searched, CommandLine { found_at: Some(path), .. } if path.ends_with("bin/sh")));
}

#[test]
fn what_cannot_be_copied_is_refused() {
    let project = Project::with(&["../a.py"]);
    File::create(project.path("large")).unwrap().set_len(BYTES_MAX + 1).unwrap();
    assert!(matches!(project.pack("./clinic", &[]), Err(PackError::Missing(_))));
    assert!(matches!(project.pack("sh", &["lib"]), Err(PackError::Missing(_))));
    assert!(matches!(project.pack("no-such-interpreter", &[]), Err(PackError::NotInstalled(_))));
    assert!(matches!(project.pack("sh ../a.py", &[]), Err(PackError::Outside(_))));
    assert!(matches!(project.pack("sh large", &[]), Err(PackError::TooLarge(_))));
}

#[test]
fn a_plain_file_is_no_pack_and_a_damaged_one_is_an_error() {
    let project = Project::with(&[]);
    let read = |bytes: &[u8]| {
        fs::write(project.path("file"), bytes).unwrap();
        Pack::read(File::open(project.path("file")).unwrap())
    };
    assert!(matches!((read(b""), read(&[7; 100])), (Ok(None), Ok(None))));
    assert!(read(&project.pack("sh", &[]).unwrap()[100..]).is_err());
}

#[test]
fn another_smrcloud_changes_the_pack_and_not_its_contents() {
    let project = Project::with(&["a.js", "node_modules/b/index.js"]);
    project.pack("node a.js", &[]).unwrap();
    let [old, new, whole] = ["../pack", "../new", "../whole"].map(|it| project.path(it));
    let newer = Engine { binary: Path::new("src/lib.rs"), digest: Digest([2; 32]) };
    Pack::open(&old).unwrap().repack(newer.digest, &new).unwrap();
    fs::copy(ENGINE.binary, smr_os::engine::of(&old).unwrap()).unwrap();
    io::copy(&mut smr_os::engine::self_contained(&old).unwrap(), &mut File::create(&whole).unwrap()).unwrap();
    assert_eq!(Pack::open(&old).unwrap().contents().unwrap(), Pack::open(&new).unwrap().contents().unwrap());
    let is_in = |pack, engine| project.draft("node a.js", &[]).unwrap().is_in(pack, engine, None);
    assert!(is_in(&old, *ENGINE) && is_in(&new, newer) && !is_in(&old, newer));
    assert!(is_in(&whole, *ENGINE) && !is_in(&whole, newer));
    project.write("a.js", "edited");
    let [copied, read] =
        [("../copied", std::slice::from_ref(&old)), ("../read", &[])].map(|(name, earlier)| {
            project
                .draft("node a.js", &[])
                .unwrap()
                .write(ENGINE.digest, None, earlier, &project.path(name))
                .unwrap();
            fs::read(project.path(name)).unwrap()
        });
    assert!(copied == read && !is_in(&old, *ENGINE));
    project.write("a.js", "a.js");
    project.write("node_modules/b/index.js", "node_modules/b/index.js");
    assert!(is_in(&old, *ENGINE), "the same package was installed again");
    project.write("node_modules/b/index.js", "upgraded");
    assert!(!is_in(&old, *ENGINE));
}

#[test]
fn a_stored_pack_opens_and_is_repacked_with_its_secret_unless_it_has_a_removed_mode() {
    let project = Project::with(&["run"]);
    let today = project.pack("./run", &[]).unwrap();
    let pack = Pack::open(&project.path("../pack")).unwrap();
    let [old, new] = ["../old", "../new"].map(|name| project.path(name));
    let secret = Secret::random();
    let rules = |is_deterministic: bool, is_strict: bool| {
        let rules = serde_json::json!({
            "is_deterministic": is_deterministic, "is_strict": is_strict, "keeps_fields": true, "secret": secret,
        });
        format!(r#","rules":{rules}"#)
    };
    for (rules, mode) in [
        (String::new(), Some(RemovedMode::Nondeterministic)),
        (rules(false, true), Some(RemovedMode::Nondeterministic)),
        (rules(true, false), Some(RemovedMode::Lax)),
        (rules(true, true), None),
    ] {
        let line = r#"{"program":"./run","found_at":null,"arguments":[],"transport":"unix"}"#;
        let manifest = format!(r#"{{"command":{line}{rules}}}"#);
        let sizes = [pack.files.end - pack.files.start, manifest.len() as u64].map(u64::to_le_bytes);
        let front = &today[..usize::try_from(pack.files.end).unwrap()];
        fs::write(&old, [front, manifest.as_bytes(), sizes.as_flattened(), &MAGIC].concat()).unwrap();
        let stored = Pack::open(&old).unwrap();
        assert_eq!((stored.removed_mode(), stored.contents().unwrap()), (mode, pack.contents().unwrap()));
        let refusal = stored.repack(ENGINE.digest, &new).err().map(|error| error.to_string());
        assert_eq!(refusal, mode.map(|mode| mode.to_string()));
        assert_eq!(pack.is_in(&old, Some(secret)), mode.is_none());
        assert_eq!(project.draft("./run", &[]).unwrap().is_in(&old, *ENGINE, Some(secret)), mode.is_none());
    }
    assert_eq!(Pack::open(&new).unwrap().secret, Some(secret));
}

#[test]
fn an_image_is_pinned_by_its_contents_and_a_stored_one_also_by_its_id() {
    let read = |json: &str| serde_json::from_str::<Manifest>(json).unwrap();
    assert_eq!(read(r#"{"image":{"id":"sha256:1"}}"#), Manifest::Image(Pinned::Id("sha256:1".to_owned())));
    let today = serde_json::json!({ "image": { "contents": Digest([1; 32]) } });
    assert_eq!(read(&today.to_string()), Manifest::Image(Pinned::Contents(Digest([1; 32]))));
}

#[test]
fn the_secret_is_a_part_of_the_pack_but_not_of_the_application() {
    let project = Project::with(&["a.js"]);
    let draft = project.draft("node a.js", &[]).unwrap();
    let [handed, bound] = ["../handed", "../bound"].map(|name| project.path(name));
    draft.write(ENGINE.digest, None, &[], &handed).unwrap();
    let (pack, secret) = (Pack::open(&handed).unwrap(), Some(Secret::random()));
    pack.write_with_secret(secret, &bound).unwrap();
    assert!(pack.is_in(&bound, secret) && draft.is_in(&bound, *ENGINE, secret));
    assert!(!pack.is_in(&handed, secret) && !draft.is_in(&handed, *ENGINE, secret));
    assert_eq!(Pack::open(&bound).unwrap().contents().unwrap(), pack.contents().unwrap());
}

#[test]
fn streams_are_equal_only_with_the_same_bytes_and_length() {
    let equals = |other: &[u8]| super::are_equal(std::io::Read::chain(&b"a"[..], &b"bc"[..]), other).unwrap();
    assert_eq!([&b"abc"[..], b"abd", b"ab", b"abcd", b""].map(equals), [true, false, false, false, false]);
}
