//! An atomic application with many conflicts: transfers between five accounts, in both directions and without
//! explicit locks. Accounts begin at 0 and may be overdrawn, so the total is always 0.
//!
//! | command | reply |
//! | --- | --- |
//! | `move FROM TO AMOUNT` | its number among all transfers, and both balances afterwards |
//! | `move FROM TO AMOUNT refuse`, `... panic` | a refusal or a fault, between its two writes |
//! | `audit` | the number of transfers so far, and all balances |
//!
//! The numbers name the serial order, so [`crate::check::transfers`] needs no search.

use smr_exec::{AnyHost, Application, Context, EventSink, Host, HostConfig};
use smr_state::{Counter, State, Table};

use crate::rng::Rng;

/// The name of this application in a setting.
pub const TRANSFERS: &str = "transfers";

pub(crate) const ACCOUNTS: u64 = 5;

pub(crate) struct Transfers {
    state: State,
    balances: Table<u64, i64>,
    moves: Counter,
}

impl Transfers {
    /// A host with a new instance.
    pub(crate) fn start(config: HostConfig, sink: EventSink) -> Box<dyn AnyHost> {
        let mut state = State::new();
        let application =
            Transfers { balances: state.table("balances"), moves: state.counter("moves"), state };
        Box::new(Host::new(application, config, sink).expect("the default settings are valid"))
    }

    async fn add(&self, account: &str, amount: i64) -> i64 {
        let account: u64 = account.parse().unwrap_or_default();
        let balance = self.balances.get(&account).await.unwrap_or(0) + amount;
        self.balances.insert(&account, &balance).await;
        balance
    }

    async fn audit(&self) -> String {
        let view = self.balances.view().await;
        let balance = |account| view.range(account..=account).next().map_or(0, |(_, balance)| balance);
        let balances: Vec<String> = (0..ACCOUNTS).map(|account| balance(account).to_string()).collect();
        format!("{} {}", self.moves.get().await, balances.join(" "))
    }
}

impl Application for Transfers {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(command);
        let words: Vec<&str> = text.split(' ').collect();
        let (from, to, amount, end): (_, _, i64, _) = match &words[..] {
            ["audit"] => return self.audit().await.into_bytes(),
            ["move", from, to, amount, end @ ..] => (from, to, amount.parse().unwrap_or_default(), end),
            _ => return b"error: unknown command".to_vec(),
        };
        let left = self.add(from, -amount).await;
        match end {
            ["refuse"] => return b"error: refused".to_vec(),
            // Without the message of a panic.
            ["panic"] => std::panic::resume_unwind(Box::new(())),
            _ => {}
        }
        let got = self.add(to, amount).await;
        let number = self.moves.add(1).await.expect("no run is that long");
        format!("{number} {left} {got}").into_bytes()
    }

    fn atomic(&self) -> bool {
        true
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        command.starts_with(b"audit")
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// A random command. The `number` of the call is its amount, so no client repeats a transfer.
pub(crate) fn draw(rng: &mut Rng, number: u64) -> String {
    let from = rng.within(0, ACCOUNTS - 1);
    let transfer = format!("move {from} {} {number}", (from + rng.within(1, ACCOUNTS - 1)) % ACCOUNTS);
    match rng.within(0, 9) {
        0 => "audit".into(),
        1 => transfer + " refuse",
        2 => transfer + " panic",
        _ => transfer,
    }
}
