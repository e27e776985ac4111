"""Turns the responses of a signer into results and values, and verifies them against the latest
manifest that follows from the trusted one (spec/protocol/clients.md, CLIENT-1 and CLIENT-2)."""
from __future__ import annotations

import threading
import time
from typing import Any

from .connections import Signer, printable
from .encoding import canonical_json, number, require
from .errors import MusigError, Unavailable
from .manifest import Manifest
from .proofs import Result, batch_fact, receipt_fact, statement_of
from .transactions import Transaction

CHAIN_SECONDS = 5.0
MAX_REMEMBERED_KEYS = 10_000


class Heights:
    """The latest (epoch, height) that was proved for each of the most recently used keys."""

    def __init__(self) -> None:
        self._heights: dict[str, tuple[int, int]] = {}
        self._lock = threading.Lock()

    def of(self, key: str) -> tuple[int, int]:
        with self._lock: return self._heights.get(key, (0, 0))

    def record(self, epoch: int, position: dict[str, int]) -> None:
        with self._lock:
            for key, height in position.items():
                self._heights[key] = max(self._heights.pop(key, (0, 0)), (epoch, height))
                if len(self._heights) > MAX_REMEMBERED_KEYS: del self._heights[next(iter(self._heights))]


class Verifier:
    """Its methods raise one of MALFORMED for a false response, and Unavailable for an unproved one."""

    def __init__(self, manifest: Manifest, is_on: bool) -> None:
        self.manifest = manifest
        self.is_on = is_on
        self.heights = Heights()
        self._lock = threading.Lock()
        # The proofs of consecutive batches often share one signature.
        self._last_verified: object = None

    def check(self, sender: Signer, response: Any, facts: list[str]) -> None:
        """Verifies that the proof in a response covers exactly these facts."""
        proof, manifest = require_proof(response), self.manifest
        epoch = number(proof['epoch'])
        if epoch < manifest.epoch:
            raise Unavailable(f'the proof is of epoch {epoch}, but the cluster is in epoch {manifest.epoch}', definite=False)
        if epoch > manifest.epoch: manifest = manifest.follow(fetch_chain(sender, manifest.epoch, epoch), epoch)
        message = statement_of(manifest, proof, facts)
        signed = (message, proof['signers'], proof['signature'])
        if signed != self._last_verified: manifest.check_signature(message, proof, manifest.threshold)
        self._last_verified = signed
        # An approved step may never have been ordered, so only a valid proof confirms a chain.
        with self._lock:
            if manifest.epoch > self.manifest.epoch: self.manifest = manifest

    def results(self, sender: Signer, documents: list[Any], batch: Any, response: Any) -> list[Result]:
        """Verifies results of one batch. `response` has their proof."""
        facts = [batch_fact(batch)]
        for document in documents:
            text = canonical_json(document['receipt']) if document['position'] else None
            facts.append(receipt_fact(batch['batchId'], document['index'], document['txId'], document['position'], text))
        facts += [receipt_fact(batch['batchId'], one['index'], one['txId'], {}, None) for one in response.get('repeated', [])]
        self.check(sender, response, facts)
        for document in documents: self.heights.record(batch['epoch'], document['position'])
        return [self.result({**document, 'batchId': batch['batchId']}, verified=True) for document in documents]

    def result(self, document: Any, verified: bool = False) -> Result:
        """Reads one result, and checks that its content belongs to its id."""
        transaction = None
        if 'payload' in document:
            try:
                transaction = Transaction.from_json(self.manifest, {**document, 'deps': document['keys'], 'signature': None})
            except MusigError as error:
                raise ValueError(str(error)) from error
            require(transaction.id == document['txId'], 'the content of a transaction does not match its id')
        receipt = None if verified and not document['position'] else document['receipt']
        require(receipt is None or isinstance(receipt, dict), 'the receipt is not an object')
        return Result(document['txId'], receipt, document['position'], document['batchId'], document['index'], transaction, verified)


def require_proof(response: Any) -> Any:
    if response.get('proof') is None:
        reason = printable(response.get('unproved', 'it is too old; upgrade it, or use verify=False'))
        raise Unavailable(f'the signer has no proof: {reason}', definite=False)
    return response['proof']


def fetch_chain(sender: Signer, after: int, until: int) -> Any:
    parameters = {'after': after, 'until': until}
    try:
        return sender.call('/api/reconfigurations', parameters, time.monotonic() + CHAIN_SECONDS)['reconfigurations']
    except MusigError as error:
        # The error of this request says nothing about the transaction.
        raise Unavailable(f'the signer cannot show how epoch {after} led to {until}: {error}', definite=False) from error
