"""A program with its own lock, memory and snapshot."""

import json

from smrcloud import Application, Context

app = Application("tally", atomic=False)
lock = app.mutex("counts")
counts: dict[str, int] = {}


def restore(state: bytes) -> None:
    counts.clear()
    counts.update(json.loads(state))


app.memory(lambda: json.dumps(counts, sort_keys=True).encode(), restore)


@app.command
def count(ctx: Context, word: str) -> int:
    with lock.lock(ctx):
        counts[word] = counts.get(word, 0) + 1
        return counts[word]


app.run()
