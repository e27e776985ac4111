"""Transactions, their ids and their signatures (spec/protocol/batches.md)."""
from __future__ import annotations

import os
import time
import unicodedata
from dataclasses import dataclass, replace
from typing import Any, Iterable

from .encoding import MALFORMED, binary, canonical_json, decoded, digest, parse_json, read_json, reason_of, require
from .errors import BadInput
from .manifest import Manifest

MAX_KEYS = 64
MAX_KEY_BYTES = 128
MAX_PAYLOAD_BYTES = 256 * 1024
MAX_EXPIRES_IN_SECONDS = 100 * 365 * 86_400


class SigningKey:
    """A client's Ed25519 key. `secret` has 32 bytes."""

    def __init__(self, secret: bytes) -> None:
        # Imported here, so that verifying a proof file needs only the standard library.
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
        from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
        if not isinstance(secret, bytes) or len(secret) != 32: raise BadInput('a secret key must be 32 bytes')
        self._key = Ed25519PrivateKey.from_private_bytes(secret)
        self.secret = secret
        self.public_key: bytes = self._key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)

    @classmethod
    def generate(cls) -> SigningKey:
        return cls(os.urandom(32))

    @classmethod
    def load(cls, path: str | os.PathLike[str]) -> SigningKey:
        """Reads the file of `musig keys export NAME --insecure --out FILE`."""
        try:
            document = read_json(path)
            require(document.get('kind') == 'client', 'it is not the key of a client')
            require('secretKey' in document, 'it is encrypted; use musig keys export NAME --insecure --out FILE')
            return cls(bytes.fromhex(document['secretKey']))
        except (OSError, *MALFORMED) as error:
            raise BadInput(f'cannot read the key {path}: {reason_of(error)}') from error

    def sign(self, message: bytes) -> bytes:
        return self._key.sign(message)


@dataclass(frozen=True)
class Transaction:
    """A transaction for one cluster. It is executed at most once, however often it is submitted."""

    id: str
    keys: tuple[str, ...]
    payload: bytes
    sender: bytes | None
    nonce: bytes
    expiry: int | None
    signature: bytes | None = None

    @classmethod
    def create(cls, manifest: Manifest, keys: Iterable[str], payload: Any, key: SigningKey | None = None, *,
               expires_in: float | None = None) -> Transaction:
        """Creates a transaction with a random nonce. A payload that is not bytes is sent as JSON.

        `expires_in` is in seconds. By default, only a cluster with retention gets an expiry."""
        try:
            data = bytes(payload) if isinstance(payload, (bytes, bytearray)) else canonical_json(payload).encode()
            require(len(data) <= MAX_PAYLOAD_BYTES, f'it has {len(data)} bytes; the limit is {MAX_PAYLOAD_BYTES}')
        except (ValueError, RecursionError) as error:
            raise BadInput(f'the payload is invalid: {error}') from error
        deps = checked_keys(keys)
        if not 1 <= len(deps) <= MAX_KEYS:
            raise BadInput(f'a transaction needs 1 to {MAX_KEYS} keys, not {len(deps)}; without a key, a retry could execute it twice')
        if expires_in is None and manifest.retention_seconds is not None:
            expires_in = min(3600, max(30, manifest.retention_seconds // 2))
        if expires_in is not None and not (isinstance(expires_in, (int, float)) and 0 <= expires_in <= MAX_EXPIRES_IN_SECONDS):
            raise BadInput(f'expires_in is {expires_in!r}, not from 0 to {MAX_EXPIRES_IN_SECONDS} seconds')
        unsigned = cls.from_json(manifest, {
            'deps': deps, 'payload': data.hex(), 'client': key.public_key.hex() if key else None,
            'nonce': os.urandom(16).hex(), 'expiry': None if expires_in is None else int(time.time() + expires_in)})
        return replace(unsigned, signature=key.sign(bytes.fromhex(unsigned.id))) if key else unsigned

    @classmethod
    def from_json(cls, manifest: Manifest, document: dict[str, Any]) -> Transaction:
        """Reads the output of `to_json`, and computes the id. Does not verify the signature."""
        try:
            content = decoded({name: document[name] for name in ('deps', 'payload', 'client', 'nonce', 'expiry')})
            signature = document.get('signature')
            return cls(digest('musig/v1/transaction', manifest.cluster, content).hex(), tuple(content['deps']),
                       content['payload'], content['client'], content['nonce'], content['expiry'],
                       None if signature is None else binary(signature))
        except MALFORMED as error:
            raise BadInput(f'the transaction is invalid: {reason_of(error)}') from error

    def to_json(self) -> dict[str, Any]:
        """Returns the form of the HTTP API. Save it to submit the transaction again after a crash."""
        return {
            'deps': list(self.keys), 'payload': self.payload.hex(), 'client': self.sender and self.sender.hex(),
            'nonce': self.nonce.hex(), 'expiry': self.expiry, 'signature': self.signature and self.signature.hex()}

    @property
    def json(self) -> Any:
        """The payload as a JSON value, or None if it is not JSON."""
        try:
            return parse_json(self.payload.decode())
        except (ValueError, RecursionError):
            return None


def checked_keys(keys: Iterable[str]) -> list[str]:
    """Returns dependency keys in NFC, without duplicates, in the order of their UTF-8 bytes."""
    if isinstance(keys, (str, bytes)): raise BadInput(f'expected a list of keys; write [{keys!r}]')
    try:
        encoded = sorted({unicodedata.normalize('NFC', key).encode() for key in keys})
    except (TypeError, UnicodeError) as error:
        raise BadInput(f'a key must be valid text: {error}') from error
    for key in encoded:
        if not 1 <= len(key) <= MAX_KEY_BYTES:
            raise BadInput(f'the key {key.decode()!r:.80} has {len(key)} bytes, not 1 to {MAX_KEY_BYTES}')
    return [key.decode() for key in encoded]
