/** A message or subscription that covers many old batches does not make a node hold them all in memory. */
// runs in CI
import { setImmediate } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import type { NodeState } from '../../../src/lib/node/api/reads/response-builders.js'
import { BatchProofs } from '../../../src/lib/node/api/streams/prove-batches-for-subscribers.js'
import type { Certifier } from '../../../src/lib/node/api/writes/add-proofs.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { heldMb } from '../../held-memory.js'
import { SmallCluster } from './small-cluster.js'

const COUNT = 64
const ALL_MB = (COUNT * LIMITS.payloadBytes) / 2 ** 20

/** Buffers may be freed only in the second collection. */
const settledMb = () => Math.min(heldMb(), heldMb())

const cluster = new SmallCluster({ n: 3, deltaMs: 50 })
const ids = Array.from({ length: COUNT }, () => {
  const { id } = cluster.propose(0, ['k'], 'x'.repeat(LIMITS.payloadBytes))
  assert.ok(cluster.settle(id))
  return id
})
const signer = present(cluster.signers[0], 'the signer')
const { journal } = signer
const get = journal.get.bind(journal)

test.before.each(async () => {
  journal.get = get
  // A weak reference keeps its target until the end of the turn.
  await setImmediate()
})

test('an INQUIRE is answered with one batch in memory at a time', () => {
  const before = settledMb()
  let grownMb = Number.NaN
  journal.get = (batchId) => {
    if (batchId === ids.at(-1)) grownMb = settledMb() - before
    return get(batchId)
  }
  const items = ids.map((batchId) => ({ batchId, rank: 1 }))
  const effects = signer.step({ type: 'message', now: cluster.now, from: 1, message: { type: 'inquire', items } })
  const finals = effects.flatMap((one) =>
    one.type === 'send' && one.message.type === 'finals' ? one.message.items : [],
  )
  assert.is(finals.length, COUNT)
  assert.ok(grownMb < ALL_MB / 2, `${grownMb} MB`)
})

test('the FETCH of a peer reads only the batches that fit into the response, and the next one', () => {
  const read = new Set<string>()
  journal.get = (batchId) => {
    read.add(batchId)
    return get(batchId)
  }
  const effects = signer.step({ type: 'message', now: cluster.now, from: 3, message: { type: 'fetch', ids } })
  const sent = effects.filter((one) => one.type === 'send' && one.message.type === 'have')
  assert.is(read.size, sent.length + 1)
})

test('reading the transactions of many old batches in one turn keeps none of the batches', () => {
  const before = settledMb()
  for (const batchId of ids) assert.is(journal.get(batchId)?.batch.txIds.length, 1)
  const grownMb = settledMb() - before
  assert.ok(grownMb < ALL_MB / 2, `${grownMb} MB`)
})

for (const filter of [undefined, () => true])
  test(`a subscriber ${filter ? 'with' : 'without'} a filter holds no batch while it waits for proofs`, async () => {
    const state = { journal, executor: { outcome: () => undefined } } as unknown as NodeState
    let decline = (_reason: string) => {}
    const outcome = new Promise<string>((resolve) => (decline = resolve))
    const proofs = new BatchProofs(state, { certify: () => outcome } as unknown as Certifier)
    const before = settledMb()
    const ends = ids.map((_, position) => proofs.at(position, filter))
    const grownMb = settledMb() - before
    decline('declined')
    assert.equal(
      (await Promise.all(ends)).map((end) => end?.batch.batchId),
      ids,
    )
    assert.ok(grownMb < ALL_MB / 2, `${grownMb} MB`)
  })

test.run()
