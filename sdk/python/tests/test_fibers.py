import subprocess
import sys
import threading
from contextvars import ContextVar

import pytest
from host import TIMEOUT_S, Host, abort, result, start
from test_overlap import replies

from smrcloud import Application, Context
from smrcloud._fibers import Verbs
from smrcloud._generated import application_pb2 as pb


@pytest.fixture
def app(monkeypatch: pytest.MonkeyPatch) -> Application:
    """Its first verb shares a thread."""
    verbs = Verbs(lambda: True)
    verbs.sharing = {0}
    monkeypatch.setattr("smrcloud._process.Verbs", lambda _: verbs)
    return Application("test", atomic=True)


def test_runs_share_a_thread_but_no_variable(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("smrcloud._relay.Relay._judge_shared", lambda *_, **__: None)
    items, threads, own = app.bytes_table("items"), set(), ContextVar[bytes | None]("own")

    @app.command("get")
    def get(ctx: Context) -> bytes | None:
        threads.add(threading.get_ident())
        own.set(items.get(ctx, "first"))
        items.get(ctx, "second")
        return own.get()

    host.serve(app)
    for runs in (range(20), range(20, 40)):
        for turns in (map(start, runs), (result(run, b"%d" % run) for run in runs)):
            host.send(pb.FromHost(turns=turns))
            replies(host, len(runs))
        host.send(pb.FromHost(turns=[result(run) if run % 2 else abort(run) for run in runs]))
        assert replies(host, 10) == {run: b"%d" % run for run in runs[1::2]}
    assert len(threads) == 1


def test_new_runs_get_threads_while_one_blocks_the_shared_thread(host: Host, app: Application) -> None:
    all_inside = threading.Barrier(8, timeout=TIMEOUT_S)
    app.command("meet")(lambda ctx: str(all_inside.wait()))
    host.serve(app)
    host.send(pb.FromHost(turns=map(start, range(8))))
    assert sorted(map(int, replies(host, 8).values())) == list(range(8))


def test_only_a_verb_whose_runs_are_mostly_quick_shares_the_thread() -> None:
    verbs, barred = Verbs(lambda: True), Verbs(lambda: False)
    for run in range(400):
        if run == 200:
            assert verbs.sharing == {0, 2}
            verbs.on_blocked(2)
        for verb, is_slow in enumerate((run % 5 == 0, run % 2 == 0, False)):
            verbs.on_run(verb, 0.01 * is_slow)
            barred.on_run(verb, 0)
    assert (verbs.sharing, barred.sharing) == ({0}, set())


@pytest.mark.parametrize("has_local", [False, True])
def test_a_program_with_a_thread_local_keeps_its_threads(has_local: bool) -> None:
    code = "import asyncio, threading, smrcloud._types, smrcloud._fibers as f\n"
    code += f"it = {has_local} and threading.local()"
    output = subprocess.check_output(
        [sys.executable, "-c", f"{code}; print(f.may_share_thread())"], text=True
    )
    assert output == f"{not has_local}\n"
