/** A verdict on a certificate in words. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { certificateText } from '../../../src/lib/inspect/verification/format-certificate.js'
import type { CertificateVerdict } from '../../../src/lib/inspect/verification/verify-certificate.js'

const PLAIN = { color: false, width: 100 }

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
    score: 1,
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
  const text = certificateText(verdict(1000), 4, PLAIN)
  assert.is(text.match(/(ef){6}/g)?.length, 24)
  assert.match(text, /\sand\s+976\s+more$/m)
  assert.ok(text.split('\n').length < 16, text)
  assert.not.match(certificateText(verdict(24), 4, PLAIN), /more/)
})

test('votes with a shared history are not described as having no predecessors at all', () => {
  assert.match(certificateText(verdict(1), 4, PLAIN), /^predecessors +none beyond the history that all votes share$/m)
})

test.run()
