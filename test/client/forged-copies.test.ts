// runs in CI
/** A copy with a wrong signature has the id of the valid transaction, but not its fate (CLIENT-19). */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import { type Transaction, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { clusterFiles, putDocument, TOKEN } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'

const forged = (transaction: Transaction) => ({ ...transaction, signature: new Uint8Array(64) })

/** Runs `count` of `n` signers, and gives `use` a client that verifies and one that does not. */
async function withSigners(count: number, use: (setup: Setup) => Promise<void>, n = 3): Promise<void> {
  const files = await clusterFiles(n, 'forged-copies')
  const { manifest, addresses } = files
  const signers = await Promise.all(addresses.slice(0, count).map((_, index) => startSigner(files, index)))
  const [verifying, plain] = [
    new Client({ addresses, manifest }),
    new Client({ addresses, token: TOKEN, verify: false }),
  ]
  try {
    await use({ verifying, plain, clusterId: manifest.clusterId, put: (value) => putDocument(manifest, 'a', value) })
  } finally {
    for (const client of [verifying, plain]) client.close()
    await Promise.all(signers.map((signer) => signer.stop()))
    files.remove()
  }
}

interface Setup {
  verifying: Client
  plain: Client
  clusterId: string
  put: (value: number) => Transaction
}

test('a lookup does not verify the rejection of a copy', () =>
  withSigners(3, async ({ verifying, plain, clusterId, put }) => {
    await plain.submit(put(0), { timeoutMs: 60_000 })
    const valid = put(1)
    for (const to of [0, 1, 2]) await plain.submitAll([forged(valid)], { to })
    const { status, verified } = await verifying.wait(transactionId(clusterId, valid))
    assert.equal([status, verified], ['rejected', false])
    assert.is((await plain.submit(valid, { timeoutMs: 60_000 })).status, 'executed')
  }))

test('a signer does not call a transaction rejected that it has queued just after a copy', () =>
  withSigners(1, async ({ plain, put }) => {
    const options = { to: 0, wait: 'none' } as const
    // Without a quorum, the first batch stays undecided, so the later transactions stay queued.
    for (let value = 0; value < 4; value++) {
      const valid = put(value)
      const [, result] = await plain.submitAll([forged(valid), valid], options)
      assert.is(result instanceof Error ? result.code : result?.status, 'pending')
    }
  }))

test('a signer that rejected a copy waits for the transaction once another signer has proposed it', () =>
  withSigners(
    2,
    async ({ verifying, plain, clusterId, put }) => {
      const valid = put(1)
      const txId = transactionId(clusterId, valid)
      await plain.submitAll([forged(valid)], { to: 0 })
      await plain.submit(valid, { to: 1, wait: 'none' })
      while ((await plain.show(txId, { from: 0 })).status === 'rejected') await sleep(20)
      for (const client of [plain, verifying]) {
        const outcome = await client.wait(txId, { from: 0, timeoutMs: 200 }).then(
          ({ status }) => status,
          ({ code, message }) => (code === 'NO_QUORUM' || code === 'TIMED_OUT' ? 'has waited' : message),
        )
        assert.is(outcome, 'has waited')
      }
    },
    5,
  ))

test.run()
