//! What a customer's description may say. The provider chooses the places, and every program is fuzzed and
//! confined.

use std::path::{Component, Path};

use smr_replica::settings::CHANGEABLE;
use smr_text::words::{enumeration, quoted};

use super::reader::{Reader, Section};
use super::{Application, Clients, Description, Fuzzing, Transport, TrustedHardware};
use crate::place::Place;

/// The settings that concern only the customer's own service. Others decide how much disk or network it
/// takes.
const SETTINGS: [&str; 12] = [
    "state_bytes_max",
    "command_bytes_max",
    "command_ms",
    "processes",
    "ordered_reads",
    "primary_moves",
    "client_sessions_max",
    "session_idle_ms",
    "idempotency_ms",
    "idempotency_bytes_max",
    "erasure_ms",
    "certified_replies",
];

/// What a provider offers to one customer.
#[derive(Clone, Debug)]
pub struct Offer {
    pub places: Vec<Place>,
    /// Whether the customer may run a Rust `program`, which is the replica itself.
    pub is_trusted: bool,
}

impl Offer {
    /// Reports each key that a customer may not state, and adds what every offered service has.
    pub(super) fn admit(&self, reader: &mut Reader<'_>, mut description: Description) -> Description {
        let mut refuse = |section, key, message: &str, help: &str| {
            if let Some(span) = reader.stated(section, key) {
                reader.problem(span, message, help);
            }
        };
        let by_wishes = "leave it out; `survives` and `clients_in` in [wish] decide where replicas run";
        refuse(Section::Root, "place", "the provider chooses the places", by_wishes);
        for (section, key) in [(Section::Root, "backups"), (Section::Wish, "lose_at_most")] {
            let help = "leave it out; `smrcloud backup --at URL` takes one at any time";
            refuse(section, key, "the provider decides about backups", help);
        }
        for key in ["commands", "programs"] {
            refuse(Section::Application, key, "the offer runs one build of an application", "name one");
        }
        for key in CHANGEABLE.iter().filter(|key| !SETTINGS.contains(key)) {
            let help = format!("customers may set {}", enumeration(&SETTINGS));
            refuse(Section::Settings, key, &format!("`{key}` is a setting of the provider"), &help);
        }
        if description.trusted_hardware == Some(TrustedHardware::Tpm) {
            let message = "the TPMs of the machines are the provider's";
            refuse(Section::Wish, "trusted_hardware", message, "say \"software\", or leave it out");
        }
        if description.clients == Some(Clients::All) {
            let help = "list their keys; `smrcloud gateway` serves callers that have none";
            refuse(Section::Access, "clients", "an offered service lets in only listed clients", help);
        }
        let has_pods = self.places.iter().any(|place| place.cluster().is_some());
        match &description.application {
            application if has_pods && application.is_separate() => {
                for key in ["command", "image"] {
                    let message = "the provider's replicas run in pods, which cannot confine an application";
                    refuse(
                        Section::Application,
                        key,
                        message,
                        "use a `builtin`, or ask the provider for machines",
                    );
                }
            }
            Application::Program(_) if !self.is_trusted => refuse(
                Section::Application,
                "program",
                "a Rust program is the replica itself, with keys and a network, so it cannot be confined",
                "use a `command` or an `image`, or ask the provider to trust you",
            ),
            Application::Command(commands) => {
                if commands.transport == Transport::Tcp {
                    let message = "a confined application has no network";
                    refuse(Section::Application, "transport", message, "leave `transport` out");
                }
                if let Some(word) = outside(&commands.builds[0]) {
                    let message = format!("{} is a path outside of the application's folder", quoted(word));
                    let help =
                        "name an interpreter as in \"python3\", and files by their paths in the folder";
                    refuse(Section::Application, "command", &message, help);
                }
            }
            Application::Builtin(_) | Application::Program(_) | Application::Image(_) => {}
        }
        description.fuzz = Fuzzing::Required;
        // A pod has limits of its own.
        description.is_confined = !has_pods && !matches!(description.application, Application::Program(_));
        description
    }
}

/// The name in a description, which may have errors elsewhere. A plan depends on the service of that name.
#[must_use]
pub fn name_in(text: &str) -> Option<String> {
    let document = super::reader::parse("", text).ok()?;
    Some(Reader::new("", text, &document).text(Section::Root, "name")?.value.to_owned())
}

/// The description for a service with this `name`. A restored copy has the description of its original.
#[must_use]
pub fn with_name(text: &str, name: &str) -> String {
    let span = super::reader::parse("", text).ok().and_then(|document| {
        let found = Reader::new("", text, &document).text(Section::Root, "name")?;
        (found.value != name).then_some(found.span)
    });
    let mut text = text.to_owned();
    if let Some(span) = span {
        text.replace_range(span, &format!("\"{name}\""));
    }
    text
}

/// The application in a description that an offer has accepted, if it needs an upload.
#[must_use]
pub fn application_in(text: &str) -> Option<Application> {
    let document = super::reader::parse("", text).ok()?;
    Some(super::application::application(&mut Reader::new("", text, &document), &[])?.0)
}

/// Whether the cores of a description depend on a cost that it does not state. It may have errors elsewhere.
#[must_use]
pub fn lacks_cost(text: &str) -> bool {
    super::reader::parse("", text).is_ok_and(|document| {
        let reader = Reader::new("", text, &document);
        reader.stated(Section::Wish, "load").is_some()
            && reader.stated(Section::Wish, "command_takes").is_none()
    })
}

/// The first word that names a file of the machine. An absolute argument means a file of the sandbox.
fn outside(words: &[String]) -> Option<&String> {
    let climbs = |word: &&String| Path::new(word).components().any(|part| part == Component::ParentDir);
    words.first().filter(|program| program.starts_with('/')).or_else(|| words.iter().find(climbs))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::description::parse_places;

    fn parse(application: &str, rest: &str, is_trusted: bool) -> Result<Description, String> {
        let places = parse_places("[[place]]\nname = \"a\"\nssh = \"a\"\nregion = \"paris\"", "p").unwrap();
        let text = format!("name = \"s\"\n[application]\n{application}\n[wish]\n{rest}");
        Description::parse_for(Some(&Offer { places, is_trusted }), &text, "s.toml", &["kv"])
            .map_err(|problems| problems.problems[0].message.clone())
    }

    #[test]
    fn an_offered_program_is_fuzzed_and_confined_at_the_places_of_the_provider() {
        let application = "command = [\"python3\", \"a.py\", \"/tmp\"]\nfuzz = \"off\"\nconfine = false";
        let description = parse(application, "clients_in = \"paris\"", false).unwrap();
        assert_eq!((description.fuzz, description.is_confined), (Fuzzing::Required, true));
        assert_eq!(description.places[0].name.as_str(), "a");
        assert!(!parse("program = \"p\"", "", true).unwrap().is_confined);
    }

    #[test]
    fn a_customer_names_no_path_host_or_setting_of_the_provider() {
        let kv = "builtin = \"kv\"";
        for (application, rest, refusal) in [
            (kv, "[[place]]\nname = \"b\"\nssh = \"b\"", "chooses the places"),
            (kv, "[backups]\nevery = \"1h\"\ncommand = [\"sh\"]", "provider decides about backups"),
            (kv, "lose_at_most = \"1h\"", "provider decides about backups"),
            (kv, "trusted_hardware = \"tpm\"", "TPMs"),
            (kv, "[settings]\ncheckpoint_slots = 1000", "setting of the provider"),
            (kv, "[access]\nclients = \"all\"", "only listed clients"),
            ("program = \"p\"", "", "cannot be confined"),
            ("programs = [\"p\", \"q\"]", "", "one build"),
            ("commands = [[\"./a\"], [\"/bin/b\"]]", "", "one build"),
            ("command = [\"/bin/sh\"]", "", "outside"),
            ("command = [\"python3\", \"a/../../b\"]", "", "outside"),
            ("command = [\"./a\"]\ntransport = \"tcp\"", "", "no network"),
        ] {
            let message = parse(application, rest, false).unwrap_err();
            assert!(message.contains(refusal), "{application} {rest}: {message}");
        }
    }

    #[test]
    fn pods_run_no_program_of_a_customer_that_needs_confinement() {
        let places = parse_places("[[place]]\nname = 'a'\nkubernetes = 'a'\nimage = 'i'", "p").unwrap();
        let offer = Offer { places, is_trusted: false };
        let runs =
            ["builtin = 'kv'", "command = ['a']", "commands = [['a']]", "image = 'a'", "program = 'a'"].map(
                |line| {
                    let text = format!("name = 's'\n[wish]\n[application]\n{line}");
                    Description::parse_for(Some(&offer), &text, "s.toml", &["kv"]).is_ok()
                },
            );
        assert_eq!(runs, [true, false, false, false, false]);
    }

    #[test]
    fn a_file_of_places_has_nothing_else() {
        let problems = parse_places("name = \"kv\"\n[[place]]\nname = \"a\"", "p").unwrap_err();
        assert_eq!(problems.problems[0].message, "\"name\" does not belong into a file of places");
    }

    #[test]
    fn the_description_of_a_copy_differs_only_in_its_name() {
        let text = |name| format!("# name = 'shop'\nname = {name} # ä\n[application]\nprogram = 'shop'\n");
        assert_eq!(with_name(&text("'shop'"), "copy"), text("\"copy\""));
        assert_eq!(with_name(&text("'shop'"), "shop"), text("'shop'"));
    }
}
