"""The client: submits transactions, reads, subscribes and fetches proof files."""
from __future__ import annotations

import json
import os
import re
import ssl
import time
from dataclasses import replace
from pathlib import Path
from typing import Any, Iterable

from .connections import Signer
from .credentials import Token
from .encoding import MALFORMED, canonical_json, read_json, reason_of, require
from .errors import BadInput, Rejected, Unavailable
from .failover import Failover, Unconfirmed
from .manifest import Manifest
from .proofs import Result, Value, read_value, value_fact, verify_proof
from .subscription import Subscription
from .transactions import SigningKey, Transaction, checked_keys
from .verifier import Verifier, fetch_chain, require_proof

MAX_TIMEOUT_SECONDS = 86_400
MAX_SIGNER_WAIT_MS = 300_000
MAX_FILTERS = 64


class Client:
    """A client of a cluster. Threads may share it, and it needs no closing.

    addresses: the APIs of the signers, as `https://host:port` or `http://127.0.0.1:port`.
               With `tls` or `http://`, they must be in the order of the manifest.
    manifest:  a manifest of the cluster that you trust.
    token:     needed for every request.
    verify:    whether results and values need a proof. Each proof takes a fraction of a second.
    timeout:   how many seconds a call keeps trying the signers.
    tls:       checks web certificates. By default, a server must prove a link key of the manifest.
    """

    def __init__(self, addresses: Iterable[str], manifest: Manifest, token: str | None = None, *,
                 verify: bool = True, timeout: float = 10.0, tls: ssl.SSLContext | None = None) -> None:
        if isinstance(addresses, str): raise BadInput(f'expected a list of addresses; write [{addresses!r}]')
        if not isinstance(manifest, Manifest): raise BadInput('the manifest must be a Manifest; use Manifest.load(path)')
        token = token and token.strip()
        urls = list(addresses)
        secret = Token(token, all(str(url).startswith('http:') for url in urls)) if token else None
        if not isinstance(timeout, (int, float)) or not 0 < timeout <= MAX_TIMEOUT_SECONDS:
            raise BadInput(f'the timeout is {timeout!r}, but must be above 0 and at most {MAX_TIMEOUT_SECONDS} seconds')
        verifier = self._verifier = Verifier(manifest, verify)
        has_all = len(urls) == len(manifest.link_keys)
        signers = [Signer(url, secret, lambda: verifier.manifest, tls, manifest.link_keys[i] if has_all else None)
                   for i, url in enumerate(urls)]
        if not signers: raise BadInput('a client needs the address of at least one signer')
        self._failover = Failover(signers, lambda: verifier.manifest.threshold if verify else 1, is_trusting=not verify)
        self._timeout = timeout

    @classmethod
    def from_folder(cls, folder: str | os.PathLike[str], token: str | None = None, **options: Any) -> Client:
        """Reads the folder that `musig cluster up` or `musig cluster connect` has written, once.

        A signer of a local cluster gets no request until it has proved that it knows the folder's token."""
        path = Path(folder).expanduser()
        try:
            cluster = read_json(path / 'cluster.json')
            urls = {bytes.fromhex(signer['publicKey']): signer['url'] for signer in cluster['signers']}
            manifest_file = path / [cluster, *cluster.get('epochs', [])][-1]['manifest']
            token_file = path / cluster.get('tokenFile', 'token')
            folder_token = token_file.read_text('utf-8').strip() if os.access(token_file, os.R_OK) else None
        except (OSError, *MALFORMED) as error:
            raise BadInput(f'cannot read the cluster in {path}: {reason_of(error)}') from error
        manifest = Manifest.load(manifest_file)
        addresses = [urls[key] for key in manifest.keys if key in urls]
        client = cls(addresses, manifest, folder_token if token is None else token, **options)
        if all(address.startswith('http:') for address in addresses):
            for signer in client._failover.signers: signer.local_token = folder_token
        return client

    @property
    def manifest(self) -> Manifest:
        """The trusted manifest, or a later one under which a proof has verified."""
        return self._verifier.manifest

    def transaction(self, keys: Iterable[str], payload: Any, key: SigningKey | None = None, *,
                    expires_in: float | None = None) -> Transaction:
        """Creates a transaction for this cluster, signed with `key`. See `Transaction.create`."""
        return Transaction.create(self.manifest, keys, payload, key, expires_in=expires_in)

    def submit(self, transaction: Transaction, *, again: bool = False) -> Result:
        """Submits a transaction, and waits for its execution. Check `ok` of the result.

        If a signer fails, the next one gets the same transaction, which is executed only once. Set
        `again` if you have submitted it before, so that no error of this call counts as definite."""
        if not isinstance(transaction, Transaction) or not transaction.keys:
            raise BadInput('expected a Transaction with at least one key; create one with client.transaction')
        body = {'transaction': transaction.to_json()}
        def attempt(signer: Signer, deadline: float) -> Result:
            response = signer.call('/api/transactions', self._parameters(deadline), deadline, body)
            return replace(self._result(signer, transaction.id, response), transaction=transaction)
        return self._failover.ask(attempt, self._timeout, is_write=True, may_be_admitted=again)

    def wait(self, tx_id: str) -> Result:
        """Waits for the execution of a transaction that was submitted before. No error is definite."""
        path = path_of(tx_id)
        def attempt(signer: Signer, deadline: float) -> Result:
            return self._result(signer, tx_id, signer.call(path, self._parameters(deadline), deadline))
        return self._failover.ask(attempt, self._timeout, is_write=True, may_be_admitted=True)

    def read(self, key: str, *, fresh: bool = True) -> Value:
        """Reads the current value of a key of a keyed state machine: the latest that a majority proves.

        With `fresh=False`, one signer suffices. A Byzantine one can then prove an old value, but
        none from before a result or value of that key that this client has verified."""
        [key], verifier = checked_keys([key]), self._verifier
        floor = verifier.heights.of(key)
        proved: dict[object, Value] = {}
        checked: list[Any] = []
        def attempt(signer: Signer, deadline: float) -> Value:
            parameters = {'key': key, **({'fresh': ''} if fresh else {}), **self._parameters(deadline)}
            response = signer.call('/api/values', parameters, deadline)
            [entry] = response['values']
            value = read_value(entry, verifier.is_on)
            require(value.key == key, 'it is about another key')
            if not verifier.is_on: return value
            fact = value_fact(entry)
            if fact not in checked:
                verifier.check(signer, response, [fact])
                checked.append(fact)
            if (value.epoch, value.height) < floor: raise Unavailable('the value is older than one that the client has seen')
            proved[signer.identity] = value
            if fresh and len(proved) < self.manifest.threshold:
                raise Unconfirmed(f'{self.manifest.threshold} signers must confirm that the value is current; '
                                  'to accept one that may be out of date, give fresh=False')
            latest = max(proved.values(), key=lambda one: (one.epoch, one.height))
            verifier.heights.record(latest.epoch, {key: latest.height})
            return latest
        return self._failover.ask(attempt, self._timeout)

    def query(self, path: str) -> Any:
        """Returns the current answer to a query of the state machine, on which a majority agrees.

        A client that does not verify returns the answer of one signer."""
        senders: dict[str, set[object]] = {}
        def attempt(signer: Signer, deadline: float) -> Any:
            parameters = {'path': path, 'fresh': '', 'timeoutMs': wait_ms(deadline)}
            value = signer.call('/api/query', parameters, deadline)['value']
            agreeing = senders.setdefault(json.dumps(value, sort_keys=True), set())
            agreeing.add(signer.identity)
            if self._verifier.is_on and len(agreeing) < self.manifest.threshold:
                raise Unconfirmed(f'{self.manifest.threshold} signers must give the same answer; '
                                  'to trust one signer, give the client verify=False')
            return value
        return self._failover.ask(attempt, self._timeout)

    def subscribe(self, *, keys: Iterable[str] = (), prefixes: Iterable[str] = (), after: str | None = None) -> Subscription:
        """Subscribes to the transactions with one of these keys or key prefixes, or else to all.

        `after` is the `cursor` of a result, or 'start'. By default, the subscription begins now."""
        keys, prefixes = checked_keys(keys), checked_keys(prefixes)
        if len(keys) + len(prefixes) > MAX_FILTERS:
            raise BadInput(f'{len(keys) + len(prefixes)} keys and prefixes; a subscription has at most {MAX_FILTERS}')
        return Subscription(self._failover, self._verifier, keys, prefixes, after, self._timeout)

    def prove(self, tx_id: str, genesis: Manifest) -> dict[str, Any]:
        """Returns a proof file of an executed transaction, for `verify_proof` or `musig verify proof`.

        `genesis` is the cluster's manifest of epoch 0, against which the file has been checked."""
        path = path_of(tx_id)
        if genesis.epoch != 0 or genesis.cluster != self.manifest.cluster:
            raise BadInput(f'the manifest of epoch {genesis.epoch} is not the genesis manifest of this cluster')
        def attempt(signer: Signer, deadline: float) -> dict[str, Any]:
            response = signer.call(path, {'prove': '', 'timeoutMs': wait_ms(deadline)}, deadline)
            result = self._result(signer, tx_id, response, verify=True)
            if result.transaction is None: raise Unavailable('the signer does not have the content of the transaction')
            transaction = {name: value for name, value in result.transaction.to_json().items() if name != 'signature'}
            file = {
                'schema': 1, 'clusterId': genesis.cluster.hex(), 'type': 'receipt', 'transaction': transaction,
                'batch': response['batches'][0], 'index': result.index, 'position': result.position,
                'receipt': None if result.receipt is None else canonical_json(result.receipt),
                'proof': response['proof'], 'reconfigurations': fetch_chain(signer, 0, response['proof']['epoch'])}
            verify_proof(genesis, file)
            return file
        return self._failover.ask(attempt, self._timeout)

    def _parameters(self, deadline: float) -> dict[str, Any]:
        return {'timeoutMs': wait_ms(deadline), **({'prove': ''} if self._verifier.is_on else {})}

    def _result(self, sender: Signer, tx_id: str, response: Any, verify: bool = False) -> Result:
        require(response['txId'] == tx_id, 'it is about another transaction')
        if response['status'] == 'rejected': raise Rejected(repr(response.get('reason'))[:300])
        if response['status'] != 'executed': raise Unavailable('the transaction is not executed yet', definite=False)
        if not (verify or self._verifier.is_on): return self._verifier.result(response)
        require_proof(response)
        [batch] = response['batches']
        return self._verifier.results(sender, [response], batch, response)[0]


def path_of(tx_id: str) -> str:
    if not isinstance(tx_id, str) or not re.fullmatch('[0-9a-f]{64}', tx_id):
        raise BadInput(f'{tx_id!r:.80} is not a transaction id of 64 lower-case hex digits')
    return f'/api/transactions/{tx_id}'


def wait_ms(deadline: float) -> int:
    """How long a signer may wait. The rest of the time is for its proof and its response."""
    return min(MAX_SIGNER_WAIT_MS, max(1, int(700 * (deadline - time.monotonic()))))
