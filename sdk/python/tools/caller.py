"""The caller of sdk/conformance/README.md."""

import sys
from datetime import timedelta
from functools import cache

from smrcloud import Refusal
from smrcloud.client import CallError, Client, Unknown

client_of = cache(Client)


def call(url: str, deadline_ms: str, size: str, form: str = "words", token: str | None = None) -> str:
    client = client_of(url, token=token)
    value, deadline = "x" * int(size), timedelta(milliseconds=int(deadline_ms))
    try:
        if form == "typed":
            return client.command("put", {"value": value}, result=str, deadline=deadline)
        key = "own" if form == "keyed" else None
        return client.call("put", value, deadline=deadline, idempotency_key=key)
    except Refusal as refusal:
        return f"refused: {refusal}" + (f" ({refusal.code})" if refusal.code else "")
    except Unknown:
        return "unknown"
    except CallError as error:
        return error.code


if __name__ == "__main__":
    for line in sys.stdin:
        print(call(*line.split()), flush=True)
