/**
 * Plans the transactions of a run: their keys, their submission times, the signers that receive
 * them, and which of them wait for the response to an earlier transaction.
 */
import { compareText, type Id } from '../base/bytes.js'
import type { SeededRandom } from '../base/prng.js'
import { type Transaction, transactionId } from '../protocol/model/transaction.js'
import { INVALID_PAYLOAD } from './order-sensitive-state-machine.js'
import type { Scenario } from './scenario.js'

/** One planned transaction. */
export interface PlannedTransaction {
  transaction: Transaction
  txId: Id
  /** The earliest time at which the client submits the transaction. */
  atMs: number
  /** The plan index of a transaction that must be settled before this one is submitted, or null. */
  after: number | null
  /** The signer to which the client first submits the transaction. */
  signer: number
  /** With fair order: the client sends to that signer alone, which must relay the transaction. */
  isSentToOne?: boolean
}

/** With fair order, one transaction in this many is sent to a single signer. */
const SENT_TO_ONE_EVERY = 6

/** Plans the transactions of a run, sorted by submission time. */
export function planWorkload(scenario: Scenario, clusterId: Id, random: SeededRandom): PlannedTransaction[] {
  const { txs, windowMs, n } = scenario
  const times = Array.from({ length: txs }, () => random.fraction() * windowMs).sort((a, b) => a - b)
  return times.map((atMs, i) => {
    const transaction: Transaction = {
      deps: keysOf(scenario, i, random),
      payload: random.fraction() < scenario.invalid ? INVALID_PAYLOAD : random.bytes(24),
      client: null,
      nonce: random.bytes(16),
      expiry: null,
      signature: null,
    }
    // Some clients wait for an earlier response before they submit, which tests real-time order.
    const after = i > 0 && random.upTo(4) === 0 ? random.upTo(i - 1) : null
    const planned = {
      transaction,
      txId: transactionId(clusterId, transaction),
      atMs,
      after,
      signer: random.upTo(n - 1),
    }
    return scenario.order === 'fair' ? { ...planned, isSentToOne: random.upTo(SENT_TO_ONE_EVERY - 1) === 0 } : planned
  })
}

/**
 * Chooses a transaction's keys. A contended transaction gets one or two hot keys, or a hot key and
 * a unique key. Any other transaction gets a unique key or, rarely, no key.
 */
function keysOf({ contention, hotKeys }: Scenario, index: number, random: SeededRandom): string[] {
  const own = `own:${index}`
  if (random.fraction() >= contention) return random.upTo(15) === 0 ? [] : [own]
  const hot = () => `hot:${random.upTo(hotKeys - 1)}`
  const keys = random.upTo(3) === 0 ? [hot(), hot()] : random.upTo(7) === 0 ? [hot(), own] : [hot()]
  return [...new Set(keys)].sort(compareText)
}
