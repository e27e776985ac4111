/**
 * The batch summaries that a store retains after a garbage-collection epoch: everything that could
 * be submitted again, and nothing else (protocol/epochs.md).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Id, toHex } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import {
  retainedEntryFilter,
  stateSyncEntryFilter,
} from '../../../src/lib/node/replica/checkpoints/retained-history.js'
import {
  decodeEntry,
  decodeSummary,
  encodeEntry,
  entryOf,
  toRestorableSummaries,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import type { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import { EPOCH_KEY } from '../../../src/lib/protocol/model/dependency-keys.js'
import { freshSeed } from '../../fresh-seed.js'

/**
 * Returns all entries of the retained history in these batch summaries, as text that is independent
 * of their order.
 */
function toldOf(logs: KeyLogs, outlines: readonly Uint8Array[], { change, time }: { change: Id; time: number }) {
  const epochs = { manifests: [], reconfigurations: [{ batchId: change }], isRenewed: true, renewedAt: time }
  const tell = stateSyncEntryFilter({ logs, epochs } as unknown as Journal)
  const entries = outlines.flatMap((outline) =>
    [...tell(decodeEntry(outline))].flatMap((entry) => (entry ? [encodeEntry(entry)] : [])),
  )
  return { entries, text: entries.map(toHex).sort().join() }
}

test('each garbage-collection epoch retains what could be submitted again, and retained and discarded entries add up to the whole history', () => {
  const seed = freshSeed(1_000_000)
  const random = new SeededRandom(seed)
  const logs = new KeyLogs('cd'.repeat(32))
  /**
   * The expiry of each transaction, for all transactions and for those after the latest
   * reconfiguration. 0 means never.
   */
  const expiries = new Map<Id, number>()
  let behind: Id[] = []
  let [time, forgotten] = [1000, 0]
  /**
   * The batch summaries of signers that keep everything, that use state sync, and that
   * garbage-collect.
   */
  const whole: Uint8Array[] = []
  let begun: Uint8Array[] = []
  let stored: Uint8Array[] = []

  function* executed(change: Id | undefined): Iterable<Uint8Array> {
    const id = change ?? toHex(random.bytes(32))
    const keys = change ? [EPOCH_KEY] : [`k${random.upTo(20)}`]
    logs.append(id, keys)
    const transactions = Array.from({ length: change ? 1 : random.upTo(6) }, (_, index) => {
      const expiry = random.upTo(12) === 0 ? null : time + random.upTo(random.upTo(8) === 0 ? 500 : 30)
      return {
        txId: toHex(random.bytes(32)),
        index,
        isKeyless: !change && random.upTo(9) === 0,
        expiry,
        receipt: `{"ok":true,"result":${random.upTo(1)}}`,
      }
    })
    for (const { txId, expiry } of transactions) {
      expiries.set(txId, expiry ?? 0)
      if (change === undefined) behind.push(txId)
    }
    yield encodeEntry(entryOf({ id, initiator: 1, keys }, true, transactions))
  }

  function execute(change?: Id): void {
    const past = [...executed(change)]
    for (const outlines of [whole, begun, stored]) outlines.push(...past)
  }

  for (let renewals = 0; renewals < 12; renewals++) {
    for (let i = 0; i < 30; i++, time++) execute()
    const change = toHex(random.bytes(32))
    execute(change)
    behind = []
    logs.beginEpoch(change)
    const renewal = { change, time }
    for (let i = random.upTo(20); i > 0; i--, time++) execute()
    const leave = retainedEntryFilter(
      { logs, epochs: { manifests: [], reconfigurations: [] } } as unknown as Journal,
      renewal,
    )
    stored = stored.flatMap((outline) =>
      [...leave(decodeEntry(outline))].flatMap((entry) => (entry ? [encodeEntry(entry)] : [])),
    )

    const all = toldOf(logs, whole, renewal)
    assert.is(toldOf(logs, stored, renewal).text, all.text, `seed ${seed}`)
    assert.is(toldOf(logs, begun, renewal).text, all.text, `seed ${seed}`)
    begun = all.entries

    const told: Id[] = []
    const toldBehind: Id[] = []
    let isBehind = false
    let batches = 0
    for (const entry of toRestorableSummaries(stored.map((one) => decodeSummary(one)))) {
      if (entry.type === 'renewal') {
        forgotten = entry.forgotten
        batches = entry.executed
        assert.is(entry.change, change)
      }
      if (entry.type === 'batch') batches++
      const txIds =
        'txId' in entry
          ? [entry.txId]
          : 'transactions' in entry
            ? (toHex(entry.transactions.txIds).match(/.{64}/g) ?? [])
            : []
      told.push(...txIds)
      if (isBehind) toldBehind.push(...txIds)
      if (entry.type === 'before' && entry.id === change) isBehind = true
    }
    assert.is(new Set(told).size, told.length, `none twice, seed ${seed}`)
    assert.is(told.length + forgotten, expiries.size, `seed ${seed}`)
    assert.is(batches, logs.count, `seed ${seed}`)
    assert.equal(new Set(toldBehind), new Set(behind), `seed ${seed}`)
    const may = [...expiries].filter(([, expiry]) => expiry === 0 || expiry >= renewal.time).map(([txId]) => txId)
    for (const txId of may) assert.ok(told.includes(txId), `${txId} may come again, seed ${seed}`)
    assert.ok(
      told.length <= may.length + behind.length + 1,
      `${told.length} are left, ${may.length} may come again, seed ${seed}`,
    )
  }
  assert.ok(forgotten > 300, `${forgotten} are forgotten, seed ${seed}`)
})

test.run()
