//! The history of all clients: their commands and the observed answers.

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Op {
    Get,
    Put(String),
    Delete,
    /// Stores the second value if the key has the first one, or no value with `None`.
    Cas(Option<String>, String),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BankOp {
    /// Reads the sum of all accounts. Only its answers can be checked.
    Total,
    /// Adds money to an account. No other operation changes the total.
    Deposit(String, u64),
    /// Waits until the first account has this amount, and moves it to the second.
    Pay(String, String, u64),
    /// A command that leaves the total unchanged, as text.
    Neutral(String),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ask {
    Kv(String, Op),
    Bank(BankOp),
}

impl Ask {
    /// Parses a command of the key-value application. `None` if its answers cannot be checked.
    pub fn of_store(text: &str) -> Option<Ask> {
        let words: Vec<&str> = text.split(' ').collect();
        let (key, op) = match words.as_slice() {
            ["get", key] => (key, Op::Get),
            ["put", key, value] => (key, Op::Put((*value).into())),
            ["delete", key] => (key, Op::Delete),
            ["cas", key, "(none)", new] => (key, Op::Cas(None, (*new).into())),
            ["cas", key, expected, new] => (key, Op::Cas(Some((*expected).into()), (*new).into())),
            _ => return None,
        };
        Some(Ask::Kv((*key).into(), op))
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub client: usize,
    pub ask: Ask,
    pub asked_us: u64,
    /// The time and the text of the answer. Without one, the command may have been executed at any later
    /// time, or never.
    pub answer: Option<(u64, String)>,
}

impl Record {
    /// The bytes that the application receives.
    pub fn command(&self) -> Vec<u8> {
        match &self.ask {
            Ask::Kv(key, Op::Get) => format!("get {key}"),
            Ask::Kv(key, Op::Put(value)) => format!("put {key} {value}"),
            Ask::Kv(key, Op::Delete) => format!("delete {key}"),
            Ask::Kv(key, Op::Cas(expected, new)) => {
                format!("cas {key} {} {new}", expected.as_deref().unwrap_or("(none)"))
            }
            Ask::Bank(BankOp::Total) => "total".into(),
            Ask::Bank(BankOp::Deposit(account, amount)) => format!("deposit {account} {amount}"),
            Ask::Bank(BankOp::Pay(from, to, amount)) => format!("pay {from} {to} {amount}"),
            Ask::Bank(BankOp::Neutral(text)) => text.clone(),
        }
        .into_bytes()
    }
}
