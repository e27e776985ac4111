#!/usr/bin/env python3
"""Verifies MuSig Paxos certificates and derives orders, written from the specification alone.

    python3 musig.py verify CERTIFICATE.json MANIFEST.json
    python3 musig.py order VOTES.json          a list of {"id", "keys", "predecessors", "tallies"},
                                               each with "priority" if the manifest has that field
"""
import itertools
import json
import sys
from hashlib import sha256
from math import inf

from musig_paxos import Manifest, bls
from musig_paxos.encoding import cbor, digest, members


def verdict_of(part):
    """Returns the optional field of a view or value that calls the batch untimely."""
    return {'untimely': True} if part.get('untimely') else {}


def value_content(value):
    tallies = value['tallies']
    return {
        **verdict_of(value),
        'base': value['base'],
        'predecessors': [bytes.fromhex(one) for one in value['predecessors']],
        'tallies': tallies and {'m': tallies['m'], 'inc': [{'id': bytes.fromhex(one['id']), 'count': one['count']} for one in tallies['inc']]}}


def counted(entries):
    """Returns (number of votes, votes that list each batch), or None if their heights differ."""
    if any(entry['view']['heights'] != entries[0]['view']['heights'] for entry in entries): return None
    inc = {}
    for entry in entries:
        for named in entry['view']['pending']: inc[named] = inc.get(named, 0) + len(members(entry['signers']))
    return sum(len(members(entry['signers'])) for entry in entries), inc


def verify(manifest, certificate):
    """Returns the reason why a certificate is invalid, or None if it is valid.

    Does not check that votes with different heights are decisive, because that needs the history.
    Raises ValueError if the manifest belongs to another epoch than the certificate."""
    if certificate['epoch'] != manifest.epoch:
        raise ValueError(f"the certificate is of epoch {certificate['epoch']} and the manifest of epoch {manifest.epoch}; give the manifest of epoch {certificate['epoch']}")
    batch = bytes.fromhex(certificate['batchId'])
    said = {'epoch': certificate['epoch'], 'batchId': batch}
    if certificate['type'] == 'fast':
        entries = certificate['votes']['entries']
        signed = [(digest('musig/v1/vote', manifest.cluster, {**said, 'view': {
            **verdict_of(entry['view']), 'heights': entry['view']['heights'], 'pending': [bytes.fromhex(one) for one in entry['view']['pending']]}}), members(entry['signers']))
            for entry in entries]
        signature = certificate['votes']['signature']
    else:
        value = digest('musig/v1/value', manifest.cluster, value_content(certificate['value']))
        message = digest('musig/v1/accept', manifest.cluster, {**said, 'ballot': certificate['ballot'], 'valueDigest': value})
        signed, signature = [(message, members(certificate['signers']))], certificate['signature']
    signers = [signer for _, group in signed for signer in group]
    if len(set(signers)) != len(signers) or any(signer >= manifest.n for signer in signers): return 'a signer that is none, or is there twice'
    needed = manifest.fast_quorum if certificate['type'] == 'fast' else manifest.quorum
    if len(signers) < needed: return f'{len(signers)} signatures, {needed} are needed'
    if [message for message, _ in signed] != sorted({message for message, _ in signed}): return 'statements out of order'
    if not bls.verify([(message, [manifest.keys[signer] for signer in group]) for message, group in signed], bytes.fromhex(signature)):
        return 'the signature does not hold'
    untimely = sum(len(members(entry['signers'])) for entry in entries if verdict_of(entry['view'])) if certificate['type'] == 'fast' else 0
    if untimely and 'timeBoundMs' not in manifest.document: return 'a verdict on a timestamp that is not checked'
    if max(untimely, len(signers) - untimely) < needed: return 'the verdict on the timestamp is not decisive'
    votes = counted(entries) if certificate['type'] == 'fast' else None
    if votes and any(max(inc, votes[0] - inc) < needed for inc in votes[1].values()): return 'a pair is not decisive'
    return None


def components(batches):
    """Returns the strongly connected components of the dependency graph, predecessors first."""
    def reached(start):
        seen, left = set(), [start]
        while left:
            for named in batches[left.pop()]['predecessors']:
                if named in batches and named not in seen: seen.add(named); left.append(named)
        return seen
    before = {one: reached(one) for one in batches}
    groups = {frozenset({one} | {other for other in before[one] if one in before[other]}) for one in batches}
    ordered, done = [], set()
    while groups:
        free = min((group for group in groups if all(before[one] <= done | group for one in group)), key=min)
        groups.remove(free); ordered.append(free); done |= free
    return ordered


def priority_list(cluster, epoch, n):
    """Returns the signers of an epoch in the order of their priority."""
    seed = digest('musig/v1/priority', cluster, {'epoch': epoch})
    blocks = (sha256(seed + k.to_bytes(4, 'big')).digest() for k in itertools.count())
    numbers = (int.from_bytes(block[at:at + 4], 'big') for block in blocks for at in range(0, 32, 4))
    signers = list(range(n))
    for i in range(n - 1, 0, -1):
        j = next(v for v in numbers if v < 2**32 // (i + 1) * (i + 1)) % (i + 1)
        signers[i], signers[j] = signers[j], signers[i]
    return signers


def tie_order(batch):
    """Sorts the winner of a tie first. `rank` is the root signer's index in `priority_list`."""
    priority = batch.get('priority') or {'rank': 0, 'sequence': 0}
    return priority['rank'], priority['sequence'], batch['id']


def pair(a, b):
    """Returns (strength, winner, loser) for two conflicting batches; `a` wins a tie."""
    a_first, b_first = a['id'] in b['predecessors'], b['id'] in a['predecessors']
    if not a_first and not b_first: return None
    if a_first != b_first: return (inf, a['id'], b['id']) if a_first else (inf, b['id'], a['id'])
    if a['tallies'] and b['tallies']:
        b_before_a, a_before_b = a['tallies']['inc'].get(b['id'], 0), b['tallies']['inc'].get(a['id'], 0)
        lead = a['tallies']['m'] - b_before_a + a_before_b - (b_before_a + b['tallies']['m'] - a_before_b)
        return (lead, a['id'], b['id']) if lead >= 0 else (-lead, b['id'], a['id'])
    if a['tallies'] or b['tallies']: return (inf, a['id'], b['id']) if a['tallies'] else (inf, b['id'], a['id'])
    return (0, a['id'], b['id'])


def order(listed):
    """Orders decided batches. `tallies` is {m, inc: {id: count}}, or None on the fast path."""
    batches = {batch['id']: batch for batch in listed}
    result = []
    for group in components(batches):
        ids = sorted(group, key=lambda one: tie_order(batches[one]))
        pairs = [pair(batches[a], batches[b]) for i, a in enumerate(ids) for b in ids[i + 1:] if set(batches[a]['keys']) & set(batches[b]['keys'])]
        behind = {one: {one} for one in ids}
        for _, winner, loser in sorted(filter(None, pairs), key=lambda one: (-one[0], ids.index(one[1]), ids.index(one[2]))):
            if winner in behind[loser]: continue  # this pair would close a cycle
            for one in ids:
                if winner in behind[one]: behind[one] |= behind[loser]
        while ids:
            first = next(one for one in ids if not any(one in behind[other] for other in ids if other != one))
            ids.remove(first); result.append(first)
    return result


if __name__ == '__main__':
    if len(sys.argv) == 4 and sys.argv[1] == 'verify':
        with open(sys.argv[2]) as file, open(sys.argv[3]) as other: certificate, document = json.load(file), json.load(other)
        try:
            manifest = Manifest(document)
            manifest.check_proofs(document)
            fault = verify(manifest, certificate.get('certificate', certificate))
        except ValueError as error:
            print(f'Cannot verify: {error}', file=sys.stderr)
            sys.exit(1)
        print(f'Invalid: {fault}' if fault else 'Valid')
        sys.exit(1 if fault else 0)
    if len(sys.argv) == 3 and sys.argv[1] == 'order':
        with open(sys.argv[2]) as file: sys.exit(print('\n'.join(order(json.load(file)))))
    sys.exit(__doc__)
