"""Writes and reads the values of a typed table, cell, stream or migration."""

from contextlib import suppress
from typing import Any

from pydantic_core import from_json

from ._agreed import branch
from ._changes import Change, changes, refuse
from ._codec import Codec, naming_the_field, read_with_decimals, write_exactly
from ._digit_dates import REASON
from ._types import JsonType, may_have_long_number
from ._unknown_fields import Addition, additions, has_read_unknown, may_have_unknown, remember


class StoredType:
    def __init__(self, kind: JsonType, *, keeps_fields: bool) -> None:
        self._type = kind
        self._validate = kind.validator.validate_json
        self._reads_plainly = bool(kind.direct and kind.direct.reads_plainly)
        # Only a float can round a number.
        self._may_round = bool(kind.direct and kind.direct.has_float)
        self._keeps_fields = keeps_fields and kind.shape.has_records
        self._write = naming_the_field(write_exactly, kind.place)

    def codec(self) -> Codec[Any]:
        return Codec(self._encode, self._decode, self._encode_again, self._type.row_schema)

    def _encode(self, value: object) -> bytes:
        direct = self._type.direct
        if direct and not has_read_unknown() and (text := direct.write(value, self._type.read)):
            return text.encode()
        written = self._type.stored_form(value)
        text = self._write(written)
        # A value that fails here would fail each later read.
        read = self._type.read(text)
        refuse(changes(self._type.shape, value, read), self._type.place)
        if self._keeps_fields and (unknown := additions(self._type.shape, value, written)):
            self._add(unknown, written, self._read_aside(text))
            text = write_exactly(written)
        return text.encode()

    def _decode(self, data: bytes) -> Any:
        if self._reads_plainly and not (self._may_round and may_have_long_number(data)):
            # Only a row with unknown fields, or an unreadable one, needs the general path.
            try:
                return self._validate(data, extra="forbid")
            except ValueError:
                pass
        text = data.decode()
        value = self._type.read_exactly(text)
        self._check_dates(value, text)
        if self._keeps_fields and may_have_unknown(self._type.shape, from_json(data)):
            # A value that its type cannot write is still readable.
            with suppress(Exception), branch(b"check"):
                written = self._type.stored_form(value)
                remember(self._type.shape, value, written=written, stored=read_with_decimals(text))
        return value

    def _encode_again(self, data: bytes) -> bytes:
        text, direct = data.decode(), self._type.direct
        value = self._type.read_exactly(text)
        written = direct.write(value) if direct else None
        if written == text:
            return data
        self._check_dates(value, text)
        try:
            return (written or write_exactly(self._type.stored_form(value))).encode()
        except Exception:
            # A command can read the value, and loses no field, since it cannot write it.
            return data

    def _check_dates(self, value: object, text: str) -> None:
        for path in self._type.digit_dates(value, text):
            subject = Change(REASON, path).subject(self._type.place)
            raise ValueError(f"{subject}: {REASON}")

    def _add(self, unknown: list[Addition], written: object, expected: object) -> None:
        """Leaves out a field that would undo the write, such as a former name that a validator reads."""
        if not self._try_adding(unknown, written, expected):
            for field in dict.fromkeys((each.record, each.key) for each in unknown):
                alike = [each for each in unknown if (each.record, each.key) == field]
                self._try_adding(alike, written, expected)

    def _try_adding(self, unknown: list[Addition], written: object, expected: object) -> bool:
        for each in unknown:
            each.target[each.key] = each.value
        with suppress(Exception):
            if not changes(self._type.shape, expected, self._read_aside(write_exactly(written))):
                return True
        for each in unknown:
            del each.target[each.key]
        return False

    def _read_aside(self, text: str) -> Any:
        """Validators get the same clock and ids each time, and take none from the handler."""
        with branch(b"check"):
            return self._type.read(text)
