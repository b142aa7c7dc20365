//! Whether the log confirms a program's results before they are answered.

use smr_predict::latency::Answering;

use crate::blueprint::Blueprint;
use crate::description::{Application, Description, FaultModel};

impl Application {
    /// A built-in application is deterministic and finishes, so it answers at once. Every other one confirms.
    #[must_use]
    pub fn confirms(&self) -> bool {
        !matches!(self, Application::Builtin(_))
    }
}

impl Blueprint {
    /// The agreed setting `confirm` of the service.
    #[must_use]
    pub fn confirms(&self) -> bool {
        self.application.confirms()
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
    match description.application.confirms() {
        true => Answering::Confirmed,
        false => Answering::AtOnce,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Facts, plan, predict};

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
    fn each_program_but_a_builtin_one_confirms_and_is_predicted_to_take_longer() {
        let (builtin, quick_ms) = planned("builtin = 'kv'").unwrap();
        assert!(!builtin.confirms());
        for program in ["program = 'a'", "command = ['a']", "image = 'a'"] {
            let (blueprint, slow_ms) = planned(program).unwrap();
            assert!(blueprint.confirms() && quick_ms < slow_ms, "{program}");
        }
    }

    #[test]
    fn the_settings_cannot_switch_confirmation_off() {
        let error = planned("program = 'a'\n[settings]\nconfirm = 0").unwrap_err();
        assert!(error.contains("[settings] has no `confirm`"), "{error}");
    }
}
