/**
 * A steady load on a fixed set of keys of a sandboxed state machine. That machine counts the
 * transactions of each key, so the final counts show whether any was lost or executed twice.
 */
import { randomBytes, randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { Client } from '../../../src/lib/client/client.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'

const GROUPS_PER_SECOND = 2
const PAYLOAD_BYTES = 256
/** Every so many groups, an acknowledged group of any age is submitted again. */
const REPEAT_EVERY = 10
const MAX_REPEATABLE_GROUPS = 100
const RETRY_MS = 500

export const COUNTING_MACHINE = `import 'musig:sandbox'
export function apply({ deps }, state) {
  const counts = deps.map((key) => {
    const count = (state.get(key)?.count ?? 0) + 1
    state.set(key, { count })
    return count
  })
  return { ok: true, result: { counts } }
}
`

export class CountedLoad {
  acknowledged = 0
  /** The transactions that expired before the client learned their outcome. */
  unknown = 0
  /** The acknowledged transactions that were submitted again. */
  repeated = 0
  /** For each key, the counts in its receipts, and the number of unknown outcomes. */
  readonly #keys = new Map<string, { counts: number[]; unknown: number }>()
  readonly #repeatable: Transaction[][] = []

  constructor(
    private readonly client: Client,
    private readonly manifest: Manifest,
    keys: number,
  ) {
    for (let i = 0; i < keys; i++) this.#keys.set(`key-${i}`, { counts: [], unknown: 0 })
  }

  /** Submits `rate` transactions per second until `signal` aborts, and waits for their outcomes. */
  async run(rate: number, signal: AbortSignal): Promise<void> {
    const [inFlight, startedAt] = [new Set<Promise<unknown>>(), performance.now()]
    const track = (work: Promise<unknown>) => {
      inFlight.add(work)
      void work.then(() => inFlight.delete(work))
    }
    for (let group = 0, next = 0; !signal.aborted; group++) {
      const transactions = Array.from({ length: Math.ceil(rate / GROUPS_PER_SECOND) }, () =>
        newTransaction(this.manifest, {
          deps: [`key-${next++ % this.#keys.size}`],
          payload: randomBytes(PAYLOAD_BYTES),
        }),
      )
      track(this.#submit(transactions, group % REPEAT_EVERY === 0))
      if (group % REPEAT_EVERY === 0 && this.#repeatable.length > 0) track(this.#repeat())
      await sleep(Math.max(0, startedAt + (1000 * (group + 1)) / GROUPS_PER_SECOND - performance.now()))
    }
    await Promise.all(inFlight)
  }

  /** Submits the transactions until each has an outcome or has expired. */
  async #submit(transactions: Transaction[], isRepeatable: boolean): Promise<void> {
    let open = transactions
    while (open.some(({ expiry }) => (expiry ?? 0) > Date.now() / 1000)) {
      const results = await this.client.submitAll(open).catch(ignoreClientError)
      open = open.filter(({ deps: [key = ''] }, i) => {
        const result = results?.[i]
        if (!result || result instanceof MusigError || !result.receipt) return true
        if (!result.receipt.ok) return false
        this.#keys.get(key)?.counts.push(...(result.receipt.result as { counts: number[] }).counts)
        this.acknowledged++
        return false
      })
      if (open.length > 0) await sleep(RETRY_MS)
    }
    for (const { deps } of open) for (const key of deps) (this.#keys.get(key) ?? { unknown: 0 }).unknown++
    this.unknown += open.length
    if (isRepeatable && open.length === 0 && this.#repeatable.push(transactions) > MAX_REPEATABLE_GROUPS)
      this.#repeatable.shift()
  }

  async #repeat(): Promise<void> {
    const transactions = this.#repeatable[randomInt(this.#repeatable.length)] ?? []
    this.repeated += transactions.length
    await this.client.submitAll(transactions).catch(ignoreClientError)
  }

  /** Compares the cluster's count of each key with the receipts. Returns the contradictions. */
  async check(): Promise<string[]> {
    const problems: string[] = []
    for (const [key, { counts, unknown }] of this.#keys) {
      if (counts.length === 0) continue
      const { count } = (await this.client.query(key)) as { count: number }
      if (new Set(counts).size < counts.length || counts.some((acknowledged) => acknowledged > count))
        problems.push(`${key} lost acknowledged transactions: it has ${count}, and ${counts.length} were acknowledged`)
      else if (count > counts.length + unknown)
        problems.push(`${key} has ${count} transactions, but at most ${counts.length + unknown} can have been executed`)
    }
    return problems
  }
}

function ignoreClientError(error: unknown): undefined {
  if (!(error instanceof MusigError)) throw error
  return undefined
}
