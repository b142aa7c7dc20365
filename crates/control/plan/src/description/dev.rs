//! The section `[dev]`, and the service that `smrcloud dev` makes of a description.

use super::reader::{Found, Reader, Section};
use super::{Application, Clients, Description, Durability, FaultModel, Fuzzing, ServiceName, command};
use crate::wishes::Wishes;

const SUFFIX: &str = "-dev";

/// The OpenID provider of `smrcloud dev`, which signs in any user.
pub const DEV_ISSUER: &str = "dev";

/// Keys that only `smrcloud dev` reads.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Dev {
    /// The words of a command that runs before each release. Empty: there is none.
    pub build: Vec<String>,
    /// Files and folders below the directory of the description whose changes start no release.
    pub ignore: Vec<String>,
}

pub(super) fn dev(reader: &mut Reader<'_>) -> Dev {
    let build = reader.stated(Section::Dev, "build").and_then(|span| {
        let value = reader.texts(Section::Dev, "build")?;
        command::words(reader, &Found { value, span })
    });
    let ignore = command::paths(reader, Section::Dev, "ignore");
    Dev { build: build.unwrap_or_default(), ignore: ignore.unwrap_or_default() }
}

impl Description {
    /// The same application under a name of its own, with one replica on this machine, for its owner only.
    #[must_use]
    pub fn for_development(mut self) -> Description {
        let name = self.name.as_str();
        let stem = &name[..name.len().min(ServiceName::LENGTH_MAX - SUFFIX.len())];
        if let Application::Command(commands) = &mut self.application {
            commands.builds.truncate(1);
        }
        Description {
            name: ServiceName(format!("{stem}{SUFFIX}")),
            programs: Vec::new(),
            fuzz: Fuzzing::Off,
            wishes: Wishes::default(),
            faults: 0,
            is_replicated_by_default: false,
            against: FaultModel::Crash,
            durability: Durability::Disk,
            trusted_hardware: None,
            protocol: None,
            clients: self.clients.filter(|it| *it == Clients::All).or(Some(Clients::Owner)),
            settings: Some(self.settings.unwrap_or_default()),
            backups: None,
            webhooks: Vec::new(),
            places: Vec::new(),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Facts, plan};

    fn read(name: &str, lines: &str) -> Result<Description, String> {
        let text = format!("name = '{name}'\n[application]\ncommands = [['./a'], ['./b']]\n{lines}");
        Description::parse(&text, "a.toml", &[]).map_err(|error| error.to_string())
    }

    #[test]
    fn a_service_for_development_has_one_replica_here_whatever_the_description_asks_for() {
        let lines = "[wish]\nsurvives = ['zone', 'intruder']\n[protocol]\nname = 'pbft'\n[access]\nclients = []\n\
                     [[place]]\nname = 'a'\nssh = 'me@a'\n[dev]\nbuild = ['make']\nignore = ['gen']";
        let description = read(&"n".repeat(40), lines).unwrap().for_development();
        assert_eq!(description.dev, Dev { build: vec!["make".into()], ignore: vec!["gen".into()] });
        let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
        let blueprint = plan(&description, &Facts { protocols, cores: 1, ..Facts::default() }).unwrap();
        assert_eq!(blueprint.name.as_str(), format!("{}-dev", "n".repeat(36)));
        assert_eq!((blueprint.replicas, blueprint.places.len()), (1, 0));
    }

    #[test]
    fn a_wrong_key_is_refused_with_the_reason() {
        for (line, reason) in [
            ("build = 'make'", "`build` must be a list"),
            ("build = []", "names no program"),
            ("ignore = ['../a']", "is no path below"),
        ] {
            let error = read("a", &format!("[wish]\n[dev]\n{line}")).unwrap_err();
            assert!(error.contains(reason), "{line}: {error}");
        }
    }
}
