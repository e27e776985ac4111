/**
 * Generates the test vectors for spec/protocol/results.md: facts, a result certificate, proofs and
 * messages. They are part of test/vectors/protocol.json.
 */

import type { Crypto } from '../../src/lib/base/bls/backend.js'
import { jointSignature } from '../../src/lib/base/bls/multi-signature.js'
import { type Id, toHex } from '../../src/lib/base/bytes.js'
import { valueHash } from '../../src/lib/protocol/machines/keyed-state-digest.js'
import type { ResultMessage, ResultMessageOf, Subject } from '../../src/lib/protocol/model/result-messages.js'
import type { Batch } from '../../src/lib/protocol/model/transaction.js'
import { leavesOf } from '../../src/lib/protocol/results/fact-tree.js'
import { leafHash, OwnReceiptFact, type ReceiptFact, type ValueFact } from '../../src/lib/protocol/results/facts.js'
import { resultsDigest, resultThreshold } from '../../src/lib/protocol/results/proof.js'
import { ResultCertificate } from '../../src/lib/protocol/results/result-certificate.js'
import {
  certifiedTree,
  pagesSubtree,
  receiptsSubtree,
  requestId,
  valueSubtree,
  writesSubtree,
} from '../../src/lib/protocol/results/subjects.js'
import type { Signing } from '../../test/protocol/model/evidence-samples.js'

/** Returns the receipt facts of a batch whose transaction 2 is a duplicate, and 3 has no keys. */
function receiptFacts(batchId: Id): ReceiptFact[] {
  const results: [number, Record<string, number>, unknown][] = [
    [0, { bob: 7, alice: 2 }, { result: { z: [1.5, 1e21, null], é: '\n', 10: true, 9: 0 }, ok: true }],
    [1, { alice: 2 }, { ok: false, reason: 'insufficient funds' }],
    [3, {}, null],
    [4, { bob: 7 }, { ok: true, result: null }],
    [5, { bob: 7 }, { ok: true, result: 5 }],
  ]
  return results.map(([index, position, receipt]) => {
    return { type: 'receipt', batchId, index, txId: `a${index}`.repeat(32), position, receipt }
  })
}

/** Returns the `pages` subject of those receipts, and of enough equal ones for a second page. */
function pageVectors(batch: Parameters<typeof pagesSubtree>[0]) {
  const { batchId } = batch
  const facts = receiptFacts(batchId)
  for (let index = 6; index < 35; index++) {
    const txId = index.toString(16).padStart(64, '0')
    facts.push({ type: 'receipt', batchId, index, txId, position: { bob: 7 }, receipt: { ok: true, result: 5 } })
  }
  const own = facts.map(({ index, txId, position, receipt }) => {
    const heights = new Map(Object.entries(position))
    return new OwnReceiptFact(batchId, index, txId, receipt, [...heights.keys()].sort(), heights)
  })
  const subtree = pagesSubtree(batch, own)
  if (!subtree) throw new Error('a page of a test vector is too long')
  return {
    texts: subtree.facts.flatMap((fact) => (fact.type === 'page' ? [fact.text] : [])),
    leaves: leavesOf(subtree.tree),
    summary: { size: subtree.size, digest: subtree.digest },
  }
}

/** A result certificate of four signers over five subjects, the last of which nobody retains. */
export function resultVectors(
  { bls, ed25519 }: Crypto,
  { manifest, keys }: Signing,
  { id: batchId, initiator, sequence }: Batch,
) {
  const { epoch } = manifest
  const present: ValueFact = { type: 'value', epoch, key: 'alice', height: 2, valueHash: valueHash('alice', '90') }
  const absent: ValueFact = { type: 'value', epoch, key: 'carol', height: 0, valueHash: null }
  const writes = [
    { key: 'alice', valueHash: present.valueHash },
    { key: 'bob', valueHash: null },
  ]
  const batch = { batchId, epoch, rootSigner: initiator, sequence }
  const receipts = receiptsSubtree(batch, receiptFacts(batchId))
  const subtrees = [receipts, writesSubtree(writes), valueSubtree(present), valueSubtree(absent), undefined]
  const subjects: Subject[] = [
    { type: 'receipts', batchId },
    { type: 'values', batchId },
    ...[present, absent].map(({ type, key, height }) => ({ type, epoch, key, height })),
    { type: 'receipts', batchId: 'ff'.repeat(32) },
  ]
  const summaries = subtrees.map((subtree) => (subtree ? { size: subtree.size, digest: subtree.digest } : null))
  const root = certifiedTree(subjects, summaries).hash
  const digest = resultsDigest(manifest, epoch, root)
  const shares = keys.slice(0, resultThreshold(manifest)).map((key) => bls.sign(key.bls, digest))
  const joint = jointSignature(bls, manifest.n, digest, new Map(shares.entries()))
  if (!joint) throw new Error('cannot aggregate the shares of a test vector')
  const certificate = new ResultCertificate({ epoch, subjects, summaries, ...joint }, subtrees)
  const request = requestId(epoch, subjects)
  const messages: { [T in ResultMessage['type']]: ResultMessageOf<T>[] } = {
    'result-request': [{ type: 'result-request', epoch, subjects }],
    'result-share': [
      { type: 'result-share', request, summaries, signature: shares[0] ?? null },
      { type: 'result-share', request, summaries: [], signature: null },
    ],
    'link-result-request': [{ type: 'link-result-request', epoch, subjects }],
    'link-result-share': keys
      .slice(0, 1)
      .map(({ link }) => ({ type: 'link-result-share', request, summaries, signature: ed25519.sign(link, digest) })),
    'result-certificate': [{ type: 'result-certificate', ...certificate.content }],
    'leaves-request': [{ type: 'leaves-request', subject: { type: 'receipts', batchId } }],
    leaves: [
      { type: 'leaves', subject: { type: 'receipts', batchId }, leaves: leavesOf(receipts.tree), writes: [] },
      { type: 'leaves', subject: { type: 'values', batchId }, leaves: [], writes },
    ],
  }
  const proved = [receipts.facts.slice(0, 2), [...receipts.facts].reverse(), [absent, present]]
  const json = {
    facts: [...receipts.facts, present, absent].map((fact) => ({ fact, leaf: leafHash(fact) })),
    writes,
    subjects,
    summaries,
    request,
    root,
    digest: toHex(digest),
    proofs: proved.map((facts) => ({ facts, proof: certificate.prove(facts) })),
    pages: pageVectors(batch),
  }
  return { messages, json }
}
