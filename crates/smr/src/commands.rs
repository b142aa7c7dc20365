//! Commands with typed arguments and results.

mod handler;
mod schemas;

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use smr_app::declared::{Declared, Executing};
use smr_app::{Context, Origin};
use smr_commands::{Arguments, Call, Declaration, DroppedFields, Others};

use handler::Erased;
pub use handler::{Handler, Refusal};
use schemas::Schemas;

/// The declared commands of the application `A`. They are checked, listed by `help` and served by the gateway
/// like those of the other languages; see `docs/commands.md`.
///
/// ```
/// use smr::{Application, Command, Commands, Context, Declared, Refusal, State, Table};
///
/// struct Shop { state: State, stock: Table<String, u32>, commands: Commands<Shop> }
///
/// #[derive(serde::Deserialize, schemars::JsonSchema)]
/// struct Add { item: String, count: Option<u32> }
///
/// impl Shop {
///     fn new() -> Shop {
///         let mut state = State::new();
///         let add = Command::new("add ITEM [COUNT]", Shop::add).description("Adds to the stock.");
///         Shop { stock: state.table("stock"), state, commands: Commands::new([add]) }
///     }
///
///     async fn add(&self, _: &Context, Add { item, count }: Add) -> Result<u32, Refusal> {
///         let before = self.stock.get(&item).await.unwrap_or(0);
///         let sum = before.checked_add(count.unwrap_or(1)).ok_or("too many")?;
///         self.stock.insert(&item, &sum).await;
///         Ok(sum)
///     }
/// }
///
/// impl Application for Shop {
///     fn commands(&self) -> Option<&dyn Declared<Shop>> { Some(&self.commands) }
///     fn state(&self) -> Option<&State> { Some(&self.state) }
///     fn atomic(&self) -> bool { true }
/// }
///
/// assert_eq!(
///     smr::testing::run(Shop::new, &["add pen 2", "add pen many"]),
///     ["2", "error: argument `count`: expected an integer or null"],
/// );
/// ```
pub struct Commands<A> {
    declared: smr_commands::Commands,
    handlers: Vec<Erased<A>>,
    fallback: Option<Erased<A>>,
    dropped: DroppedFields,
}

impl<A: Sync + 'static> Commands<A> {
    /// Declares these commands. All others are refused.
    ///
    /// # Panics
    /// If two commands have one verb, or a usage is ambiguous or does not fit the type of its arguments.
    pub fn new(commands: impl IntoIterator<Item = Command<A>>) -> Commands<A> {
        Commands::declare(commands, None)
    }

    /// As [`Commands::new`], but `fallback` gets all other commands as bytes, and gives the reply as bytes.
    ///
    /// # Panics
    /// As [`Commands::new`].
    pub fn with_fallback(
        commands: impl IntoIterator<Item = Command<A>>,
        fallback: impl for<'a> Handler<'a, A, Vec<u8>, Vec<u8>>,
    ) -> Commands<A> {
        Commands::declare(commands, Some(handler::raw(fallback)))
    }

    /// Refuses a call with a field, at any depth of its arguments, that their types do not know. Otherwise
    /// the field is ignored, with a warning in the log.
    #[must_use]
    pub fn strict(self) -> Commands<A> {
        Commands { declared: self.declared.with_strictness(true), ..self }
    }

    fn declare(commands: impl IntoIterator<Item = Command<A>>, fallback: Option<Erased<A>>) -> Commands<A> {
        let (mut schemas, mut declared, mut handlers) = (Schemas::new(), Vec::new(), Vec::new());
        for Command { declared: mut command, add_types, handler } in commands {
            add_types(&mut schemas, &mut command)
                .unwrap_or_else(|why| panic!("in `{}`, {why}", command.usage));
            declared.push(command);
            handlers.push(handler);
        }
        let others = if fallback.is_some() { Others::Passed } else { Others::Refused };
        let declaration =
            Declaration { commands: declared, schemas: schemas.named(), others, ..Declaration::default() };
        let declared = smr_commands::Commands::new(declaration).unwrap_or_else(|why| panic!("{why}"));
        Commands { declared, handlers, fallback, dropped: DroppedFields::new("Commands::strict") }
    }
}

impl<A: Sync> Declared<A> for Commands<A> {
    fn execute<'a>(&'a self, application: &'a A, ctx: &'a Context, command: &'a [u8]) -> Executing<'a> {
        match self.declared.call(ctx, command) {
            Ok(call) => {
                self.dropped.warn_of(&call);
                let (form, (handler, input)) = (call.form, self.handler_of(call));
                handler.run(application, ctx, input, form)
            }
            Err(reply) => Box::pin(std::future::ready(reply)),
        }
    }

    fn only_reads(&self, ctx: &Context, command: &[u8]) -> bool {
        self.declared.only_reads(ctx, command)
    }

    fn has_reading_verb(&self, command: &[u8]) -> bool {
        self.declared.has_reading_verb(command)
    }

    fn frees_space(&self, ctx: &Context, command: &[u8]) -> bool {
        self.declared.frees_space(ctx, command)
    }

    fn check(&self, command: &[u8], origin: Origin) -> Result<(), String> {
        let smr_commands::Meaning::Call(call) = self.declared.read(command, origin.into())? else {
            return Ok(());
        };
        let (handler, input) = self.handler_of(call);
        handler.check(&input)
    }
}

impl<A> Commands<A> {
    fn handler_of(&self, call: Call) -> (&Erased<A>, Vec<u8>) {
        match (call.handler, call.arguments) {
            (smr_commands::Handler::Fallback(command), _) => {
                (self.fallback.as_ref().expect("other commands are passed only to a fallback"), command)
            }
            (smr_commands::Handler::Command(index), Arguments::Typed(object)) => {
                (&self.handlers[index as usize], object.into_bytes())
            }
            (smr_commands::Handler::Command(index), Arguments::Words(_)) => {
                (&self.handlers[index as usize], Vec::new())
            }
        }
    }
}

impl<A> fmt::Debug for Commands<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.declared.fmt(f)
    }
}

/// One of the [`Commands`] of the application `A`.
#[must_use]
pub struct Command<A> {
    declared: smr_commands::Command,
    add_types: fn(&mut Schemas, &mut smr_commands::Command) -> Result<(), String>,
    handler: Erased<A>,
}

impl<A: Sync + 'static> Command<A> {
    /// A command such as `book SLOT [NOTE] [SEAT...]`. `handler` is an
    /// `async fn(&A, &Context, I) -> Result<O, Refusal>`.
    ///
    /// `I` is a struct with a field for each argument, named as in `usage` in any case, or `()`. An argument
    /// that repeats is a `Vec`. The reply is `O` as JSON. A `String` or `&str` is text, and `()` is `ok`.
    pub fn new<I, O>(usage: &str, handler: impl for<'a> Handler<'a, A, I, O>) -> Command<A>
    where
        I: DeserializeOwned + JsonSchema + 'static,
        O: Serialize + JsonSchema + 'static,
    {
        let declared = smr_commands::Command { usage: usage.to_owned(), ..smr_commands::Command::default() };
        Command { declared, add_types: Schemas::add_types::<I, O>, handler: handler::typed(handler) }
    }

    /// What the command does, for `help` and the OpenAPI document. The first line is a summary.
    pub fn description(mut self, text: &str) -> Command<A> {
        text.clone_into(&mut self.declared.description);
        self
    }

    /// Declares that the command [only reads](crate::Application::only_reads).
    pub fn reads_only(mut self) -> Command<A> {
        self.declared.reads_only = true;
        self
    }

    /// Declares that the command [frees space](crate::Application::frees_space).
    pub fn frees_space(mut self) -> Command<A> {
        self.declared.frees_space = true;
        self
    }

    /// Only timers and other commands may give the command. For clients, it does not exist.
    pub fn private(mut self) -> Command<A> {
        self.declared.is_private = true;
        self
    }
}

impl<A> fmt::Debug for Command<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.declared.fmt(f)
    }
}
