//! Checks that every test runs in one of the three tiers of `docs/internals/testing.md`.

use std::fs;

use crate::sources::{files, lines};

/// `.ci/run` and `.ci/full` select ignored tests by name. The README's command prints the reason.
#[test]
fn an_ignored_test_says_why_and_names_the_script_that_runs_it() {
    let lines = lines(".rs");
    let mut ignored = 0;
    for (index, line) in lines.iter().enumerate() {
        let Some(reason) = line.text.trim().strip_prefix("#[ignore") else { continue };
        let function = lines[index..].iter().find_map(|line| Some(line.text.split_once("fn ")?.1));
        let name = function.and_then(|rest| rest.split('(').next()).expect("a function follows");
        let ending = match name {
            _ if name.ends_with("_entry_point") => "\"]",
            _ if name.contains("extended_") => "; .ci/full runs it\"]",
            _ => "; .ci/run runs it\"]",
        };
        assert!(
            reason.ends_with(ending),
            "{}: the reason of {name} must end in {ending}",
            line.file.display()
        );
        ignored += 1;
    }
    assert!(ignored > 30, "only {ignored} tests were found: the check looks in the wrong place");
}

/// The name alone excludes a drill from `.ci/mutants`, so a test of the first tier must not have it.
#[test]
fn every_drill_is_an_ignored_test() {
    let lines = lines(".rs");
    let is_drill = |text: &str| text.trim().trim_start_matches("async ").starts_with("fn drill_");
    let drills = Vec::from_iter(lines.windows(2).filter(|two| is_drill(&two[1].text)));
    assert!(!drills.is_empty(), "the check looks in the wrong place");
    for two in drills {
        assert!(two[0].text.trim().starts_with("#[ignore"), "{}: {}", two[1].file.display(), two[1].text);
    }
}

/// With `autotests = false`, Cargo does not look for files in `tests/`.
#[test]
fn every_file_beside_a_suite_is_a_module_of_it_or_a_program() {
    let suites: Vec<_> =
        files("main.rs").into_iter().filter(|file| file.ends_with("tests/main.rs")).collect();
    assert!(suites.len() > 5, "only {suites:?} were found: the check looks in the wrong place");
    for suite in suites {
        let modules = fs::read_to_string(&suite).expect("a text file");
        let manifest = fs::read_to_string(suite.with_file_name("../Cargo.toml")).expect("a manifest");
        for entry in fs::read_dir(suite.parent().expect("a folder")).expect("a folder") {
            let path = entry.expect("a readable entry").path();
            let is_code =
                path.extension().is_some_and(|ending| ending == "rs") || path.join("main.rs").exists();
            let name = path.file_stem().and_then(|name| name.to_str()).expect("a name");
            let is_built = path == suite
                || modules.lines().any(|line| line == format!("mod {name};"))
                || manifest.contains(&format!("[[test]]\nname = \"{name}\"\n"));
            assert!(is_built || !is_code, "{} never runs: add `mod {name};` to main.rs", path.display());
        }
    }
}

/// Cargo says nothing about the tests that a manifest switches off.
#[test]
fn no_manifest_switches_a_test_off() {
    let (sources, script) = (lines(".rs"), include_str!("../../../.ci/run"));
    for file in files("Cargo.toml") {
        let manifest = fs::read_to_string(&file).expect("a manifest");
        let src = file.with_file_name("src");
        let code = || sources.iter().filter(|line| line.file.starts_with(&src)).map(|line| line.text.trim());
        if manifest.contains("\ntest = false") {
            let test = code().find(|line| line.starts_with("#[test") || line.starts_with("#[tokio::test"));
            assert_eq!(test, None, "{} has `test = false`", file.display());
        }
        if manifest.contains("\ndoctest = false") {
            let mut openings =
                code().filter(|line| line.starts_with("//") && line.contains("```")).step_by(2);
            let example = openings.find(|line| !line.ends_with("```text"));
            assert_eq!(example, None, "{} has `doctest = false`", file.display());
        }
        for target in manifest.split("\n[").filter(|target| target.contains("\nrequired-features")) {
            let name = target.split('"').nth(1).expect("the name stands first");
            let runs = !target.starts_with("[test]]") || script.contains(&format!("--test {name}"));
            assert!(runs, "the test {name} needs a feature: add it to the step `features` of .ci/run");
        }
    }
}
