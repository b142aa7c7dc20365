import threading
from contextvars import ContextVar

import pytest
from host import TIMEOUT_S, Host, abort, result, start
from test_overlap import replies

from smrcloud import Application, Context
from smrcloud._generated import application_pb2 as pb
from smrcloud._sharing import Verbs


@pytest.fixture
def app(monkeypatch: pytest.MonkeyPatch) -> Application:
    """Its first verb shares a thread."""
    verbs = Verbs(["first"], lambda: None, print)
    verbs.sharing = {0}
    monkeypatch.setattr("smrcloud._process.Verbs", lambda *_: verbs)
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


@pytest.mark.parametrize("is_too_large", [False, True])
def test_a_step_at_the_end_of_the_stack_fails_only_its_command(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch, is_too_large: bool
) -> None:
    monkeypatch.setattr("smrcloud._run.PART_BYTES_MAX", 100_000)
    monkeypatch.setattr("smrcloud._relay.Relay._judge_shared", lambda *_, **__: None)
    items = app.bytes_table("items")

    @app.command("descend")
    def descend(ctx: Context) -> bytes | None:
        try:
            return descend(ctx)
        except RecursionError:
            # Each caller tries with one more call of room.
            return items.get(ctx, "k" * 100_000 if is_too_large else "k")

    host.serve(app)
    for run in (1, 2):
        step = host.step(start(run))
        if is_too_large:
            assert step.failure_type == "ValueError"
        else:
            assert len(step.operations) == 1
            assert host.step(result(run, b"read")).data == b"read"
