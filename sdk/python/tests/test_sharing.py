import os
import subprocess
import sys

import pytest
from host import Host, start

from smrcloud import Application
from smrcloud._sharing import Verbs, find_obstacle

# These open a browser, print a poem, or need a screen.
NOISY = {"antigravity", "this", "idlelib", "turtledemo"}


def test_only_a_verb_whose_runs_are_mostly_quick_shares_the_thread() -> None:
    lines: list[str] = []
    barred_lines: list[str] = []
    verbs = Verbs("abc", lambda: None, lines.append)
    barred = Verbs("abc", lambda: "of a reason", barred_lines.append)
    for run in range(400):
        if run == 200:
            assert verbs.sharing == {0, 2}
            verbs.on_blocked(2)
            verbs.on_blocked(2)
        for verb, is_slow in enumerate((run % 5 == 0, run % 2 == 0, False)):
            verbs.on_run(verb, 0.01 * is_slow)
            barred.on_run(verb, 0)
    assert (verbs.sharing, barred.sharing) == ({0}, set())
    [line], [barred_line] = lines, barred_lines
    assert line.startswith("`c` runs on threads of its own")
    assert barred_line.endswith("because of a reason")


def obstacle_after(code: str, **variables: str) -> str:
    ask = "print(smrcloud._sharing.find_obstacle(is_atomic=True))"
    script = f"import gc, sys, threading, smrcloud._sharing\n{code}\n{ask}"
    command = [sys.executable, "-W", "ignore", "-c", script]
    return subprocess.check_output(command, text=True, env=os.environ | variables).strip()


def test_neither_the_standard_library_nor_the_sdk_is_an_obstacle() -> None:
    modules = sorted(sys.stdlib_module_names - NOISY)
    modules += ["multiprocessing.resource_tracker", "smrcloud._stored", "smrcloud.client"]
    code = f"for name in {modules}:\n try: __import__(name)\n except ImportError: pass\n"
    assert obstacle_after(code + "import asyncio; asyncio.run(asyncio.sleep(0))") == "None"


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        ("state = threading.local()", "`threading.local`: __main__.state"),
        ("class Pool: own = threading.local()", "`threading.local`: __main__.own"),
        ("class Own(threading.local): pass\nit = [Own()]", "`threading.local`: __main__.Own"),
        ("it = [threading.local()]", "`threading.local`: _thread._local"),
        ("gc.freeze()", "`gc.freeze`"),
        ("sys.modules['greenlet'] = None", "greenlet does not load"),
    ],
)
def test_an_obstacle_is_named(code: str, reason: str) -> None:
    assert reason in obstacle_after(code)


def test_the_program_can_ask_for_threads() -> None:
    assert obstacle_after("", SMRCLOUD_THREADS="1") == "SMRCLOUD_THREADS is 1"
    assert find_obstacle(is_atomic=False) == "the application is not atomic"


def test_the_log_says_once_why_a_program_keeps_its_threads(
    host: Host, capsys: pytest.CaptureFixture[str]
) -> None:
    app = Application("test", atomic=False)
    app.command("ping")(lambda ctx: None)
    host.serve(app)
    for run in range(400):
        host.step(start(run))
    [line] = capsys.readouterr().err.splitlines()
    assert line.endswith("a thread of its own, which is slower, because the application is not atomic")
