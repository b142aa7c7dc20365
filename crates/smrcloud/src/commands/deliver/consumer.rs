//! The consumer of a receiver for which the user names none.

use smr_crypto::Digest;
use smr_text::untrusted::one_line;
use smr_transport::outbound::Url;

use crate::output::Trouble;

/// Begins each such name. Alone, it is the name of a stored consumer that any receiver may have used.
const PREFIX: &str = "deliver";

const DIGEST_BYTES: usize = 6;

/// A name that follows from `url`. It does not show the URL, which may contain a secret.
///
/// Fails if one of the `existing` consumers may be this receiver under an earlier URL. A new cursor would
/// then deliver its events again, and the old one would fill the stream.
pub(super) fn default_for(url: &Url, existing: &[&str]) -> Result<String, Trouble> {
    let digest = Digest::of("SMRCLOUD-RECEIVER-V1", &[url.to_string().as_bytes()]);
    let name = format!("{PREFIX}-{}", hex::encode(&digest.0[..DIGEST_BYTES]));
    match existing.iter().find(|other| is_default(other)).map(|other| one_line(other)) {
        Some(other) if !existing.contains(&name.as_str()) => Err(Trouble::new(format!(
            "the stream has the consumer {other}, which may belong to another receiver"
        ))
        .help(format!(
            "for the same receiver, `--consumer {other}` continues at its cursor. For a further one, \
                     --consumer with a new name begins at the oldest event"
        ))),
        _ => Ok(name),
    }
}

fn is_default(name: &str) -> bool {
    let is_digest = |digits| hex::decode(digits).is_ok_and(|bytes| bytes.len() == DIGEST_BYTES);
    name.strip_prefix(PREFIX)
        .is_some_and(|rest| rest.is_empty() || rest.strip_prefix('-').is_some_and(is_digest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(path: &str, existing: &[&str]) -> Result<String, String> {
        let url = format!("https://example.org/{path}").parse().expect("a URL");
        default_for(&url, existing).map_err(|trouble| trouble.to_string())
    }

    #[test]
    fn a_receiver_keeps_its_cursor_and_never_gets_that_of_another() {
        let [billing, shipping] = ["billing", "shipping"].map(|path| name(path, &[]).expect("the first one"));
        assert_ne!(billing, shipping);
        assert_eq!(name("billing", &["deliver", &shipping, &billing]), Ok(billing.clone()));
        assert_eq!(name("billing", &["mail", "deliver-mail", "delivery"]), Ok(billing));
        for other in ["deliver", &shipping] {
            let said = name("billing", &["mail", other]).expect_err("the cursor may be its own");
            assert!(said.contains(&format!("`--consumer {other}`")), "{said}");
        }
    }
}
