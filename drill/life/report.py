"""The results of the drill, as text of 80 columns or as JSON."""

import textwrap
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from typing import Literal

HEADER = "seed  step  kind             took   pause"


@dataclass(frozen=True)
class StepResult:
    number: int
    kind: str
    notes: list[str]
    took_s: float
    # None if the step has failed.
    pause_s: float | None

    def text(self, seed: int) -> str:
        pause = "FAILED" if self.pause_s is None else f"{self.pause_s:.1f} s"
        head = f"{seed:4}  {self.number:4}  {self.kind:13} {self.took_s:5.1f} s {pause:>7}  "
        notes = textwrap.fill(
            ", ".join(self.notes), 80, initial_indent=head, subsequent_indent=" " * len(head)
        )
        return notes or head.rstrip()


@dataclass(frozen=True)
class Verdict:
    # After `error`, the service was not judged.
    result: Literal["passed", "violation", "error"]
    reason: str | None = None


@dataclass
class SeedResult:
    seed: int
    repeat: str
    # None once they are deleted.
    logs: str | None
    verdict: Verdict = field(default_factory=lambda: Verdict("error", "the drill ended without a verdict"))
    steps: list[StepResult] = field(default_factory=list)
    took_s: float = 0.0
    processor_s: float = 0.0

    def text(self) -> str:
        if self.verdict.result == "passed":
            return f"seed {self.seed} passed in {self.took_s:.0f} s (processor: {self.processor_s:.0f} s)"
        reason = textwrap.fill(f"seed {self.seed}: {self.verdict.result}: {self.verdict.reason}", 80)
        return f"{reason}\n  logs:   {self.logs}\n  repeat: {self.repeat}"


def exit_code(seeds: Sequence[SeedResult]) -> int:
    return max(("passed", "violation", "error").index(seed.verdict.result) for seed in seeds)


def document(seeds: Sequence[SeedResult]) -> dict[str, object]:
    longest = {kind: max(pauses) for kind, pauses in _pauses(seeds).items()}
    return {"seeds": [asdict(seed) for seed in seeds], "longest_pause_s": longest}


def summary(seeds: Sequence[SeedResult]) -> str:
    rows = [f"{kind:13} {len(pauses):5} {max(pauses):12.1f} s" for kind, pauses in _pauses(seeds).items()]
    failed = [f"failed: {seed.repeat}" for seed in seeds if seed.verdict.result != "passed"]
    count = f"{len(seeds) - len(failed)} of {len(seeds)} seeds passed"
    return "\n".join(["", "kind          steps  longest pause", *rows, "", count, *failed])


def _pauses(seeds: Sequence[SeedResult]) -> dict[str, list[float]]:
    pauses: dict[str, list[float]] = {}
    for step in (step for seed in seeds for step in seed.steps):
        if step.pause_s is not None:
            pauses.setdefault(step.kind, []).append(step.pause_s)
    return dict(sorted(pauses.items()))
