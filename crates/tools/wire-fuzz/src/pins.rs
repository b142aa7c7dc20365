//! Pins encodings, so that they cannot change by accident. A text file contains the length and the hash of
//! each sample's encoding. A changed encoding appears as a changed line in a diff, and is reviewed.

use std::collections::BTreeSet;
use std::path::Path;

use borsh::BorshSerialize;

/// The pinned encodings of sample values.
#[derive(Clone, Debug, Default)]
pub struct Pins(Vec<String>);

impl Pins {
    #[must_use]
    pub fn new() -> Pins {
        Pins::default()
    }

    /// Adds a sample. `hash` computes the pinned hash of its encoding.
    ///
    /// # Panics
    /// Never: writing to memory cannot fail.
    pub fn add<T: BorshSerialize>(&mut self, name: &str, sample: &T, hash: impl Fn(&[u8]) -> String) {
        self.add_bytes(name, &borsh::to_vec(sample).expect("writing to memory cannot fail"), hash);
    }

    /// Adds a sample by its bytes, such as a signed statement or an encoding other than borsh.
    pub fn add_bytes(&mut self, name: &str, bytes: &[u8], hash: impl Fn(&[u8]) -> String) {
        self.0.push(format!("{name} {} {}", bytes.len(), hash(bytes)));
    }

    /// Compares the pins with the file. With the environment variable `RECORD=1`, writes the file instead.
    ///
    /// # Panics
    /// If the file differs, with the different lines; or if two samples have the same name.
    #[expect(clippy::disallowed_methods, reason = "tests alone read and write these files")]
    pub fn compare(&self, file: &Path) {
        let names: BTreeSet<&str> = self.0.iter().filter_map(|line| line.split(' ').next()).collect();
        assert!(names.len() == self.0.len(), "two samples have the same name");
        let now = self.0.iter().map(|line| format!("{line}\n")).collect::<String>();
        if std::env::var("RECORD").is_ok_and(|value| value == "1") {
            std::fs::write(file, now).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
            return;
        }
        let then =
            std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        let lines = |text: &str| text.lines().map(str::to_string).collect::<BTreeSet<String>>();
        let (then, now) = (lines(&then), lines(&now));
        let gone: Vec<&String> = then.difference(&now).collect();
        let new: Vec<&String> = now.difference(&then).collect();
        assert!(
            gone.is_empty() && new.is_empty(),
            "encodings differ from {}:\n  was {gone:#?}\n  is  {new:#?}\n\
             If that is meant, older replicas and clients do not understand it: raise the version, and record it \
             with RECORD=1",
            file.display()
        );
    }
}
