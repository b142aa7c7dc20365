"""The caller of sdk/conformance/README.md."""

import sys
from datetime import timedelta

from smrcloud.client import CallError, Client, Unknown


def call(url: str, deadline_ms: str, size: str) -> str:
    try:
        return Client(url).call("put", "x" * int(size), deadline=timedelta(milliseconds=int(deadline_ms)))
    except Unknown:
        return "unknown"
    except CallError as error:
        return error.code


if __name__ == "__main__":
    for line in sys.stdin:
        print(call(*line.split()), flush=True)
