//! Histories of the length of an overnight run. To measure:
//! `cargo test --release -p smr-sim hundred_thousand -- --ignored --nocapture`.

use std::time::{Duration, Instant};

use super::*;
use crate::check::kv::check_keys;

const OPERATIONS: u64 = 100_000;

/// Maximum time for checking a history.
const TIME_MAX: Duration = Duration::from_secs(60);

/// The parameters of a random history.
#[derive(Clone, Copy, Debug)]
struct Shape {
    clients: u64,
    keys: u64,
    unknown_per_mille: u64,
    /// Number of different values; `None` if all writes have different values.
    values: Option<u64>,
}

fn draw(shape: Shape) -> Vec<KeyOp> {
    let mut rng = Rng::new(11);
    let Shape { clients, keys, unknown_per_mille, values } = shape;
    drawn(&mut rng, clients, OPERATIONS, keys, unknown_per_mille, |rng, n| match values {
        Some(values) => format!("v{}", rng.within(1, values)),
        None => format!("v{n}"),
    })
}

fn judge(history: &[KeyOp]) -> (Result<(), NotLinear>, Duration) {
    let began = Instant::now();
    (check_keys(history), began.elapsed())
}

#[test]
#[ignore = "a measurement; takes minutes in a build that is not optimised; .ci/full runs it"]
fn extended_a_hundred_thousand_operations_are_judged_within_a_minute() {
    // With one key, all open operations depend on each other. The search cannot decide 32 busy clients on one
    // key.
    let contention = [(100, 32, [0, 5, 20].as_slice()), (4, 32, &[0, 5, 20]), (1, 16, &[0, 5])];
    let mut shapes = Vec::new();
    for (keys, most, unknown) in contention {
        for unknown_per_mille in unknown.iter().copied() {
            for (clients, values) in [(6, None), (6, Some(5)), (most, None), (most, Some(5))] {
                shapes.push(Shape { clients, keys, unknown_per_mille, values });
            }
        }
    }
    for shape in shapes {
        let mut history = draw(shape);
        let (verdict, good) = judge(&history);
        assert_eq!(verdict, Ok(()), "{shape:?}");
        let is_read = |operation: &KeyOp| operation.op.1 == Op::Get && operation.answer.is_some();
        let place = history.iter().rposition(is_read).unwrap();
        history[place].answer.as_mut().unwrap().1 = "never written".into();
        let (verdict, bad) = judge(&history);
        let how = if matches!(verdict, Err(NotLinear::Stuck(_))) { "found" } else { "undecided" };
        println!("{shape:?}: {good:.1?} if right, {bad:.1?} if wrong ({how})");
        assert!(verdict.is_err(), "{shape:?}");
        assert!(good < TIME_MAX && bad < TIME_MAX, "{shape:?}");
    }
}
