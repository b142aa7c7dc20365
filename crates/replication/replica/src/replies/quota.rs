//! Limits on questions for signature shares, asked and answered, in a period of `repeat_ms`.

use std::collections::BTreeMap;

use smr_wire::ReplicaId;

/// Most blocks for which a replica asks for shares in a period.
const QUERIES_MAX: usize = 16;

/// Most questions of one member that a replica answers in a period. It exceeds [`QUERIES_MAX`] because the
/// periods of two replicas do not start together, and because members also ask for shares on the contacts'
/// certificate.
const ANSWERS_MAX: usize = 3 * QUERIES_MAX;

/// Questions asked and answered in the current period.
#[derive(Clone, Debug, Default)]
pub struct Quota {
    asked: usize,
    answered: BTreeMap<ReplicaId, usize>,
}

impl Quota {
    /// Counts a question for the shares on a block. Returns whether it may be asked.
    pub fn may_ask(&mut self) -> bool {
        self.asked += 1;
        self.asked <= QUERIES_MAX
    }

    /// Counts a question of `member`. Returns whether it may be answered.
    pub fn may_answer(&mut self, member: ReplicaId) -> bool {
        let answered = self.answered.entry(member).or_default();
        *answered += 1;
        *answered <= ANSWERS_MAX
    }

    pub fn reset(&mut self) {
        *self = Quota::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_asks_without_end_is_answered_for_its_period_only_and_costs_the_others_nothing() {
        let mut quota = Quota::default();
        let answered =
            |quota: &mut Quota, member| (0..1000).filter(|_| quota.may_answer(ReplicaId(member))).count();
        assert_eq!(answered(&mut quota, 1), ANSWERS_MAX);
        assert_eq!(answered(&mut quota, 2), ANSWERS_MAX);
        assert_eq!((0..1000).filter(|_| quota.may_ask()).count(), QUERIES_MAX);
        quota.reset();
        assert_eq!(answered(&mut quota, 1), ANSWERS_MAX);
    }
}
