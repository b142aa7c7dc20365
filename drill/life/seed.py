"""The life of one service: its creation, and each step with its checks."""

import itertools
import logging
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from random import Random

from . import checks, steps
from .command import Command
from .model.facts import Violation
from .model.service import REPLICAS, Model
from .project import NAME
from .report import StepResult, Verdict
from .service import Service


@dataclass(frozen=True)
class Plan:
    program: Path
    seed: int
    count: int
    # If it has kinds, they come in turn.
    only: list[str]
    is_offered: bool = False

    def line(self) -> str:
        only = f" --only {','.join(self.only)}" if self.only else ""
        return f"drill/run --seed {self.seed} --steps {self.count}{only}{' --at' if self.is_offered else ''}"

    def kinds(self, model: Model) -> Iterator[str]:
        """Reads the model before each step. A step that another one needs does not count."""
        dealt = itertools.cycle(self.only) if self.only else steps.deal(self.seed, is_offered=self.is_offered)
        for kind in itertools.islice(dealt, self.count):
            while needed := steps.load(kind).needs(model):
                yield needed
            yield kind


def live(plan: Plan, folder: Path, report: Callable[[StepResult], None]) -> Verdict:
    logging.basicConfig(filename=folder / "clients.log", level=logging.INFO, format="%(asctime)s %(message)s")
    model = Model(list(REPLICAS)[plan.seed % len(REPLICAS)])
    began_s = time.monotonic()
    try:
        command = Command(plan.program, folder)
        if plan.is_offered:
            command.use_own_offer()
        service = Service(command, folder, model, plan.seed)
    except (Violation, OSError) as error:
        return Verdict("error", f"the service was not created: {error}")
    service.note(model.protocol)
    for number, kind in enumerate(itertools.chain(["create"], plan.kinds(model))):
        service.command.log(f"# step {number}: {kind}")
        random, pause_s = Random(f"{plan.seed}/step {number}"), None
        try:
            if number:
                steps.load(kind).run(service, random)
            checks.after_step(service, random)
            pause_s = round(service.clients.take_pause_s(), 3)
        except Violation as violation:
            return Verdict("violation", str(violation))
        finally:
            report(StepResult(number, kind, service.notes, round(time.monotonic() - began_s, 3), pause_s))
        service.notes, began_s = [], time.monotonic()
    if plan.is_offered:
        # The control groups of killed replicas would stay.
        command.run("down", NAME, "--erase")
    return Verdict("passed")
