"""The encodings from which ids and signed statements are computed (spec/protocol/encoding.md)."""
from __future__ import annotations

import json
import math
import re
from decimal import Decimal
from hashlib import sha256
from os import PathLike
from typing import Any

BINARY_FIELDS = {'publicKey', 'linkKey', 'proof', 'linkSignature', 'transactions', 'payload', 'client', 'nonce'}

# What reading a document of the wrong shape can raise.
MALFORMED = (ValueError, KeyError, TypeError, AttributeError, IndexError, ArithmeticError, RecursionError)


def cbor(value: Any) -> bytes:
    """Encodes a value as deterministic CBOR (RFC 8949)."""
    def head(major: int, number: int) -> bytes:
        if number < 24: return bytes([major << 5 | number])
        size = min(size for size in (0, 1, 2, 3) if number < 1 << (8 << size))
        return bytes([major << 5 | 24 + size]) + number.to_bytes(1 << size, 'big')
    if value is None: return b'\xf6'
    if isinstance(value, bool): return b'\xf5' if value else b'\xf4'
    if isinstance(value, int): return head(0, value)
    if isinstance(value, bytes): return head(2, len(value)) + value
    if isinstance(value, str): return head(3, len(value.encode())) + value.encode()
    if isinstance(value, list): return head(4, len(value)) + b''.join(map(cbor, value))
    entries = sorted((cbor(key), cbor(item)) for key, item in value.items())
    return head(5, len(value)) + b''.join(key + item for key, item in entries)


def digest(tag: str, cluster: bytes, content: Any) -> bytes:
    """Returns the digest of a statement."""
    return sha256(tag.encode() + b'\0' + cluster + cbor(content)).digest()


def members(bitmap: str) -> list[int]:
    """Returns the indexes of the signers in a bitmap."""
    return [8 * i + bit for i, byte in enumerate(bytes.fromhex(bitmap)) for bit in range(8) if byte >> bit & 1]


def canonical_json(value: Any) -> str:
    """Returns the canonical JSON of a value (RFC 8785). Raises ValueError if JSON cannot hold it."""
    if isinstance(value, str):
        text = json.dumps(value, ensure_ascii=False)
        return re.sub('[\ud800-\udfff]', lambda half: f'\\u{ord(half[0]):04x}', text)
    if isinstance(value, float): return _number_text(value)
    # Plain loops take one stack frame for each level, so that a receipt's 500 levels fit Python's limit.
    parts = []
    if isinstance(value, (list, tuple)):
        for item in value: parts.append(canonical_json(item))
        return '[' + ','.join(parts) + ']'
    if isinstance(value, dict):
        require(all(isinstance(name, str) for name in value), 'the names in a JSON object must be text')
        names = sorted(value, key=lambda name: name.encode('utf-16-be', 'surrogatepass'))
        for name in names: parts.append(f'{canonical_json(name)}:{canonical_json(value[name])}')
        return '{' + ','.join(parts) + '}'
    require(value is None or isinstance(value, int), f'JSON cannot hold a value of the type {type(value).__name__}')
    return json.dumps(value)


def _number_text(value: float) -> str:
    """Writes the shortest digits, as Python does, but in the notation of JavaScript."""
    require(math.isfinite(value), f'JSON cannot hold the number {value}')
    if value == 0: return '0'
    if not 1e-6 <= abs(value) < 1e21: return repr(value).replace('e-0', 'e-')
    return format(Decimal(repr(value)), 'f').removesuffix('.0')


def parse_json(text: str | bytes) -> Any:
    """Parses JSON. Raises ValueError if an object has a name twice."""
    def without_repeated_names(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        named = dict(pairs)
        require(len(named) == len(pairs), 'an object has a name twice')
        return named
    return json.loads(text, object_pairs_hook=without_repeated_names)


def read_json(path: str | PathLike[str]) -> Any:
    with open(path, 'rb') as file: return parse_json(file.read())


def require(condition: object, reason: str) -> None:
    if not condition: raise ValueError(reason)


def reason_of(error: Exception) -> str:
    """Describes one of the errors in MALFORMED."""
    return str(error) if isinstance(error, (ValueError, OSError)) else f'the document is malformed ({error!r})'


def fields(value: Any, names: str) -> list[Any]:
    """Returns the values of an object that has exactly these fields."""
    require(isinstance(value, dict) and set(value) == set(names.split()), f'expected an object with the fields {names}')
    return [value[name] for name in names.split()]


def number(value: Any) -> int:
    require(type(value) is int and 0 <= value < 2 ** 53, f'{value!r:.80} is not a whole number')
    return int(value)


def binary(text: Any) -> bytes:
    is_hex = isinstance(text, str) and len(text) % 2 == 0 and re.fullmatch('[0-9a-f]*', text)
    require(is_hex, f'{text!r:.80} is not lower-case hex')
    return bytes.fromhex(text)


def decoded(value: Any, name: str | None = None) -> Any:
    """Turns the JSON form of a step or a transaction into the form that is encoded as CBOR."""
    if isinstance(value, dict): return {field: decoded(item, field) for field, item in value.items()}
    if isinstance(value, list): return [decoded(item, name) for item in value]
    if value is None: return None
    if name in BINARY_FIELDS: return binary(value)
    return value if isinstance(value, str) else number(value)
