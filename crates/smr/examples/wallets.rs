//! Wallets, with a switch for mistakes that authors make: `wallets MISTAKE`. `examples/mistakes/README.md`
//! lists them. The program parses its commands itself and has its own snapshot, so the fuzzer knows little
//! about it.

use std::collections::{BTreeMap, HashSet};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use smr::{Application, Context, Mutex, RestoreError};

static RECEIPTS: AtomicU64 = AtomicU64::new(1);

fn main() -> ExitCode {
    smr::main("wallets", || Wallets {
        mistake: std::env::args().nth(1).unwrap_or_default(),
        books: Mutex::default(),
        visits: Mutex::default(),
    })
}

struct Wallets {
    mistake: String,
    books: Mutex<Books>,
    visits: Mutex<u64>,
}

#[derive(Default)]
struct Books {
    wallets: BTreeMap<String, u64>,
    minted: u64,
    receipts: u64,
}

type Reply<T = String> = Result<T, &'static str>;

impl Wallets {
    async fn run(&self, ctx: &Context, words: &[&str]) -> Reply {
        match *words {
            ["visit"] if self.mistake == "lost-update" => {
                let before = *self.visits.lock().await;
                *self.visits.lock().await = before + 1;
                Ok("ok".into())
            }
            ["visit"] => {
                let books = self.books.lock().await;
                *self.visits.lock().await += 1 + books.receipts;
                Ok("ok".into())
            }
            ["report"] if self.mistake == "deadlock" => {
                let visits = self.visits.lock().await;
                Ok((*visits + self.books.lock().await.minted).to_string())
            }
            ["report"] => {
                let books = self.books.lock().await;
                Ok((*self.visits.lock().await + books.minted).to_string())
            }
            _ => self.keep_books(ctx, &mut *self.books.lock().await, words),
        }
    }

    fn keep_books(&self, ctx: &Context, books: &mut Books, words: &[&str]) -> Reply {
        let balance = |name: &str| books.wallets.get(name).copied().ok_or("no such wallet");
        match *words {
            ["create", name] => _ = books.wallets.entry(name.into()).or_default(),
            ["deposit", name, cents] => {
                books.wallets.insert(name.into(), balance(name)? + amount(cents)?);
                books.minted += amount(cents)?;
            }
            ["transfer", from, to, _] if from == to && self.mistake != "invariant" => Err("the same wallet")?,
            ["transfer", from, to, cents] => {
                let left = balance(from)?.checked_sub(amount(cents)?).ok_or("too little money")?;
                books.wallets.extend([(from.into(), left), (to.into(), balance(to)? + amount(cents)?)]);
            }
            ["receipt", name] => {
                let cents = balance(name)?;
                books.receipts += 1;
                return Ok(self.receipt(ctx, books.receipts, cents));
            }
            ["owners"] if self.mistake == "hash-order" => {
                return Ok(format!("{:?}", books.wallets.keys().collect::<HashSet<_>>()));
            }
            ["owners"] => return Ok(format!("{:?}", books.wallets.keys())),
            ["months", name, rate] => return Ok(self.months(balance(name)?, rate)?.to_string()),
            ["invariant"] => return Ok((books.wallets.values().sum::<u64>() == books.minted).to_string()),
            _ => Err("no such command")?,
        }
        Ok("ok".into())
    }

    fn receipt(&self, ctx: &Context, mut number: u64, cents: u64) -> String {
        let (mut time_s, mut office) = (ctx.now().0 / 1000, String::new());
        match self.mistake.as_str() {
            "clock" => time_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
            "global" => number = RECEIPTS.fetch_add(1, Ordering::Relaxed),
            "environment" => office = std::env::var("OFFICE").unwrap_or_default(),
            "directory" => office = std::env::current_dir().unwrap_or_default().display().to_string(),
            _ => {}
        }
        format!("receipt {number} at {time_s}: {cents} {office}")
    }

    /// How long these cents pay a monthly rate.
    fn months(&self, cents: u64, rate: &str) -> Reply<usize> {
        fn recursive(cents: u64, rate: u64) -> usize {
            cents.checked_sub(rate).map_or(0, |left| 1 + std::hint::black_box(recursive(left, rate)))
        }
        let unchecked: u64 = rate.parse().map_err(|_| "no number")?;
        Ok(match self.mistake.as_str() {
            "recursion" => recursive(cents, unchecked),
            "endless" => std::iter::successors(Some(cents), |left| left.checked_sub(unchecked)).count() - 1,
            _ => usize::try_from(cents / amount(rate)?).unwrap_or(usize::MAX),
        })
    }
}

fn amount(word: &str) -> Reply<u64> {
    word.parse().ok().filter(|cents| (1..=1_000_000).contains(cents)).ok_or("no valid amount")
}

const AT_REST: &str = "no command runs meanwhile";

impl Application for Wallets {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(command);
        let words: Vec<&str> = text.split_whitespace().collect();
        self.run(ctx, &words).await.unwrap_or_else(|why| format!("error: {why}")).into()
    }

    /// Lines of the form `NAME=NUMBER`. The first three have no name.
    fn snapshot(&self) -> Vec<u8> {
        let visits = self.visits.at_rest(|visits| *visits).expect(AT_REST);
        let write = |Books { wallets, minted, receipts }: &mut Books| {
            let wallets: String = wallets.iter().map(|(name, cents)| format!("{name}={cents}\n")).collect();
            format!("={visits}\n={minted}\n={receipts}\n{wallets}")
        };
        self.books.at_rest(write).expect(AT_REST).into()
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let read = |line: &str| {
            let (name, number) =
                if self.mistake == "restore-fails" { line.split_once('=') } else { line.rsplit_once('=') }?;
            Some((name.to_owned(), number.parse().ok()?))
        };
        let lines: Option<Vec<(String, u64)>> = String::from_utf8_lossy(snapshot).lines().map(read).collect();
        let Some(&[(_, visits), (_, minted), (_, receipts), ref wallets @ ..]) = lines.as_deref() else {
            return Err(RestoreError::new("a line has no number"));
        };
        let receipts = if self.mistake == "restore-forgets" { 0 } else { receipts };
        self.visits.at_rest(|own| *own = visits).expect(AT_REST);
        self.books
            .at_rest(|own| *own = Books { wallets: wallets.iter().cloned().collect(), minted, receipts })
            .expect(AT_REST);
        Ok(())
    }
}
