//! What is copied for each interpreter. None is started here.

use std::io::Write;
use std::process::Command;

use super::*;

const SITE: &str = ".venv/lib/python3.9/site-packages";

/// Writes an interpreter that reports this ABI. A shell writes it: a file that this process has open for
/// writing may be inherited by a child of another test, and cannot be executed meanwhile.
fn install_python(project: &Project, abi: &str) {
    let script = format!("#!/bin/sh\nprintf '%s\\n' {abi} 'glibc 2.30' python3.9 \"$0\"");
    let mut shell = Command::new("sh");
    shell.args(["-c", "echo \"$1\" | tee \"$0\" >/dev/null; chmod +x \"$0\"", "python", &script]);
    assert!(shell.current_dir(project.path("..")).status().unwrap().success());
}

fn with_venv(files: &[&str]) -> Project {
    let project = Project::with(&[&["app.py"], files].concat());
    install_python(&project, "old");
    project.write(".venv/pyvenv.cfg", "include-system-site-packages = false\n");
    project.write(".venv/bin/activate", &format!("VIRTUAL_ENV=\"{}\"\n", project.path(".venv").display()));
    symlink(project.path("../python"), project.path(".venv/bin/python")).unwrap();
    project.write(&format!("{SITE}/a/__init__.py"), "a");
    project
}

fn text(copy: &Scratch, name: &str) -> String {
    fs::read_to_string(copy.path().join(name)).unwrap_or_default()
}

#[test]
fn a_virtual_environment_is_copied_with_the_code_that_it_points_to() {
    let project =
        with_venv(&["src/own/b.py", "src/notes.txt", "../sdk/c/d.py", "../tools/e.py", "../tools/f.py"]);
    let [own, tool] = ["src", "../tools/e"].map(|name| project.path(name).display().to_string());
    project.write(
        &format!("{SITE}/own.pth"),
        &format!("# a comment\n{own}\n../../../../../sdk\n/none\nimport a\n"),
    );
    project.write(&format!("{SITE}/__editable___e_finder.py"), &format!("MAPPING = {{'e': '{tool}'}}; '/'"));
    project.write(&format!("{SITE}/pip/__init__.py"), "pip");
    let (line, copy) = project.unpacked(".venv/bin/python app.py", &[]);
    let site = |name| text(&copy, &format!(".smrcloud/lib/python3.9/site-packages/{name}"));
    assert_eq!([site("a/__init__.py"), site("pip/__init__.py")], ["a", ""]);
    assert_eq!([text(&copy, "src/own/b.py"), text(&copy, "src/notes.txt")], ["src/own/b.py", ""]);
    assert_eq!(text(&copy, ".smrcloud/packages/linked/1/e.py"), "../tools/e.py");
    assert_eq!(text(&copy, ".smrcloud/packages/linked/2/c/d.py"), "../sdk/c/d.py");
    let (paths, finder) = (site("own.pth"), site("__editable___e_finder.py"));
    assert!(
        paths.contains("\"/../src\"") && paths.contains("/linked/2\"") && paths.ends_with("\nimport a\n")
    );
    assert!(finder.ends_with("/linked/1/e\")}; '/'"), "{finder}");
    assert_eq!(line.command(copy.path()).get_program(), copy.path().join(".smrcloud/bin/python"));
}

#[test]
fn an_editable_install_of_a_whole_repository_gives_only_its_packages() {
    let copied = ["shop/a.py", "extra/b.py", "backend/__init__.py", "backend/page.html", "backend/.listed"];
    let left_out = [
        "backend/.env",
        "backend/web/.env",
        "backend/web/node_modules/c.js",
        "backend/env/pyvenv.cfg",
        "deploy/run.py",
        "deploy/id_rsa",
    ];
    let project = with_venv(&[&copied[..], &left_out].concat());
    project.write(&format!("{SITE}/shop.pth"), &project.path("").to_string_lossy());
    project.write(&format!("{SITE}/Shop-1.0.dist-info/direct_url.json"), r#"{"editable": true}"#);
    project.write(&format!("{SITE}/Shop-1.0.dist-info/top_level.txt"), "extra\n");
    let (_, copy) = project.unpacked(".venv/bin/python app.py", &["backend/.listed", "backend/page.html"]);
    assert_eq!(copied.map(|name| text(&copy, name)), copied);
    assert_eq!(left_out.map(|name| text(&copy, name)), [""; 6]);

    File::create(project.path("backend/large")).unwrap().set_len(BYTES_MAX + 1).unwrap();
    let draft = project.draft(".venv/bin/python app.py", &[]).unwrap();
    assert!(draft.packages.is_empty() && draft.warnings[0].contains("more than"), "{:?}", draft.warnings);
}

#[test]
fn only_installed_packages_of_node_keep_their_hidden_files() {
    let project = Project::with(&[
        "a.js",
        "node_modules/a/.data",
        "node_modules/a/node_modules/b/index.js",
        "../direct/config/.env",
        "../nested/.env",
        "../nested/node_modules/.prisma/client.js",
    ]);
    symlink(project.path("../direct"), project.path("node_modules/direct")).unwrap();
    symlink(project.path("../nested"), project.path("node_modules/a/node_modules/nested")).unwrap();
    let (_, copy) = project.unpacked("node a.js", &[]);
    let has = |name: &str| copy.path().join("node_modules").join(name).exists();
    assert!(has("a/.data") && has("direct/config") && has("a/node_modules/nested/node_modules/.prisma"));
    assert!(!has("direct/config/.env") && !has("a/node_modules/nested/.env"));
}

#[test]
fn a_return_to_a_pack_without_packages_has_a_warning() {
    let project = Project::with(&["a.js", "run"]);
    let manifest = |line| {
        project.pack(line, &[]).unwrap();
        Pack::open(&project.path("../pack")).unwrap().manifest
    };
    let (bare, own) = (manifest("node a.js"), manifest("./run"));
    project.write("node_modules/b/index.js", "");
    let full = manifest("node a.js");
    assert!(bare.warning_after(&full).unwrap().contains("`node`"));
    assert_eq!(
        [bare.warning_after(&bare), full.warning_after(&bare), own.warning_after(&full)],
        [const { None }; 3]
    );
}

#[test]
fn a_project_that_moves_with_its_environment_stays_the_same() {
    let project = with_venv(&["src/own/b.py"]);
    project.write(&format!("{SITE}/own.pth"), &project.path("src").to_string_lossy());
    project.pack(".venv/bin/python app.py", &[]).unwrap();
    let pack = project.path("../pack").canonicalize().unwrap();
    let moved = Project::with(&[]);
    let python = project.path("../python").canonicalize().unwrap();
    fs::remove_dir_all(moved.path("")).unwrap();
    fs::rename(project.path(""), moved.path("")).unwrap();
    fs::remove_file(moved.path(".venv/bin/python")).unwrap();
    symlink(python, moved.path(".venv/bin/python")).unwrap();
    moved.write(&format!("{SITE}/a/__pycache__/a.pyc"), "compiled");
    assert!(moved.draft(".venv/bin/python app.py", &[]).unwrap().is_in(&pack, *ENGINE, None));
}

#[test]
fn a_script_of_the_environment_runs_from_its_copy() {
    let project = with_venv(&[]);
    project.write(".venv/bin/shop", "#!/old/.venv/bin/python3\nmain()\n");
    let (line, copy) = project.unpacked(".venv/bin/shop --fast", &[]);
    assert_eq!(
        Vec::from_iter(line.command(copy.path()).get_args()),
        [".smrcloud/packages/bin/shop", "--fast"]
    );
    assert_eq!(text(&copy, ".smrcloud/packages/bin/shop"), "main()\n");
}

#[test]
fn packages_that_do_not_fit_or_are_too_large_stay_installed() {
    let project = with_venv(&[&format!("{SITE}/a/native.so")]);
    project.pack(".venv/bin/python app.py", &[]).unwrap();
    install_python(&project, "new");
    let pack = Pack::open(&project.path("../pack")).unwrap();
    let Unpacked { dir, warning, .. } = pack.unpack(project.path("../copy"), None).unwrap();
    assert!(warning.unwrap().contains("native packages for old"));
    assert_eq!(
        pack.manifest.line().unwrap().command(dir.path()).get_program(),
        project.path(".venv/bin/python")
    );

    File::create(project.path(&format!("{SITE}/large"))).unwrap().set_len(BYTES_MAX + 1).unwrap();
    let draft = project.draft(".venv/bin/python app.py", &[]).unwrap();
    assert!(draft.packages.is_empty() && draft.warnings[0].contains("more than"), "{:?}", draft.warnings);
}

#[test]
fn node_finds_in_the_copy_what_is_local_hoisted_or_linked() {
    let project = Project::with(&[
        "a.js",
        "node_modules/.package-lock.json",
        "node_modules/smrcloud/bin/smrcloud",
        "../node_modules/@org/hoisted/index.js",
        "../node_modules/tool/index.js",
        "../node_modules/.pnpm/store@1/node_modules/inner/index.js",
        "../linked/.env",
        "../linked/node_modules/lint/index.js",
    ]);
    let needs = |dir: &str, package: &str| {
        let text = format!(r#"{{"dependencies": {{"{package}": "1"}}, "devDependencies": {{"tool": "1"}}}}"#);
        project.write(&format!("{dir}/package.json"), &text);
    };
    needs(".", "@org/hoisted");
    needs("node_modules/local", "@org/hoisted");
    needs("../linked", "store");
    needs("../node_modules/.pnpm/store@1/node_modules/store", "inner");
    symlink("../../linked", project.path("node_modules/linked")).unwrap();
    symlink("..", project.path("node_modules/itself")).unwrap();
    symlink(".pnpm/store@1/node_modules/store", project.path("../node_modules/store")).unwrap();
    for files in [&[][..], &["node_modules"], &["."]] {
        let (_, copy) = project.unpacked("node a.js", files);
        let real = |name: &str| copy.path().join("node_modules").join(name).canonicalize().ok();
        assert_eq!(real("local/node_modules/@org/hoisted").unwrap(), real("@org/hoisted").unwrap());
        assert!(real("linked/node_modules/store/node_modules/inner/index.js").is_some());
        for name in [
            ".package-lock.json",
            "smrcloud/bin",
            "tool",
            "itself",
            "linked/.env",
            "linked/node_modules/lint",
        ] {
            assert_eq!(real(name), None, "{name}");
        }
        assert!(copy.path().join("package.json").exists());
    }
    assert!(project.unpacked("node --import=tool/esm a.js", &[]).1.path().join("node_modules/tool").exists());
}

fn write_jar(project: &Project, name: &str, class_path: &str) {
    project.write(name, "");
    let mut jar = rawzip::ZipArchiveWriter::new(File::create(project.path(name)).unwrap());
    let (mut entry, config) = jar.new_file("META-INF/MANIFEST.MF").start().unwrap();
    let mut writer = config.wrap(&mut entry);
    writeln!(writer, "Class-Path: {class_path}").unwrap();
    let (_, descriptor) = writer.finish().unwrap();
    entry.finish(descriptor).unwrap();
    jar.finish().unwrap();
}

#[test]
fn the_class_path_is_copied_with_what_its_jars_refer_to() {
    let project =
        Project::with(&["classes/A.class", "lib/a.jar", "lib/notes", "target/lib/b.jar", "../m2/c.jar"]);
    write_jar(&project, "target/app.jar", "lib/b.jar /opt/d.jar");
    let (_, copy) = project.unpacked("java -jar target/app.jar -cp lib/*", &[]);
    assert_eq!([text(&copy, "target/lib/b.jar"), text(&copy, "lib/a.jar")], ["target/lib/b.jar", ""]);
    assert!(project.draft("java -jar target/app.jar", &[]).unwrap().warnings[0].contains("/opt/d.jar"));
    drop(copy);

    write_jar(&project, "../tools/tool.jar", "../m2/c.jar");
    let line = format!("java -cp classes:{}/*:../tools/tool.jar A", project.path("lib").display());
    let (line, copy) = project.unpacked(&line, &[]);
    assert_eq!(line.arguments[1], "classes:./lib/*:.smrcloud/packages/class-path/1/tools/tool.jar");
    for name in ["classes/A.class", "lib/a.jar", ".smrcloud/packages/class-path/1/m2/c.jar"] {
        assert!(copy.path().join(name).exists(), "{name}");
    }
    assert!(!copy.path().join("lib/notes").exists());
}

#[test]
fn options_of_java_that_load_code_are_warned_of_and_hide_no_class_path() {
    let project = Project::with(&["lib/a.jar", "modules/b.jar"]);
    let line = "java --patch-module m=p -javaagent:/opt/a.jar --upgrade-module-path modules -cp lib/a.jar A";
    let warnings = project.draft(line, &[]).unwrap().warnings;
    assert!(warnings[0].contains("--patch-module") && warnings[1].contains("/opt/a.jar"), "{warnings:?}");
    let (_, copy) = project.unpacked(line, &[]);
    assert!(["lib/a.jar", "modules/b.jar"].iter().all(|name| copy.path().join(name).exists()));
}

#[test]
fn folders_in_the_search_path_of_a_description_are_copied_or_warned_of() {
    let project = Project::with(&["a.js", "lib/b.js", "notes"]);
    let draft = |list: &str| {
        let env = smr_plan::Env([("NODE_PATH".to_owned(), list.to_owned())].into());
        let builds = vec![vec!["node".to_owned(), "a.js".to_owned()]];
        let (base, home) = (project.path(""), project.path("home"));
        let packer =
            Packer { base: &base, home: &home, secrets: &[], variable: &|_| None, is_confined: false };
        let draft = packer.command(&Commands { builds, env, ..Commands::default() }, 0, None).unwrap();
        let has = |name| draft.files.name_of(&project.path(name)).is_some();
        (has("lib/b.js"), has("notes"), draft.warnings.len())
    };
    assert_eq!(draft("./lib:.:missing"), (true, false, 0));
    assert_eq!([draft("../lib"), draft("/opt/lib")], [(false, false, 1); 2]);
}
