/** CLIENT-10: the explorer says when the outcome of a submission is uncertain. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { describeSubmission } from '../../../src/lib/tools/explorer/run-actions-from-web-page.js'

test('only a receipt or a definite rejection is called a failure', () => {
  const failed = { ok: false, message: 'The transaction failed: too late.' }
  const rejection = { receipt: null, reason: 'too late' }
  assert.equal(describeSubmission({ receipt: { ok: false, reason: 'too late' } }), failed)
  assert.equal(describeSubmission({ ...rejection, definite: true }), failed)
  assert.match(describeSubmission({ ...rejection, definite: false }).message, 'may still be executed')
})

test.run()
