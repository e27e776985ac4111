"""Results and values, the facts that they state, and proofs of these facts
(docs/reference/proof-verifier.md)."""
from __future__ import annotations

from dataclasses import dataclass
from hashlib import sha256
from typing import Any

from .encoding import MALFORMED, binary, canonical_json, digest, fields, number, parse_json, reason_of, require
from .errors import VerificationFailed
from .manifest import Manifest
from .transactions import Transaction


@dataclass(frozen=True)
class Result:
    """An executed transaction. If `verified` is true, a proof covers all fields but `cursor`."""

    id: str
    # The state machine's result. None if the transaction has no keys and the client verifies.
    receipt: dict[str, Any] | None
    # For each key, the position of the transaction's batch among the batches on that key.
    position: dict[str, int]
    batch_id: str | None
    index: int | None
    # None only if the signer has pruned the transaction or left it out.
    transaction: Transaction | None
    verified: bool
    # In a subscription, the value for `after` with which a new one continues after this result.
    cursor: str | None = None

    @property
    def ok(self) -> bool:
        """Whether the state machine accepted the transaction."""
        return self.receipt is not None and self.receipt.get('ok') is True


@dataclass(frozen=True)
class Value:
    """The value that a key had after `height` batches on it. None if it had no value."""

    key: str
    value: Any
    epoch: int
    height: int
    verified: bool


def hashed(tag: str, text: str) -> str:
    return sha256(f'{tag}\0{text}'.encode()).hexdigest()


def batch_fact(batch: Any) -> str:
    batch_id, *numbers = fields(batch, 'batchId epoch initiator sequence receipts')
    return canonical_json(['batch', batch_id, *map(number, numbers)])


def receipt_fact(batch_id: Any, index: Any, tx_id: Any, position: Any, receipt_text: str | None) -> str:
    heights = {key: number(height) for key, height in position.items()}
    return canonical_json(['receipt', batch_id, number(index), tx_id, heights])[:-1] + f",{receipt_text or 'null'}]"


def value_fact(value: Any) -> str:
    key, epoch, height, text = fields(value, 'key epoch height text')
    require(text is None or isinstance(text, str), 'a value is not text')
    value_hash = None if text is None else hashed('musig/v1/entry', f'[{canonical_json(key)},{text}]')
    return canonical_json(['value', number(epoch), key, number(height), value_hash])


def read_value(value: Any, verified: bool) -> Value:
    text = value['text']
    return Value(value['key'], None if text is None else parse_json(text), value['epoch'], value['height'], verified)


def root_of(tree: Any, facts: list[str]) -> bytes:
    """Returns the root of a pruned tree, which must refer to each fact exactly once."""
    used = []
    def hash_of(node: Any, depth: int) -> str:
        if isinstance(node, str):
            require(len(binary(node)) == 32, 'a hash in the tree is malformed')
            return node
        if not isinstance(node, list):
            require(number(node) < len(facts), 'the tree refers to an unknown fact')
            used.append(node)
            return hashed('musig/v1/fact', facts[node])
        is_pair = len(node) == 2 and depth < 32 and not all(isinstance(child, str) for child in node)
        require(is_pair, 'a pair in the tree is malformed')
        return hashed('musig/v1/fact-pair', hash_of(node[0], depth + 1) + hash_of(node[1], depth + 1))
    root = hash_of(tree, 0)
    require(facts and sorted(used) == list(range(len(facts))), 'the tree does not refer to each fact once')
    return binary(root)


def statement_of(manifest: Manifest, proof: Any, facts: list[str]) -> bytes:
    """Returns the message that a threshold of the manifest's signers must have signed."""
    epoch, _, _, tree = fields(proof, 'epoch signers signature tree')
    content = {'epoch': number(epoch), 'base': manifest.operator_base, 'root': root_of(tree, facts)}
    return digest('musig/v1/results', manifest.cluster, content)


def verify_proof(genesis: Manifest, file: Any) -> Result | list[Value]:
    """Returns what a parsed proof file proves. Needs no cluster, only its manifest of epoch 0.

    Raises VerificationFailed if the file proves nothing."""
    try:
        claim = {'receipt': 'transaction batch index position receipt', 'values': 'values'}[file['type']]
        schema, _, cluster, proof, chain, *_ = fields(file, f'schema type clusterId proof reconfigurations {claim}')
        require(number(schema) == 1, f'schema {schema} is not supported')
        is_genesis = genesis.epoch == 0 and binary(cluster) == genesis.cluster
        require(is_genesis, 'the manifest is not the genesis manifest of the proof')
        proved: Result | list[Value]
        if file['type'] == 'receipt':
            facts, proved = _receipt_claim(genesis, file)
        else:
            facts = [value_fact(value) for value in file['values']]
            proved = [read_value(value, True) for value in file['values']]
        manifest = genesis.follow(chain, proof['epoch'])
        manifest.check_signature(statement_of(manifest, proof, facts), proof, manifest.threshold)
        genesis.check_proofs()
        return proved
    except MALFORMED as error:
        raise VerificationFailed(reason_of(error)) from error


def _receipt_claim(genesis: Manifest, file: Any) -> tuple[list[str], Result]:
    batch, index, position, text = (file[name] for name in ('batch', 'index', 'position', 'receipt'))
    fields(file['transaction'], 'deps payload client nonce expiry')
    transaction = Transaction.from_json(genesis, file['transaction'])
    receipt = None if text is None else parse_json(text)
    require(text is None or (isinstance(text, str) and isinstance(receipt, dict)), 'the receipt is not an object')
    facts = [batch_fact(batch), receipt_fact(batch['batchId'], index, transaction.id, position, text)]
    return facts, Result(transaction.id, receipt, position, batch['batchId'], index, transaction, True)
