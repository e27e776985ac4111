/**
 * Load for a cluster with the `documents` state machine: many documents that are written once, and
 * a steady stream of writes whose receipts show whether any was lost or executed twice.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  allPayload,
  type Client,
  MusigError,
  newTransaction,
  putPayload,
  type Transaction,
} from '../../../../src/index.js'
import type { Manifest } from '../../../../src/lib/protocol/model/manifest.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'

const WRITERS = 4
/** The pause of a writer between an acknowledgement and its next write, and before a retry. */
const THINK_MS = 20
/** How long one transaction is retried, and how long a signer may take to catch up. */
const GIVE_UP_MS = 600_000
const ATTEMPT_MS = 10_000

/** Creates `count` documents, each under its own dependency key. */
export async function fillDocuments(client: Client, manifest: Manifest, count: number): Promise<void> {
  let created = 0
  async function submitBatches(): Promise<void> {
    while (created < count) {
      const end = Math.min(count, created + LIMITS.keysPerBatch)
      const transactions: Transaction[] = []
      while (created < end) {
        const length = Math.min(end - created, LIMITS.keysPerTransaction)
        const changes = Array.from({ length }, () => ({ op: 'put' as const, id: `k${created++}`, document: 1 }))
        transactions.push(newTransaction(manifest, allPayload(changes)))
      }
      for (const result of await client.submitAll(transactions, { timeoutMs: GIVE_UP_MS })) {
        if (result instanceof Error) throw result
        if (!result.receipt?.ok) throw new Error(`a transaction failed: ${JSON.stringify(result.receipt)}`)
      }
    }
  }
  await Promise.all([submitBatches(), submitBatches()])
}

/**
 * Writers that each write their own document, one write after the other. The document's version
 * must therefore equal the number of acknowledged writes.
 */
export class DocumentLoad {
  #acknowledged = 0
  readonly #versions = Array.from({ length: WRITERS }, () => 0)
  readonly #writers: Promise<void>[]
  #failure: Error | undefined
  #isStopped = false

  constructor(
    private readonly client: Client,
    private readonly manifest: Manifest,
  ) {
    this.#writers = this.#versions.map((_, writer) =>
      this.#write(writer).catch((error: Error) => {
        this.#failure ??= error
      }),
    )
  }

  /** Waits for this many further acknowledgements. Throws if a writer has failed. */
  async awaitWrites(count: number): Promise<void> {
    const target = this.#acknowledged + count
    while (this.#acknowledged < target && !this.#failure) await sleep(THINK_MS)
    if (this.#failure) throw this.#failure
  }

  /** Lets every writer finish its write. After `client.close()`, the writers end at once. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#writers)
  }

  /**
   * Stops the load, and throws unless each of these signers has executed every acknowledged write
   * exactly once and also holds the `filled` other documents.
   */
  async verify(signers: readonly number[], filled: number): Promise<void> {
    await this.stop()
    if (this.#failure) throw this.#failure
    for (const from of signers) {
      const read = (query: string) => this.client.query(query, { from, fresh: true, timeoutMs: GIVE_UP_MS })
      for (const [writer, expected] of this.#versions.entries()) {
        const { version } = (await read(`doc:writer-${writer}`)) as { version: number }
        if (version !== expected)
          throw new Error(
            `signer ${from} has executed ${version} writes of writer ${writer}, but ${expected} were acknowledged`,
          )
      }
      const { count } = (await read('documents')) as { count: number }
      if (count !== filled + WRITERS) throw new Error(`signer ${from} has ${count} documents, not ${filled + WRITERS}`)
    }
  }

  async #write(writer: number): Promise<void> {
    for (let expected = 1; !this.#isStopped; expected++) {
      const receipt = await this.#commit(newTransaction(this.manifest, putPayload(`writer-${writer}`, expected)))
      const version = receipt?.ok ? (receipt.result as { version?: number }).version : undefined
      if (version !== expected)
        throw new Error(`write ${expected} of writer ${writer} has the receipt ${JSON.stringify(receipt)}`)
      this.#versions[writer] = expected
      this.#acknowledged++
      await sleep(THINK_MS)
    }
  }

  /** Submits the same transaction until it is acknowledged. */
  async #commit(transaction: Transaction) {
    const deadline = performance.now() + GIVE_UP_MS
    for (let again = false; ; again = true) {
      try {
        return (await this.client.submit(transaction, { timeoutMs: ATTEMPT_MS, again })).receipt
      } catch (error) {
        if (!(error instanceof MusigError) || this.#isStopped || performance.now() > deadline) throw error
      }
      await sleep(THINK_MS)
    }
  }
}
