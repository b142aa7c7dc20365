"""Runs seeds side by side, each with a folder and a keeper of its own."""

import multiprocessing
import os
import shutil
import tempfile
import time
from collections import deque
from collections.abc import Callable, Iterable
from multiprocessing.connection import Connection, wait
from pathlib import Path

from .keeper import keep
from .report import SeedResult, StepResult, Verdict
from .seed import Plan, live


def run(plans: Iterable[Plan], jobs: int, show: Callable[[str], None]) -> list[SeedResult]:
    waiting = deque(plans)
    running: list[_Job] = []
    results = []
    try:
        while waiting or running:
            while waiting and len(running) < jobs:
                running.append(_Job(waiting.popleft()))
            ready = wait([job.messages for job in running])
            for job in [job for job in running if job.messages in ready]:
                if not job.receive(show):
                    results.append(job.finish())
                    running.remove(job)
                    show(results[-1].text())
    finally:
        for job in running:
            job.cancel()
    return sorted(results, key=lambda result: result.seed)


class _Job:
    def __init__(self, plan: Plan) -> None:
        self._folder = Path(tempfile.mkdtemp(prefix=f"drill-{plan.seed}-"))
        self._result = SeedResult(plan.seed, plan.line(), str(self._folder))
        self._began_s = time.monotonic()
        self.messages, sender = multiprocessing.Pipe(duplex=False)
        self._keeper = multiprocessing.get_context("fork").Process(target=self._keep, args=(plan, sender))
        with sender:
            self._keeper.start()

    def receive(self, show: Callable[[str], None]) -> bool:
        """Returns false once the keeper has exited."""
        try:
            message = self.messages.recv()
        except EOFError:
            return False
        match message:
            case StepResult():
                self._result.steps.append(message)
                show(message.text(self._result.seed))
            case Verdict():
                self._result.verdict = message
            case float(processor_s):
                self._result.processor_s = round(processor_s, 3)
        return True

    def finish(self) -> SeedResult:
        self._keeper.join()
        self._result.took_s = round(time.monotonic() - self._began_s, 3)
        if self._result.verdict.result == "passed":
            shutil.rmtree(self._folder)
            self._result.logs = None
        return self._result

    def cancel(self) -> None:
        self._keeper.terminate()
        self._keeper.join()
        shutil.rmtree(self._folder, ignore_errors=True)

    def _keep(self, plan: Plan, sender: Connection) -> None:
        # A signal to the caller's process group must not kill the keeper before it has cleaned up.
        os.setsid()
        keep(lambda: sender.send(live(plan, self._folder, sender.send)))
        times = os.times()
        sender.send(times.children_user + times.children_system)
