import subprocess
import sys
from collections.abc import Iterator

import pytest
from host import TIMEOUT_S, Host, start

from smrcloud import Application
from smrcloud._generated import application_pb2 as pb

SPINNER = """
from smrcloud import Application
app = Application("spinner")
items = app.table("items")
app.command("get")(lambda ctx: items.get(ctx, "key"))

@app.command("spin")
def spin(ctx):
    print("spinning")
    while True:
        pass

app.run()
print("cleaned up")
"""


@pytest.fixture
def spinner(host: Host) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen([sys.executable, "-c", SPINNER], stdout=subprocess.PIPE, text=True) as process:
        yield process
        process.kill()


@pytest.mark.parametrize("cause", ["end", "break", "signal"])
def test_the_process_ends_cleanly_with_open_runs_and_unread_messages(
    host: Host, spinner: subprocess.Popen[str], cause: str
) -> None:
    host.receive()
    host.step(start(1))
    host.send(pb.FromHost(turns=[start(2, command=1)]))
    assert spinner.stdout is not None
    assert spinner.stdout.readline() == "spinning\n"
    for run in (3, 4, 5):
        host.send(pb.FromHost(turns=[start(run)]))

    {"end": host.end_stream, "break": host.stop, "signal": spinner.terminate}[cause]()
    assert spinner.wait(TIMEOUT_S) == 0
    assert spinner.stdout.read() == "cleaned up\n"


@pytest.mark.parametrize("rules", ["", "strict,keep-fields", "deterministic,keep-fields"])
def test_a_host_without_all_rules_is_refused(
    host: Host, app: Application, monkeypatch: pytest.MonkeyPatch, rules: str
) -> None:
    monkeypatch.setenv("SMRCLOUD_RULES", rules)
    with pytest.raises(SystemExit, match="release the program with the current smrcloud"):
        app.run()


def test_without_a_host_it_explains_how_to_start(
    app: Application, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delenv("SMRCLOUD_HOST", raising=False)
    with pytest.raises(SystemExit) as ended:
        app.run()
    assert ended.value.code == 2
    first, second = capsys.readouterr().err.splitlines()
    assert "smrcloud try" in first
    assert "smrcloud up" in second
