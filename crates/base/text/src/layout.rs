//! Lines and tables that fit a terminal.

use crate::words::{WIDTH, wrap};

/// Wraps long lines, but not within a command in backticks, so that it can be copied and searched for.
#[must_use]
pub fn shaped(text: &str) -> String {
    const BOUND: &str = "\0";
    let bind = |(index, part): (usize, &str)| {
        if index % 2 == 1 && part.len() < WIDTH / 2 { part.replace(' ', BOUND) } else { part.to_owned() }
    };
    let bound: Vec<String> = text.split('`').enumerate().map(bind).collect();
    fitted(&bound.join("`")).replace(BOUND, " ")
}

/// Wraps text for a terminal. Continuation lines are aligned with the content of their first line.
#[must_use]
pub fn fitted(text: &str) -> String {
    let fitted = |line: &str| {
        if line.chars().count() <= WIDTH {
            return line.to_owned();
        }
        let (before, rest) = line.split_at(beginning(line));
        let indent = before.chars().count();
        let lines = wrap(rest, WIDTH.saturating_sub(indent));
        format!("{before}{}", lines.join(&format!("\n{:indent$}", "")))
    };
    text.lines().map(fitted).collect::<Vec<_>>().join("\n")
}

/// Rows in columns, each as wide as its widest cell. The last column is wrapped.
pub fn table<const N: usize>(titles: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let rows = Vec::from_iter([titles.map(str::to_owned)].into_iter().chain(rows));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..N - 1).map(width).collect();
    let line = |row: &[String; N]| {
        let left: String = widths.iter().zip(row).map(|(width, cell)| format!("{cell:width$}  ")).collect();
        let indent = left.chars().count();
        let last = wrap(&row[N - 1], WIDTH.saturating_sub(indent).max(WIDTH / 4));
        (left + &last.join(&format!("\n{:indent$}", ""))).trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Position at which the content of a line begins, after a label that ends with a colon or a gap.
fn beginning(line: &str) -> usize {
    if let Some(what) = ["error: ", "warning: ", " help: "].into_iter().find(|what| line.starts_with(what)) {
        return what.len();
    }
    let start = line.len() - line.trim_start().len();
    let gap = line[start..].find("  ").map(|gap| start + gap);
    gap.map_or(start, |gap| line.len() - line[gap..].trim_start().len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_are_wrapped_between_commands() {
        let start = "word ".repeat(14);
        assert_eq!(
            shaped(&format!("{start}`smrcloud up kv` helps")),
            format!("{}\n`smrcloud up kv` helps", start.trim())
        );
    }

    #[test]
    fn long_lines_are_wrapped_with_a_hanging_indent() {
        let (words, ten) = ("word ".repeat(20), "word ".repeat(10));
        let shown = |before: &str| fitted(&format!("{before}{words}"));
        let indented = |columns: usize| format!("\n{:columns$}word", "");
        assert!(shown("error: ").contains(&indented(7)) && shown("  a <B>   ").contains(&indented(10)));
        assert!(shown("    ").contains(&indented(4)) && shown("").contains(&indented(0)));
        assert!(shown("  --a  ").lines().all(|line| line.chars().count() <= WIDTH));
        assert_eq!(fitted(&format!("{ten}\n\n  a")), format!("{ten}\n\n  a"));
    }
}
