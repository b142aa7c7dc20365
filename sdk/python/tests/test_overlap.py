import threading
from unittest.mock import Mock

import pytest
from host import TIMEOUT_S, Host, abort, result, start

from smrcloud import Application, Context
from smrcloud._generated import application_pb2 as pb


@pytest.fixture
def app() -> Application:
    return Application("test", atomic=True)


def replies(host: Host, count: int) -> dict[int, bytes]:
    steps: list[pb.Step] = []
    while len(steps) < count:
        steps += host.receive().steps
    return {step.run: step.reply for step in steps}


def test_handlers_overlap_while_they_block(host: Host, app: Application) -> None:
    runs = range(32)
    all_inside = threading.Barrier(len(runs), timeout=TIMEOUT_S)

    @app.command("meet")
    def meet(ctx: Context) -> None:
        all_inside.wait()

    host.serve(app)
    host.send(pb.FromHost(turns=map(start, runs)))
    assert replies(host, len(runs)) == dict.fromkeys(runs, b"ok")


def test_a_blocked_handler_holds_back_no_turn_and_no_step_of_another(host: Host, app: Application) -> None:
    items = app.bytes_table("items")
    released = threading.Event()
    app.command("block")(lambda ctx: str(released.wait(TIMEOUT_S)))
    app.command("get")(lambda ctx: items.get(ctx, "key"))
    host.serve(app)

    assert host.step(start(1, command=1), start(2)).run == 1
    assert host.step(result(1, b"value")).reply == b"value"
    released.set()
    assert replies(host, 1) == {2: b"True"}


def test_each_of_many_open_runs_gets_its_own_answer(host: Host, app: Application) -> None:
    items = app.bytes_table("items")
    app.command("get")(lambda ctx: items.get(ctx, "key"))
    host.serve(app)
    runs = range(300)
    host.send(pb.FromHost(turns=map(start, runs)))
    replies(host, len(runs))

    values = {run: b"%d" % run for run in runs[::-2]}
    host.send(pb.FromHost(turns=[result(run, values[run]) if run in values else abort(run) for run in runs]))
    assert replies(host, len(values)) == values


def test_a_lack_of_threads_ends_the_application(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch
) -> None:
    items = app.bytes_table("items")
    app.command("get")(lambda ctx: items.get(ctx, "key"))
    running = host.serve(app)
    host.step(start(1))

    lack = RuntimeError("can't start new thread")
    monkeypatch.setattr("smrcloud._overlap.threading", Mock(Thread=Mock(side_effect=lack)))
    host.send(pb.FromHost(turns=[start(2)]))
    assert running.exception(TIMEOUT_S) is lack
