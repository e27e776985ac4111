/** A verdict on a certificate in words. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { certificateText } from '../../../src/lib/inspect/verification/format-certificate.js'
import type { CertificateVerdict } from '../../../src/lib/inspect/verification/verify-certificate.js'
import { SmallCluster } from '../../protocol/core/small-cluster.js'

const PLAIN = { color: false, width: 100 }
const { manifest } = new SmallCluster({ n: 5 })
const textOf = (one: CertificateVerdict) => certificateText(one, manifest, PLAIN, [0, 1, 2, 3, 4])

function verdict(transactions: number): CertificateVerdict {
  const [batchId, certificateId] = ['ab'.repeat(32), 'cd'.repeat(32)]
  const votes = {
    valid: true,
    signers: [0, 1, 2, 3],
    quorum: 4,
    fastQuorum: 4,
    distinctMessages: 1,
    path: 'fast' as const,
    ballot: 0,
    decisive: true,
    score: 4 / 5,
  }
  return {
    ...votes,
    batchId,
    certificateId,
    predecessors: [],
    transactions: Array.from({ length: transactions }, () => 'ef'.repeat(32)),
  }
}

test('a large batch does not fill the screen: some of its transactions are named, the others counted', () => {
  const text = textOf(verdict(1000))
  assert.is(text.match(/(ef){6}/g)?.length, 24)
  assert.match(text, /\sand\s+976\s+more$/m)
  assert.ok(text.split('\n').length < 20, text)
  assert.not.match(textOf(verdict(24)), /more/)
})

test('votes with a shared history are not described as having no predecessors at all', () => {
  assert.match(textOf(verdict(1)), /^predecessors +none beyond the history that all votes share$/m)
})

test('a certificate shows who is absent, and claims no reason', () => {
  const text = textOf(verdict(1))
  assert.match(text, /^absent +4 \(a certificate does not say why\)$/m)
  assert.match(text, /^score +80 % .*\n +4 of 5 agree, and 1 vote was not counted$/m)
  assert.not.match(text, /needed/)
})

test('the score of a slow certificate counts the votes, and not the accepts', () => {
  const text = textOf({ ...verdict(1), path: 'slow', decisive: null, score: 3 / 5, votes: 5 })
  assert.match(text, /^score +60 % .*\n +3 of 5 agree, and 2 disagree\n +4 \(80 %\) would have skipped phase 3$/m)
})

test('a score that needs the history is not shown', () => {
  assert.not.match(textOf({ ...verdict(1), decisive: null, score: 3 / 5 }), /score/)
})

test.run()
