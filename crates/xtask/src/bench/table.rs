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

/// A figure with about three digits. Empty if it is unknown.
pub(super) fn number(value: impl Into<Option<f64>>) -> String {
    match value.into().filter(|value| value.is_finite()) {
        None => String::new(),
        Some(value @ ..1.0) => format!("{value:.3}"),
        Some(value @ ..10.0) => format!("{value:.2}"),
        Some(value @ ..100.0) => format!("{value:.1}"),
        Some(value) => whole(value),
    }
}

/// A whole number with commas between thousands.
pub(super) fn whole(value: impl Into<f64>) -> String {
    let mut digits = format!("{:.0}", value.into());
    (1..digits.len()).rev().skip(2).step_by(3).for_each(|place| digits.insert(place, ','));
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_rounded_and_grouped() {
        let shown = [0.0421, 2.5, 31.26, 999.0, 999.9, 1_234_567.0, f64::NAN].map(number);
        assert_eq!(shown, ["0.042", "2.50", "31.3", "999", "1,000", "1,234,567", ""]);
    }
}
