"""BLS12-381 signatures of the suite BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_, by an optional library.

Both libraries refuse points outside their subgroup, and the point at infinity as a key.
"""

import sys
from importlib.util import find_spec


def is_signed(*, key: bytes, message: bytes, signature: bytes) -> bool:
    if find_spec("blspy"):
        return _by_blspy(key, message, signature)
    if find_spec("py_ecc"):
        return _by_py_ecc(key, message, signature)
    raise ImportError("verify needs a BLS library: install the SDK with its extra [verify]")


def _by_blspy(key: bytes, message: bytes, signature: bytes) -> bool:
    from blspy import G1Element, G2Element, PopSchemeMPL

    try:
        return bool(PopSchemeMPL.verify(G1Element.from_bytes(key), message, G2Element.from_bytes(signature)))
    except ValueError:  # The bytes are no point.
        return False


def _by_py_ecc(key: bytes, message: bytes, signature: bytes) -> bool:
    # The import raises the limit so far that deeply nested JSON would overflow the stack.
    recursion_limit = sys.getrecursionlimit()
    from py_ecc.bls import G2ProofOfPossession

    sys.setrecursionlimit(recursion_limit)
    return bool(G2ProofOfPossession.Verify(key, message, signature))
