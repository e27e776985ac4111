#!/usr/bin/env python3
"""Verifies a MuSig Paxos proof file, written from the specification alone.

    python3 proof.py PROOF.json GENESIS-MANIFEST.json
"""
import json
import re
import sys
from hashlib import sha256

import bls
from musig import Manifest, digest, members

STEP_FIELDS = {
    'evict': 'publicKey', 'admit': 'signer', 'replace': 'publicKey signer', 'renew': 'time',
    'retention': 'seconds', 'upgrade': 'machine', 'repair': 'machine transactions'}
SIGNER_FIELDS = 'name region publicKey linkKey proof linkSignature'
BINARY_FIELDS = {'publicKey', 'linkKey', 'proof', 'linkSignature', 'transactions', 'payload', 'client', 'nonce'}


def require(condition, reason):
    if not condition: raise ValueError(reason)


def fields(value, names):
    """Returns the values of an object that has exactly these fields."""
    require(isinstance(value, dict) and set(value) == set(names.split()), f'expected an object with the fields {names}')
    return [value[name] for name in names.split()]


def number(value):
    require(type(value) is int and 0 <= value < 2 ** 53, f'{value!r} is not a whole number')
    return value


def binary(text):
    require(isinstance(text, str) and re.fullmatch('([0-9a-f]{2})*', text), f'{text!r} is not lower-case hex')
    return bytes.fromhex(text)


def decoded(value, name=None):
    """Turns the JSON form of a step or a transaction into the form that is encoded as CBOR."""
    if isinstance(value, dict): return {field: decoded(item, field) for field, item in value.items()}
    if isinstance(value, list): return [decoded(item, name) for item in value]
    if value is None: return None
    if name in BINARY_FIELDS: return binary(value)
    return value if isinstance(value, str) else number(value)


def check_signature(manifest, message, signed, needed):
    bitmap, signature = binary(signed['signers']), binary(signed['signature'])
    signers = members(signed['signers'])
    require(len(bitmap) == (manifest.n + 7) // 8 and all(signer < manifest.n for signer in signers), 'unknown signers')
    require(len(signers) >= needed, f'{len(signers)} signatures, {needed} are needed')
    keys = [manifest.keys[signer] for signer in signers]
    require(len(signature) == 96 and bls.verify([(message, keys)], signature), 'a signature does not verify')


# The chain of reconfigurations (protocol/epochs.md, EPOCH-52 to EPOCH-54, and protocol/retention.md).

def has_retention(manifest):
    return 'retentionSeconds' in manifest.document


def operator_base(manifest):
    is_linked = has_retention(manifest) and manifest.epoch > 0
    return binary(manifest.document['succeeds']['manifest']) if is_linked else manifest.id


def successor(manifest, epoch, link, **changes):
    succeeds = {'clusterId': manifest.cluster.hex(), 'manifest': link.hex()}
    return Manifest({**manifest.document, **changes, 'epoch': epoch, 'succeeds': succeeds})


def at_epoch(manifest, epoch):
    """Returns the manifest of an epoch to which only renewals under retention can have led."""
    if number(epoch) == manifest.epoch: return manifest
    require(has_retention(manifest) and epoch > manifest.epoch, f'the chain does not lead to epoch {epoch}')
    return successor(manifest, epoch, operator_base(manifest))


def after_step(manifest, step):
    signers = [signer for signer in manifest.document['signers'] if signer['publicKey'] != step.get('publicKey')]
    require(len(signers) == manifest.n - ('publicKey' in step), 'the key to evict belongs to no signer')
    if 'signer' in step:
        _, _, key, link_key, possession, link_signature = fields(decoded(step['signer']), SIGNER_FIELDS)
        for tag, content, signature in (('proof', {}, possession), ('link', {'linkKey': link_key}, link_signature)):
            message = digest(f'musig/v1/{tag}', bytes(32), {'publicKey': key, **content})
            require(bls.verify([(message, [key])], signature), 'a new signer does not prove its keys')
        signers = sorted(signers + [step['signer']], key=lambda signer: signer['publicKey'])
    changes = {'signers': signers}
    if 'machine' in step: changes['machine'] = step['machine']
    if 'seconds' in step: changes['retentionSeconds'] = step['seconds']
    link = manifest.id
    if has_retention(manifest) or 'seconds' in step:
        link = digest('musig/v2/base', manifest.cluster, {'base': operator_base(manifest), 'step': decoded(step)})
    return successor(manifest, manifest.epoch + 1, link, **changes)


def follow(manifest, chain, epoch):
    """Returns the manifest of an epoch, to which a chain leads from a trusted manifest."""
    require(isinstance(chain, list), 'the chain is not a list')
    for entry in chain:
        is_version_1 = 'epoch' in entry
        step, approvals, *_ = fields(entry, 'step approvals epoch' if is_version_1 else 'step approvals')
        kind, *_ = fields(step, 'type ' + STEP_FIELDS[step['type']])
        fields(approvals, 'signers signature')
        require(kind != 'renew' or not has_retention(manifest), 'the chain lists a renewal under retention')
        if is_version_1:
            require(kind in ('evict', 'admit', 'renew'), f'version 1 has no step {kind}')
            manifest = at_epoch(manifest, number(entry['epoch']) - 1)
        later = after_step(manifest, step)
        if is_version_1:
            content = {'epoch': manifest.epoch, 'manifest': later.id, 'time': decoded(step).get('time')}
        else:
            content = {'base': operator_base(manifest), 'step': decoded(step)}
        message = digest('musig/v1/approve' if is_version_1 else 'musig/v2/approve', manifest.cluster, content)
        check_signature(manifest, message, approvals, manifest.quorum)
        manifest = later
    return at_epoch(manifest, epoch)


# Facts and their tree (protocol/results.md). Receipts and values are canonical JSON already.

def hashed(tag, text):
    return sha256(f'{tag}\0{text}'.encode()).hexdigest()


def text_of(value):
    """The canonical JSON of text, whole numbers, null, lists, and objects with sorted names."""
    return json.dumps(value, ensure_ascii=False, separators=(',', ':'))


def receipt_facts(file, cluster):
    transaction, batch, index, position, receipt = (file[name] for name in ('transaction', 'batch', 'index', 'position', 'receipt'))
    fields(transaction, 'deps payload client nonce expiry')
    tx_id = digest('musig/v1/transaction', cluster, decoded(transaction)).hex()
    batch_id, *numbers = fields(batch, 'batchId epoch initiator sequence receipts')
    require(receipt is None or (isinstance(receipt, str) and isinstance(json.loads(receipt), dict)), 'the receipt is not an object')
    heights = {key: number(height) for key, height in sorted(position.items(), key=lambda item: item[0].encode('utf-16-be'))}
    receipt_fact = text_of(['receipt', batch_id, number(index), tx_id, heights])[:-1] + f",{receipt or 'null'}]"
    if receipt is None: proved = f'transaction {tx_id} is in batch {batch_id}; it has no keys, so its receipt is not proved'
    else: proved = f'transaction {tx_id} was executed at {text_of(heights)} with the receipt {receipt}'
    return [text_of(['batch', batch_id, *map(number, numbers)]), receipt_fact], [proved]


def value_facts(file):
    facts, proved = [], []
    for value in file['values']:
        key, epoch, height, text = fields(value, 'key epoch height text')
        require(text is None or isinstance(text, str), 'a value is not text')
        value_hash = None if text is None else hashed('musig/v1/entry', f'[{text_of(key)},{text}]')
        facts.append(text_of(['value', number(epoch), key, number(height), value_hash]))
        proved.append(f"key {text_of(key)} had {'no value' if text is None else text} at height {height} in epoch {epoch}")
    return facts, proved


def root_of(tree, facts):
    """Returns the root of a pruned tree, which must refer to each fact exactly once."""
    used = []
    def hash_of(node, depth):
        if isinstance(node, str):
            require(len(binary(node)) == 32, 'a hash in the tree is malformed')
            return node
        if not isinstance(node, list):
            require(number(node) < len(facts), 'the tree refers to an unknown fact')
            used.append(node)
            return hashed('musig/v1/fact', facts[node])
        require(len(node) == 2 and depth < 32 and not all(isinstance(child, str) for child in node), 'a pair in the tree is malformed')
        return hashed('musig/v1/fact-pair', hash_of(node[0], depth + 1) + hash_of(node[1], depth + 1))
    root = hash_of(tree, 0)
    require(facts and sorted(used) == list(range(len(facts))), 'the tree does not refer to each fact once')
    return binary(root)


def verify(genesis, file):
    """Returns what a proof file proves, as sentences. Raises ValueError if it proves nothing."""
    try:
        claim = {'receipt': 'transaction batch index position receipt', 'values': 'values'}[file['type']]
        schema, _, cluster, proof, chain, *_ = fields(file, f'schema type clusterId proof reconfigurations {claim}')
        require(number(schema) == 1, f'schema {schema} is not supported')
        require(genesis.epoch == 0 and binary(cluster) == genesis.cluster, 'the manifest is not the genesis manifest of the proof')
        epoch, _, _, tree = fields(proof, 'epoch signers signature tree')
        facts, proved = receipt_facts(file, genesis.cluster) if file['type'] == 'receipt' else value_facts(file)
        root = root_of(tree, facts)
        manifest = follow(genesis, chain, epoch)
        message = digest('musig/v1/results', genesis.cluster, {'epoch': epoch, 'base': operator_base(manifest), 'root': root})
        check_signature(manifest, message, proof, manifest.sync_liars + 1)
        return proved
    except (KeyError, TypeError, AttributeError, IndexError, RecursionError) as error:
        raise ValueError(f'the file is malformed ({error!r})') from error


def without_repeated_names(pairs):
    require(len(dict(pairs)) == len(pairs), 'an object has a name twice')
    return dict(pairs)


def read(path):
    with open(path, 'rb') as file: return json.load(file, object_pairs_hook=without_repeated_names)


if __name__ == '__main__':
    if len(sys.argv) != 3: sys.exit(__doc__)
    try:
        document = read(sys.argv[2])
        genesis = Manifest(document)
        genesis.check_proofs(document)
        for sentence in verify(genesis, read(sys.argv[1])): print(f'Valid: {sentence}')
    except (ValueError, OSError) as error:
        print(f'Invalid: {error}')
        sys.exit(1)
