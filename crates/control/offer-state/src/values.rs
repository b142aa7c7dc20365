//! Names, digests and encrypted values.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The name of a customer or a service.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(extend("pattern" = "^[a-z][a-z0-9-]{0,39}$"))]
pub struct Name(String);

impl Name {
    /// The customer that owns the ledger, and has no quota.
    #[must_use]
    pub fn provider() -> Name {
        Name("provider".to_owned())
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Name {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Name, Self::Err> {
        let fits = name.len() <= 40
            && name.starts_with(|c: char| c.is_ascii_lowercase())
            && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
        let rule = "a name has 1 to 40 characters, only a-z, 0-9 and `-`, and begins with a letter";
        fits.then(|| Name(name.to_owned())).ok_or(rule)
    }
}

/// The SHA-256 of a file, in hexadecimal digits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(extend("pattern" = "^[0-9a-fA-F]{64}$"))]
pub struct Sha256(String);

impl FromStr for Sha256 {
    type Err = &'static str;

    fn from_str(digits: &str) -> Result<Sha256, Self::Err> {
        let fits = digits.len() == 64 && digits.chars().all(|c| c.is_ascii_hexdigit());
        fits.then(|| Sha256(digits.to_ascii_lowercase())).ok_or("a SHA-256 has 64 hexadecimal digits")
    }
}

macro_rules! as_text {
    ($($name:ident),+) => {$(
        impl TryFrom<String> for $name {
            type Error = &'static str;

            fn try_from(text: String) -> Result<$name, Self::Error> {
                text.parse()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }
    )+};
}

as_text!(Name, Sha256);

/// A value that only servers can decrypt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sealed(pub String);

/// Cuts a text, so that replies stay within their limit.
pub(crate) fn shortened(mut text: String, bytes_max: usize) -> String {
    if text.len() > bytes_max {
        text.truncate(text.floor_char_boundary(bytes_max));
        text.push_str("...");
    }
    text
}
