/** Guards a store: only genuine envelopes enter or leave it, and only within their quotas. */
import { createHash } from 'node:crypto'
import { invariant } from '../../../base/errors.js'
import { sha256Id } from '../../../base/hash.js'
import { isEnvelopeOf } from '../../../base/sealed-envelope.js'
import { Refusal } from '../../client/sealed/refusals.js'
import type { Envelope } from '../../client/sealed/sealer.js'
import type { Sealed } from '../../machine/sealed/references.js'
import { type Head, MIN_CHARGED_BYTES, type SealedStore } from './store.js'

/** `name` is an owner or an issuer. */
export type Quota = { name: string; bytes: number }

/** The owner's name lies within this many bytes of an envelope. */
const START_BYTES = 128

/** A larger probe could itself fill a disk that is nearly full. */
const MAX_PROBE_BYTES = 2 ** 20

/** Returns a reference that no row has, for the requests that test a store or a partner. */
export function probeOf(issuer: string): Sealed {
  return `@${issuer}#${'f'.repeat(64)}` as Sealed
}

export class KeptValues {
  /**
   * The values that were stored or deleted since the cluster was last asked about them. Another
   * process may have handled a change meanwhile, and removed it from the queue.
   */
  readonly unchecked = new Set<Sealed>()
  /** The bytes of running transfers, by quota. */
  readonly #reserved = new Map<string, number>()
  /** The size of the largest value whose write has failed since the last successful probe. */
  #failedBytes = 0

  constructor(readonly store: SealedStore) {}

  /** Throws a `Refusal` for a false envelope, or for a full quota before it reads a new value. */
  async put(sealed: Sealed, { bytes, chunks }: Envelope, quota?: Quota): Promise<void> {
    const charge = Math.max(bytes, MIN_CHARGED_BYTES)
    const reserved = quota ? this.#reserve(quota.name, charge) : 0
    try {
      const fits = !quota || reserved + (await this.store.usage(quota.name)) <= quota.bytes
      if (fits) await this.store.put(sealed, verifying(sealed, chunks))
      else if (!(await this.#isRepeated(sealed, chunks))) throw new Refusal('full')
      this.unchecked.add(sealed)
    } catch (error) {
      if (!(error instanceof Refusal)) this.#failedBytes = Math.max(this.#failedBytes, charge)
      throw error
    } finally {
      if (quota) this.#reserve(quota.name, -charge)
    }
  }

  async delete(sealed: Sealed): Promise<void> {
    await this.store.delete(sealed)
    this.unchecked.add(sealed)
  }

  /**
   * Calls `SealedStore.probe`. It puts and deletes a value if the store lacks that method, and after a
   * failed write, because a full disk can still have room for the store's own small probe.
   */
  async probe(issuer: string): Promise<string> {
    const instance = await this.store.probe?.()
    const bytes = this.#failedBytes
    if (instance === undefined || bytes > 0) {
      await this.store.put(probeOf(issuer), [new Uint8Array(Math.max(1, Math.min(bytes, MAX_PROBE_BYTES)))])
      await this.store.delete(probeOf(issuer))
      if (this.#failedBytes === bytes) this.#failedBytes = 0
    }
    return instance ?? ''
  }

  /** Yields the values that are stored and undamaged, the smallest first. */
  async *intact(values: readonly Sealed[]): AsyncIterable<[Sealed, Envelope]> {
    const heads = [...(await this.store.heads(values))].sort(([, a], [, b]) => a.bytes - b.bytes)
    for (const [sealed, head] of heads) {
      const { bytes, start } = head
      const isWhole = bytes === start.length
      const digest = isWhole ? sha256Id(start) : await this.#digestOf(sealed, head)
      if (isEnvelopeOf(sealed, start, digest))
        yield [sealed, { bytes, chunks: isWhole ? [start] : this.#chunksOf(sealed, head) }]
    }
  }

  /** Returns the values that are absent, or small and damaged. Reading all large ones would take too long. */
  async doubtful(values: readonly Sealed[]): Promise<Sealed[]> {
    const heads = await this.store.heads(values)
    return values.filter((sealed) => {
      const head = heads.get(sealed)
      return !head || (head.bytes === head.start.length && !isEnvelopeOf(sealed, head.start, sha256Id(head.start)))
    })
  }

  /** Whether the value is stored already. An upload whose response was lost must not be charged twice. */
  async #isRepeated(sealed: Sealed, chunks: Envelope['chunks']): Promise<boolean> {
    if (!(await this.store.heads([sealed])).has(sealed)) return false
    // The upload is read first, or a request without a body could make the server hash a large value.
    for await (const _ of verifying(sealed, chunks));
    for await (const _ of this.intact([sealed])) return true
    return false
  }

  async #digestOf(sealed: Sealed, head: Head): Promise<string> {
    const hash = createHash('sha256')
    try {
      for await (const chunk of this.#chunksOf(sealed, head)) hash.update(chunk)
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
    }
    return hash.digest('hex')
  }

  async *#chunksOf(sealed: Sealed, { bytes, start }: Head): AsyncIterable<Uint8Array> {
    yield start
    for (let offset = start.length; offset < bytes; ) {
      const chunk = await this.store.read(sealed, offset)
      if (chunk.length === 0) throw new Refusal('missing')
      offset += chunk.length
      yield chunk
    }
  }

  #reserve(name: string, bytes: number): number {
    const sum = (this.#reserved.get(name) ?? 0) + bytes
    invariant(sum >= 0, 'a transfer has released more bytes than it had reserved')
    if (sum > 0) this.#reserved.set(name, sum)
    else this.#reserved.delete(name)
    return sum
  }
}

async function* verifying(sealed: Sealed, chunks: Envelope['chunks']): AsyncIterable<Uint8Array> {
  const hash = createHash('sha256')
  let start = Buffer.alloc(0)
  for await (const chunk of chunks) {
    hash.update(chunk)
    if (start.length < START_BYTES) start = Buffer.concat([start, chunk.subarray(0, START_BYTES)])
    yield chunk
  }
  if (!isEnvelopeOf(sealed, start, hash.digest('hex'))) throw new Refusal('malformed')
}
