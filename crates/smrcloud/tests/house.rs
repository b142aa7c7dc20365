//! Checks the architecture: crates import only from lower floors, the modules of a folder form no circle, and
//! some names occur only in certain crates.

mod imports;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use imports::Imports;

const ARCHITECTURE: &str = include_str!("../../../docs/internals/architecture.md");

/// The size of one screen.
const MAP_LINES_MAX: usize = 40;
const MAP_COLUMNS_MAX: usize = 120;

/// A larger crate is split, so that one person can read it and cargo can compile its parts separately.
const CRATE_LINES_MAX: usize = 25_000;

/// The top-level modules of the large crates, in layers from the top. A module imports only from later
/// layers.
const LAYERS: &[(&str, &[&[&str]])] = &[
    (
        "orchestrator",
        &[&["commands"], &["supervisor"], &["reconciler"], &["planner", "salvage"], &["inventory"]],
    ),
    (
        "replica",
        &[
            &["replica"],
            &["parts"],
            &["recovery", "checkpoints"],
            &["interface"],
            &["orders", "replies"],
            &["state"],
            &["witness"],
        ],
    ),
    ("genesis", &[&["membership"], &["genesis"], &["parameters", "signed"]]),
    (
        "node",
        &[
            &["process"],
            &["run"],
            &["admin"],
            &["runtime"],
            &["clients", "store"],
            &["alarm"],
            &["trusted"],
            &["net", "metrics"],
            &["dir"],
            &["clock"],
        ],
    ),
];

/// The only places below `node` that may name a thread, a socket, a file or a clock. The last two serve
/// tests.
const EDGES: &[&str] = &[
    "programs/scheduler/src/executor",
    "access/client/src/connect",
    "replication/transport/src",
    "control/docker/src",
    "base/http/src",
    "base/os/src",
    "tools/wire-fuzz/src/pins",
    "tools/wire-fuzz/src/runs",
];

const RELEASES: [&str; 4] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0"];

fn code_map() -> &'static str {
    ARCHITECTURE
        .split("\n## ")
        .find_map(|section| section.strip_prefix("Code map\n"))
        .expect("a code map")
        .trim()
}

/// The floor of each crate in the code map. A crate may depend on lower floors only.
fn floors() -> BTreeMap<&'static str, u32> {
    let entries = |row: &'static str| {
        let floor: u32 = row.split('|').nth(1)?.trim().parse().ok()?;
        let crates = row.split('|').nth(2).filter(|cell| cell.contains('`'))?;
        Some(crates.split('`').skip(1).step_by(2).map(move |name| (name, floor)))
    };
    code_map()
        .lines()
        .skip(2)
        .flat_map(|row| entries(row).unwrap_or_else(|| panic!("no floor and crate: {row}")))
        .collect()
}

fn crates() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("beside the other crates").to_path_buf()
}

/// The folders of all crates. All but `smr` and `smrcloud` are in the folder of their plane.
fn folders() -> Vec<PathBuf> {
    let below =
        |dir: &Path| fs::read_dir(dir).expect("a folder").map(|entry| entry.expect("an entry").path());
    let of_plane =
        |dir: PathBuf| if dir.join("Cargo.toml").exists() { vec![dir] } else { below(&dir).collect() };
    below(&crates()).flat_map(of_plane).collect()
}

fn folder(name: &str) -> PathBuf {
    folders().into_iter().find(|folder| folder.ends_with(name)).unwrap_or_else(|| panic!("no crate {name}"))
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Names of our crates in the sections of a manifest that `wanted` chooses.
fn own_dependencies(manifest: &str, wanted: impl Fn(&str) -> bool) -> Vec<String> {
    let mut section = String::new();
    let mut found = Vec::new();
    for line in manifest.lines().map(str::trim) {
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']']).to_string();
        } else if wanted(&section)
            && let Some(rest) = line.strip_prefix("smr-")
        {
            found.push(rest.split(['.', ' ', '=']).next().unwrap_or_default().to_string());
        }
    }
    found
}

fn sources(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display())) {
        let path = entry.expect("a readable entry").path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|e| e == "rs") {
            found.push(path);
        }
    }
}

/// Formatted code without its items for tests. An item ends in a line that is indented like its attribute.
fn without_tests(code: &str) -> String {
    let (mut lines, mut kept) = (code.lines(), String::new());
    while let Some(line) = lines.next() {
        match line.strip_suffix("#[cfg(test)]").filter(|indent| indent.trim().is_empty()) {
            None => kept.extend([line, "\n"]),
            Some(indent) => {
                let is_last = |rest: &str| !rest.starts_with([' ', '/']) && rest.ends_with([';', '}', ',']);
                lines.find(|line| line.strip_prefix(indent).is_some_and(is_last));
            }
        }
    }
    kept
}

#[test]
fn code_after_an_item_for_tests_is_read() {
    let code = "#[cfg(test)]\nmod a;\nimpl B {\n  #[cfg(test)]\n  fn c() {\n    d();\n  }\n  fn e() {}\n}\n";
    assert_eq!(without_tests(code), "impl B {\n  fn e() {}\n}\n");
}

#[test]
fn the_code_map_fits_one_screen() {
    assert!(code_map().lines().count() <= MAP_LINES_MAX, "the code map has more than {MAP_LINES_MAX} lines");
    for row in code_map().lines() {
        let targets: usize = row.split("](").skip(1).filter_map(|link| link.find(')')).sum();
        assert!(row.len() - targets <= MAP_COLUMNS_MAX, "more than {MAP_COLUMNS_MAX} columns: {row}");
    }
}

#[test]
fn no_crate_is_too_large_without_its_tests() {
    for name in floors().into_keys() {
        let (src, mut files) = (folder(name).join("src"), Vec::new());
        sources(&src, &mut files);
        files.retain(|file| !file.strip_prefix(&src).is_ok_and(|it| it.to_string_lossy().contains("tests")));
        let lines: usize = files.iter().map(|file| without_tests(&read(file)).lines().count()).sum();
        assert!(lines <= CRATE_LINES_MAX, "{name} has {lines} lines without its tests: split it");
    }
}

#[test]
fn only_smr_is_listed_as_stable() {
    let page = read(&crates().join("../docs/reference/stability.md"));
    let is_listed = |name: &&str| page.contains(&format!("/{name}/src/lib.rs)"));
    assert_eq!(Vec::from_iter(floors().into_keys().filter(is_listed)), ["smr"]);
}

#[test]
fn every_crate_stands_on_a_floor_and_imports_point_down() {
    let floors = floors();
    let mut seen = 0;
    for path in folders() {
        let name = path.file_name().and_then(|n| n.to_str()).expect("a name").to_string();
        let floor =
            *floors.get(name.as_str()).unwrap_or_else(|| panic!("crate {name} is not in the code map"));
        let manifest = read(&path.join("Cargo.toml"));
        for dependency in own_dependencies(&manifest, |section| section.ends_with("dependencies")) {
            // For its tests a crate may ask itself for more features.
            if dependency == name {
                continue;
            }
            let below =
                *floors.get(dependency.as_str()).unwrap_or_else(|| panic!("smr-{dependency} is unknown"));
            assert!(below < floor, "{name} (floor {floor}) imports {dependency} (floor {below})");
        }
        seen += 1;
    }
    assert_eq!(seen, floors.len(), "a crate of the code map is missing");
}

#[test]
fn the_modules_of_a_folder_form_no_circle() {
    let mut found = BTreeMap::new();
    for name in floors().into_keys() {
        for (folder, imports) in Imports::of(&folder(name).join("src")).in_circles() {
            found.insert(format!("{name}/src/{folder}"), imports.join("\n"));
        }
    }
    let circles = Vec::from_iter(found.iter().map(|(folder, imports)| format!("in {folder}:\n{imports}")));
    assert!(circles.is_empty(), "these imports form circles\n{}", circles.join("\n"));
}

#[test]
fn the_modules_of_the_large_crates_import_only_from_lower_layers() {
    for (name, layers) in LAYERS {
        let imports = Imports::of(&folder(name).join("src"));
        let listed = layers.concat().into_iter().map(str::to_owned).collect();
        assert_eq!(imports.modules, listed, "the modules of {name}, and those in its layers");
        let upwards = imports.against(layers);
        assert!(upwards.is_empty(), "in {name}, these imports do not point down:\n{}", upwards.join("\n"));
    }
}

#[test]
fn clients_do_not_know_the_group() {
    let manifest = read(&folder("client").join("Cargo.toml"));
    let imports = own_dependencies(&manifest, |section| section.ends_with("dependencies"));
    for hidden in ["consensus", "replica", "node"] {
        assert!(!imports.contains(&hidden.to_string()), "client imports {hidden}");
    }
}

#[test]
fn crypto_os_store_and_the_scheduler_know_nothing_of_replication() {
    for name in ["crypto", "os", "store", "scheduler"] {
        let manifest = read(&folder(name).join("Cargo.toml"));
        // `wire-fuzz` serves tests only.
        let mut imports = own_dependencies(&manifest, |section| section.ends_with("dependencies"));
        imports.retain(|import| import != "wire-fuzz");
        assert!(imports.is_empty(), "{name} imports {imports:?} of ours");
    }
}

#[test]
fn the_planner_of_the_control_plane_names_no_socket_file_or_clock() {
    let names = [
        "async ",
        "tokio",
        "std::fs",
        "std::net",
        "std::thread",
        "Instant",
        "clock()",
        "Provider,",
        "dyn Provider",
        "ServiceDir",
        "RecordStore",
        "collection::",
    ];
    let mut files = vec![folder("orchestrator").join("src/planner.rs")];
    sources(&folder("orchestrator").join("src/planner"), &mut files);
    for file in &files {
        let code = without_tests(&read(file));
        let named = names.iter().find(|name| code.contains(*name));
        assert!(named.is_none() || file.ends_with("tests.rs"), "{} names {named:?}", file.display());
    }
    assert!(files.len() > 10, "the check looks in the wrong place");
}

#[test]
fn below_the_edge_nothing_names_a_thread_a_socket_or_a_clock() {
    let names = ["std::thread", "std::net", "std::time::Instant", "SystemTime", "tokio::", "std::fs"];
    let mut checked = 0;
    for (name, floor) in floors() {
        let mut files = Vec::new();
        sources(&folder(name).join("src"), &mut files);
        if floor >= floors()["node"] {
            files.retain(|file| file.to_string_lossy().contains("trial/src/interleavings"));
        }
        for file in files {
            let shown = file.strip_prefix(crates()).expect("below the crates").display().to_string();
            if EDGES.iter().any(|edge| shown.starts_with(edge)) || shown.contains("tests") {
                continue;
            }
            let code = without_tests(&read(&file));
            for line in code.lines().filter(|line| !line.trim_start().starts_with("//")) {
                for forbidden in names {
                    assert!(!line.contains(forbidden), "{shown} names {forbidden}: {line}");
                }
            }
            checked += 1;
        }
    }
    assert!(checked > 30, "only {checked} files were found: the check looks in the wrong place");
}

#[test]
fn only_the_simulated_edge_signs_with_a_hash() {
    let mut named = 0;
    for name in floors().into_keys() {
        let mut files = Vec::new();
        sources(&folder(name), &mut files);
        for file in files.iter().filter(|file| read(file).contains("Verifier::simulated(")) {
            let shown = file.strip_prefix(crates()).expect("below the crates").display().to_string();
            let may = shown.starts_with("tools/sim/")
                || ["replication/crypto/src/verifier.rs", "smrcloud/tests/house.rs"].contains(&&*shown);
            assert!(may, "{shown} makes a verifier that believes hashes");
            named += 1;
        }
    }
    assert!(named > 2, "the check looks in the wrong place");
}

/// Old behaviour lives in old executables, and old stored forms in `migrate`.
#[test]
fn no_crate_but_migrate_names_an_earlier_release_or_format() {
    let names_release = |line: &str| {
        let mut numbers = line.split(|it: char| !it.is_ascii_digit() && !matches!(it, '.' | '_'));
        numbers.any(|it| RELEASES.contains(&it.trim_matches(['.', '_']).replace('_', ".").as_str()))
    };
    let compares_format =
        |line: &str| ["< FORMAT", "<= FORMAT", ">= FORMAT"].iter().any(|it| line.contains(it));
    assert!(names_release("Version::V0_3_0") && names_release("up to 0.2.0.") && !names_release("10.0.1.0"));
    let mut found = Vec::new();
    for name in floors().into_keys().filter(|name| *name != "migrate") {
        let mut files = Vec::new();
        sources(&folder(name).join("src"), &mut files);
        for file in files.iter().filter(|file| !file.to_string_lossy().contains("tests")) {
            let code = without_tests(&read(file));
            let lines = code.lines().filter(|line| names_release(line) || compares_format(line));
            found.extend(lines.map(|line| format!("{}: {}", file.display(), line.trim())));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn only_the_edges_step_a_replica() {
    for name in floors().into_keys().filter(|name| !["node", "sim", "replica"].contains(name)) {
        let mut files = Vec::new();
        sources(&folder(name).join("src"), &mut files);
        for file in files {
            let text = read(&file);
            // Other crates have types with this ending.
            let makes = text.contains("smr_replica") && text.contains("Replica::new(");
            assert!(!makes, "{} makes a replica", file.display());
        }
    }
}

#[test]
fn these_commands_change_a_service_only_through_admin() {
    /// Functions and modules that change no service.
    const READERS: [&str; 8] = [
        "check_name",
        "checked_note",
        "health",
        "in_local_zone",
        "newest_base",
        "recover",
        "releases",
        "rescued_without",
    ];
    let commands = ["up", "restore", "restore/archived", "rescue", "rescue/running", "supervise", "console"];
    let commands = commands.map(|name| folder("smrcloud").join(format!("src/commands/{name}.rs")));
    let mut checked = 0;
    for file in commands.iter().chain([&folder("offer").join("src/api/local.rs")]) {
        let code = read(file);
        let imports = code.split(';').map(str::trim_start);
        for import in
            imports.filter(|it| it.starts_with("use smr_orchestrator") || it.starts_with("use smr_recovery"))
        {
            for name in import.split(',').filter_map(|path| path.rsplit([':', '{']).next()) {
                let name = name.trim_matches([' ', '\n', '}']);
                let acts = name == "Supervision" || name.starts_with(char::is_lowercase);
                assert!(!acts || READERS.contains(&name), "{} imports {name}", file.display());
                checked += 1;
            }
        }
    }
    assert!(checked > 20, "only {checked} names were found: the check looks in the wrong place");
}

#[test]
fn plan_does_no_io() {
    let manifest = read(&folder("plan").join("Cargo.toml"));
    assert!(!manifest.contains("tokio"), "plan imports a runtime");
    let mut files = Vec::new();
    sources(&folder("plan").join("src"), &mut files);
    for file in files {
        assert!(!read(&file).contains("std::fs"), "{} reads files", file.display());
    }
}
