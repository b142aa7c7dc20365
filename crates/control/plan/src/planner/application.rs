//! The application in a blueprint, and the places that can run it.

use smr_text::words::quoted;

use super::{Refusal, choice};
use crate::blueprint::{Blueprint, Choice};
use crate::description::{Application, Description, TrustedHardware};
use crate::place::Place;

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
    let is_one_confined = blueprint.is_confined && builds == 0;
    let because =
        if is_one_confined { "you name it; every replica runs a confined copy of it" } else { because };
    choice("application", value, because)
}

/// The container of a replica has only SMRCloud, the copied files and the place's image.
pub(super) fn check_places(description: &Description) -> Result<(), Refusal> {
    let mut containers = description.places.iter().filter(|place| place.has_containers());
    let misfit = containers.find_map(|place| Some((place, misfit(description, place)?)));
    let Some(((place, (why, instead)), span)) = misfit.zip(description.spans.places.as_ref()) else {
        return Ok(());
    };
    let message = format!("a replica in the place `{}` runs in a container, which {why}", place.name);
    Err(Refusal::new(span, message, instead.to_owned()))
}

/// Why a container at this place cannot run the application, and what to do instead.
fn misfit(description: &Description, place: &Place) -> Option<(String, &'static str)> {
    let is_installed = |program: &&String| program.starts_with('/') || !program.contains('/');
    match (&description.application, &place.image) {
        _ if description.is_confined => Some((
            "cannot confine its application".to_owned(),
            "reach that machine by ssh = \"user@host\", or leave out `confine`",
        )),
        _ if place.cluster().is_some() && description.trusted_hardware == Some(TrustedHardware::Tpm) => {
            Some((
                "has no TPM".to_owned(),
                "reach that machine by ssh = \"user@host\", or say trusted_hardware = \"software\"",
            ))
        }
        (Application::Program(_), _) if place.cluster().is_some() => None,
        (Application::Builtin(_), _)
        | (Application::Program(_), None)
        | (Application::Command(_), Some(_)) => None,
        (Application::Program(_), Some(_)) => Some((
            "needs no interpreter for a `program`".to_owned(),
            "leave out `image` of the place: it belongs to `command` and `commands`",
        )),
        (Application::Command(commands), None) => {
            let program = commands.builds.iter().map(|words| &words[0]).find(is_installed)?;
            let instead = "give the place an image that has it, as in image = \"python:3.15\"; or name a \
                           statically linked executable, as in command = [\"./clinic\"]";
            Some((format!("has no {}", quoted(program)), instead))
        }
        (Application::Image(_), _) => Some((
            "may not start another one from an image".to_owned(),
            "reach that machine by ssh = \"user@host\"; or name the `image` in [[place]], and its `command` in \
             [application]",
        )),
    }
}
