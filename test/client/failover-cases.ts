/**
 * If its signer cannot commit, a client submits the same transaction to another signer without
 * waiting for its timeout. Each transaction is executed once.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client, type ClientOptions } from '../../src/lib/client/client.js'
import type { SubmittedTransaction } from '../../src/lib/client/submitting/pending-transaction.js'
import { SignerSelector } from '../../src/lib/client/submitting/signer-selection.js'
import { ManifestCache } from '../../src/lib/node/process/manifest-cache.js'
import type { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import { loadConfig } from '../../src/lib/node/signer/signer-config.js'
import { approve, makeReconfigurationTransaction } from '../../src/lib/protocol/model/reconfiguration.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { longTest } from '../long-run.js'
import { type ClusterFiles, putDocument } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'
import { until } from '../until.js'

export const N = 5
/** The number of documents that two clients each write. */
const SPREAD = 6
/** The most transactions that wait for the evicted signer. */
const MAX_WAITING = 50
/** A client that waited for this timeout would exceed the time limit of the test. */
const timeoutMs = 240_000
const EVERYONE = Array.from({ length: N }, (_, signer) => signer)

export function testFailover(prepare: () => Promise<[ClusterFiles, Partial<ClientOptions>]>): void {
  let files: ClusterFiles
  let options: Partial<ClientOptions>
  let signers: RunningSigner[]
  let client: Client

  test.before(async () => {
    ;[files, options] = await prepare()
    signers = await Promise.all(EVERYONE.map((signer) => startSigner(files, signer)))
    client = new Client({ addresses: files.addresses, ...options })
    await until('all are ready', async () => {
      const all = await Promise.all(EVERYONE.map((from) => client.status({ from })))
      return all.every(({ health, connected }) => health === 'ready' && connected.length === N - 1)
    })
  })
  test.after(async () => {
    client.close()
    await Promise.all(signers.map((signer) => signer.stop()))
    files.remove()
  })

  test('all clients choose the same signer, whatever the keys', async () => {
    // The choice changes with the time, and after a signer has responded slowly. So the time is
    // fixed, and only the first choice of a new client counts.
    const { next } = SignerSelector.prototype
    const firstChoices = new Map<SignerSelector, number | undefined>()
    SignerSelector.prototype.next = function (input) {
      const signer = next.call(this, input, 0)
      if (!firstChoices.has(this)) firstChoices.set(this, signer)
      return signer
    }
    const clients = Array.from({ length: 2 * SPREAD }, () => new Client({ addresses: files.addresses, ...options }))
    try {
      await Promise.all(
        clients.map((one, i) => one.submit(putDocument(files.manifest, `spread${i % SPREAD}`, { i }), { timeoutMs })),
      )
    } finally {
      SignerSelector.prototype.next = next
      for (const one of clients) one.close()
    }
    assert.equal([firstChoices.size, new Set(firstChoices.values()).size], [clients.length, 1])
  })

  test('no client waits for signer 0 while it is cut off, whichever signer received the transaction', async () => {
    const cut = { cut: true, delayMs: 0, lossPerMille: 0 }
    await client.setFaults(
      0,
      EVERYONE.slice(1).map((signer) => ({ signer, ...cut })),
    )
    const fresh = new Client({ addresses: files.addresses, ...options })
    const results = await Promise.all(
      EVERYONE.map((i) =>
        fresh.submit(putDocument(files.manifest, `cut${i}`, { i }), { to: i % 2 ? undefined : 0, timeoutMs }),
      ),
    )
    assert.ok(results.every(({ status, via }) => status === 'executed' && via !== 0))
    await client.setFaults(0, [])
    let seen = ''
    await until(
      () => `all have executed each once: ${seen}`,
      async () => {
        const all = await Promise.all(EVERYONE.map((from) => client.status({ from })))
        seen = all.map(({ transactions, health, undecided }) => `${transactions} ${health} ${undecided}`).join(', ')
        return all.every(({ transactions }) => transactions === 2 * SPREAD + N)
      },
    )
    fresh.close()
  })

  longTest('a transaction submitted to a signer that is then evicted is executed through another signer', async () => {
    const { manifest, configs } = files
    const crypto = loadCrypto()
    const secrets = await Promise.all(
      configs.map(async (config) => (await loadConfig(config, crypto, new ManifestCache(crypto))).key.secretKey),
    )
    const evicted = N - 1
    const step = { type: 'evict', publicKey: manifest.signers[evicted]?.publicKey ?? new Uint8Array(48) } as const
    const approvals = new Map(
      secrets.map((secretKey, signer) => [signer, approve(crypto.bls, manifest, step, secretKey)]),
    )
    const change = makeReconfigurationTransaction(crypto, manifest, step, approvals, new Uint8Array(16))
    if (!change) throw new Error('no change')
    const changed = client.submit(change, { to: 0, timeoutMs })
    const given: Promise<SubmittedTransaction>[] = []
    let isChanged = false
    void changed.finally(() => {
      isChanged = true
    })
    let waiting = 0
    while (!isChanged) {
      if (waiting < MAX_WAITING) {
        waiting++
        const transaction = putDocument(manifest, `left${given.length}`, {})
        given.push(client.submit(transaction, { to: evicted, timeoutMs }).finally(() => waiting--))
      }
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
    const results = await Promise.all(given)
    assert.ok(results.every(({ status, receipt }) => status === 'executed' && receipt?.ok))
    assert.ok(results.some(({ via }) => via !== evicted))
    await until('the signer is evicted', async () => (await client.status({ from: evicted })).health === 'evicted')
    const seen = await Promise.all(
      results.map(({ txId }) =>
        client.show(txId, { from: evicted }).then(
          ({ status }) => status,
          ({ code }) => code,
        ),
      ),
    )
    assert.ok(
      seen.every((status) => status === 'executed' || status === 'NOT_FOUND'),
      seen.join(),
    )
  })
}
