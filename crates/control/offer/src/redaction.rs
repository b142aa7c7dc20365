//! Turns the texts of the control plane into texts for a customer.

use std::path::Path;

const HIDDEN: &str = "(a file of the provider)";

/// Part of the directory of each agent.
const AGENTS: &str = ".local/state/smrcloud";

pub(crate) struct Redaction<'a> {
    /// The name of the service on the provider's machines, and that of its customer.
    pub(crate) names: [&'a str; 2],
    /// The directory of this server.
    pub(crate) dir: &'a Path,
}

impl Redaction<'_> {
    pub(crate) fn apply(&self, text: &str) -> String {
        let text = text.replace(&self.dir.display().to_string(), AGENTS);
        let shown = |word: &str| {
            let path = word.trim_end_matches(|c: char| c.is_whitespace() || ".,:;".contains(c));
            match path.contains(AGENTS) {
                true => [HIDDEN, &word[path.len()..]].concat(),
                false => word.replace(self.names[0], self.names[1]),
            }
        };
        text.split_inclusive(char::is_whitespace).map(shown).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_customer_sees_its_own_name_and_no_path_of_the_provider() {
        let redaction = Redaction { names: ["service-00000007", "clinic"], dir: Path::new("/srv/an offer") };
        let text =
            "`service-00000007` lacks /srv/an offer/blobs/1: see /home/a/.local/state/smrcloud/x.\n  /tmp/a";
        assert_eq!(redaction.apply(text), format!("`clinic` lacks {HIDDEN}: see {HIDDEN}.\n  /tmp/a"));
    }
}
