//! What an application says of itself, checked.

pub(crate) mod indexes;

use std::collections::BTreeSet;
use std::time::Duration;

use smr_exec::host::ATOMIC_NEEDS_STATE;
use smr_proto::v1::container::Kind;
use smr_proto::v1::migration::Change;
use smr_proto::v1::{self, Command, Container, Convert, Declaration, Migration, Parameter, Rename};
use smr_schema::{Builds, Commands, Others};
use smr_state::{STREAMS_NEED_ATOMIC, StreamOptions};
use smr_wire::web::Allow;

use crate::import_schemas::RowSchemas;
use crate::limits::{DECLARED_MAX, NAME_BYTES_MAX};

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Declared {
    pub(crate) name: String,
    pub(crate) commands: Commands,
    /// With different names, and of known kinds.
    pub(crate) containers: Vec<Container>,
    /// The streams among them that the web can read.
    pub(crate) exposed: Vec<smr_schema::Stream>,
    pub(crate) row_schemas: RowSchemas,
    pub(crate) keeper: Keeper,
    pub(crate) is_atomic: bool,
    /// With different names, and of known kinds.
    pub(crate) migrations: Vec<Migration>,
    /// Whether the program has types that can refuse a stored value or an argument.
    pub(crate) reads_samples: bool,
    pub(crate) keeps_fields: bool,
}

/// Where the state of an application is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Keeper {
    #[default]
    Host,
    Process,
}

impl Declared {
    pub(crate) fn new(declaration: Declaration, builds: Builds) -> Result<Declared, String> {
        let checked_indexes = indexes::check(&declaration);
        let Declaration { name, commands, mut containers, has_fallback, own_memory, atomic, schemas, .. } =
            declaration;
        if atomic && own_memory {
            return Err(ATOMIC_NEEDS_STATE.to_owned());
        }
        if commands.len().max(containers.len()) > DECLARED_MAX {
            return Err(format!("it has more than {DECLARED_MAX} commands or containers"));
        }
        check_name(&name)?;
        let keeper = if own_memory { Keeper::Process } else { Keeper::Host };
        check_containers(&containers, keeper).and(checked_indexes)?;
        let mut exposed = Vec::new();
        for stream in containers.iter().filter(|container| container.kind() == Kind::Stream) {
            let checked = if atomic { stream_options(stream).check() } else { Err(STREAMS_NEED_ATOMIC) };
            let checked = checked.and_then(|()| exposed_stream(stream));
            exposed.extend(checked.map_err(|why| format!("stream `{}`: {why}", stream.name))?);
        }
        check_migrations(&declaration.migrations, keeper)?;
        let others = if has_fallback { Others::Passed } else { Others::Refused };
        let commands = commands.into_iter().map(command).collect::<Result<_, _>>()?;
        let (streams, schemas) = (exposed.clone(), schemas.into_iter().collect());
        Ok(Declared {
            name,
            commands: Commands::new(smr_schema::Declaration { commands, streams, schemas, others, builds })?
                .with_strictness(true),
            row_schemas: RowSchemas::take(&mut containers),
            containers,
            exposed,
            keeper,
            is_atomic: atomic,
            migrations: declaration.migrations,
            reads_samples: declaration.reads_samples,
            keeps_fields: declaration.keeps_fields,
        })
    }
}

pub(crate) fn stream_options(declared: &Container) -> StreamOptions {
    let Some(declared) = &declared.stream else { return StreamOptions::new() };
    let options = declared.bytes_max.into_iter().fold(StreamOptions::new(), StreamOptions::bytes_max);
    let options =
        declared.age_ms_max.map(Duration::from_millis).into_iter().fold(options, StreamOptions::age_max);
    let options = if declared.readable || declared.allow.is_some() { options.readable() } else { options };
    let options = if declared.drops_unacknowledged { options.drops_unacknowledged() } else { options };
    if declared.until_acknowledged { options.until_acknowledged() } else { options }
}

fn exposed_stream(
    Container { name, stream, .. }: &Container,
) -> Result<Option<smr_schema::Stream>, &'static str> {
    let Some(v1::Stream { allow: Some(allow), event_schema, .. }) = stream.clone() else { return Ok(None) };
    let (allow, event_schema) = (read_allow(allow)?, event_schema.unwrap_or_default());
    Ok(Some(smr_schema::Stream { name: name.clone(), allow, event_schema }))
}

fn read_allow(v1::Allow { kind, roles }: v1::Allow) -> Result<Allow, &'static str> {
    match v1::allow::Kind::try_from(kind).map_err(|_| "smrcloud does not know the kind of `allow`")? {
        v1::allow::Kind::Roles => Ok(Allow::Roles(roles.into_iter().collect())),
        _ if !roles.is_empty() => Err("`allow` has roles, but also admits visitors without them"),
        v1::allow::Kind::Users => Ok(Allow::Users),
        v1::allow::Kind::Anyone => Ok(Allow::Anyone),
    }
}

fn command(declared: Command) -> Result<smr_schema::Command, String> {
    let Command { usage, reads_only, frees_space, parameters, result_schema, is_private, description, allow } =
        declared;
    let allow = allow.map(read_allow).transpose().map_err(|why| format!("in `{usage}`, {why}"))?;
    let parameter = |Parameter { name, schema }| smr_schema::Parameter { name, schema };
    let parameters = parameters.into_iter().map(parameter).collect();
    Ok(smr_schema::Command {
        usage,
        parameters,
        result_schema,
        description,
        reads_only,
        frees_space,
        is_private,
        allow,
    })
}

fn check_containers(containers: &[Container], keeper: Keeper) -> Result<(), String> {
    let mut names = BTreeSet::new();
    for Container { name, kind, .. } in containers {
        check_name(name)?;
        let kind =
            Kind::try_from(*kind).map_err(|_| format!("smrcloud does not know the kind of `{name}`"))?;
        if !names.insert(name) {
            return Err(format!("two containers have the name `{name}`"));
        }
        if keeper == Keeper::Process && kind != Kind::Mutex {
            return Err(format!("with `snapshot` and `restore` it may have only mutexes, but not `{name}`"));
        }
    }
    Ok(())
}

fn check_migrations(migrations: &[Migration], keeper: Keeper) -> Result<(), String> {
    if migrations.len() > DECLARED_MAX {
        return Err(format!("it has more than {DECLARED_MAX} migrations"));
    }
    let mut names = BTreeSet::new();
    for Migration { name, change } in migrations {
        check_name(name)?;
        if keeper == Keeper::Process {
            return Err(format!("with `snapshot` and `restore` it may have no migrations, but has `{name}`"));
        }
        if !names.insert(name) {
            return Err(format!("two migrations have the name `{name}`"));
        }
        match change
            .as_ref()
            .ok_or_else(|| format!("smrcloud does not know the kind of migration `{name}`"))?
        {
            Change::Drop(container) | Change::Convert(Convert { container, .. }) => check_name(container),
            Change::Rename(Rename { from, to }) => check_name(from).and(check_name(to)),
        }
        .map_err(|why| format!("migration `{name}`: {why}"))?;
    }
    Ok(())
}

fn check_name(name: &str) -> Result<(), String> {
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control) && name.trim() == name {
        return Ok(());
    }
    Err(format!("a name needs 1 to {NAME_BYTES_MAX} printable bytes, without spaces around them"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declaration_that_the_host_cannot_follow_is_refused_with_the_reason() {
        let containers = vec![Container { name: "slots".to_owned(), ..Container::default() }];
        let good = Declaration { name: "a".to_owned(), containers, ..Declaration::default() };
        assert_eq!(Declared::new(good.clone(), Builds::One).unwrap().keeper, Keeper::Host);
        let refusal = |change: fn(&mut Declaration)| {
            let mut declaration = good.clone();
            change(&mut declaration);
            Declared::new(declaration, Builds::One).unwrap_err()
        };
        assert!(
            refusal(|it| (it.atomic, it.own_memory) = (true, true)).contains("an atomic application must")
        );
        assert!(refusal(|it| it.name.push('\n')).contains("printable"));
        assert!(refusal(|it| it.own_memory = true).contains("only mutexes"));
        assert!(refusal(|it| it.containers[0].kind = 9).contains("kind of `slots`"));
        assert!(refusal(|it| it.containers.extend_from_within(..)).contains("two containers"));
        assert!(refusal(|it| it.containers[0].set_kind(Kind::Stream)).contains("only an atomic"));
        fn allowing(kind: i32, roles: &[&str]) -> Vec<Command> {
            let allow = Some(v1::Allow { kind, roles: roles.iter().map(|role| (*role).into()).collect() });
            vec![Command { usage: "a".to_owned(), allow, ..Command::default() }]
        }
        assert!(refusal(|it| it.commands = allowing(0, &[])).contains("at least one role"));
        assert!(refusal(|it| it.commands = allowing(0, &["clerk "])).contains("without spaces"));
        assert!(refusal(|it| it.commands = allowing(2, &["clerk"])).contains("has roles, but"));
        assert!(refusal(|it| it.commands = allowing(3, &[])).contains("kind of `allow`"));
        fn drop(container: &str) -> Migration {
            Migration { name: "m".to_owned(), change: Some(Change::Drop(container.to_owned())) }
        }
        assert!(refusal(|it| it.migrations = vec![drop("a"), drop("b")]).contains("two migrations"));
        assert!(refusal(|it| it.migrations = vec![drop("")]).contains("migration `m`: a name needs"));
    }
}
