"""Checks the proof of a reply. examples/verify_reply.py in the repository explains the format."""

import binascii
import hashlib
from collections.abc import Mapping

from ._bls import is_signed
from ._errors import REFUSAL_PREFIX, InvalidProof, Refusal

_DIGEST_BYTES = 32
_CLIENT_BYTES = 32
_SERVICE_BYTES = 32
_KEY_BYTES = 48
_SIGNATURE_BYTES = 96

_LEAF = b"\x00"
_INNER_NODE = b"\x01"
_ANSWER = b"\x00"

# It precedes a result that would otherwise look like a refusal, or like a result with this mark.
_RESULT_MARK = b"\xffresult\xff"
_BEFORE_CODE = b"\xff"

# Under this key, the signature at infinity fits every message.
_KEY_AT_INFINITY = b"\xc0" + bytes(_KEY_BYTES - 1)


def verify(proof: Mapping[str, object], service: bytes | str, service_key: bytes | str) -> bytes:
    """Returns the result that the service signed. Raises `Refusal` if it signed one, or else `InvalidProof`.

    `service` and `service_key` are bytes or hexadecimal digits. Take them from the service's descriptor,
    never from the proof. A proof names its command by `client`, `session` and `number`, not by its words.
    """
    service = _bytes("service", _as_digits(service), _SERVICE_BYTES)
    service_key = _bytes("service_key", _as_digits(service_key), _KEY_BYTES)
    if service_key == _KEY_AT_INFINITY:
        raise InvalidProof("service_key is the point at infinity")
    if not isinstance(proof, Mapping):
        raise InvalidProof("the proof is not a JSON object")

    outcome = _bytes("outcome", proof.get("outcome"))
    client = _bytes("client", proof.get("client"), _CLIENT_BYTES)
    session, number, slot = (
        _integer(proof, name, 64).to_bytes(8, "little") for name in ("session", "number", "slot")
    )
    index, count = _integer(proof, "index", 32), _integer(proof, "count", 32)
    signature = _bytes("signature", proof.get("signature"), _SIGNATURE_BYTES)

    leaf = _sha256(_LEAF, client, session, number, _sha256(outcome))
    root = _root(leaf, _siblings(proof), index=index, count=count)
    statement = _sha256(b"SMRCLOUD-REPLY-V1", service, slot, root, count.to_bytes(4, "little"))
    if not is_signed(key=service_key, message=statement, signature=signature):
        raise InvalidProof("the signature is not the service's over this reply")
    return _result(_answer(outcome))


def _root(leaf: bytes, siblings: list[bytes], *, index: int, count: int) -> bytes:
    """The root of the Merkle tree. The last node of a level moves up unchanged if it has no neighbour."""
    if index >= count:
        raise InvalidProof(f"index {index} is outside the {count} replies of the slot")
    node, unused = leaf, siblings[::-1]
    while count > 1:
        is_right = index % 2 == 1
        if is_right or index + 1 < count:
            if not unused:
                raise InvalidProof(f"{len(siblings)} siblings are too few")
            sibling = unused.pop()
            node = _sha256(_INNER_NODE, sibling + node if is_right else node + sibling)
        index, count = index // 2, (count + 1) // 2
    if unused:
        raise InvalidProof(f"{len(siblings)} siblings are too many")
    return node


def _answer(outcome: bytes) -> bytes:
    header, answer = outcome[:5], outcome[5:]
    if header != _ANSWER + len(answer).to_bytes(4, "little"):
        raise InvalidProof("the signed outcome is not an answer of the application")
    return answer


def _result(answer: bytes) -> bytes:
    if not answer.startswith(REFUSAL_PREFIX.encode()):
        return answer.removeprefix(_RESULT_MARK)
    reason, _, code = answer.removeprefix(REFUSAL_PREFIX.encode()).partition(_BEFORE_CODE)
    raise Refusal(reason.decode(errors="replace"), code=code.decode() or None)


def _siblings(proof: Mapping[str, object]) -> list[bytes]:
    siblings = proof.get("siblings")
    if not isinstance(siblings, list):
        raise InvalidProof("siblings is not a list")
    return [_bytes("a sibling", sibling, _DIGEST_BYTES) for sibling in siblings]


def _integer(proof: Mapping[str, object], name: str, bits: int) -> int:
    value = proof.get(name)
    # `isinstance` would accept True.
    if type(value) is not int or not 0 <= value < 1 << bits:
        raise InvalidProof(f"{name} is not an integer of {bits} bits")
    return value


def _bytes(name: str, digits: object, length: int | None = None) -> bytes:
    if not isinstance(digits, str):
        raise InvalidProof(f"{name} is not a text")
    try:
        # `bytes.fromhex` would skip blanks.
        value = binascii.unhexlify(digits)
    except ValueError:
        raise InvalidProof(f"{name} is not in hexadecimal digits") from None
    if length is not None and len(value) != length:
        raise InvalidProof(f"{name} has {len(value)} bytes instead of {length}")
    return value


def _as_digits(value: bytes | str) -> str:
    return value if isinstance(value, str) else value.hex()


def _sha256(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()
