"""Measures what the processes below a keeper and the files of their folder take."""

import os
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from .growth import Sample, Use

_MIB = 1 << 20


def sample(keeper: int, folder: Path) -> Sample:
    """Leaves out the calling process. Processes of one kind are added up."""
    found: dict[Use, float] = defaultdict(float)
    for process, status in _descendants(keeper):
        if status["State"].startswith("Z"):
            found[Use("threads", "zombies")] += 1
        # A process may end at any time, and one that has ended has no memory.
        with suppress(OSError, KeyError):
            memory_kib, kind = int(status["RssAnon"].split()[0]), _kind(process)
            found[Use("files", kind)] += len(list((process / "fd").iterdir()))
            found[Use("memory", kind)] += memory_kib / 1024
            # The pools of a program follow its load. Its memory shows threads that never end.
            if kind != "program":
                found[Use("threads", kind)] += int(status["Threads"])
    for top in ("home", "archive", "tmp"):
        for inner, _, names in os.walk(folder / top):
            user = "replicas" if "replicas" in Path(inner).relative_to(folder).parts else top
            for name in names:
                with suppress(OSError):
                    found[Use("disk", user)] += Path(inner, name).lstat().st_blocks * 512 / _MIB
    return found


def servers(keeper: int) -> dict[int, str]:
    """The kind of each process of `smrcloud`, by its id."""
    found = {}
    for process, _ in _descendants(keeper):
        with suppress(OSError):
            found[int(process.name)] = _kind(process)
    return {pid: kind for pid, kind in found.items() if kind != "program"}


def _descendants(keeper: int) -> Iterator[tuple[Path, dict[str, str]]]:
    children = defaultdict(list)
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            lines = (process / "status").read_text(errors="replace").splitlines()
            status = {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}
            children[int(status["PPid"])].append((process, status))
    waiting = list(children[keeper])
    while waiting:
        process, status = waiting.pop()
        waiting += children[int(process.name)]
        if int(process.name) != os.getpid():
            yield process, status


def _kind(process: Path) -> str:
    """The subcommand of `smrcloud`, or `program` for Python and the shells around it."""
    words = (process / "cmdline").read_text(errors="replace").split("\0")[1:]
    word = "".join(words[2:3] if words[:1] == ["--pack"] else words[:1])
    return word if word.isalpha() else "program"
