/** What our nodes write is still what clients of the previous release search for, and agrees with its detail. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { errorIn } from '../../../src/lib/client/platform/http-response.js'
import { explainUnknownOutcome } from '../../../src/lib/client/submitting/unknown-outcome.js'
import { errorResponse } from '../../../src/lib/node/api/error-response.js'
import { unknownOutcomeAdvice } from '../../../src/lib/node/api/writes/await-transaction-execution.js'
import { expiryDetailIn, PRUNED_WARNING } from '../../../src/lib/protocol/contract/parsed-messages.js'
import { Rejection } from '../../../src/lib/protocol/contract/rejection.js'
import { refusalOf } from '../../../src/lib/protocol/core/batching/check-submission.js'
import type { SignerContext } from '../../../src/lib/protocol/core/shared-signer-state.js'

test('each rejection of an expiry has the detail that its words give', () => {
  const context = {
    manifest: { epoch: 0, retentionSeconds: 3600 },
    journal: { epochs: { renewedAt: 1010 } },
    options: {},
    time: 1000,
    validateTransaction: () => undefined,
  } as unknown as SignerContext
  const bytes = new Uint8Array(16)
  const cases = { 'past-expiry': 999, 'past-cut-off': 1005, 'no-expiry': null, 'far-expiry': 4e9 }
  for (const [detail, expiry] of Object.entries(cases)) {
    const transaction = { deps: ['a'], payload: bytes, client: null, nonce: bytes, expiry, signature: null }
    const refusal = Object(refusalOf(context, transaction))
    assert.equal([refusal.detail, expiryDetailIn(refusal.reason)], [detail, detail])
  }
})

test('a client replaces a node’s advice by its own, and warns only once', () => {
  const error = { code: 'TIMED_OUT', message: `too slow; ${unknownOutcomeAdvice('ab12')}`, definite: false }
  const received = present(errorIn({ error }), 'an error')
  assert.is(received.message, error.message)
  assert.is(
    explainUnknownOutcome(explainUnknownOutcome(received, undefined), undefined).message,
    "too slow; it may have happened; to find out, call show('ab12'), or submit the same transaction with again: true",
  )
})

test('the warning about a pruned transaction arrives once, even if the node leaves it out', () => {
  const silent = { error: { code: 'REJECTED', message: 'the transaction was rejected: old', rejection: 'pruned' } }
  for (const document of [silent, errorResponse(new Rejection('pruned', 'old')).document])
    assert.is(errorIn(document)?.message, `the transaction was rejected: old${PRUNED_WARNING}`)
})

test.run()
