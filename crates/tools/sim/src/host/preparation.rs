//! The next program of a machine during a staged release.

use std::sync::mpsc::Receiver;

use smr_exec::AnyHost;
use smr_exec::host::swap::{Roots, Transition};
use smr_replica::staging::Process;
use smr_replica::swap::{Standby, StandbyReport};
use smr_scheduler::Seeded;

use super::NextHost;

pub(crate) struct Preparation {
    pub(crate) turn: u64,
    pub(crate) standby: Standby,
    pub(crate) next: NextHost,
    pub(crate) transition: Transition,
    pub(crate) roots: Option<Receiver<Result<Roots, String>>>,
    pub(crate) is_ready: bool,
    pub(crate) awaits_process: bool,
}

impl Preparation {
    pub(crate) fn needs_process(&self) -> bool {
        self.standby.plan.process == Process::IsReplaced && self.next.program != self.standby.current
    }

    pub(crate) fn work(&mut self, current: &dyn AnyHost, seed: u64) -> Result<Option<StandbyReport>, String> {
        let poll = |host: &dyn AnyHost, _| {
            Seeded::new(seed).run(host.scheduler());
            Ok(())
        };
        if self.awaits_process {
            return Ok(Some(StandbyReport::AwaitsProcess(self.next.program)));
        }
        if let Some(roots) = self.roots.as_ref().and_then(|roots| roots.try_recv().ok()) {
            let state = self.transition.take_over(roots?, &poll)?;
            return Ok(Some(StandbyReport::Switched { program: self.next.program, state }));
        }
        if !self.needs_process() {
            self.transition.glance(current);
            self.transition.catch_up(&poll)?;
        }
        let becomes_ready = seed.is_multiple_of(2) && !std::mem::replace(&mut self.is_ready, true);
        Ok(becomes_ready.then_some(StandbyReport::Ready))
    }
}
