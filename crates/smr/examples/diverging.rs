//! A clinic's appointments in the program's own memory, with a mistake that no reply shows. Replicas find it
//! only at their next checkpoint.
//!
//! | command | |
//! | --- | --- |
//! | `book SLOT PATIENT`, `who SLOT` | work as they should |
//! | `scatter` | each replica books another slot |

use std::collections::BTreeMap;
use std::process::ExitCode;

use smr::{Application, Context, Mutex, RestoreError};

fn main() -> ExitCode {
    smr::main("diverging", Clinic::default)
}

const AT_REST: &str = "no command runs during a snapshot";

#[derive(Default)]
struct Clinic {
    slots: Mutex<BTreeMap<String, String>>,
}

impl Application for Clinic {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let (text, process) = (String::from_utf8_lossy(command), std::process::id().to_string());
        let mut slots = self.slots.lock().await;
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["book", slot, patient] => slots.insert(slot.to_owned(), patient.to_owned()),
            ["who", slot] => return slots.get(slot).map_or("free", String::as_str).into(),
            ["scatter"] => slots.insert(process.clone(), process),
            _ => return b"error: book SLOT PATIENT, who SLOT".to_vec(),
        };
        b"ok".to_vec()
    }

    fn snapshot(&self) -> Vec<u8> {
        let lines = |slots: &mut BTreeMap<_, _>| -> String {
            slots.iter().map(|(slot, patient)| format!("{slot} {patient}\n")).collect()
        };
        self.slots.at_rest(lines).expect(AT_REST).into()
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        let read = |line: &str| line.split_once(' ').map(|(slot, patient)| (slot.into(), patient.into()));
        let slots: Option<_> = String::from_utf8_lossy(snapshot).lines().map(read).collect();
        let slots = slots.ok_or_else(|| RestoreError::new("a line has no patient"))?;
        self.slots.at_rest(|own| *own = slots).expect(AT_REST);
        Ok(())
    }
}
