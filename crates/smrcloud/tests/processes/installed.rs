//! The packages of `cargo xtask dist`, as their users install them. `SMRCLOUD_DIST` names a folder that has
//! them; otherwise they are made with the `smrcloud` of this build.

mod boxoffice;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Instant;

use serde_json::Value;

use crate::processes::project::{Project, repository};

/// The folder of the packages.
pub(crate) fn packages() -> &'static Path {
    static PACKAGES: OnceLock<PathBuf> = OnceLock::new();
    PACKAGES.get_or_init(|| {
        if let Some(folder) = std::env::var_os("SMRCLOUD_DIST") {
            return repository().join(folder);
        }
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("dist");
        let _ = std::fs::remove_dir_all(&folder);
        let mut dist = Command::new(env!("CARGO"));
        dist.args(["xtask", "dist", "--program", env!("CARGO_BIN_EXE_smrcloud"), "--out"]).arg(&folder);
        assert!(dist.current_dir(repository()).status().expect("cargo").success());
        folder
    })
}

/// A project whose commands find `smrcloud` only in `bin`, a folder that the `install` script fills. In the
/// script, `$from` is the folder of the packages.
fn installed(bin: &str, install: &str) -> Project {
    let mut project = Project::new();
    project.path.retain(|dir| ["smrcloud", "cargo", "rustc"].iter().all(|tool| !dir.join(tool).exists()));
    project.path.insert(0, project.file(bin));
    project.run(&format!("from='{}'; {install}", packages().display()));
    project
}

fn with_wheel() -> Project {
    installed("../venv/bin", r#"python3 -m venv ../venv; ../venv/bin/pip install "$from"/*.whl"#)
}

/// Writes a project, and returns the commands that `init` prints before `dev`, as a script.
fn init(project: &Project, smrcloud: &str, language: &str) -> String {
    let written = project.run(&format!("{smrcloud} init --language {language} --json"));
    let written: Value = serde_json::from_str(&written).expect("JSON");
    let mut next: Vec<&str> =
        written["next"].as_array().expect("a list").iter().flat_map(Value::as_str).collect();
    assert_eq!(next.pop(), Some(&*format!("{smrcloud} dev")));
    next.join("\n")
}

/// Runs `dev`, calls the example, and releases an edit of its `source`.
fn develop(project: &Project, source: &str, began: Instant) {
    let mut dev = project.start("smrcloud dev --json --listen 127.0.0.1:0");
    let address = dev.address();
    let curl = |verb| {
        project.run(&format!(r#"curl -sS --json '{{"item": "a", "count": 3}}' {address}/v1/commands/{verb}"#))
    };
    assert_eq!(curl("add"), r#"{"count":3}"#);
    println!("the first answer came after {:.0?}", began.elapsed());
    project.edit(source, "only ", "just ");
    dev.until("released");
    assert_eq!(curl("take"), r#"{"count":0}"#);
    assert!(curl("take").contains("just 0 left"));
    assert!(dev.interrupt());
    project.edit(source, "just ", "only ");
}

#[test]
#[ignore = "builds and installs packages; .ci/full runs it"]
fn extended_the_wheel_gives_a_first_answer_without_rust() {
    packages();
    let (began, project) = (Instant::now(), with_wheel());
    let steps = init(&project, "smrcloud", "python");
    develop(&project, "app/__main__.py", began);
    project.run(&steps);
    // The copy of the SDK must not take the place of the wheel with the command.
    project.run("pip install -r requirements.txt; smrcloud --version");
}

#[test]
#[ignore = "builds and installs packages; .ci/full runs it"]
fn extended_the_npm_package_gives_a_first_answer_without_rust() {
    let global = ("../npm/bin", r#"npm install --global --prefix ../npm "$from"/*.tgz"#, "smrcloud");
    let local = ("node_modules/.bin", r#"npm install --prefix . "$from"/*.tgz"#, "npx --no smrcloud");
    packages();
    for (bin, install, smrcloud) in [global, local] {
        let (began, project) = (Instant::now(), installed(bin, install));
        project.run(&init(&project, smrcloud, "typescript"));
        develop(&project, "src/app.ts", began);
    }
}

#[test]
#[ignore = "builds and installs packages; .ci/full runs it"]
fn extended_the_debian_package_has_completions_and_begins_projects_in_go_and_java() {
    packages();
    for (language, source) in [("go", "main.go"), ("java", "src/main/java/App.java")] {
        let (began, project) =
            (Instant::now(), installed("../deb/usr/bin", r#"dpkg-deb -x "$from"/*.deb ../deb"#));
        project.run("test -s ../deb/usr/share/smrcloud/apparmor/smrcloud-bwrap");
        project.run("source ../deb/usr/share/bash-completion/completions/smrcloud; complete -p smrcloud");
        project.run(&init(&project, "smrcloud", language));
        develop(&project, source, began);
    }
}

#[test]
#[ignore = "builds packages, and a program with optimisation; .ci/full runs it"]
fn extended_the_archive_begins_a_project_in_rust() {
    let mut project = installed("../bin", r#"tar -xf "$from"/*.tar.gz --strip-components=1 -C .."#);
    project.path.extend(Project::new().path);
    let began = Instant::now();
    project.run(&init(&project, "smrcloud", "rust"));
    develop(&project, "src/main.rs", began);
}

/// A module brings the C library of the machine into the process, which crashes a static one.
#[test]
#[ignore = "needs user namespaces, and builds packages; .ci/full runs it"]
fn extended_only_a_dynamic_command_loads_the_name_service_modules_of_the_machine() {
    let project = installed("../bin", r#"tar -xf "$from"/*.tar.gz --strip-components=1 -C .."#);
    project.write("module.c", "#include <fcntl.h>\nvoid mark(void) { creat(\"loaded\", 0600); }\n");
    project.write("nsswitch.conf", "hosts: marking files\n");
    project.run("cc -shared -fPIC -Wl,-init,mark module.c -o libnss_marking.so.2");
    let description = repository().join("examples/kv.toml");
    project.run(&format!("smrcloud up '{}' --detach", description.display()));
    project.run("smrcloud descriptor kv | sed s/127.0.0.1/localhost/g >kv.json; smrcloud down kv --erase");
    project.write(
        "call",
        "mount --bind nsswitch.conf /etc/nsswitch.conf; smrcloud call --timeout 1 ./kv.json size",
    );
    let call = project.output("LD_LIBRARY_PATH=$PWD unshare --map-root-user --mount --net sh -e call");
    assert!(String::from_utf8_lossy(&call.stderr).contains("localhost"), "{call:?}");
    let is_dynamic = project.run("readelf --program-headers ../bin/smrcloud").contains("INTERP");
    assert_eq!(project.file("loaded").exists(), is_dynamic);
}
