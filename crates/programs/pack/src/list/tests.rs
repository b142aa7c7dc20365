use std::fs;

use super::*;

const WHEEL: &str = "smrcloud-1-py3-none-any.whl";

/// The texts of the list, or the error. Also checks that a server reads the same from the list itself.
fn read(installer: Installer, files: &[(&str, &str)]) -> String {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("shop");
    for (path, text) in files.iter().map(|(name, text)| (folder.join(name), text)) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let list = match List::read(installer, &folder) {
        Ok(list) => list.unwrap_or_default(),
        Err(error) => return error.to_string(),
    };
    let (mut tar, copy) = (Vec::new(), tempfile::tempdir().unwrap());
    let written = list.files().write(&mut tar).unwrap();
    tar::Archive::new(&tar[..]).unpack(&copy).unwrap();
    let again = List::read(installer, copy.path()).unwrap().unwrap_or_default();
    assert_eq!((again.files().write(io::sink()).unwrap(), &again.names), (written, &list.names));
    list.texts.into_values().collect()
}

fn requirements(text: &str) -> String {
    let files = [
        ("requirements.txt", text),
        (&format!("sdk/{WHEEL}"), ""),
        ("more/base.txt", "b\n-r ../requirements.txt\n-c pins.txt"),
        ("more/pins.txt", "c<2"),
        ("pyproject.toml", "project.dependencies = ['own']"),
        ("../outside.txt", "secret"),
        ("../a-1-py3-none-any.whl", ""),
    ];
    read(Installer::Pip, &files)
}

#[test]
fn a_file_is_read_as_any_system_saves_it() {
    let units = || "\u{feff}a\r\nb\r".encode_utf16();
    let little = Vec::from_iter(units().flat_map(u16::to_le_bytes));
    let big = Vec::from_iter(units().flat_map(u16::to_be_bytes));
    for bytes in [&little[..], &big, b"\xef\xbb\xbfa\r\nb\n"] {
        assert_eq!(decoded(bytes).unwrap(), "a\nb\n");
    }
    assert!(decoded(b"a # caf\xe9").is_err());
    assert_eq!(requirements("\u{feff}a\n\u{feff}b\n"), "a\nb\n");
}

#[test]
fn requirements_keep_their_versions_extras_markers_and_hashes() {
    for (text, expected) in [
        ("# café \\\n\n A_b[x, y] >=1,\t<2  # why", "A_b[x, y] >=1, <2"),
        (
            "a==1 ; os_name != 'nt' \\\n --hash sha256:0 \\ \n  # via b",
            "a==1; os_name != 'nt' --hash=sha256:0",
        ),
        ("--only-binary :all:\n--pre\n-e .", "--pre\nown"),
        ("-rmore\\base.txt\na", "c<2\nb\na\n-c constraints.txt"),
        (".\\sdk\\WHEEL[verify]", "./wheels/WHEEL[verify]"),
        ("smrcloud[verify] @ file:///C:/My%20Shop/sdk/WHEEL#sha256=0", "./wheels/WHEEL[verify]"),
        ("smrcloud @ file:///home/ann/smrcloud/sdk/python", "smrcloud"),
    ] {
        assert_eq!(requirements(&text.replace("WHEEL", WHEEL)).trim(), expected.replace("WHEEL", WHEEL));
    }
}

#[test]
fn a_requirement_from_elsewhere_is_refused_with_its_line_and_without_its_text() {
    for line in [
        "-i https://ann:secret@index.invalid",
        "--extra-index-url=https://secret.invalid",
        "--no-binary :all:",
        "--pre -f secret",
        "-r ../outside.txt",
        "-c https://secret.invalid/pins.txt",
        "-e git+https://secret.invalid/a",
        "a @ https://secret.invalid/a-1-py3-none-any.whl",
        "../a-1-py3-none-any.whl",
        "./more",
        "a -i secret",
        "a --config-settings=secret",
        "a; os_name == '${secret}'",
        "a\u{1c}--no-index",
    ] {
        let error = requirements(&format!("first\n{line}"));
        assert!(error.contains("requirements.txt, line 2: ") && !error.contains("secret"), "{line}: {error}");
    }
}

#[test]
fn a_project_lists_its_dependencies_itself_or_is_asked_for_an_export() {
    let project = |text| read(Installer::Pip, &[("pyproject.toml", text)]);
    assert_eq!(
        project("[project]\ndependencies = ['a>=1', 'b; os_name==\"nt\"']"),
        "a>=1\nb; os_name==\"nt\"\n"
    );
    assert_eq!(project("[tool.ruff]"), "");
    for (text, why) in [
        ("project.dynamic = ['dependencies']", "export"),
        ("[tool.poetry.dependencies]", "export"),
        ("project.dependencies = ['a']\ntool.uv.sources.A.path = '../a'", "export"),
        ("project.dependencies = ['a', \"b\\n--no-index\"]", "dependency 2"),
        ("\n[project", "line 2"),
    ] {
        assert!(project(text).contains(why), "{}", project(text));
    }
}

#[test]
fn npm_gets_neither_scripts_nor_addresses() {
    let package = r#"{"scripts":{"install":"x"},"dependencies":{"a":"npm:@b/c@1","smrcloud":"file:s.tgz"}}"#;
    let lock = r#"{"packages":{"a":{"resolved":"https://a.invalid","integrity":"i"},"s":{"resolved":"file:s.tgz"}}}"#;
    assert_eq!(
        read(Installer::Npm, &[("package.json", package), ("package-lock.json", lock), ("s.tgz", "")]),
        lock.replace(r#""resolved":"https://a.invalid","#, "")
            + &package.replace(r#""scripts":{"install":"x"},"#, "")
    );
    for source in ["ann/a", "git+ssh://a.invalid", "https://a.invalid/a.tgz", "file:../a.tgz", ".."] {
        let package = format!(r#"{{"dependencies":{{"a":"{source}"}}}}"#);
        assert!(read(Installer::Npm, &[("package.json", &package), ("../a.tgz", "")]).contains("is neither"));
    }
}
