//! Performs the first operations of a step before the step arrives, so that an unlock does not wait for the
//! work behind it.
//!
//! Whether a preview arrives depends on timing. So it changes only when operations are performed: the run
//! performs the same ones in the same order, and ends in the same way, as without it.

use smr_proto::v1::operation::Operation as Kind;
use smr_proto::v1::step::End;
use smr_proto::v1::{self, Operation, Step};

use crate::broken::Broken;
use crate::run::Run;

/// The operations of the next step that a run has performed already.
#[derive(Debug, Default)]
pub(crate) struct Previewed {
    performed: Vec<Operation>,
    /// The rule that the last of them broke. It counts only once the step arrives, which may be never.
    broken: Option<Broken>,
}

impl Previewed {
    /// Performs the new operations of `preview`, up to the first one that could end the task or has a result.
    pub(crate) async fn perform(&mut self, run: &mut Run<'_>, preview: &[Operation]) {
        for operation in preview.strip_prefix(&self.performed[..]).unwrap_or_default() {
            let is_safe = match operation.operation {
                Some(Kind::Unlock(_) | Kind::Notify(_) | Kind::Spawn(_) | Kind::SetTimer(_)) => true,
                // Any other write takes a lock, and may end in a deadlock.
                Some(Kind::Write(_)) => run.has_locked(operation.container),
                _ => false,
            };
            if !is_safe || self.broken.is_some() {
                return;
            }
            self.broken = run.perform(operation.clone()).await.err();
            self.performed.push(operation.clone());
        }
    }

    /// Removes the performed operations from `step`. Returns the result of the last one, if there is one.
    pub(crate) fn deduct(self, step: &mut Step) -> Result<Option<v1::Result>, Broken> {
        if !step.operations.starts_with(&self.performed) {
            return Err(match step.end.take() {
                Some(End::Failure(traceback)) => {
                    Broken::Failed { traceback, exception: step.failure_type.clone() }
                }
                _ => Broken::Preview,
            });
        }
        step.operations.drain(..self.performed.len());
        self.broken.map_or(Ok((!self.performed.is_empty()).then(v1::Result::default)), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operations(containers: &[u32]) -> Vec<Operation> {
        containers.iter().map(|&container| Operation { container, operation: None }).collect()
    }

    fn rest(performed: &[u32], broken: Option<Broken>, of_step: &[u32]) -> Result<Vec<Operation>, Broken> {
        let mut step = Step { run: 1, operations: operations(of_step), ..Step::default() };
        Previewed { performed: operations(performed), broken }.deduct(&mut step).map(|_| step.operations)
    }

    #[test]
    fn a_step_must_begin_with_its_preview_and_performs_only_the_rest() {
        assert_eq!(rest(&[], None, &[1, 2]), Ok(operations(&[1, 2])));
        assert_eq!(rest(&[1], None, &[1, 2]), Ok(operations(&[2])));
        assert_eq!(rest(&[1], Some(Broken::Keys), &[1, 2]), Err(Broken::Keys));
        assert_eq!(rest(&[1, 2], None, &[1]), Err(Broken::Preview));
        assert_eq!(rest(&[1], None, &[2, 1]), Err(Broken::Preview));
    }
}
