//! The settings that a replica has tuned, as operators see them; see [`smr_replica::tuning`].

use serde::{Deserialize, Serialize};
use smr_text::untrusted::one_line;

/// A setting that a replica has derived from its measurements.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Tuned {
    /// Its name, as in the section `[settings]`.
    pub setting: String,
    /// Its value, in the unit that ends its name.
    pub value: u64,
    /// The measurement that led to the value, in words.
    pub reason: String,
}

impl Tuned {
    pub(crate) fn of(tuned: &smr_replica::tuning::Tuned) -> Tuned {
        Tuned { setting: tuned.setting.to_owned(), value: tuned.value, reason: tuned.reason() }
    }

    /// The settings that a replica reports, with their texts as single lines. A faulty replica may send any
    /// number of any texts.
    pub(crate) fn sanitized(all: &[Tuned]) -> Vec<Tuned> {
        let sanitized = |tuned: &Tuned| Tuned {
            setting: one_line(&tuned.setting),
            reason: one_line(&tuned.reason),
            ..*tuned
        };
        all.iter().take(smr_replica::settings::LOCAL.len()).map(sanitized).collect()
    }
}
