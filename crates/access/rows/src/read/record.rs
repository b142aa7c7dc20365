//! A row of a file with cells.

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    pub(super) line: u64,
    pub(super) cells: Vec<String>,
    /// One for each cell.
    pub(super) written: Vec<Written>,
}

/// The form of a cell in the file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Written {
    Plain,
    /// With the spaces that were dropped.
    Padded(String),
    Quoted,
    /// In the text format of `COPY`, as is the next.
    Escaped,
    Null,
}

impl Record {
    pub(super) fn filled(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(String::as_str).filter(|cell| !cell.is_empty())
    }
}
