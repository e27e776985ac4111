/** READ-26: half of the signers execute a transaction without keys in one batch, and half in another. */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../src/lib/base/bytes.js'
import { present } from '../../src/lib/base/errors.js'
import { type ReceivedTransaction, Subscription } from '../../src/lib/client/subscribing/subscription.js'
import type { StreamVerification } from '../../src/lib/client/subscribing/verified-stream.js'
import { presentCursor } from '../../src/lib/node/api/streams/subscription-resume-point.js'
import type { Certifier } from '../../src/lib/node/api/writes/add-proofs.js'
import { CURSOR_ID_DIGITS, cursorText, readCursor } from '../../src/lib/protocol/contract/cursor.js'
import { approve, makeReconfigurationTransaction } from '../../src/lib/protocol/model/reconfiguration.js'
import type { Batch } from '../../src/lib/protocol/model/transaction.js'
import type { Fact } from '../../src/lib/protocol/results/facts.js'
import type { FactAddress } from '../../src/lib/protocol/results/result-certificate.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { afterTest, batchOf, cleanUp, honestNode, newBatch } from '../node/subscription-fixture.js'
import { until } from '../until.js'

test.after.each(cleanUp)

const keyless = { deps: [], payload: utf8('x'), client: null, nonce: utf8('n'), expiry: null, signature: null }
const first = batchOf(0, [keyless, ...newBatch(0).transactions])
const second = batchOf(1, [keyless, ...newBatch(1).transactions])
const [keylessId, firstId] = first.txIds
const secondId = second.txIds[1]

/** In place of a signature, a proof lists the indexes of its facts. */
const indexesOf = (facts: readonly (Fact | FactAddress)[]) =>
  facts.flatMap((fact) => ('index' in fact ? [fact.index] : []))
const certifier = { certify: async () => ({ prove: (facts: FactAddress[]) => ({ tree: indexesOf(facts) }) }) }

/** Subscribes at these of four signers, which have executed the batches in these orders. */
async function subscribe(after: string, servers: readonly number[], half: Batch[], otherHalf: Batch[], proves = true) {
  const orders = [half, half, otherHalf, otherHalf]
  const nodes = await Promise.all(
    orders.map((order) => honestNode(order, proves ? { certifier: certifier as unknown as Certifier } : {})),
  )
  const culprits: string[] = []
  const verification = {
    isPinned: servers.length === 1,
    nodes: {
      culprits: { has: () => false, report: (_: unknown, reason: string) => new Error(`${culprits.push(reason)}`) },
      session: { recordProved() {}, recordUncovered() {}, recordClaim() {} },
    },
    verifier: {
      manifest: { ...nodes[0]?.state.manifest, n: 4 },
      signers: { find: async () => {}, list: () => nodes.map(({ place }) => place) },
      followClusterFile: async () => {},
      replies: () => ({ needed: 3 }),
      heights: { recordPosition() {} },
      verify: async (_: unknown, facts: Fact[], { tree }: { tree: number[] }) => assert.equal(indexesOf(facts), tree),
    },
  } as unknown as StreamVerification
  const received: ReceivedTransaction[] = []
  const candidates = servers.map((server) => present(nodes[server], 'a node').place)
  const options = { after, warning: () => {} }
  const subscription = new Subscription(
    candidates,
    (one) => received.push(one),
    options,
    { witnessPatienceMs: 1000 },
    verification,
  )
  afterTest(() => subscription.close())
  return { nodes, culprits, received }
}

/** Returns what arrives until the cursor covers both batches. */
async function resume(after: string, servers: readonly number[]): Promise<ReceivedTransaction[]> {
  const { nodes, culprits, received } = await subscribe(after, servers, [first, second], [second, first])
  await until('the second batch has arrived', () => received.some(({ txId }) => txId === secondId), 15_000)
  const third = newBatch(2)
  for (const node of nodes) node.execute(third)
  const end = presentCursor(present(nodes[0], 'a node').state)
  await until('the cursor covers all batches', () => received.at(-1)?.cursor === end, 15_000)
  assert.equal(culprits, [])
  assert.ok(received.every(({ verified }) => verified))
  return received.slice(0, -1)
}

for (const servers of [[0, 1, 2, 3], [0], [2]]) {
  test(`a cursor between the two batches continues exactly, at signers ${servers}`, async () => {
    const after = present(presentCursor((await honestNode([first])).state), 'a cursor')
    assert.equal(
      (await resume(after, servers)).map(({ txId }) => txId),
      [secondId],
    )
  })

  test(`a cursor inside the first batch continues, at signers ${servers}`, async () => {
    const start = readCursor(present(presentCursor((await honestNode()).state), 'a cursor'))
    const after = cursorText({ ...start, partial: new Map([[first.id.slice(0, CURSOR_ID_DIGITS), 0]]) })
    const txIds = (await resume(after, servers)).map(({ txId }) => txId)
    assert.equal(txIds.filter((txId) => txId !== keylessId).sort(), [firstId, secondId].sort())
  })
}

test('a cursor inside a batch that also repeats an older transaction continues past a reconfiguration', async () => {
  const older = { ...keyless, nonce: utf8('older') }
  const [earlier, inside, other] = [batchOf(0, [older]), batchOf(1, [older, keyless]), batchOf(2, [keyless])]
  const { state } = await honestNode([earlier])
  const [crypto, step] = [loadCrypto(), { type: 'renew', time: 1 } as const]
  const approvals = new Map([[0, approve(crypto.bls, state.manifest, step, new Uint8Array(32).fill(1))]])
  const renewal = makeReconfigurationTransaction(crypto, state.manifest, step, approvals, utf8('r'))
  const last = batchOf(3, [present(renewal, 'a renewal')])
  const start = readCursor(present(presentCursor(state), 'a cursor'))
  const after = cursorText({ ...start, partial: new Map([[inside.id.slice(0, CURSOR_ID_DIGITS), 1]]) })
  const half = [earlier, inside, other, last]
  const { culprits, received } = await subscribe(after, [0], half, [earlier, other, inside, last])
  await until('the reconfiguration has arrived', () => received.at(-1)?.txId === last.txIds[0], 15_000)
  assert.equal(culprits, [])
  assert.ok(received.every(({ verified }) => verified))
})

test('a key that looks like the id of another batch does not make the two conflict', async () => {
  const one = newBatch(0)
  const other = newBatch(1, 1, [`\0${one.id}`])
  const { nodes, culprits, received } = await subscribe('start', [0], [], [one, other], false)
  nodes[1]?.execute(one, other)
  nodes[0]?.execute(other, one)
  await until('an outcome', () => received.length === 2 || culprits.length > 0, 15_000)
  assert.equal(culprits, [])
})

test.run()
