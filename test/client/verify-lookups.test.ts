// runs in CI
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { lookUpVerified } from '../../src/lib/client/reading/verify-lookups.js'

const id = 'a'.repeat(64)

test('a lookup ends with an error if a slow signer takes back its rejection', async () => {
  const signers = [0, 1, 2, 3].map((index) => ({ name: `signer ${index}` }))
  const lies = [{ txId: id, status: 'rejected', batchId: null, index: null, position: {}, receipt: null }]
  const request = async ({ order, accept }: { order: unknown[]; accept: (...args: unknown[]) => unknown }) => {
    if (order.includes(signers[0])) {
      const lie = lies.shift()
      await sleep(800)
      if (lie) return accept(lie, signers[0])
    }
    throw new MusigError('NOT_FOUND', 'the transaction is unknown')
  }
  const verification = {
    nodes: { order: () => signers, request },
    verifier: {
      manifest: {},
      replies: () => ({ needed: 3, count: () => 1, add: () => false }),
      followClusterFile: async () => {},
    },
  }
  const lookup = { id, waits: true, from: undefined, timeoutMs: 30_000 }
  const outcome = await lookUpVerified(verification as never, lookup).catch((error) => error)
  assert.is(outcome.code, 'NOT_FOUND')
})

test.run()
