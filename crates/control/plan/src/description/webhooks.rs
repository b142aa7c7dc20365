//! The sections `[[webhook]]`: streams whose events an offer posts to a URL.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use smr_text::words::quoted;
use smr_transport::outbound::Url;
use smr_wire::stream::NAME_BYTES_MAX;

use super::reader::{Found, Reader, Section};

const WEBHOOKS_MAX: usize = 8;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Webhook {
    /// That of its consumer, which keeps the cursor.
    pub name: String,
    pub stream: String,
    pub url: String,
}

pub(super) fn webhooks(reader: &mut Reader<'_>) -> Vec<Webhook> {
    let (found, mut names) = (reader.each(Section::Webhook, webhook), BTreeSet::new());
    for Found { value, span } in found.iter().filter(|found| !names.insert(&found.value.name)) {
        let message = format!("two webhooks have the name {}", quoted(&value.name));
        reader.problem(span.clone(), message, "give each a `name`; without one, it has that of its stream");
    }
    if let Some(Found { span, .. }) = found.get(WEBHOOKS_MAX) {
        let message = format!("a service has at most {WEBHOOKS_MAX} webhooks");
        reader.problem(span.clone(), message, "run further ones with `smrcloud deliver`");
    }
    found.into_iter().map(|found| found.value).collect()
}

fn webhook(reader: &mut Reader<'_>) -> Option<Found<Webhook>> {
    let stream = name(reader, "stream");
    let name = reader.stated(Section::Webhook, "name").map_or(stream.clone(), |_| name(reader, "name"));
    let url = reader.text(Section::Webhook, "url")?;
    if let Err(bad) = url.value.parse::<Url>() {
        reader.problem(url.span, "this is no URL", bad.to_string());
    }
    let value = Webhook { name: name?, stream: stream?, url: url.value.trim().to_owned() };
    Some(Found { value, span: reader.section(Section::Webhook)? })
}

fn name(reader: &mut Reader<'_>, key: &'static str) -> Option<String> {
    let Found { value, span } = reader.text(Section::Webhook, key)?;
    if !(1..=NAME_BYTES_MAX).contains(&value.len()) || value.contains(char::is_control) {
        let help = format!("a name has 1 to {NAME_BYTES_MAX} bytes in one line");
        reader.problem(span, format!("`{key}` cannot be {}", quoted(value)), help);
    }
    Some(value.to_owned())
}

#[cfg(test)]
mod tests {
    use crate::Description;

    #[test]
    fn each_webhook_has_a_url_and_a_name_of_its_own() {
        let read = |lines: &str| {
            Description::parse(
                &format!("name = 'a'\napplication.builtin = 'kv'\n[wish]\n{lines}"),
                "a",
                &["kv"],
            )
        };
        let one = "[[webhook]]\nstream = 'paid'\nurl = 'https://a.example'\n";
        let two = read(&format!("{one}{one}name = 'mail'")).unwrap().webhooks;
        assert_eq!([&two[0].name, &two[1].name], ["paid", "mail"]);
        for (lines, reason) in [
            (one.repeat(2), "two webhooks have the name"),
            ((0..9).map(|n| one.replace("paid", &n.to_string())).collect(), "at most 8"),
            (one.replace("https://", ""), "this is no URL"),
            (one.replace("paid", ""), "`stream` cannot be"),
        ] {
            assert!(read(&lines).unwrap_err().to_string().contains(reason), "{reason}");
        }
    }
}
