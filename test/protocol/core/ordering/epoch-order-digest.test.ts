/**
 * Two nodes have the same epochOrderDigest exactly if they have ordered the current epoch's batches
 * alike on every key, whatever history they retain.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { sha256Id } from '../../../../src/lib/base/hash.js'
import { KeyLogs } from '../../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { EpochOrderDigest } from '../../../../src/lib/protocol/core/ordering/epoch-order-digest.js'
import { EPOCH_KEY, FENCE_KEYS } from '../../../../src/lib/protocol/model/dependency-keys.js'

const idOf = (name: string) => sha256Id(utf8(name))
const CLUSTER = idOf('cluster')

/** Appends batches whose names are their keys, one letter each. Digits make names distinct. */
function append(logs: KeyLogs, names: readonly string[]): KeyLogs {
  for (const name of names) logs.append(idOf(name), name.match(/[a-z]/g) ?? [])
  return logs
}

function digestOf(logs: KeyLogs, epochStart = 0, count = logs.count): string {
  return new EpochOrderDigest(CLUSTER, () => ({ logs, epochStart, count })).digest
}

function permutationsOf(items: readonly string[]): string[][] {
  if (items.length === 0) return [[]]
  return items.flatMap((item) => permutationsOf(items.filter((other) => other !== item)).map((rest) => [item, ...rest]))
}

test('it separates the same orders as the orderDigest, also for every prefix of an order', () => {
  const pairs = permutationsOf(['ab', 'bc', 'cd', 'a', '1']).flatMap((order) => {
    const whole = append(new KeyLogs(CLUSTER), order)
    return [2, 4, 5].map((count) => [
      append(new KeyLogs(CLUSTER), order.slice(0, count)).orderDigest,
      digestOf(whole, 0, count),
    ])
  })
  const distinct = (values: unknown[]) => new Set(values.map(String)).size
  assert.ok(distinct(pairs) > 20 && distinct(pairs) < pairs.length)
  assert.equal(
    [distinct(pairs.map(([all]) => all)), distinct(pairs.map(([, epoch]) => epoch))],
    [distinct(pairs), distinct(pairs)],
  )
})

for (const keys of [[EPOCH_KEY], FENCE_KEYS])
  test(`after a reconfiguration on ${keys.join(' ')}, it is the same however a node got there`, () => {
    const logs = append(new KeyLogs(CLUSTER), ['ab1', 'b2'])
    let followed = logs
    const following = new EpochOrderDigest(CLUSTER, () => ({ logs: followed, epochStart: 0, count: followed.count }))
    const before = following.digest
    logs.append(idOf('change'), keys)
    assert.is(following.digest, digestOf(logs, 3), 'before and after the next epoch begins')
    assert.is(digestOf(logs, 3, 2), before, 'while the state machine is still in the earlier epoch')

    const collected = new KeyLogs(CLUSTER)
    for (const key of logs.keys()) collected.beginAt(key, logs.heightOf(key), logs.headOf(key))
    collected.startAtHorizon(idOf('change'), 3, logs.executedDigest)
    assert.is(digestOf(collected, 3), following.digest)
    append(logs, ['a3', 'b4', 'ab5'])
    append(collected, ['b4', 'a3', 'ab5'])
    assert.not.ok(
      following.hash(() => true),
      'the work can be interrupted',
    )
    const expected = following.digest
    assert.is(following.unhashed, 0)
    assert.is(digestOf(collected, 3), expected, 'after garbage collection')
    followed = append(collected.emptyCopy(), ['ab5', 'a3', 'b4'])
    assert.is.not(following.digest, expected, 'after a rollback')
    assert.is(following.digest, digestOf(followed, 3))
  })

test.run()
