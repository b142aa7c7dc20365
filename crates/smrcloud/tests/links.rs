//! Checks that the links between the pages of the repository lead somewhere, and that code names only pages
//! that exist. Addresses on the web are not checked.

use std::fs;
use std::path::Path;

use crate::sources::files;

#[test]
fn relative_links_lead_to_files_and_headings() {
    let mut links = Vec::new();
    for page in files(".md") {
        let text = prose(&read(&page)).collect::<Vec<_>>().join("\n");
        links.extend(targets(&text).map(|target| (page.clone(), target.to_owned())));
    }
    assert!(links.len() > 100, "only {} links were found", links.len());
    links.retain(|(page, target)| !exists(page, target));
    assert!(links.is_empty(), "these links lead nowhere: {links:#?}");
}

#[test]
fn pages_that_code_names_exist() {
    let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../README.md");
    let mut named = Vec::new();
    for file in [".rs", ".toml", ".yml", ".proto"].into_iter().flat_map(files) {
        named.extend(pages(&read(&file)).map(|page| (file.clone(), page.to_owned())));
    }
    assert!(named.len() > 5, "only {} pages are named", named.len());
    named.retain(|(_, page)| !exists(&readme, page));
    assert!(named.is_empty(), "these pages do not exist: {named:#?}");
}

#[test]
fn a_link_to_a_missing_file_or_heading_is_noticed() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operating/keys.md");
    assert!(exists(&page, "#the-administrators-key"));
    assert!(!exists(&page, "#the-administrator"));
    assert!(!exists(&page, "../../README.md#the-administrators-key"));
    assert!(!exists(&page, "README.md"));
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// The lines outside of code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2).flat_map(str::lines)
}

/// The targets of all links and images that are not on the web.
fn targets(prose: &str) -> impl Iterator<Item = &str> {
    let without_code = prose.split('`').step_by(2);
    let all = without_code.flat_map(|text| text.split("](").skip(1)).filter_map(|rest| rest.split_once(')'));
    all.map(|(target, _)| target).filter(|target| !target.contains("://"))
}

/// The paths of pages of the manual in a source file, from the root of the repository.
fn pages(source: &str) -> impl Iterator<Item = &str> {
    let words = source.split(|c: char| !c.is_alphanumeric() && !"/.#-_".contains(c));
    let paths = words.map(|word| word.trim_start_matches(['.', '/']).trim_end_matches('.'));
    paths.filter(|path| path.starts_with("docs/") && path.contains(".md"))
}

/// Whether the `target` of a link on `page` exists, with its heading if it names one.
fn exists(page: &Path, target: &str) -> bool {
    let (path, wanted) = target.split_once('#').unwrap_or((target, ""));
    let file = if path.is_empty() { page.to_owned() } else { page.with_file_name(path) };
    file.exists()
        && (wanted.is_empty() || prose(&read(&file)).filter_map(anchor).any(|found| found == wanted))
}

/// The anchor that GitHub gives a line, if that is a heading.
fn anchor(line: &str) -> Option<String> {
    let heading = line.strip_prefix('#')?.trim_start_matches('#').trim().to_lowercase();
    Some(heading.replace(' ', "-").replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), ""))
}
