//! The ledger as an application. Its commands run one after the other.

use smr_exec::{Application, Context};
use smr_scheduler::Mutex;
use smr_state::RestoreError;

use crate::commands;
use crate::state::Ledger;

pub struct Replicated(Mutex<Ledger>);

const AT_REST: &str = "no command runs during a snapshot or a restore";

impl Default for Replicated {
    fn default() -> Replicated {
        Replicated(Mutex::new(Ledger::default()))
    }
}

impl Application for Replicated {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        commands::step(&mut *self.0.lock().await, ctx.now().0, command)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.at_rest(|ledger| serde_json::to_vec(ledger).expect("plain data")).expect(AT_REST)
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let restored =
            serde_json::from_slice(snapshot).map_err(|error| RestoreError::new(error.to_string()))?;
        self.0.at_rest(|ledger| *ledger = restored).expect(AT_REST);
        Ok(())
    }
}
