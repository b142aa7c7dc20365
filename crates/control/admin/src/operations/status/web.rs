//! The lines of `status` about the web.

use std::collections::BTreeMap;

use smr_orchestrator::{ProviderUse, WebUse};
use smr_text::layout::fitted;

pub(super) fn render(WebUse { in_force, logins, api_keys, blocked_users, provider }: &WebUse) -> String {
    let mut lines = vec![format!("web: logins {logins}, API keys {api_keys}, blocked users {blocked_users}")];
    lines.extend(
        (!in_force)
            .then(|| "the replicas do not confirm the last change of [web] or of its users".to_owned()),
    );
    lines.extend(provider.iter().flat_map(of_provider));
    fitted(&lines.join("\n"))
}

fn of_provider(ProviderUse { issuer, keys, pinned, failures }: &ProviderUse) -> Vec<String> {
    let known = match keys {
        0 => format!("no key of {issuer} is known, so no user can sign in"),
        _ => format!("keys of {issuer}: {keys} {}", if *pinned { "pinned" } else { "fetched" }),
    };
    let mut by_reason = BTreeMap::<&str, Vec<String>>::new();
    failures.iter().for_each(|it| by_reason.entry(&it.why).or_default().push(it.replica.to_string()));
    let failed = by_reason.iter().map(|(why, replicas)| {
        let s = if replicas.len() == 1 { "" } else { "s" };
        format!("replica{s} {} cannot fetch them: {why}", replicas.join(", "))
    });
    [known].into_iter().chain(failed).collect()
}
