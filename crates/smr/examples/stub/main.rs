//! The stub of the conformance kit, with the arguments `typed`, `users`, `indexes` and `releases`.
//! `sdk/conformance/README.md` says what each command does.

mod indexes;
mod releases;
mod typed;
mod users;

fn main() -> std::process::ExitCode {
    match std::env::args().next_back().unwrap_or_default() {
        last if last == "typed" => smr::main("stub", typed::Stub::new),
        last if last == "users" => smr::main("stub", users::Stub::new),
        last if last == "indexes" => smr::main("stub", indexes::Stub::new),
        version => smr::main("stub", move || releases::Stub::new(&version)),
    }
}
