//! Writes a table between its marks in `docs/reference/benchmarks.md`, and its plot into `docs/performance/`.

use super::table::Table;
use crate::process::{Trouble, read, write};
use crate::root;

const PAGE: &str = "docs/reference/benchmarks.md";

pub(super) fn update(table: &Table, machine: &str) -> Result<(), Trouble> {
    let Some(section) = table.section else { return Ok(()) };
    let mut text = table.markdown(machine);
    if let Some(plot) = &table.plot {
        let file = format!("performance/{section}.svg");
        write(&root().join("docs").join(&file), &plot.to_string())?;
        text += &format!("\n![{}](../{file})\n", plot.title);
    }
    let path = root().join(PAGE);
    write(&path, &with_section(&read(&path)?, section, &text)?)
}

fn with_section(page: &str, section: &str, text: &str) -> Result<String, Trouble> {
    let [begin, end] = ["begin", "end"].map(|mark| format!("<!-- cargo xtask bench, {section}: {mark} -->"));
    let lacks = |mark: &str| Trouble::Lacks { place: PAGE.to_owned(), expected: format!("the line {mark}") };
    let (before, rest) = page.split_once(&begin).ok_or_else(|| lacks(&begin))?;
    let (_, after) = rest.split_once(&end).ok_or_else(|| lacks(&end))?;
    Ok(format!("{before}{begin}\n\n{text}\n{end}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::{peer::SYSTEMS, section::SECTIONS};

    #[test]
    fn each_section_replaces_only_its_own_part_of_the_page() {
        let names = SECTIONS.iter().map(|section| section.name).chain(SYSTEMS.iter().map(|peer| peer.name));
        let mut page = read(root().join(PAGE)).unwrap();
        for name in names.clone().chain(names.clone()) {
            page = with_section(&page, name, "| a table |\n").unwrap();
        }
        assert_eq!(page.matches("| a table |").count(), names.count());
        assert!(with_section(&page, "unknown", "").is_err());
    }
}
