// runs in CI
/**
 * Reads and subscriptions on five signers that go offline in turn. No client reads older state than
 * it has seen, and a subscriber receives each transaction once, from any node.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Access, findLinearizabilityViolations } from '../../../scripts/fault-tests/chaos/registers.js'
import { Client } from '../../../src/lib/client/client.js'
import type { ReceivedTransaction } from '../../../src/lib/client/subscribing/subscription.js'
import type { RunningSigner } from '../../../src/lib/node/signer/running-signer.js'
import { isLongRun, longTest } from '../../long-run.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

const N = 5
const WRITES = isLongRun ? 20 : N
let files: ClusterFiles
const signers: RunningSigner[] = []
let client: Client

const isReady = async (count: number) => {
  const states = await Promise.all(signers.map(({ index }) => client.status({ from: index }).catch(() => undefined)))
  return states.filter((state) => state?.health === 'ready').length >= count
}

test.before(async () => {
  files = await clusterFiles(N, 'reads')
  signers.push(...(await Promise.all(files.configs.map((_, i) => startSigner(files, i)))))
  client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  await until('all are ready', () => isReady(N))
})

test.after(async () => {
  client.close()
  await Promise.all(signers.map((signer) => signer.stop()))
  files.remove()
})

const put = (id: string, value: number) => putDocument(files.manifest, id, { value })
const shown = (document: unknown) => (document as { document: { value: number } }).document.value

test('a write through any signer is visible at every other signer, to the writer and to linearizable reads', async () => {
  const stranger = new Client({ addresses: files.addresses, verify: false })
  for (let value = 1; value <= WRITES; value++) {
    await client.submit(put('mine', value), { to: value % N })
    const [own, fresh, all] = await Promise.all([
      client.query('doc:mine', { from: (value + 2) % N }),
      stranger.query('doc:mine', { fresh: true }),
      stranger.query('documents', { from: (value + 3) % N, fresh: true }),
    ])
    assert.equal([shown(own), shown(fresh), (all as { count: number }).count], [value, value, 1])
  }
  stranger.close()
})

test('a session token that names batches which no node has does not block a read', async () => {
  const url = `${files.addresses[0]}/api/query?path=doc:mine&after=`
  const begun = performance.now()
  await until('the signer reports a state that is newer than the first read', async () => {
    const response = await fetch(`${url}0-99999_99999`)
    const { value, ageMs } = (await response.json()) as { value: unknown; ageMs: number | null }
    assert.is(response.status, 200)
    assert.is(shown(value), WRITES)
    return ageMs !== null && ageMs <= Math.ceil(performance.now() - begun)
  })
  assert.is((await fetch(`${url}nonsense`)).status, 400)
})

longTest('a subscriber receives each transaction once across changes of signer and of program', async () => {
  const heard: ReceivedTransaction[] = []
  let end = await client.subscribe((result) => heard.push(result))
  const sent: string[] = []
  let isOver = false
  const history: Access[] = []
  const write = async (writer: number) => {
    for (let value = 0; !isOver; value++) {
      const transaction = put(`w${writer}`, value)
      const access: Access = {
        key: `w${writer}`,
        kind: 'write',
        value,
        invokedMs: performance.now(),
        endedMs: Number.POSITIVE_INFINITY,
      }
      history.push(access)
      for (;;) {
        const result = await client.submit(transaction, { to: writer, timeoutMs: 3000 }).catch(() => undefined)
        if (result) sent.push(result.txId)
        if (result) access.endedMs = performance.now()
        if (result || isOver) break
      }
    }
  }
  const read = async () => {
    const stranger = new Client({ addresses: files.addresses, verify: false })
    for (let turn = 0; !isOver; turn++) {
      const key = `w${turn % N}`
      const invokedMs = performance.now()
      const value = await stranger
        .query(`doc:${key}`, { fresh: true, timeoutMs: 3000 })
        .then(shown, (error) => (error.code === 'NOT_FOUND' ? null : undefined))
      if (value !== undefined) history.push({ key, kind: 'read', value, invokedMs, endedMs: performance.now() })
    }
    stranger.close()
  }
  const writers = [...Array.from({ length: N }, (_, writer) => write(writer)), read(), read()]
  for (const away of [0, 1, 2]) {
    await signers[away]?.stop()
    const before = sent.length
    await until(`it goes on without ${away}`, async () => sent.length > before + 5, 30_000)
    signers[away] = await startSigner(files, away)
    await until(`${away} is back`, () => isReady(N), 30_000)
  }
  const reads = () => history.filter(({ kind }) => kind === 'read').length
  await until('enough was read', async () => reads() > 50, 30_000)
  // Another program resumes where this one stops, in the middle of the stream.
  end()
  const after = heard.findLast(({ reached }) => reached !== undefined)?.reached
  const upTo = heard.findLastIndex(({ reached }) => reached !== undefined) + 1
  heard.length = upTo
  end = await client.subscribe((result) => heard.push(result), { after, from: 4 })
  isOver = true
  await Promise.all(writers)
  const all = await client.status({ from: 4 })
  // A write that timed out may be heard too, so the number of heard transactions says too little.
  await until('all is heard', async () => sent.every((id) => heard.some(({ txId }) => txId === id)))
  end()
  const ids = heard.map(({ txId }) => txId)
  assert.is(new Set(ids).size, ids.length, 'none twice')
  assert.equal(findLinearizabilityViolations(history), [], 'fresh reads and writes of each key are linearizable')
  assert.equal(
    sent.filter((txId) => !ids.includes(txId)),
    [],
    `none is left out of ${all.transactions}`,
  )
})

test.run()
