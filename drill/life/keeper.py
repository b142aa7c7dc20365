"""Runs a function in a child process, and then kills all processes that it has left.

Replicas and supervisors detach themselves from their command. Linux gives such orphans to the nearest
subreaper, so the keeper finds them all among its own children, and touches no other process.
"""

import ctypes
import os
import signal
import traceback
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

_PR_SET_PDEATHSIG = 1
_PR_SET_CHILD_SUBREAPER = 36


def keep(work: Callable[[], object]) -> None:
    """Returns early at a stop signal, or if the parent dies. The process must have no other thread."""
    awaited = {signal.SIGCHLD, *STOP_SIGNALS}
    signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
    _prctl(_PR_SET_CHILD_SUBREAPER, 1)
    _prctl(_PR_SET_PDEATHSIG, signal.SIGTERM)
    worker = os.fork()
    if worker == 0:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, awaited)
        try:
            work()
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)
    while signal.sigwait(awaited) == signal.SIGCHLD and worker not in _reap():
        pass
    while children := list(_children()):
        for child in children:
            os.kill(child, signal.SIGKILL)
        for child in children:
            os.waitpid(child, 0)


def _prctl(option: int, value: int) -> None:
    if ctypes.CDLL(None, use_errno=True).prctl(option, ctypes.c_ulong(value), 0, 0, 0):
        raise OSError(ctypes.get_errno(), f"prctl({option}) failed")


def _reap() -> Iterator[int]:
    with suppress(ChildProcessError):
        while child := os.waitpid(-1, os.WNOHANG)[0]:
            yield child


def _children() -> Iterator[int]:
    for process in Path("/proc").iterdir():
        with suppress(OSError):
            if (
                process.name.isdecimal()
                and b"\nPPid:\t%d\n" % os.getpid() in (process / "status").read_bytes()
            ):
                yield int(process.name)
