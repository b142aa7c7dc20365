//! The kinds of values that a schedule and an archive share in the section `[backups]`.

use std::path::PathBuf;

use smr_text::units::{DAY_MS, Kind, Quantity, SECOND_MS};
use smr_text::words::quoted;

use super::reader::{Found, Reader, Section};

pub(super) const DURATION: Quantity =
    Quantity { kind: Kind::Duration, bare: None, range: SECOND_MS..=366 * DAY_MS, example: "1 h" };

pub(super) fn path(reader: &mut Reader<'_>, key: &'static str) -> Option<PathBuf> {
    let Found { value, span } = reader.text(Section::Backups, key)?;
    let help = if value.is_empty() || value.contains(char::is_control) {
        "name a path; a relative one begins at the description"
    } else if value.starts_with(['~', '$']) {
        "no shell expands this path, so write it out"
    } else if value.contains("://") {
        "this takes a path of this machine; a `command` can upload the backups, and `to` takes a bucket"
    } else {
        return Some(value.into());
    };
    reader.problem(span, format!("`{key}` cannot be {}", quoted(value)), help);
    None
}
