//! Whether the log confirms a program's results before they are answered, and what each choice costs.

use smr_consensus::profile::Profile;
use smr_predict::latency::Answering;
use smr_replica::settings::CONFIRM;

use super::forecast::Model;
use super::sites::Sites;
use super::text::milliseconds;
use super::{Facts, choice};
use crate::blueprint::{Blueprint, Choice};
use crate::description::{Application, Description, FaultModel};

impl Blueprint {
    /// Whether the service should have the agreed setting `confirm`.
    #[must_use]
    pub fn confirms(&self) -> bool {
        confirms(&self.application, self.is_unconfirmed)
    }

    /// `None` for a built-in application, and in a blueprint of release 0.3.0 or earlier.
    #[must_use]
    pub fn confirm_choice(&self) -> Option<&Choice> {
        self.choices.iter().find(|choice| choice.what == CONFIRM)
    }

    /// The warning for a program with its own `snapshot`.
    #[must_use]
    pub fn own_snapshot_warning(&self) -> Option<String> {
        (self.faults > 0 && self.against != FaultModel::Crash).then(|| {
            "the program has its own `snapshot`, so differing states need the administrator: replicas may lie, \
             so none takes the state of another by itself. Keep the state in collections instead"
                .to_owned()
        })
    }
}

pub(super) fn answering(description: &Description) -> Answering {
    match confirms(&description.application, description.is_unconfirmed) {
        true => Answering::Confirmed,
        false => Answering::AtOnce,
    }
}

pub(super) fn reason(
    blueprint: &Blueprint,
    protocol: &Profile,
    description: &Description,
    facts: &Facts,
) -> Option<Choice> {
    if let Application::Builtin(_) = blueprint.application {
        return None;
    }
    let [with, without] = [false, true].map(|is_unconfirmed| {
        let mut lone = Description { is_unconfirmed, ..description.clone() };
        lone.wishes.load_per_s = None;
        let sites = Sites::new(&lone.places, &lone.wishes.clients_in);
        let spread = sites.spread_of(blueprint);
        let model = Model::new(&lone, facts, sites, blueprint.scheduler.has_rounds());
        let (group, pace) = model.timing(&model.shape(*protocol, blueprint.faults), &spread);
        milliseconds(model.slowest_ms(&group, &pace, &spread).expected)
    });
    let because = match blueprint.confirms() {
        true => format!(
            "a lone write takes {with}, or {without} with confirm = false (assumed); a command that differs \
             between replicas or never ends has no effect"
        ),
        false => format!(
            "a lone write takes {without}, or {with} with confirm = true (assumed); a command that differs \
             between replicas or never ends can stop the service"
        ),
    };
    Some(choice(CONFIRM, blueprint.confirms().to_string(), because))
}

fn confirms(application: &Application, is_unconfirmed: bool) -> bool {
    !is_unconfirmed && !matches!(application, Application::Builtin(_))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{plan, predict};

    /// The blueprint and its promised latency.
    fn planned(lines: &str) -> Result<(Blueprint, f64), String> {
        let text = format!("name = 'a'\n[wish]\nfaults = 1\nagainst = 'crash'\n[application]\n{lines}");
        let description = Description::parse(&text, "a.toml", &["kv"]).map_err(|error| error.to_string())?;
        let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
        let facts = Facts { protocols, cores: 2, ..Facts::default() };
        let blueprint = plan(&description, &facts).unwrap();
        let latency_ms = predict(&description, &facts, &blueprint).unwrap().latency_ms.expected;
        Ok((blueprint, latency_ms))
    }

    #[test]
    fn each_program_confirms_unless_it_declines_and_its_plan_shows_both_latencies() {
        for program in ["program = 'a'", "command = ['a']", "image = 'a'"] {
            let (with, slow_ms) = planned(program).unwrap();
            let (without, quick_ms) = planned(&format!("{program}\nconfirm = false")).unwrap();
            assert!(with.confirms() && !without.confirms() && quick_ms < slow_ms);
            for (blueprint, own, other) in [(with, slow_ms, quick_ms), (without, quick_ms, slow_ms)] {
                let costs = format!("takes {}, or {} with", milliseconds(own), milliseconds(other));
                assert!(blueprint.confirm_choice().unwrap().because.contains(&costs), "{costs}");
            }
        }
    }

    #[test]
    fn neither_a_builtin_application_nor_the_settings_have_the_key() {
        let (builtin, _) = planned("builtin = 'kv'").unwrap();
        assert!(!builtin.confirms() && builtin.confirm_choice().is_none());
        assert!(planned("builtin = 'kv'\nconfirm = true").unwrap_err().contains("no meaning beside"));
        let misplaced = planned("program = 'a'\n[settings]\nconfirm = 0").unwrap_err();
        assert!(misplaced.contains("`confirm` stands below [application]"), "{misplaced}");
    }
}
