//! A declaration before its schemas are generated. One generator has to make all of them, so that two types
//! with one name get different schemas.

use smr_schema::{Builds, Command, Commands, Declaration, Others, Stream};

use super::schemas::Schemas;

pub(super) type AddTypes = fn(&mut Schemas, &mut Command) -> Result<(), String>;

type EventSchema = fn(&mut Schemas) -> String;

pub(super) struct Outline {
    pub(super) commands: Vec<(Command, AddTypes)>,
    pub(super) streams: Vec<(Stream, EventSchema)>,
    pub(super) others: Others,
    pub(super) is_strict: bool,
}

impl Outline {
    /// Panics at a mistake of the program's author.
    pub(super) fn checked(&self) -> Commands {
        let mut schemas = Schemas::new();
        let commands = Vec::from_iter(self.commands.iter().cloned().map(|(mut command, add_types)| {
            add_types(&mut schemas, &mut command)
                .unwrap_or_else(|why| panic!("in `{}`, {why}", command.usage));
            command
        }));
        let streams = self.streams.iter().cloned();
        let streams =
            streams.map(|(stream, schema)| Stream { event_schema: schema(&mut schemas), ..stream }).collect();
        let (schemas, others) = (schemas.named(), self.others);
        let checked = Commands::new(Declaration { commands, streams, schemas, others, builds: Builds::One });
        checked.unwrap_or_else(|why| panic!("{why}")).with_strictness(self.is_strict)
    }
}
