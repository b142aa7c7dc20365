//! A small service: a counter with the text commands `add N` and `get`.
//!
//! This is the one example that is not atomic: it shows a state behind a plain lock, with its own `snapshot`
//! and `restore`. Most programs are simpler with containers and atomic commands; see `examples/clinic`.
//!
//! ```toml
//! name = "counter"
//!
//! [application]
//! program = "target/release/smr-example-counter"
//!
//! [wish]
//! faults = 1
//! against = "byzantine"
//! durability = "memory"
//! ```
//!
//! Then `smrcloud up counter.toml` and `smrcloud call counter add 5`.

use std::process::ExitCode;

use smr::{Application, Context, Mutex, RestoreError};

fn main() -> ExitCode {
    smr::main("counter", Counter::default)
}

/// The whole state: one number behind one lock.
struct Counter(Mutex<u64>);

impl Default for Counter {
    fn default() -> Counter {
        Counter(Mutex::new(0))
    }
}

impl Application for Counter {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let Some(command) = Command::parse(command) else {
            return b"error: say `add N` with a whole number N, or `get`".to_vec();
        };
        let mut count = self.0.lock().await;
        if let Command::Add(number) = command {
            match count.checked_add(number) {
                Some(sum) => *count = sum,
                None => return format!("error: the counter ends at {}", u64::MAX).into_bytes(),
            }
        }
        count.to_string().into_bytes()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.at_rest(|count| count.to_le_bytes().to_vec()).expect("no command runs meanwhile")
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let bytes = snapshot.try_into().map_err(|_| RestoreError::new("a counter has 8 bytes"))?;
        self.0.at_rest(|count| *count = u64::from_le_bytes(bytes)).expect("no command runs meanwhile");
        Ok(())
    }
}

/// A command of the counter.
enum Command {
    Add(u64),
    Get,
}

impl Command {
    fn parse(bytes: &[u8]) -> Option<Command> {
        let text = std::str::from_utf8(bytes).ok()?;
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["add", number] => number.parse().ok().map(Command::Add),
            ["get"] => Some(Command::Get),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use smr::testing::run;

    #[test]
    fn it_counts() {
        assert_eq!(run(Counter::default, &["get", "add 5", "add 7", "get"]), ["0", "5", "12", "12"]);
    }

    #[test]
    fn what_it_does_not_understand_and_what_is_too_much_are_errors() {
        for replies in
            [run(Counter::default, &["add x"]), run(Counter::default, &["add 1", "add 18446744073709551615"])]
        {
            assert!(
                replies.last().is_some_and(|reply| reply.to_string().starts_with("error:")),
                "{replies:?}"
            );
        }
    }

    #[test]
    fn garbage_is_no_snapshot() {
        assert!(Counter::default().restore(b"garbage").is_err());
    }
}
