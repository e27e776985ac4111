"""A subscription to executed transactions, over Server-Sent Events (docs/api.md)."""
from __future__ import annotations

import http.client
import re
import threading
import time
from collections import deque
from dataclasses import replace
from typing import Any, Iterator

from .connections import MAX_RESPONSE_BYTES, Connection, Signer, lost, printable
from .encoding import MALFORMED, parse_json, require
from .errors import BadInput, MusigError, Unavailable, VerificationFailed
from .failover import PAUSE_SECONDS, Failover, false_response, log
from .proofs import Result
from .verifier import Heights, Verifier

# A silent signer may be frozen or cut off, so the subscription then moves to the next one.
IDLE_SECONDS = 10.0
MAX_TRANSACTIONS_PER_BATCH = 1024
MAX_BATCH_BYTES = 64 * 1024 * 1024
MAX_PARTIAL_BATCHES = 16
CURSOR = re.compile(r'[0-9]+-[0-9._]*~[0-9a-f]*(~[0-9a-f]{32}\.[0-9]{1,6})*')


class EventStream:
    """One connection of a subscription."""

    def __init__(self, signer: Signer, connection: Connection, response: http.client.HTTPResponse) -> None:
        self.signer, self.connection, self._response = signer, connection, response
        self.bytes_read = 0

    def read(self) -> tuple[str, str | None, Any]:
        """Returns the name, the id and the data of the next event."""
        event: dict[bytes, bytes] = {}
        while True:
            try:
                line = self._response.readline(MAX_RESPONSE_BYTES)
            except (OSError, ValueError, http.client.HTTPException) as error:
                raise lost(error) from error
            self.bytes_read += len(line)
            if not line.endswith(b'\n'): raise Unavailable('the stream ended')
            name, _, value = line.rstrip(b'\r\n').partition(b':')
            if name in (b'event', b'id', b'data'): event[name] = value.removeprefix(b' ')
            if line.strip(): continue
            if b'data' in event: break
            event = {}
        kind, data = event.get(b'event', b'message').decode(), parse_json(event[b'data'])
        if kind == 'end': raise Unavailable(f"the signer ended the stream: {printable(data['message'])}")
        cursor = event[b'id'].decode() if b'id' in event else None
        require(cursor is None or CURSOR.fullmatch(cursor), 'a cursor is malformed')
        return kind, cursor, data


class Subscription(Iterator[Result]):
    """Iterates over executed transactions, and resumes at another signer without a gap.

    During an outage, the iteration waits and logs warnings. It raises CursorLost, Unauthorized, or
    VerificationFailed if every signer sends false events. It ends after `close`."""

    def __init__(self, failover: Failover, verifier: Verifier, keys: list[str], prefixes: list[str],
                 after: str | None, timeout: float) -> None:
        if after is not None and not (isinstance(after, str) and (after == 'start' or CURSOR.fullmatch(after))):
            raise BadInput(f"{after!r:.80} is not a cursor; give the `cursor` of a result, or 'start'")
        self._failover, self._verifier, self._timeout = failover, verifier, timeout
        self._keys, self._prefixes = keys, prefixes
        # The cursor after everything that the iteration has returned.
        self.cursor = after or ''
        self._ready: deque[Result] = deque()
        self._heights = Heights()
        self._culprits: set[Signer] = set()
        self._closed = threading.Event()
        self._stream: EventStream | None = failover.ask(self._open, timeout)

    def __next__(self) -> Result:
        while not self._closed.is_set():
            if self._ready:
                result = self._ready.popleft()
                self.cursor = result.cursor or self.cursor
                return result
            self._advance()
        self._disconnect()
        raise StopIteration

    def close(self) -> None:
        """Ends the subscription. Another thread may call this to end the iteration."""
        self._closed.set()
        stream = self._stream
        if stream: stream.connection.interrupt()

    def __enter__(self) -> Subscription:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
        self._disconnect()

    def _open(self, signer: Signer, deadline: float) -> EventStream:
        parameters: dict[str, Any] = {'after': self.cursor, 'key': self._keys, 'prefix': self._prefixes}
        if self._verifier.is_on: parameters['prove'] = ''
        stream = EventStream(signer, *signer.open('/api/events', parameters, deadline))
        try:
            kind, cursor, _ = stream.read()
            require(kind == 'cursor' and cursor, 'the stream does not begin with a cursor')
        except BaseException:
            stream.connection.close()
            raise
        if self.cursor in ('', 'start'): self.cursor = cursor or ''
        return stream

    def _disconnect(self) -> None:
        stream, self._stream = self._stream, None
        if stream: stream.connection.close()

    def _advance(self) -> None:
        """Connects, or receives the next event or batch."""
        stream = self._stream
        if stream is None:
            try:
                self._stream = self._failover.ask(self._open, self._timeout)
            except Unavailable as error:
                log.warning('the subscription keeps trying: %s', error)
            return
        problem: MusigError
        try:
            return self._receive(stream)
        except MusigError as error:
            problem = error
        except MALFORMED as error:
            problem = false_response(error)
            self._culprits.add(stream.signer)
        self._disconnect()
        if self._closed.is_set(): return
        self._failover.avoid(stream.signer)
        (log.debug if problem.code == 'TIMED_OUT' else log.warning)('the subscription leaves %s: %s', stream.signer.address, problem)
        if len(self._culprits) == len(self._failover.signers):
            self._culprits.clear()
            raise VerificationFailed(f'every signer sends false events; at {stream.signer.address}, {problem}')
        self._closed.wait(PAUSE_SECONDS)

    def _receive(self, stream: EventStream) -> None:
        documents: list[Any] = []
        start = stream.bytes_read
        while True:
            stream.connection.deadline = time.monotonic() + IDLE_SECONDS
            kind, cursor, data = stream.read()
            if kind != 'message' or not self._verifier.is_on: break
            documents.append(data)
            is_bounded = len(documents) <= MAX_TRANSACTIONS_PER_BATCH and stream.bytes_read - start <= MAX_BATCH_BYTES
            require(is_bounded, 'a batch does not end')
        require(cursor and (kind == 'proof' or not documents), 'a batch has no proof or no cursor')
        results = []
        if kind == 'message': results = [self._verifier.result(data)]
        if kind == 'proof': results = self._new_results(stream.signer, documents, data)
        if not results:
            self.cursor = cursor or ''
            return
        self._culprits.clear()
        self._ready.extend(replace(result, cursor=inside_batch(self.cursor, result)) for result in results[:-1])
        self._ready.append(replace(results[-1], cursor=cursor))

    def _new_results(self, sender: Signer, documents: list[Any], end: Any) -> list[Result]:
        """Verifies a batch, and leaves out the part of it that the cursor covers."""
        batch = end['batch']
        results = self._verifier.results(sender, documents, batch, end)
        indexes = [document['index'] for document in documents]
        require(indexes == sorted(set(indexes)), 'the transactions of a batch are out of order')
        if not self._keys and not self._prefixes:
            require(len(results) + len(end['repeated']) == batch['receipts'], 'a batch is incomplete')
        for result in results:
            require(result.transaction and self._matches(result), 'a transaction lacks its content or was not requested')
            is_new = all((batch['epoch'], height) > self._heights.of(key) for key, height in result.position.items())
            require(is_new, 'a batch is repeated or out of order')
        for result in results: self._heights.record(batch['epoch'], result.position)
        received = partial_batches(self.cursor).get(batch['batchId'][:32], -1)
        return [result for result, index in zip(results, indexes) if index > received]

    def _matches(self, result: Result) -> bool:
        if not self._keys and not self._prefixes: return True
        return any(key in self._keys or key.startswith(tuple(self._prefixes)) for key in result.position)


def partial_batches(cursor: str) -> dict[str, int]:
    """Returns the last received index of each batch in a cursor `REACHED~HISTORY[~BATCH.INDEX]…`."""
    return {entry[:32]: int(entry[33:]) for entry in cursor.split('~')[2:]}


def inside_batch(cursor: str, result: Result) -> str:
    """Extends the cursor from before a batch up to one result. With proofs, a signer sends none."""
    prefix = (result.batch_id or '')[:32]
    others = [entry for entry in cursor.split('~')[2:] if not entry.startswith(prefix)]
    return '~'.join([*cursor.split('~')[:2], *others[1 - MAX_PARTIAL_BATCHES:], f'{prefix}.{result.index}'])
