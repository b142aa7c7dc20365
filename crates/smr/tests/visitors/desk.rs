//! An application whose handlers report their user.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr::{
    Allow, Application, Cell, Command, Commands, Context, Declared, Refusal, State, Stream, StreamOptions,
};

pub(crate) struct Desk {
    state: State,
    /// The desk is open while it is odd.
    count: Cell<u32>,
    streams: Vec<Stream<Note>>,
    commands: Commands<Desk>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct Note {
    pub(crate) caller: String,
    pub(crate) user: String,
}

#[derive(Deserialize, JsonSchema)]
struct Spawn {
    bytes: Vec<u8>,
}

pub(crate) type Declare = fn(Command<Desk>) -> Command<Desk>;

impl Desk {
    pub(crate) fn new() -> Desk {
        Desk::with_wait(|wait| wait.allow(Allow::Anyone))
    }

    pub(crate) fn with_wait(declare: Declare) -> Desk {
        let mut state = State::new();
        let notes = state.stream("notes", StreamOptions::new());
        let audit = state.stream("audit", StreamOptions::new().readable());
        let commands = [
            Command::new("who", Desk::who).reads_only().allow(Allow::Anyone),
            Command::new("staff", Desk::who).reads_only().allow(Allow::roles(["clerk", "boss"])),
            Command::new("spawn [BYTES...]", Desk::spawn).allow(Allow::Users),
            declare(Command::new("wait", Desk::wait)),
            Command::new("open", Desk::count),
            Command::new("invariant", Desk::who).reads_only(),
            Command::new("note", Desk::note).private(),
        ];
        let commands =
            Commands::with_fallback(commands, Desk::other).allow_stream(&notes, Allow::roles(["clerk"]));
        Desk { count: state.cell("count", || 0), state, streams: vec![notes, audit], commands }
    }

    pub(crate) fn not_atomic() -> Desk {
        let mut state = State::new();
        let commands = Commands::new([
            Command::new("wait", Desk::wait).allow(Allow::Anyone),
            Command::new("count", Desk::count).allow(Allow::Users),
            Command::new("open", Desk::count),
        ]);
        Desk { count: state.cell("count", || 0), state, streams: Vec::new(), commands }
    }

    pub(crate) async fn who(&self, ctx: &Context, (): ()) -> Result<String, Refusal> {
        let Some(user) = ctx.user() else { return Ok("none".to_owned()) };
        assert!(user.id() == ctx.caller() && user.roles().all(|role| user.has_role(role)));
        Ok(Vec::from_iter(user.roles().map(str::to_owned).chain(user.claim::<String>("email"))).join(" "))
    }

    async fn spawn(&self, ctx: &Context, Spawn { bytes }: Spawn) -> Result<(), Refusal> {
        ctx.spawn(bytes.clone()).await?;
        Ok(ctx.after(1, bytes).await?)
    }

    async fn wait(&self, ctx: &Context, (): ()) -> Result<String, Refusal> {
        let mut count = self.count.lock().await;
        while count.is_multiple_of(2) {
            count = count.wait().await;
        }
        self.who(ctx, ()).await
    }

    /// It loses updates unless the application is atomic.
    async fn count(&self, _: &Context, (): ()) -> Result<(), Refusal> {
        let before = *self.count.lock().await;
        let mut count = self.count.lock().await;
        *count = before + 1;
        count.notify_all().await;
        Ok(())
    }

    async fn note(&self, ctx: &Context, (): ()) -> Result<(), Refusal> {
        let note = Note { caller: ctx.caller().to_string(), user: self.who(ctx, ()).await? };
        self.streams.iter().for_each(|stream| stream.append(&note));
        Ok(())
    }

    async fn other(&self, ctx: &Context, _: Vec<u8>) -> Result<Vec<u8>, Refusal> {
        self.note(ctx, ()).await.map(|()| b"fallback".to_vec())
    }
}

impl Application for Desk {
    fn commands(&self) -> Option<&dyn Declared<Desk>> {
        Some(&self.commands)
    }

    fn atomic(&self) -> bool {
        !self.streams.is_empty()
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}
