"""The exceptions of handlers and of proofs."""

import re

REFUSAL_PREFIX = "error: "

_CODE = re.compile(r"[A-Za-z0-9_.-]{1,64}")


class Refusal(Exception):
    """The application declines a command. The caller gets the text, and the program's own `code`.

    A handler raises it, and the client raises it again at the caller. Earlier writes of the command stay,
    unless the application is atomic.
    """

    code: str | None = None

    def __init__(self, *args: object, code: str | None = None) -> None:
        super().__init__(*args)
        if code is not None:
            if not _CODE.fullmatch(code):
                raise ValueError(f"a code has 1 to 64 ASCII letters, digits, `_`, `-` and `.`, not {code!r}")
            self.code = code


class OutOfRange(OverflowError):
    """A counter would leave the range from 0 to 2^53 - 1. It is unchanged."""


class LossyWrite(ValueError):
    """A value was not written, since it would be read as another one. The text names the field."""

    def __init__(self, message: str, field: str = "") -> None:
        super().__init__(message)
        self.field = field


class InvalidProof(Exception):
    """A proof does not show that the service gave a reply."""


class Aborted(BaseException):
    """Unwinds a handler whose run is over. It passes `except Exception`."""
