// runs in CI
// time limit: 240 s
/**
 * The API of a peer answers every read while retention ends an epoch. The scenario in
 * `test/node/replica/reads-across-epochs.test.ts` passes through more epochs.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import { putPayload } from '../../../src/lib/protocol/machines/json-document-store.js'
import { until } from '../../until.js'
import { clusterFiles, TOKEN } from '../cluster-fixture.js'
import { peerStatus, type StartedPeer, startPeer, startSigner } from '../signers-fixture.js'

const EPOCHS = 2
const PAUSE_MS = { write: 500, read: 50, freshRead: 200 }

test('peers answer every read over HTTP across two epochs, and never with an older value', async () => {
  const settings = { retentionSeconds: 3, timeBoundMs: 10_000, machine: 'documents/6' }
  const files = await clusterFiles(5, 'reads', undefined, 50, settings)
  const signers = await Promise.all(files.configs.map((_, index) => startSigner(files, index)))
  const peers = [await startPeer(files, 'plain'), await startPeer(files, 'confirming', { confirm: 3 })]
  const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  const epoch = () => Math.min(...signers.map(({ replica }) => replica.journal.manifest.epoch))
  let [written, reads, isOver] = [0, 0, false]

  async function write(): Promise<void> {
    const transaction = newTransaction(files.manifest, { ...putPayload('counter', written + 1), expiresIn: 50 })
    await until('a write', () => client.submit(transaction).then(Boolean, () => isOver), 50_000)
    written++
    // An idle cluster starts no epoch, so even a busy host cannot leave the peers behind.
    for (const peer of peers) assert.is(await read(peer, true), written)
  }

  /** Uses no client, because a client would hide a failure by trying again. */
  async function read({ url }: StartedPeer, isFresh: boolean): Promise<number> {
    const response = await fetch(`${url}/api/query?path=doc:counter&timeoutMs=60000${isFresh ? '&fresh=true' : ''}`)
    const text = await response.text()
    if (!response.ok) assert.unreachable(`epoch ${epoch()}: ${text} ${JSON.stringify(await peerStatus({ url }))}`)
    reads++
    return JSON.parse(text).value.version
  }

  async function keepReading(peer: StartedPeer, isFresh: boolean): Promise<void> {
    for (let seen = 1; !isOver; await sleep(isFresh ? PAUSE_MS.freshRead : PAUSE_MS.read)) {
      const least = isFresh ? Math.max(seen, written) : seen
      seen = await read(peer, isFresh)
      assert.ok(seen >= least, `version ${seen} was read after version ${least}`)
    }
  }

  async function keepWriting(): Promise<void> {
    for (const last = epoch() + EPOCHS; epoch() < last && !isOver; await sleep(PAUSE_MS.write)) await write()
    await write()
    isOver = true
  }

  try {
    // A signer whose links opened after the short retention period would need a snapshot.
    for (const from of signers.keys())
      await until('all are connected', async () => (await client.status({ from })).connected.length === 4)
    await write()
    await Promise.all([keepWriting(), ...peers.flatMap((peer) => [keepReading(peer, false), keepReading(peer, true)])])
    console.log(`${reads} reads and ${written} writes up to epoch ${epoch()}`)
  } finally {
    isOver = true
    client.close()
    await Promise.all([...peers, ...signers].map((node) => node.stop()))
    files.remove()
  }
})

test.run()
