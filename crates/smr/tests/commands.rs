//! Declared commands of a Rust application, on the two replicas of the test kit.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr::testing::{Reply, Service};
use smr::{Application, Command, Commands, Context, Declared, Origin, Refusal, State, Table};
use smr_schema::{Catalog, form};

struct Hall {
    state: State,
    taken: Table<u32, String>,
    commands: Commands<Hall>,
}

#[derive(Deserialize, JsonSchema)]
struct Book {
    name: String,
    seats: Vec<Seat>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Seat {
    row: u32,
    terminal: Option<std::net::Ipv4Addr>,
}

#[derive(Deserialize, JsonSchema)]
struct Expire {
    row: u32,
}

impl Hall {
    fn new() -> Hall {
        let mut state = State::new();
        let commands = [
            Command::new("book NAME SEATS...", Hall::book).description("Books seats."),
            Command::new("count", Hall::count).reads_only(),
            Command::new("expire ROW", Hall::expire).private().frees_space(),
        ];
        Hall { taken: state.table("taken"), state, commands: Commands::with_fallback(commands, Hall::other) }
    }

    async fn book(&self, ctx: &Context, Book { name, seats }: Book) -> Result<Vec<Seat>, Refusal> {
        for Seat { row, .. } in &seats {
            self.taken.get(row).await.map_or(Ok(()), |_| Err("taken"))?;
            self.taken.insert(row, &name).await;
            ctx.after(1000, format!("expire {row}").into_bytes()).await?;
        }
        Ok(seats)
    }

    async fn count(&self, _: &Context, (): ()) -> Result<usize, Refusal> {
        Ok(self.taken.view().await.iter().count())
    }

    async fn expire(&self, _: &Context, Expire { row }: Expire) -> Result<(), Refusal> {
        self.taken.remove(&row).await;
        Ok(())
    }

    async fn other(&self, _: &Context, command: Vec<u8>) -> Result<Vec<u8>, Refusal> {
        Ok([b"other: ", &command[..]].concat())
    }
}

impl Application for Hall {
    fn commands(&self) -> Option<&dyn Declared<Hall>> {
        Some(&self.commands)
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

#[test]
fn a_handler_takes_and_returns_its_own_types_in_both_forms() {
    let mut hall = Service::new(Hall::new);
    let mut book = |seats| hall.call_named("book", &format!(r#"{{"name": "Ann", "seats": {seats}}}"#));
    assert_eq!(book(r#"[{"row": 1.0}]"#), r#"[{"row":1,"terminal":null}]"#);
    assert_eq!(book(r#"[{"row": 2}, {"row": 1}]"#), "error: taken");
    assert_eq!(book(r#"[{"row": 1e10}]"#), "error: argument `seats[0].row`: expected at most 4294967295");
    let unchecked = book(r#"[{"row": 3, "terminal": "x"}]"#);
    assert_eq!(unchecked, "error: argument `seats[0].terminal`: invalid IPv4 address syntax");
    assert_eq!(hall.call(r#"book 7 {"row":2}"#), r#"[{"row":2,"terminal":null}]"#);
    assert_eq!(hall.call("count"), "2");
}

#[test]
fn only_a_timer_gives_a_private_command() {
    let mut hall = Service::new(Hall::new);
    hall.call(r#"book Ann {"row":2}"#);
    assert_eq!(hall.call("expire 2"), "other: expire 2");
    assert_eq!(hall.call("help"), "book NAME SEATS...  # Books seats.\ncount");
    let Reply::Answer(catalog) = hall.call(form::CATALOG) else { panic!("no answer") };
    let catalog: Catalog = serde_json::from_slice(&catalog).unwrap();
    assert!(catalog.commands.keys().eq(["book", "count"]) && catalog.schemas.keys().eq(["Seat"]));
    hall.pass(std::time::Duration::from_secs(1));
    assert_eq!(hall.call("count"), "0");
    assert_eq!(Hall::new().check_command(b"expire 2", Origin::Program), Ok(()));
    assert!(Hall::new().check_command(b"expire two", Origin::Program).is_err());
}

#[test]
fn an_application_without_declarations_gets_no_marked_command() {
    let mut kv = Service::new(|| smr_builtins::kv::Kv::new(smr_builtins::kv::Limits::default()));
    for command in [form::CATALOG.to_vec(), form::named("size", "{}")] {
        assert_eq!(kv.call(command), "error: the application declares no commands");
    }
}

#[test]
#[should_panic = "in `book NAME`, the field `seats` has no argument"]
fn a_usage_that_does_not_fit_its_type_is_refused_at_the_start() {
    let _ = Commands::new([Command::new("book NAME", Hall::book)]);
}
