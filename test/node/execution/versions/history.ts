/**
 * Histories with upgrades and repairs, and the results that protocol/upgrades.md prescribes for
 * them. The results are computed serially from the whole history, without the code under test.
 */
import { toHex, utf8 } from '../../../../src/lib/base/bytes.js'
import { toCbor } from '../../../../src/lib/base/codec.js'
import { sha256 } from '../../../../src/lib/base/hash.js'
import type { SeededRandom } from '../../../../src/lib/base/prng.js'
import type { ExecutedBatch } from '../../../../src/lib/protocol/core/events-and-effects.js'
import type { Receipt } from '../../../../src/lib/protocol/machines/state-machine.js'
import { FENCE_KEYS, MACHINE_FENCE_KEYS } from '../../../../src/lib/protocol/model/dependency-keys.js'
import { type ReconfigurationStep, reconfigurationCodec } from '../../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../../src/lib/protocol/model/transaction.js'

export const KEYS = ['a', 'b', 'c', 'd', 'e']

/** A version of the test application. Its number shows in every value and receipt that it makes. */
export interface Version {
  number: number
  isKeyed: boolean
  /** The version dies on a transaction whose `needs` is greater. */
  fixes: number
  breaks?: 'load' | 'migrate'
  /** An expression that replaces the usual migration of `entries`, in a real file. */
  migration?: string | undefined
}

export interface Tx {
  id: string
  keys: string[]
  amount: number
  needs: number
  isExpired?: true
}

export type Step =
  | { type: 'renew'; id: string }
  | { type: 'upgrade'; id: string; version: Version; lacksReceipt?: true }
  | { type: 'repair'; id: string; version: Version; lists: string[] }

/** A batch, or the reconfiguration that ends an epoch. */
export type Entry = { type: 'batch'; id: string; txs: Tx[] } | Step

let ids = 0
export const newId = () => toHex(sha256(utf8(String(ids++))))

export const tx = (keys: string, needs = 0, amount = 1): Tx => ({ id: newId(), keys: [...keys], amount, needs })
export const batch = (...txs: Tx[]): Entry => ({ type: 'batch', id: newId(), txs })
export const renew = (): Step => ({ type: 'renew', id: newId() })
export const upgrade = (version: Version): Step => ({ type: 'upgrade', id: newId(), version })
export const repair = (version: Version, ...listed: { id: string }[]): Step => ({
  ...{ type: 'repair', id: newId(), version },
  lists: listed.map(({ id }) => id).sort(),
})

export const applied = (value: number, amount: number, version: number) =>
  (value * 31 + amount + version * 1000) % 1000003
export const migrated = (value: number, version: number) => (value * 17 + version) % 1000003

/** The receipts and the final values of a history after which nothing is held. */
export function expectedResults(genesis: Version, history: readonly Entry[]) {
  // A position in the history stands for the version of the step at that position.
  const versionAt = (at: number) => (history[at] as { version?: Version } | undefined)?.version ?? genesis
  const repairOf = new Map<string, number>()
  const repairs: number[] = []
  for (let at = history.length - 1; at >= 0; at--) {
    const entry = history[at]
    if (entry?.type !== 'repair') continue
    repairs.unshift(at)
    for (const id of entry.lists) if (!repairOf.has(id)) repairOf.set(id, at)
    // The repairs since a listed step are void.
    const listedStep = history.findIndex(({ id }) => entry.lists.includes(id))
    if (listedStep >= 0) at = Math.min(at, listedStep)
  }
  const [receipts, values, levels] = [new Map<string, Receipt>(), new Map<string, number>(), new Map<string, number>()]
  let [floor, highest] = [-1, -1]
  for (const [at, entry] of history.entries()) {
    if (entry.type === 'repair') floor = Math.max(floor, repairs.find((later) => later >= at) ?? at)
    else if (entry.type === 'upgrade' && highest > at) floor = highest
    else if (entry.type === 'upgrade') {
      const before = versionAt(floor)
      floor = repairOf.get(entry.id) ?? at
      const { number } = versionAt(floor)
      if (number !== before.number) for (const [key, value] of values) values.set(key, migrated(value, number))
    }
    highest = Math.max(highest, floor)
    for (const { id, keys, amount, isExpired } of entry.type === 'batch' ? entry.txs : []) {
      if (isExpired) continue
      const level = Math.max(floor, repairOf.get(id) ?? -1, ...keys.map((key) => levels.get(key) ?? -1))
      const { number } = versionAt(level)
      for (const key of keys) {
        levels.set(key, level)
        values.set(key, applied(values.get(key) ?? 0, amount, number))
      }
      highest = Math.max(highest, level)
      receipts.set(id, { ok: true, result: [number, ...keys.map((key) => values.get(key))] })
    }
  }
  return { receipts, values, version: versionAt(highest) }
}

const keysOf = (entry: Entry) => (entry.type === 'batch' ? entry.txs.flatMap(({ keys }) => keys) : [])

/** Returns another order in which a node may execute a history. */
export function shuffled(history: readonly Entry[], random: SeededRandom): Entry[] {
  const order = [...history]
  for (let swaps = 4 * order.length; swaps > 0 && order.length > 1; swaps--) {
    const at = random.upTo(order.length - 2)
    const [first, second] = order.slice(at, at + 2) as [Entry, Entry]
    if (first.type === 'batch' && second.type === 'batch' && !keysOf(first).some((key) => keysOf(second).includes(key)))
      order.splice(at, 2, second, first)
  }
  return order
}

/** Returns an entry as the protocol core would pass it to the execution queue. */
export function executedBatchOf(entry: Entry, nameOf: (version: Version) => string): ExecutedBatch {
  const transactions =
    entry.type === 'batch'
      ? entry.txs.map(({ keys, amount, needs }) => transactionOf(keys, utf8(JSON.stringify({ amount, needs }))))
      : [reconfigurationOf(entry, nameOf)]
  const keys = [...new Set(transactions.flatMap(({ deps }) => deps))].sort()
  const txIds = entry.type === 'batch' ? entry.txs.map(({ id }) => id) : [entry.id]
  const executed = {
    batch: { id: entry.id, epoch: 0, initiator: 0, sequence: 0, time: 0, bytes: [], keys, txIds, transactions },
    heights: new Map(keys.map((key) => [key, 1])),
    skipped: skippedIn(entry),
    certificate: { type: 'fast' },
    value: {},
  }
  return executed as unknown as ExecutedBatch
}

/** A step whose expiry is before the cut-off time counts as a duplicate, but takes effect. */
function skippedIn(entry: Entry): ExecutedBatch['skipped'] {
  if (entry.type !== 'batch') return new Map('lacksReceipt' in entry ? [[0, 'duplicate']] : [])
  return new Map(entry.txs.flatMap(({ isExpired }, index) => (isExpired ? [[index, 'expired']] : [])))
}

function reconfigurationOf(entry: Step, nameOf: (version: Version) => string): Transaction {
  const step: ReconfigurationStep =
    entry.type === 'renew'
      ? { type: 'renew', time: 1 }
      : entry.type === 'upgrade'
        ? { type: 'upgrade', machine: nameOf(entry.version) }
        : { type: 'repair', machine: nameOf(entry.version), transactions: entry.lists }
  const approvals = { signers: Uint8Array.of(1), signature: new Uint8Array(96) }
  const payload = toCbor(reconfigurationCodec, { epoch: 1, manifest: entry.id, step, approvals })
  return transactionOf(entry.type === 'renew' ? FENCE_KEYS : MACHINE_FENCE_KEYS, payload)
}

function transactionOf(deps: readonly string[], payload: Uint8Array): Transaction {
  return { deps: [...deps], payload, client: null, nonce: new Uint8Array(), expiry: null, signature: null }
}
