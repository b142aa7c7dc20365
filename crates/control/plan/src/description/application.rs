//! The section `[application]`.

use smr_replica::programs::BUILDS_MAX;
use smr_text::words::{nearest, quoted};

use super::reader::{Found, Reader, Section};
use super::{Application, PROGRAM_BYTES_MAX, command, names};

/// The application, and all builds of its program if there are several.
pub(super) fn application(reader: &mut Reader<'_>, builtins: &[&str]) -> Option<(Application, Vec<String>)> {
    let section = reader.section(Section::Application)?;
    let keys = ["builtin", "program", "programs", "command", "commands", "image"];
    let stated = keys.into_iter().filter_map(|key| Some((reader.stated(Section::Application, key)?, key)));
    let stated: Vec<_> = stated.collect();
    if let [(_, key @ ("builtin" | "program" | "programs" | "image"))] = stated[..] {
        refuse_options(reader, key);
    }
    match &stated[..] {
        [] => {
            // Their errors are reported at once, too.
            command::options(reader);
            if !reader.excused(Section::Application, &keys) {
                let help = format!(
                    "add builtin = {:?} for the example that comes along, or program = \"path to your \
                     binary\", or command = [\"python3\", \"app.py\"]",
                    builtins.first().unwrap_or(&"name")
                );
                reader.problem(section, "[application] names no application", help);
            }
            None
        }
        [(_, "builtin")] => {
            let found = reader.text(Section::Application, "builtin")?;
            Some((builtin(reader, &found, builtins)?, Vec::new()))
        }
        [(_, "program")] => {
            let found = reader.text(Section::Application, "program")?;
            Some((Application::Program(program(reader, &found)?), Vec::new()))
        }
        [(_, "command")] => Some((Application::Command(command::command(reader)?), Vec::new())),
        [(_, "commands")] => Some((Application::Command(command::commands(reader)?), Vec::new())),
        [(_, "image")] => {
            Some((Application::Image(command::image(reader, Section::Application)?), Vec::new()))
        }
        [_] => programs(reader),
        [(first_at, first), (second_at, second), ..] => {
            let later = if first_at.start > second_at.start { first_at } else { second_at };
            let message =
                format!("both `{first}` and `{second}` are given, but one application runs in a service");
            reader.problem(later.clone(), message, "leave one of them out");
            None
        }
    }
}

fn refuse_options(reader: &mut Reader<'_>, key: &str) {
    for option in command::OPTIONS {
        if let Some(at) = reader.stated(Section::Application, option) {
            let message = format!("`{option}` has no meaning beside `{key}`");
            reader.problem(at, message, "leave it out: it belongs to `command` and `commands`");
        }
    }
}

fn builtin(reader: &mut Reader<'_>, found: &Found<&str>, builtins: &[&str]) -> Option<Application> {
    if builtins.contains(&found.value) {
        return Some(Application::Builtin(found.value.to_owned()));
    }
    let message = format!("there is no builtin application {}", quoted(found.value));
    let help = match nearest(found.value, builtins) {
        Some(meant) => format!("did you mean {meant:?}?"),
        None => format!("there is {}; your own is given as program = \"path\"", names(builtins)),
    };
    reader.problem(found.span.clone(), message, help);
    None
}

/// The path of a program.
fn program(reader: &mut Reader<'_>, found: &Found<&str>) -> Option<String> {
    let path = found.value;
    let fits = (1..=PROGRAM_BYTES_MAX).contains(&path.len()) && !path.chars().any(char::is_control);
    if !fits {
        let message = "this cannot be the path of a program";
        let help = format!("a path has 1 to {PROGRAM_BYTES_MAX} bytes and no control characters");
        reader.problem(found.span.clone(), message, help);
    }
    fits.then(|| path.to_owned())
}

fn programs(reader: &mut Reader<'_>) -> Option<(Application, Vec<String>)> {
    let mut programs = Vec::new();
    for found in reader.texts(Section::Application, "programs")? {
        let path = program(reader, &found)?;
        if programs.contains(&path) {
            reader.problem(found.span, "this program is listed twice", "leave one of them out");
        }
        programs.push(path);
    }
    let Some(first) = programs.first().filter(|_| programs.len() <= BUILDS_MAX) else {
        let at = reader.stated(Section::Application, "programs").expect("it was read");
        let message = format!("`programs` cannot list {} programs", programs.len());
        reader.problem(at, message, format!("list 1 to {BUILDS_MAX} builds of one program"));
        return None;
    };
    let first = Application::Program(first.clone());
    Some((first, if programs.len() > 1 { programs } else { Vec::new() }))
}
