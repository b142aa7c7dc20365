//! The result of a measurement, as Markdown and as JSON.

use serde_json::Value;

use super::plot::Plot;

pub(super) struct Table {
    /// The part of the page that this table replaces. Without one, it is only printed.
    pub(super) section: Option<&'static str>,
    pub(super) plot: Option<Plot>,
    /// How the figures were taken: the beginning of a sentence that ends with the machine.
    method: String,
    lines: Vec<String>,
    rows: Vec<Value>,
}

impl Table {
    pub(super) fn new(method: String, heads: &[&str]) -> Table {
        let lines = vec![heads.join(" | "), vec!["---"; heads.len()].join(" | ")];
        Table { section: None, plot: None, method, lines, rows: Vec::new() }
    }

    pub(super) fn for_section(self, section: &'static str) -> Table {
        Table { section: Some(section), ..self }
    }

    pub(super) fn with_plot(self, plot: Plot) -> Table {
        Table { plot: Some(plot), ..self }
    }

    /// Adds a line to the Markdown, and shows it as progress.
    pub(super) fn add_line(&mut self, cells: &[String]) {
        eprintln!("  {}", cells.join("  "));
        self.lines.push(cells.join(" | "));
    }

    /// Adds an object to the JSON.
    pub(super) fn add_json(&mut self, row: Value) {
        self.rows.push(row);
    }

    pub(super) fn markdown(&self, machine: &str) -> String {
        format!("{} on {machine}.\n\n| {} |\n", self.method, self.lines.join(" |\n| "))
    }

    pub(super) fn json(&self) -> Vec<Value> {
        let mut rows = self.rows.clone();
        rows.iter_mut().for_each(|row| row["section"] = self.section.into());
        rows
    }
}
