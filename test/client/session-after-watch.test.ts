/** An unverified read includes the values that a watch has delivered (CLIENT-13). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import type { Endpoint } from '../../src/lib/client/connections/endpoints.js'
import { Session } from '../../src/lib/client/connections/session.js'
import { WatchedValues } from '../../src/lib/client/watching/watched-values.js'
import type { Proof } from '../../src/lib/protocol/results/proof.js'

const first = { name: 'signer 0' } as Endpoint
const second = { name: 'signer 1' } as Endpoint

function afterValuesFrom(...senders: Endpoint[]): Session {
  const session = new Session()
  for (const sender of senders) session.recordWatched(new Set([sender]))
  return session
}

/** Whether the result of an unverified read comes from a barrier. `local` is the response without one. */
async function usesBarrier(session: Session, node: Endpoint, local = async () => ({ ageMs: 3_600_000 })) {
  const fresh = { ageMs: 0 }
  const send = async (parameters: string) => (parameters === '&fresh' ? fresh : local())
  return (await session.read(node, send, { isPlain: true })) === fresh
}

test('each read at another node needs a barrier, because one covers only the keys of its path', async () => {
  assert.not(await usesBarrier(new Session(), second))
  const session = afterValuesFrom(first)
  assert.ok(await usesBarrier(session, second))
  assert.ok(await usesBarrier(session, second))
})

test('another node needs a barrier to say that a value is absent', async () => {
  const absent = () => Promise.reject(new MusigError('NOT_FOUND', 'nothing'))
  assert.ok(await usesBarrier(afterValuesFrom(first), second, absent))
})

test('the sender of all values needs no barrier', async () => {
  assert.not(await usesBarrier(afterValuesFrom(first, first), first))
})

test('each of two senders needs a barrier, because it may lack a value of the other', async () => {
  for (const session of [afterValuesFrom(first, second), afterValuesFrom(first, second, second)])
    for (const node of [first, second]) assert.ok(await usesBarrier(session, node))
})

test('a node needs no barrier once it has sent the latest value of every key, even as the second', async () => {
  const session = new Session()
  const watch = new WatchedValues(undefined, session, () => {})
  watch.start(['a', 'b'])
  for (const [sender, key, height, expected] of [
    [first, 'a', 1, [false, true]],
    [first, 'b', 1, [false, true]],
    [second, 'a', 2, [true, true]],
    [second, 'b', 1, [true, false]],
    [first, 'a', 1, [true, false]],
    [first, 'a', 2, [false, false]],
  ] as const) {
    await watch.accept(sender, { key, epoch: 0, height, text: `${height}`, proof: {} as Proof })
    assert.equal([await usesBarrier(session, first), await usesBarrier(session, second)], expected)
  }
})

test('a value whose senders are forgotten still needs a barrier', async () => {
  assert.ok(await usesBarrier(afterValuesFrom(first, ...Array(3000).fill(second)), second))
})

test.run()
