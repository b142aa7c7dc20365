//! Describes the service of a backup for an offer. It leaves out what belongs to the old machines: places,
//! schedules, the wishes for speed, and the settings of a provider.

use serde::Serialize;
use serde_json::{Value, json};
use smr_plan::description::Offer;
use smr_plan::{Application, Blueprint, Clients, Description, FaultModel, Web};
use smr_text::units::MIB;

const STATE_SETTING: &str = "state_bytes_max";

/// A service without a limit gets twice its state, and at least the default of an offer.
const STATE_BYTES_MIN: u64 = 64 * MIB;

pub(super) fn of(old: &Blueprint, state_bytes: u64) -> String {
    let against = if old.against == FaultModel::Crash { "crash" } else { "byzantine" };
    let wish = json!({
        "faults": old.faults,
        "against": (old.faults > 0).then_some(against),
        "trusted_hardware": old.trusted_hardware.map(|_| "software"),
        "durability": old.durability,
        "survives": Some(&old.wishes.survives).filter(|hazards| !hazards.is_empty()),
    });
    let scheduler = json!({
        "preset": old.scheduler.preset,
        "primaries": (old.scheduler.has_rounds() && !old.scheduler.is_auto()).then_some(old.scheduler.primaries),
        "steps": Some(old.scheduler.steps).filter(|steps| *steps > 1),
    });
    let mut settings = old.settings.clone().unwrap_or_default();
    settings
        .extend(old.limits.client_sessions_max.map(|most| ("client_sessions_max".to_owned(), most.into())));
    settings.retain(|key, value| is_offered(key, *value) && (key != STATE_SETTING || *value > state_bytes));
    settings.entry(STATE_SETTING.to_owned()).or_insert((2 * state_bytes).next_multiple_of(STATE_BYTES_MIN));
    let access = old.clients.as_ref().filter(|clients| **clients != Clients::All);
    [
        format!("name = \"{}\"\n", old.name),
        section("application", &application(old)),
        section("wish", &wish),
        section("protocol", &json!({ "name": old.protocol })),
        section("scheduler", &scheduler),
        section("settings", &settings),
        access.map(|clients| section("access", &json!({ "clients": clients }))).unwrap_or_default(),
        old.web.as_ref().map(|it| section("web", &web(it, old.against))).unwrap_or_default(),
        old.webhooks.iter().map(|webhook| section("[webhook]", webhook)).collect(),
    ]
    .concat()
}

fn web(old: &Web, against: FaultModel) -> Value {
    let mut keys = old.provider.as_ref().map_or(json!({}), |it| {
        json!({
            "issuer": it.issuer,
            "client_id": it.client_ids,
            "bearer_audience": it.bearer_audiences,
            // The old service has needed this consent already.
            "bearer_despite_byzantine": (against != FaultModel::Crash && !it.bearer_audiences.is_empty()).then_some(true),
            "roles_claim": it.roles_claim,
            "claims": it.claims,
            "login": format!("{} ms", it.login_ms),
            "keys": it.keys,
        })
    });
    (keys["origins"], keys["gateways"]) = (json!(old.origins), json!(old.gateways));
    keys
}

fn application(old: &Blueprint) -> Value {
    match &old.application {
        Application::Command(commands) => json!({ "command": commands.builds[0], "env": commands.env }),
        other => json!(other),
    }
}

/// Asks the parser, which has the rules of an offer.
fn is_offered(setting: &str, value: u64) -> bool {
    let text = format!(
        "name = 's'\n[application]\nbuiltin = 'kv'\n[wish]\n{}",
        section("settings", &json!({ setting: value }))
    );
    Description::parse_for(Some(&Offer { places: Vec::new(), is_trusted: false }), &text, "", &["kv"]).is_ok()
}

/// Without the keys whose value is null.
fn section(name: &str, keys: &impl Serialize) -> String {
    let keys = json!(keys);
    let stated = keys.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    format!(
        "\n[{name}]\n{}\n",
        Vec::from_iter(stated.map(|(key, value)| format!("{key} = {}", toml(value)))).join("\n")
    )
}

/// Only tables are written differently in JSON.
fn toml(value: &Value) -> String {
    let Value::Object(table) = value else { return value.to_string() };
    let pairs = table.iter().map(|(key, value)| format!("{} = {}", json!(key), toml(value)));
    format!("{{ {} }}", Vec::from_iter(pairs).join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::plan::facts;

    #[test]
    fn an_offer_takes_the_description_and_the_service_keeps_its_behaviour() {
        let key = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
        for rest in [
            "builtin = 'kv'\n[wish]\n[access]\nclients = 'all'\n[settings]\ncheckpoint_slots = 1000",
            "builtin = 'kv'\n[wish]\nagainst = 'crash'\n[protocol]\nname = 'mencius'",
            "builtin = 'kv'\n[wish]\nfaults = 0",
            "builtin = 'kv'\n[wish]\n[access]\nclients = []\n[web]\norigins = 'https://a.test'\nlogin = '2h'\n\
             issuer = 'https://b.test'\nclient_id = 'a'\n[[webhook]]\nstream = 's'\nurl = 'https://c.test'",
            "program = 'p'\n[wish]\ntrusted_hardware = 'tpm'\n[scheduler]\nprimaries = 4\nsteps = 2",
            "image = 'i'\n[wish]\nfaults = 2\n[access]\nclients = ['KEY']",
            "command = ['a', '\"']\nenv.A = '\\'\n[wish]\n[access.clients]\nann = { key = 'KEY', may = 'read' }",
        ] {
            let planned = |offer, text: &str| {
                let description =
                    Description::parse_for(offer, text, "", &["kv"]).unwrap_or_else(|why| panic!("{why}"));
                smr_plan::plan(&description, &facts(2)).unwrap()
            };
            let offer = Offer { places: Vec::new(), is_trusted: true };
            let old = planned(None, &format!("name = 's'\n[application]\n{}", rest.replace("KEY", key)));
            let new = planned(Some(&offer), &of(&old, 40 * MIB));
            assert_eq!(new.settings, Some([(STATE_SETTING.to_owned(), 128 * MIB)].into()));
            let behaviour = |it: Blueprint| {
                (it.rights(), it.application, it.web, it.scheduler, it.protocol, it.faults, it.webhooks)
            };
            assert_eq!(behaviour(new), behaviour(old));
        }
    }
}
