/**
 * Evidence on disk: one private file for each proof, the same one after a restart, and anyone can
 * read it back.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { judgeEvidence } from '../../../src/lib/inspect/verification/verify-evidence.js'
import { EvidenceStore } from '../../../src/lib/node/signer/evidence-store.js'
import { areInCanonicalOrder } from '../../../src/lib/protocol/model/evidence.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import type { VoteSet } from '../../../src/lib/protocol/model/vote-set.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { ID, Liars, view } from '../../protocol/model/evidence-samples.js'

const liars = new Liars(loadCrypto())
const { clusterId } = liars.manifest

test('each proof is one private file that verifies, is not written again after a restart, and a failure is reported', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-evidence-'))
  try {
    const failures: unknown[] = []
    for (const _life of [1, 2]) {
      const evidence = new EvidenceStore(folder, clusterId, (error) => failures.push(error))
      for (const sample of liars.samples()) assert.ok(evidence.keep(sample.evidence, sample.guilty, []))
      await evidence.flushed()
      assert.is(evidence.held.length, liars.samples().length)
      assert.is(readdirSync(join(folder, 'evidence')).length, liars.samples().length)
      for (const { file, kind, signers } of evidence.held) {
        assert.is(statSync(join(folder, file)).mode & 0o777, 0o600)
        const { verdict } = judgeEvidence(
          liars.crypto,
          [liars.manifest],
          JSON.parse(readFileSync(join(folder, file), 'utf8')),
          file,
        )
        assert.equal([verdict.valid, verdict.kind, verdict.signers], [true, kind, signers])
      }
    }
    assert.equal(failures, [])
    const [sample] = liars.samples()
    if (!sample) throw new Error('no samples')
    const nowhere = new EvidenceStore(
      join(folder, 'evidence', readdirSync(join(folder, 'evidence'))[0] ?? ''),
      clusterId,
      (error) => failures.push(error),
    )
    nowhere.keep(sample.evidence, sample.guilty, [])
    await nowhere.flushed()
    assert.is(failures.length, 1)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
})

test('proofs are kept, and the signer with the most proofs against it leaves room for proofs against others', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-evidence-'))
  try {
    const evidence = new EvidenceStore(folder, clusterId, () => {})
    const twice = (signer: number, i: number) => {
      const id = i.toString(16).padStart(64, '0')
      const votes = [liars.votes(id, [[signer, view()]]), liars.votes(id, [[signer, view([ID])]])]
      const [first, second] = votes.sort((a, b) => (areInCanonicalOrder(a, b) ? -1 : 1)) as [VoteSet, VoteSet]
      return evidence.keep({ type: 'double-vote', batchId: id, first, second }, [signer], [id])
    }
    const kept = Array.from({ length: LIMITS.proofsOfAKind + 5 }, (_, i) => twice(1, i))
    assert.is(kept.filter(Boolean).length, LIMITS.proofsOfAKind)
    const [oldest] = evidence.held
    assert.ok(twice(2, 1000))
    assert.ok(twice(1, 0), 'one that is held already')
    assert.is(evidence.held[0], oldest)
    // A pending write would recreate the folder.
    await evidence.flushed()
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
})

test('a proof that is padded beyond 16 MiB is not stored, because its JSON may be too long to build', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-evidence-'))
  try {
    const evidence = new EvidenceStore(folder, clusterId, () => {})
    const padded = view(
      [],
      Array.from({ length: 15_000 }, (_, i) => [`${i}`.padStart(LIMITS.keyBytes, 'k'), 1]),
    )
    const first = liars.votes(ID, [[1, padded]])
    const second = { ...first, entries: Array.from({ length: 8 }, () => first.entries).flat() }
    const isKept = evidence.keep({ type: 'double-vote', batchId: ID, first, second }, [1], [ID])
    await evidence.flushed()
    assert.not.ok(isKept)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
})

test('a proof that is too large to forward leaves room for an ordinary one of its kind', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-evidence-'))
  try {
    const keep = (store: EvidenceStore, keys: number) => {
      const heights = Array.from({ length: keys }, (_, i): [string, number] => [`${i}`.padStart(LIMITS.keyBytes), 1])
      const votes = liars.votes(ID, [[1, view([], heights)]])
      return store.keep({ type: 'double-vote', batchId: ID, first: votes, second: votes }, [1], [ID])
    }
    const before = new EvidenceStore(folder, clusterId, () => {})
    assert.ok(keep(before, 5000))
    await before.flushed()
    const after = new EvidenceStore(folder, clusterId, () => {})
    await after.load(() => ({ type: 'guilty', signers: [1], batchIds: [ID], text: '' }))
    for (const store of [before, after]) {
      const kept = [5001, 1, 2].map((keys) => keep(store, keys))
      await store.flushed()
      assert.equal(kept, [false, true, false])
    }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
})

test.run()
