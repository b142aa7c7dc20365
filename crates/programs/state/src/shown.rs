//! Keys and commands in the text of an error.

/// Most bytes of a key or a command in an error.
const SHOWN_BYTES_MAX: usize = 80;

/// A key or a command as an error shows it, in backticks.
#[doc(hidden)]
pub fn shown(bytes: &[u8]) -> String {
    let (start, rest) = bytes.split_at(bytes.len().min(SHOWN_BYTES_MAX));
    let text = str::from_utf8(start).ok().filter(|text| !text.contains(char::is_control));
    let text = text.map_or_else(|| start.escape_ascii().to_string(), str::to_owned);
    format!("`{text}{}`", if rest.is_empty() { "" } else { "..." })
}

/// An entry as an error names it. The only entry of a cell has the empty key.
#[must_use]
pub fn entry_name(container: &str, key: &[u8]) -> String {
    if key.is_empty() { format!("`{container}`") } else { format!("key {} of `{container}`", shown(key)) }
}
