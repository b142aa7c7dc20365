//! Versions of one program, with migrations between them.

use serde::Serialize;
use serde_json::{Value, json};
use smr::{Application, Cell, Context, Migration, State, Table};

pub(crate) struct Stub {
    state: State,
    containers: Containers,
}

enum Containers {
    First { prices: Table<String, i32>, motto: Cell<String>, drafts: Table<String, String> },
    Later { offers: Table<String, Offer>, motto: Cell<Vec<String>>, drafts: Option<Table<String, String>> },
    Mistyped,
}

#[smr::stored]
#[derive(Serialize)]
struct Offer {
    cents: i64,
}

impl Stub {
    pub(crate) fn new(version: &str) -> Stub {
        let mut state = State::new();
        let containers = match version {
            "mistyped" => {
                let _: Table<String, Offer> = state.table("prices");
                Containers::Mistyped
            }
            "2" | "3" => {
                for migration in migrations().into_iter().take(if version == "2" { 4 } else { 5 }) {
                    state.migrate(migration);
                }
                let drafts = (version == "2").then(|| state.table("drafts"));
                Containers::Later {
                    offers: state.table("offers"),
                    motto: state.cell("motto", Vec::new),
                    drafts,
                }
            }
            _ => {
                let motto = state.cell("motto", || "none".to_owned());
                Containers::First { prices: state.table("prices"), motto, drafts: state.table("drafts") }
            }
        };
        Stub { state, containers }
    }
}

fn migrations() -> [Migration; 5] {
    let to_cents = async |_: String, euros: i32| {
        assert!(euros >= 0, "a price is negative");
        (euros > 0).then(|| Offer { cents: 100 * i64::from(euros) })
    };
    let to_euros = async |_: String, offer: Offer| i32::try_from(offer.cents / 100).ok();
    let to_list = async |(): (), motto: String| Some(vec![motto]);
    let to_first = async |(): (), mottos: Vec<String>| mottos.into_iter().next();
    let sign = async |key: String, draft: String| Some(draft + &key);
    let unsign = async |key: String, draft: String| draft.strip_suffix(&key).map(str::to_owned);
    [
        Migration::rename("offers", "prices", "offers"),
        Migration::convert_reversibly("cents", "offers", to_cents, to_euros),
        Migration::convert_reversibly("mottos", "motto", to_list, to_first),
        Migration::convert_reversibly("signed", "drafts", sign, unsign),
        Migration::drop("no-drafts", "drafts"),
    ]
}

async fn entries<V: smr_state::Value + Serialize>(table: &Table<String, V>) -> Value {
    table.view().await.iter().map(|(key, value)| (key, json!(value))).collect()
}

impl Application for Stub {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(command);
        let shown = match (&text.split(' ').collect::<Vec<_>>()[..], &self.containers) {
            (&["set", key, euros], Containers::First { prices, motto, drafts }) => {
                prices.insert(key, &euros.parse().expect("an integer")).await;
                motto.set(key.to_owned()).await;
                drafts.insert(key, &"draft-".to_owned()).await;
                return "ok".into();
            }
            (["show"], Containers::First { prices, motto, drafts }) => {
                json!({"prices": entries(prices).await, "motto": motto.get().await, "drafts": entries(drafts).await})
            }
            (["show"], Containers::Later { offers, motto, drafts }) => {
                let mut shown = json!({"offers": entries(offers).await, "motto": motto.get().await});
                if let Some(drafts) = drafts {
                    shown["drafts"] = entries(drafts).await;
                }
                shown
            }
            _ => return "error: this version has no such command".into(),
        };
        shown.to_string().into()
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}
