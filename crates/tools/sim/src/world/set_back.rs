//! Disks that are set back, as with a restored virtual machine. The replica does not know it, and may
//! contradict its lost votes until it notices.

use smr_replica::Halt;

use super::World;
use crate::durable::Durable;
use crate::event::Fault;

/// The contents of a disk at an earlier time.
pub struct Image(Durable);

impl World {
    /// Copies the disk of a machine. `None` while the machine writes to it.
    pub fn image(&self, machine: usize) -> Option<Image> {
        let disk = self.machines[machine].disk.as_ref().filter(|disk| disk.rests());
        disk.map(|disk| Image(disk.again()))
    }

    /// Restarts a machine with an earlier image of its disk.
    pub fn set_back(&mut self, machine: usize, image: Image) {
        self.drop_own_work(machine);
        self.machines[machine].disk = Some(image.0);
        self.observer.forgets(machine);
        self.come_back(machine, false);
        self.machines[machine].is_set_back = true;
    }

    /// Lets a machine begin a new incarnation once its replica has noticed that its disk was set back.
    /// Returns whether this is the reason for which it halted.
    pub(super) fn notices(&mut self, machine: usize, why: &Halt) -> bool {
        let notices = matches!(why, Halt::SetBack(_)) && self.machines[machine].is_set_back;
        if notices {
            self.schedule(self.now_us, Fault::Forget(machine));
        }
        notices
    }
}
