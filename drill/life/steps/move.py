"""Moves the stopped service by a copy. `up` must refuse that; a flag or a rescue continues it."""

import shutil
from random import Random

from .. import checks
from ..model.facts import require
from ..project import NAME
from ..service import Service

IS_LOCAL = True
# A rescue skips more than so many.
_SKIPPED_SLOTS = 10**9


def run(service: Service, random: Random) -> None:
    command, before = service.command, checks.last_slot(service)
    command.run("down", NAME)
    moved = service.dir.rename(service.folder / "moved")
    shutil.copytree(moved, service.dir, symlinks=True)
    shutil.rmtree(moved)
    command.require_refusal("--trust-copies", "up", NAME, "--detach")
    if random.random() < 0.5:
        service.note("trusted")
        command.run("up", NAME, "--detach", "--trust-copies")
        return
    service.note("rescued")
    command.run("rescue", NAME, "--yes")
    after = checks.last_slot(service)
    require(after > before + _SKIPPED_SLOTS, f"the rescue continues from slot {before} in slot {after}")
    # The step `purge` expects no earlier state.
    shutil.rmtree(service.folder / "home/rescued")
