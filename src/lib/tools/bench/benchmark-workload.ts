/**
 * Generates the transactions of a benchmark: their keys and payloads, and their signatures if the
 * state machine requires owners.
 */
import { randomBytes, randomFillSync } from 'node:crypto'
import { toHex } from '../../base/bytes.js'
import { SeededRandom } from '../../base/prng.js'
import { putPayload } from '../../protocol/machines/json-document-store.js'
import { openPayload, transferPayload } from '../../protocol/machines/ledger.js'
import type { Draft } from '../../protocol/machines/parse-operation-payloads.js'
import { parseMachineName } from '../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { signTransaction, type Transaction } from '../../protocol/model/transaction.js'
import { nodeEd25519 } from '../../system/crypto/ed25519.js'
import type { BenchSettings } from './benchmark-settings.js'

/**
 * The number of unshared (conflict-free) keys after which keys are reused, so that the state stops
 * growing.
 */
const UNSHARED_KEYS = 12_000
/**
 * How long an unshared key stays unused after its transaction was executed. An arrival view lists
 * the batches executed on a key within the last second (`reachBackMs`), which costs the signers as
 * much as a conflict. High rates therefore need more keys.
 */
const KEY_COOLDOWN_MS = 1_200
/** The minimum number of unshared ledger accounts. They are used in pairs, round-robin. */
const UNSHARED_ACCOUNTS = 4_000
const OPENING_BALANCE = 1_000_000
/** The size of a document's payload without its text, in bytes. */
const DOCUMENT_FRAME = 50
const NONCE_BYTES = 16
/**
 * The lifetime of a transaction in seconds. Clients have timed out by then, and signers may
 * garbage-collect the transaction.
 */
const EXPIRY_SECONDS = 60
/** The number of random bytes that are generated at once. */
const POOL_BYTES = 64 * 1024

export class BenchWorkload {
  readonly #manifest: Pick<Manifest, 'clusterId' | 'machine'>
  readonly #machine: string
  readonly #settings: BenchSettings
  readonly #random: SeededRandom
  /** A random prefix for every key, so that benchmarks on the same cluster share no keys. */
  readonly #run = toHex(randomBytes(4))
  readonly #secretKey = Uint8Array.from(randomBytes(32))
  /** The cumulative probabilities of the hot keys. */
  readonly #hotShares: number[]
  readonly #unsharedPairs: number
  readonly #maxKeys: number
  /** The number of unshared keys created so far. */
  #keys = 0
  /**
   * Idle unshared keys, oldest first, with the time at which each became idle. The entries before
   * `#next` have already been reused.
   */
  #idleKeys: { key: number; since: number }[] = []
  #next = 0
  /** The unshared keys of the request that is being built. */
  #inRequest: number[] = []
  #transactionCount = 0
  /**
   * A pool of random bytes for nonces and payloads, because generating many bytes at once is
   * cheaper. Each byte is used once.
   */
  #pool = new Uint8Array()
  #poolUsed = 0

  /**
   * The last parameter limits the number of unshared keys. At the limit, the key that has been idle
   * longest is reused, even if its cooldown has not ended.
   */
  constructor(
    manifest: Pick<Manifest, 'clusterId' | 'machine'>,
    settings: BenchSettings,
    maxKeys = Number.POSITIVE_INFINITY,
  ) {
    this.#maxKeys = maxKeys
    this.#manifest = manifest
    this.#machine = parseMachineName(manifest.machine).machine
    this.#settings = settings
    this.#random = new SeededRandom(settings.seed)
    this.#hotShares = sharesOf(settings.hotKeys, settings.zipf)
    // Use twice as many account pairs as there are transactions in flight, so that no account is
    // reused too early.
    this.#unsharedPairs = Math.min(
      UNSHARED_KEYS,
      Math.max(UNSHARED_ACCOUNTS / 2, 2 * settings.clients * settings.group),
    )
  }

  /** Implements `Workload.setupTransactions`. They open the ledger's accounts. */
  setupTransactions(): (() => Transaction)[] {
    if (this.#machine !== 'ledger') return []
    const own = Array.from({ length: 2 * this.#unsharedPairs }, (_, i) => `${this.#run}.${i}`)
    const hot = Array.from({ length: this.#settings.hotKeys + 1 }, (_, i) => this.#hot(i))
    return [...own, ...hot].map((account) => () => this.#signed(openPayload(account, OPENING_BALANCE)))
  }

  /**
   * Builds the transactions of one request. The caller must call `answered` once they are executed,
   * so that their unshared keys can be reused. Keys of unanswered requests are never reused: two
   * transactions in flight could then share a key, and such conflicts would slow an overloaded
   * cluster further.
   */
  request(count: number): { transactions: Transaction[]; onResponse: () => void } {
    this.#inRequest = []
    const transactions: Transaction[] = []
    while (transactions.length < count) transactions.push(this.next())
    const keys = this.#inRequest
    return {
      transactions,
      onResponse: () => {
        const since = performance.now()
        for (const key of keys) this.#idleKeys.push({ key, since })
      },
    }
  }

  next(): Transaction {
    const number = this.#transactionCount++
    const hot = this.#random.fraction() < this.#settings.conflicts ? this.#chooseHot() : undefined
    switch (this.#machine) {
      case 'ledger':
        return this.#signed(this.#transfer(number, hot))
      case 'documents': {
        const id = hot === undefined ? `${this.#run}.${this.#nextUnsharedKey()}` : this.#hot(hot)
        const text = 'x'.repeat(Math.max(1, this.#settings.payload - DOCUMENT_FRAME - id.length))
        return this.#unsigned(putPayload(id, text))
      }
      default: {
        const { keys, payload } = this.#settings
        const deps: string[] = []
        while (deps.length < keys)
          deps.push(
            hot === undefined
              ? `${this.#run}.${this.#nextUnsharedKey()}`
              : this.#hot(deps.length === 0 ? hot : this.#chooseHot()),
          )
        return this.#unsigned({
          deps: keys === 1 ? deps : [...new Set(deps)].sort(),
          payload: this.#randomBytes(payload),
        })
      }
    }
  }

  /**
   * Builds a transfer from a hot account to the next hot account, or between two unshared accounts
   * in alternating directions.
   */
  #transfer(number: number, hot: number | undefined): Draft {
    if (hot !== undefined) return transferPayload(this.#hot(hot), this.#hot(hot + 1), 1)
    const pair = 2 * (number % this.#unsharedPairs)
    const back = Math.floor(number / this.#unsharedPairs) % 2
    return transferPayload(`${this.#run}.${pair + back}`, `${this.#run}.${pair + 1 - back}`, 1)
  }

  /** Returns the number of an unshared key whose cooldown has ended, or else of a new key. */
  #nextUnsharedKey(): number {
    const oldest = this.#idleKeys[this.#next]
    const isReusable =
      oldest !== undefined &&
      this.#keys >= UNSHARED_KEYS &&
      (this.#keys >= this.#maxKeys || performance.now() - oldest.since >= KEY_COOLDOWN_MS)
    const key = isReusable ? oldest.key : this.#keys++
    this.#inRequest.push(key)
    if (isReusable) this.#next++
    if (this.#next > UNSHARED_KEYS) {
      this.#idleKeys = this.#idleKeys.slice(this.#next)
      this.#next = 0
    }
    return key
  }

  #hot(index: number): string {
    return `${this.#run}.hot${index}`
  }

  #chooseHot(): number {
    const at = this.#random.fraction()
    return Math.max(
      0,
      this.#hotShares.findIndex((share) => at < share),
    )
  }

  #signed(draft: Draft): Transaction {
    return signTransaction(nodeEd25519, this.#manifest.clusterId, this.#secretKey, this.#unsigned(draft))
  }

  #unsigned({ deps, payload }: Draft): Transaction {
    return {
      deps,
      payload,
      client: null,
      nonce: this.#randomBytes(NONCE_BYTES),
      expiry: Math.floor(Date.now() / 1000) + EXPIRY_SECONDS,
      signature: null,
    }
  }

  #randomBytes(length: number): Uint8Array {
    if (this.#poolUsed + length > this.#pool.length) {
      this.#pool = randomFillSync(new Uint8Array(Math.max(POOL_BYTES, length)))
      this.#poolUsed = 0
    }
    this.#poolUsed += length
    return this.#pool.subarray(this.#poolUsed - length, this.#poolUsed)
  }
}

/** Returns the cumulative Zipf distribution, in which item k has the weight 1/k^exponent. */
function sharesOf(count: number, exponent: number): number[] {
  const weights = Array.from({ length: count }, (_, i) => (i + 1) ** -exponent)
  const total = weights.reduce((sum, weight) => sum + weight, 0)
  let sum = 0
  return weights.map((weight) => (sum += weight / total))
}
