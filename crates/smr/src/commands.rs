//! Commands with typed arguments and results.

mod handler;
mod outline;
mod schemas;

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use smr_exec::declared::{Declared, Executing};
use smr_exec::{Context, Origin};
use smr_schema::{Arguments, Call, DroppedFields, Others};
use smr_state::Stream;
use smr_wire::web::Allow;

use handler::Erased;
pub use handler::{Handler, Refusal};
use outline::{AddTypes, Outline};
use schemas::Schemas;

/// The declared commands of the application `A`. They are checked, listed by `help` and served by the gateway
/// like those of the other languages; see `docs/coding/commands.md`.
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
/// }
///
/// assert_eq!(
///     smr::testing::run(Shop::new, &["add pen 2", "add pen many"]),
///     ["2", "error: argument `count`: expected an integer or null"],
/// );
/// ```
pub struct Commands<A> {
    outline: Outline,
    declared: smr_schema::Commands,
    handlers: Vec<Erased<A>>,
    fallback: Option<Erased<A>>,
    dropped: DroppedFields,
}

impl<A: Sync + 'static> Commands<A> {
    /// Declares these commands. All others are refused.
    ///
    /// # Panics
    /// If two commands have one verb, or a usage is ambiguous or does not fit the type of its arguments. Also
    /// if a command has [`allow`](Command::allow) and is private, or its list of roles is empty.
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
    pub fn strict(mut self) -> Commands<A> {
        self.outline.is_strict = true;
        Commands { declared: self.outline.checked(), ..self }
    }

    /// Lets these visitors from the web read `stream`, and gives generated clients the type of its events.
    /// The stream becomes [readable](crate::StreamOptions::readable) for all clients too.
    ///
    /// # Panics
    /// If the stream has `allow` already, or the list of roles is empty.
    #[must_use]
    pub fn allow_stream<T: JsonSchema + ?Sized>(mut self, stream: &Stream<T>, allow: Allow) -> Commands<A> {
        stream.expose(allow.clone());
        let (name, event_schema) = (stream.name().to_owned(), String::new());
        self.outline.streams.push((smr_schema::Stream { name, allow, event_schema }, Schemas::of::<T>));
        Commands { declared: self.outline.checked(), ..self }
    }

    fn declare(commands: impl IntoIterator<Item = Command<A>>, fallback: Option<Erased<A>>) -> Commands<A> {
        let parts = |Command { declared, add_types, handler }| ((declared, add_types), handler);
        let (commands, handlers) = commands.into_iter().map(parts).unzip();
        let others = if fallback.is_some() { Others::Passed } else { Others::Refused };
        let outline = Outline { commands, streams: Vec::new(), others, is_strict: false };
        let dropped = DroppedFields::default();
        Commands { declared: outline.checked(), outline, handlers, fallback, dropped }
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

    fn enforces_allow(&self) -> bool {
        true
    }

    fn frees_space(&self, ctx: &Context, command: &[u8]) -> bool {
        self.declared.frees_space(ctx, command)
    }

    fn check(&self, command: &[u8], origin: Origin) -> Result<(), String> {
        let smr_schema::Meaning::Call(call) = self.declared.read(command, origin.into())? else {
            return Ok(());
        };
        let (handler, input) = self.handler_of(call);
        handler.check(&input)
    }
}

impl<A> Commands<A> {
    fn handler_of(&self, call: Call) -> (&Erased<A>, Vec<u8>) {
        match (call.handler, call.arguments) {
            (smr_schema::Handler::Fallback(command), _) => {
                (self.fallback.as_ref().expect("other commands are passed only to a fallback"), command)
            }
            (smr_schema::Handler::Command(index), Arguments::Typed(object)) => {
                (&self.handlers[index as usize], object.into_bytes())
            }
            (smr_schema::Handler::Command(index), Arguments::Words(_)) => {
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
    declared: smr_schema::Command,
    add_types: AddTypes,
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
        let declared = smr_schema::Command { usage: usage.to_owned(), ..smr_schema::Command::default() };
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

    /// Lets these visitors from the web use the command; see [`Context::user`]. Without it, the web cannot
    /// reach the command. It does not restrict clients with a key of their own.
    pub fn allow(mut self, allow: Allow) -> Command<A> {
        self.declared.allow = Some(allow);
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
