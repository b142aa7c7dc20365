//! Writes the reference of the manual from the code, and the shared fields of the operator's resource.
//!
//! Each page has a module, which reads its facts from the code, and a text in `reference/texts`, which puts
//! them into sentences and tables. A fact without a place in the text is an error, as is a place without a
//! fact.

mod constants;
mod definition;
mod description;
mod errors;
mod http;
mod limits;
mod markdown;
mod metrics;
mod openapi;
mod schema;
mod settings;
mod source;
mod template;
mod yaml;

use std::process::ExitCode;

use crate::process::{Trouble, write};
use crate::root;

type Generator = fn() -> Result<String, Trouble>;

const FILES: [(&str, Generator); 7] = [
    ("docs/reference/description.schema.json", schema::file),
    ("docs/reference/description.md", description::page),
    ("docs/reference/limits.md", limits::page),
    ("docs/reference/metrics.md", metrics::page),
    ("docs/reference/errors.md", errors::page),
    ("docs/reference/http.md", http::page),
    (definition::FILE, definition::file),
];

/// Writes all files that it can.
pub(crate) fn run() -> ExitCode {
    let mut code = ExitCode::SUCCESS;
    for (file, generate) in FILES {
        if let Err(trouble) = generate().and_then(|text| write(&root().join(file), &text)) {
            eprintln!("error: cannot write {file}: {trouble}");
            code = ExitCode::FAILURE;
        }
    }
    code
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::read;

    #[test]
    fn the_reference_follows_from_the_code() {
        if std::env::var_os("RECORD").is_some() {
            assert_eq!(run(), ExitCode::SUCCESS);
        }
        for (file, generate) in FILES {
            let text = generate().unwrap_or_else(|trouble| panic!("{file}: {trouble}"));
            let is_current = read(root().join(file)).is_ok_and(|written| written == text);
            assert!(is_current, "{file} is not what the code gives: run `cargo xtask reference`");
        }
    }
}
