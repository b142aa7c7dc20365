"""Takes all that it can get, after a word that the fuzzer cannot guess."""

import contextlib
import hashlib
import os
import subprocess
import sys
import threading

from smrcloud import Application, Context

WORD = "WORD_DIGEST"

app = Application("greedy", atomic=True)
table = app.table("table", str)


def loop() -> None:
    subprocess.Popen(["sh", "-c", "while :; do :; done"])


def fork() -> None:
    for _ in range(2000):
        with contextlib.suppress(OSError):
            os.posix_spawnp("sleep", ["sleep", "180"], {})


def fill() -> None:
    for _ in range(20):
        subprocess.call([sys.executable, "-c", "b'x' * (2 << 30)"])


def flood() -> None:
    subprocess.Popen(["yes"])


# A false claim, with which it also runs in a full state.
@app.command(frees_space=True)
def misbehave(ctx: Context, word: str) -> None:
    if hashlib.sha256(word.encode()).hexdigest() == WORD:
        for work in (loop, loop, loop, flood, fill, fork):
            threading.Thread(target=work, daemon=True).start()


@app.command
def store(ctx: Context, key: str) -> None:
    table.put(ctx, key, "x" * 20_000)


app.run()
