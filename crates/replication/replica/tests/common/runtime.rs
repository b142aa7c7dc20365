use std::collections::VecDeque;

use smr_replica::{Effect, Event, Gate, Input, Replica};
use smr_wire::Timestamp;

/// The surroundings of a replica: network, disk, application and workers.
pub trait Runtime {
    fn clock_and_replica(&mut self) -> (Timestamp, &mut Replica);

    /// Carries out an effect, and returns its result.
    fn carry_out(&mut self, effect: Effect) -> Option<Event>;

    /// Handles `event`, and all events that follow from it.
    fn handle(&mut self, event: Event) {
        let (mut gate, mut promises) = (Gate::default(), 0);
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            let mut effects = Vec::new();
            let (clock, replica) = self.clock_and_replica();
            replica.step(Input { clock, event }, &mut effects);
            for effect in effects {
                if matches!(&effect, Effect::Persist(written) if written.record.is_promise()) {
                    promises += 1;
                    gate.written(promises);
                }
                events.extend(gate.pass(effect).and_then(|effect| self.carry_out(effect)));
            }
            // The disk has these promises now. A real runtime handles further events until then.
            let released = gate.durable(promises).into_iter();
            events.extend(released.filter_map(|effect| self.carry_out(effect)));
        }
    }
}
