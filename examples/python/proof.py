#!/usr/bin/env python3
"""Verifies a MuSig Paxos proof file. It needs no installation and no other package.

    python3 proof.py PROOF.json GENESIS-MANIFEST.json
"""
import sys

from musig_paxos import Manifest, verify_proof
from musig_paxos.encoding import canonical_json, read_json


def verify(genesis, file):
    """Returns what a proof file proves, as sentences. Raises ValueError if it proves nothing."""
    proved = verify_proof(genesis, file)
    if isinstance(proved, list):
        return [
            f"key {canonical_json(one['key'])} had {one['text'] or 'no value'} at height {one['height']} in epoch {one['epoch']}"
            for one in file['values']]
    if proved.receipt is None:
        return [f'transaction {proved.id} is in batch {proved.batch_id}; it has no keys, so its receipt is not proved']
    return [f"transaction {proved.id} was executed at {canonical_json(proved.position)} with the receipt {file['receipt']}"]


if __name__ == '__main__':
    if len(sys.argv) != 3: sys.exit(__doc__)
    try:
        for sentence in verify(Manifest.load(sys.argv[2]), read_json(sys.argv[1])): print(f'Valid: {sentence}')
    except (ValueError, OSError, RecursionError) as error:
        print(f'Invalid: {error}')
        sys.exit(1)
