//! The bounds of a search, and the properties that it checks.

#[derive(Clone, Copy, Debug)]
pub(super) struct Case {
    pub(super) faults: Faults,
    pub(super) program: Program,
    pub(super) tasks: u8,
    /// The task that behaves as `program`. The others are correct.
    pub(super) odd_task: u8,
    /// Restarts of single replicas, with or without their disks. A power cut of all takes one for each.
    pub(super) restarts: u8,
    pub(super) broken: Option<Broken>,
}

impl Case {
    pub(super) fn breaks(&self, rule: Broken) -> bool {
        self.broken == Some(rule)
    }

    pub(super) fn liars(&self) -> usize {
        usize::from(self.faults != Faults::Crash)
    }

    pub(super) fn correct(&self) -> usize {
        if self.faults == Faults::Cores { 2 } else { 3 }
    }

    /// n-f.
    pub(super) fn quorum(&self) -> usize {
        self.correct() + self.liars() - 1
    }

    /// The fewest replicas that include a correct one.
    pub(super) fn witnesses(&self) -> usize {
        self.liars() + 1
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Faults {
    /// Three replicas, of which one may stay away.
    Crash,
    /// Four replicas, of which one lies or stays away.
    Byzantine,
    /// Three replicas, of which one lies or stays away. Its core protects only the ordering.
    Cores,
}

/// The behaviour of each execution of the odd task.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Program {
    Correct,
    Differs,
    /// It gives one of two results.
    Lucky,
    Hangs,
    SometimesHangs,
}

/// A deviation from the design.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Broken {
    ReplyBeforeConfirmation,
    TooFewResults,
    ConfirmOfAbortedSlot,
    ConfirmOfAnotherChain,
    NoAbortInLastSlot,
    NoEndorsement,
    EndorsementOfOneVote,
    CarriedTwice,
    TooFewObservations,
    ObservationOfAnotherChain,
    HangingIsNotOutvoted,
    OutvotedUntilCheckpoint,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Violation {
    AnswerContradicted,
    EffectTwice,
    /// Also the effect of a refused task.
    EffectOfCulprit,
    Planted,
    TwoCertificates,
    CorrectTaskBlamed,
    /// The correct replicas reach neither the goal nor a limit. A correct program has no limits.
    Stalled,
}

/// A confirmed result that replays do not repeat, so the service needs the administrator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Limit {
    /// No correct replica that is present holds it.
    AcceptReplay,
    /// Too few hold it for an endorsement.
    Adopt,
}
