/** The pacer keeps its count of the transactions in flight true, whatever becomes of them. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SubmissionPacer } from '../../../../src/lib/node/api/admission/submission-pacer.js'
import { PendingTransactions } from '../../../../src/lib/node/execution/pending-transactions.js'
import { OWN_WORK } from '../../../../src/lib/system/caller.js'
import { Dice } from '../../../simulation/dice.js'
import { virtualizeGlobals } from '../../../simulation/replicas/virtual-globals.js'
import { VirtualTime } from '../../../simulation/replicas/virtual-time.js'

test('transactions that nobody will propose give their room back, and queued ones do not', async () => {
  const time = new VirtualTime()
  const restore = virtualizeGlobals(time, new Dice('pacer'))
  const sleep = (delayMs: number) => time.run(new Promise((resolve) => setTimeout(resolve, delayMs)), 2 * delayMs)
  try {
    const waiting = new PendingTransactions(() => false)
    const executor = {
      queue: { onCommit() {}, onProgress() {} },
      runtime: { check: async () => [] },
      machine: { watch: {} },
      waiting,
      isExecuted: () => false,
    }
    const manifest = { clusterId: '00'.repeat(32), machine: `sha256:${'00'.repeat(32)}` }
    const state = { manifest, executor, journal: { hasExecuted: () => false } }
    const pacer = new SubmissionPacer(state as never, () => Number.POSITIVE_INFINITY)
    const empty = { deps: ['a'], nonce: new Uint8Array(), client: null, signature: null, expiry: null }
    await pacer.submit({
      transactions: Array.from({ length: 10 }, (_, i) => ({ ...empty, payload: Uint8Array.of(i) })),
      payer: undefined,
      signal: OWN_WORK,
      maxWaitMs: 1000,
      isDetached: true,
      lateError: (busy) => busy,
      findObstacle: () => undefined,
      async handle({ txIds, refusals }) {
        await refusals
        for (const txId of txIds) waiting.submit(txId, time.now)
      },
    })
    waiting.isHeldByProposer = () => true
    await sleep(60_000)
    assert.is(pacer.line.window.inFlight, 10)
    waiting.isHeldByProposer = () => false
    await sleep(1000)
    assert.is(pacer.line.window.inFlight, 0)
  } finally {
    restore()
  }
})

test.run()
