//! The application in a blueprint, and the places that can run it.

use super::{Refusal, choice};
use crate::blueprint::{Blueprint, Choice};
use crate::description::{Application, Description};
use crate::place::PlaceKind;
use crate::words::quoted;

pub(super) fn application(blueprint: &Blueprint) -> Choice {
    let copy = "you name it; every replica runs a copy of it";
    let turns = "you name them; replicas run them in turn, so that a mistake in one build costs few replicas";
    let builds = blueprint.builds().len();
    let (value, because) = match &blueprint.application {
        Application::Builtin(name) => {
            (format!("builtin {name:?}"), "you name it; it comes along, nothing to build")
        }
        Application::Program(_) if builds > 0 => (format!("{builds} programs"), turns),
        Application::Program(path) => (format!("program {}", quoted(path)), copy),
        Application::Command(_) if builds > 0 => (format!("{builds} commands"), turns),
        Application::Command(commands) => {
            (format!("command {}", quoted(&commands.builds[0].join(" "))), copy)
        }
        Application::Image(name) => {
            (format!("image {}", quoted(name)), "you name it; every replica starts a container of it")
        }
    };
    choice("application", value, because)
}

/// The container of a replica in a Docker place has only SMRCloud and the copied files.
pub(super) fn check_places(description: &Description) -> Result<(), Refusal> {
    let place = description.places.iter().find(|place| matches!(place.kind, PlaceKind::Docker(_)));
    let (Some(place), Some(span)) = (place, &description.spans.places) else { return Ok(()) };
    let is_installed = |program: &&String| program.starts_with('/') || !program.contains('/');
    let lacks = match &description.application {
        Application::Builtin(_) | Application::Program(_) => None,
        Application::Command(commands) => {
            let program = commands.builds.iter().map(|words| &words[0]).find(is_installed);
            program.map(|program| format!("has no {}", quoted(program)))
        }
        Application::Image(_) => Some("may not start another one from an image".to_owned()),
    };
    let Some(lacks) = lacks else { return Ok(()) };
    let message = format!("a replica in the place `{}` runs in a container, which {lacks}", place.name);
    let instead = "reach that machine by ssh = \"user@host\", or name a statically linked executable, as in \
                   command = [\"./clinic\"]";
    Err(Refusal::new(span, message, instead.to_owned()))
}
