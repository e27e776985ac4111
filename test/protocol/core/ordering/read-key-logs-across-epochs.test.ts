/** Key logs that restart after reconfigurations (protocol/retention.md, *Key logs restart*). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Id, toHex, utf8 } from '../../../../src/lib/base/bytes.js'
import { sha256Id } from '../../../../src/lib/base/hash.js'
import { finishSteps } from '../../../../src/lib/base/interruptible-computation.js'
import {
  CompactedJournal,
  horizonEntryOf,
  keyEntriesAtHorizon,
} from '../../../../src/lib/protocol/core/journal/garbage-collection.js'
import { type JournalMemory, PLAIN_MEMORY } from '../../../../src/lib/protocol/core/journal/storage-interfaces.js'
import { KeyLogs, type RestartRule } from '../../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { compactMemory } from '../../../../src/lib/protocol/indexes/indexes.js'
import { FENCE_KEYS } from '../../../../src/lib/protocol/model/dependency-keys.js'

const CLUSTER = 'ab'.repeat(32)
const idOf = (name: string): Id => sha256Id(utf8(name))
/** The logs restart after every reconfiguration, except the one that adopts retention. */
const RULE: RestartRule = { restartsLogsAfter: (batchId) => batchId !== idOf('#adopt') }

/**
 * Appends batches that are named by their one-letter keys and a number, such as `ab1`. A name that
 * starts with `#` is a reconfiguration.
 */
function append(logs: KeyLogs, names: string): KeyLogs {
  for (const name of names.split(' ')) {
    logs.append(idOf(name), name.startsWith('#') ? FENCE_KEYS : [...name.replace(/\d/g, '')])
    if (name.startsWith('#')) logs.beginEpoch(idOf(name))
  }
  return logs
}

const headsOf = (logs: KeyLogs, heights: Record<string, number>) => [...logs.headsAt(new Map(Object.entries(heights)))]

for (const [form, memory] of [
  ['in maps', () => PLAIN_MEMORY],
  ['compact', compactMemory],
] as [string, () => JournalMemory][]) {
  const logsOf = (names: string) => append(new KeyLogs(CLUSTER, memory().logs, RULE), names)
  const collected = (logs: KeyLogs, reconfiguration: string) => {
    const horizon = { change: idOf(reconfiguration), time: 0 }
    const rebuilt = new CompactedJournal(CLUSTER, memory(), RULE)
    for (const entry of [...keyEntriesAtHorizon(logs, horizon), horizonEntryOf(logs, horizon, 0)])
      rebuilt.addEntry(entry)
    while (rebuilt.logs.count < logs.count) rebuilt.append({ logs, get: () => undefined })
    return rebuilt.logs
  }

  test(`${form}: votes count from the restart, and the heights that users see keep growing`, () => {
    const logs = logsOf('a1 ab2 a3 #1 a4 c5')
    assert.equal([logs.heightOf('a'), logs.heightOf('b'), logs.keys()], [1, 0, ['a', 'c']])
    const heights = ['a3', 'a4', 'c5'].map((name) => [...(logs.heightsOf(idOf(name))?.values() ?? [])])
    assert.equal(heights, [[3], [5], [5]])
    const one = new Map([['a', 1]])
    assert.equal([logs.isBelow(idOf('a4'), one), logs.isBelow(idOf('a1'), one)], [true, false])
    const earlier = logs.ofEpochEndedBy(idOf('#1'))
    assert.equal([earlier.batchAt('a', 1), earlier.isBelow(idOf('a1'), one)], [idOf('a1'), true])
    assert.equal([...logs.acrossRestarts.above(['a'], new Map([['a', 2]]))], ['a3', 'a4'].map(idOf))
    const listed = [...logs.acrossRestarts.downFrom('a', 5)].map(({ height }) => height)
    assert.equal(listed, [5, 3, 2, 1])
  })

  test(`${form}: a signer votes on the old logs until it enters the next epoch, with the same digest`, () => {
    const logs = logsOf('a1 a2')
    logs.append(idOf('#1'), FENCE_KEYS)
    assert.equal([logs.heightOf('a'), logs.orderDigest], [2, logsOf('a1 a2 #1').orderDigest])
  })

  test(`${form}: garbage collection drops all earlier keys, and changes no digest or head`, () => {
    for (const start of ['ab1 x2', 'ab1 #adopt x2']) {
      const logs = logsOf(`${start} #1 y3 a4 #2 a5`)
      for (const [horizon, keys] of [
        ['#1', 'aay'],
        ['#2', 'a'],
      ] as const) {
        const rebuilt = collected(logs, horizon)
        const kept = rebuilt.segments.flatMap(({ store }) => store.keys()).filter((key) => !FENCE_KEYS.includes(key))
        assert.is(kept.sort().join(''), keys)
        assert.is(rebuilt.orderDigest, logs.orderDigest)
        assert.equal(headsOf(rebuilt, { a: 99, x: 99 }), headsOf(logs, { a: 99, x: 99 }))
        assert.equal(headsOf(rebuilt, { a: 1 }), [])
        assert.is(append(rebuilt.emptyCopy(), horizon === '#1' ? 'y3 a4 #2 a5' : 'a5').orderDigest, logs.orderDigest)
      }
    }
  })

  test(`${form}: a node that collected before retention was adopted agrees with one that did not`, () => {
    const early = collected(logsOf('ab1 a2 #adopt'), '#adopt')
    assert.is(append(early, 'x3 #1 a4').orderDigest, logsOf('ab1 a2 #adopt x3 #1 a4').orderDigest)
  })

  test(`${form}: digests and heads cover the order of every earlier epoch, and only per key`, () => {
    const seenAfter = (start: string) => {
      const logs = logsOf(`${start} #1 c3 #2`)
      return [logs.orderDigest, toHex(logs.headOf('unused')), finishSteps(logs.without([]))?.digest]
    }
    for (const more of ['', ' #adopt']) {
      assert.equal(seenAfter(`a1 b2${more}`), seenAfter(`b2 a1${more}`))
      const other = seenAfter(`a2 a1${more}`)
      for (const [i, digest] of seenAfter(`a1 a2${more}`).entries()) assert.is.not(digest, other[i])
    }
  })

  test(`${form}: the digest of an earlier state can be computed across restarts`, () => {
    const names = 'a1 #1 a2 b3 #2 #3 a4'.split(' ')
    const logs = logsOf(names.join(' '))
    for (let count = 1; count <= names.length; count++) {
      const earlier = logsOf(names.slice(0, count).join(' '))
      assert.is(logs.orderDigestAt(earlier.captureHeights().heightOf), earlier.orderDigest)
    }
  })
}

test.run()
