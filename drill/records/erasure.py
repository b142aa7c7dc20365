"""Measures a purge under load: `drill/run records erasure MEGABYTES [PROTOCOL]`."""

import random
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event
from uuid import uuid4

from smrcloud.client import Client

from life import project
from life.command import Command
from life.model.facts import require
from life.project import DESCRIPTION, NAME

from . import PROGRAM

_CLIENTS = 8
_BASELINE_S = 15


def main(megabytes: str = "1000", protocol: str = "paxos") -> None:
    with TemporaryDirectory() as name:
        folder = Path(name)
        command = Command(PROGRAM, folder)
        project.describe_application(folder, 'builtin = "kv"', protocol)
        command.run("apply", DESCRIPTION)
        try:
            _measure(command, folder, 1000 * int(megabytes))
        finally:
            command.stop_started()
            command.run("down", NAME, "--erase")


def _measure(command: Command, folder: Path, rows: int) -> None:
    # The updates leave dead chunks in each file, so the purge rewrites all of them.
    (folder / "workload").write_text(
        f"recordcount={rows}\noperationcount={rows // 20}\nreadproportion=0\nupdateproportion=1\n"
    )
    command.run("bench", NAME, "--workload", "./workload", "--clients", "256", "--connections", "4")
    client = Client(f"http://{command.start('gateway', NAME, '--listen', '127.0.0.1:0')['listen']}")
    secret = uuid4().hex
    client.call("put", secret, secret)
    client.call("cas", secret, "another", "value")
    _under_load("without a purge", client, lambda: time.sleep(_BASELINE_S))
    client.call("delete", secret)
    before = _files_with(secret, folder / "home")
    _under_load("purge", client, lambda: command.run("purge", NAME))
    after = _files_with(secret, folder / "home")
    command.run("backup", NAME, "backup")
    after += _files_with(secret, folder / "backup")
    print(f"files with the deleted value: {before} before, {after} after")
    require(before > 0 and after == 0, "the search must find the value before the purge, and not after it")


def _under_load(title: str, client: Client, operation: Callable[[], object]) -> None:
    stop, began_s = Event(), time.monotonic()
    with ThreadPoolExecutor(_CLIENTS) as pool:
        writers = [pool.submit(_write_until, client, stop) for _ in range(_CLIENTS)]
        try:
            operation()
        finally:
            stop.set()
    took_s = time.monotonic() - began_s
    waits_s = [wait_s for writer in writers for wait_s in writer.result()]
    print(f"{title}: {took_s:.0f} s, {len(waits_s) / took_s:.0f} calls/s, longest wait {max(waits_s):.2f} s")


def _write_until(client: Client, stop: Event) -> list[float]:
    waits_s = []
    while not stop.is_set():
        key = f"user{random.getrandbits(63)}"
        for words in (("put", key, "old"), ("cas", key, "old", "new")):
            began_s = time.monotonic()
            reply = client.call(*words)
            require(reply == "ok", f"`{words[0]}` got `{reply}`, so a command was lost or ran twice")
            waits_s.append(time.monotonic() - began_s)
    return waits_s


def _files_with(text: str, path: Path) -> int:
    found = subprocess.run(["grep", "-rlF", text, path], capture_output=True, check=False)
    return len(found.stdout.splitlines())


if __name__ == "__main__":
    main(*sys.argv[1:])
