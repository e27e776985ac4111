/**
 * Batches that are known by their ids but not here. Asks for each of them: first the signers that
 * should have it, then everyone in turn, with growing waits. Owns what waits for a batch to arrive.
 */
import type { Id } from '../../base/bytes.js'
import { dropOldest, getOrAdd, inParts } from '../../base/collections.js'
import type { FollowerContext } from '../follower-context.js'
import { LIMITS } from '../model/limits.js'

interface Want {
  candidates: number[]
  tries: number
  retries: (() => void)[]
}

/**
 * Missing batches that are asked for at once. Beyond that the oldest is given up, for liars may
 * name batches that do not exist.
 */
const MAX_WANTS = 16_384
/** The longest wait between two questions for a batch, in hops. It may not exist. */
const MOST_HOPS = 4096
/** How many functions may wait for one batch. */
export const RETRIES_PER_BATCH = 64

export class MissingBatches {
  readonly #wants = new Map<Id, Want>()

  /** `isNeedless`: whether a batch is here, or will never be taken in. */
  constructor(
    private readonly ctx: FollowerContext,
    private readonly isNeedless: (batchId: Id) => boolean,
  ) {}

  /** Runs `retry` whenever one of these batches has arrived. Asks for them, `candidates` first. */
  afterArrival(ids: readonly Id[], candidates: readonly number[], retry: () => void): void {
    this.want(ids, candidates)
    for (const batchId of ids) {
      const retries = this.#wants.get(batchId)?.retries
      if (retries && retries.length < RETRIES_PER_BATCH) retries.push(retry)
    }
  }

  /** Asks for missing batches, `candidates` first, then everyone in turn. */
  want(ids: readonly Id[], candidates: readonly number[]): void {
    const asked = new Map<number, Id[]>()
    for (const batchId of ids) {
      if (this.isNeedless(batchId) || this.#wants.has(batchId)) continue
      const want = { candidates: [...new Set(candidates)], tries: 0, retries: [] }
      this.#wants.set(batchId, want)
      dropOldest(this.#wants, MAX_WANTS)
      const signer = this.#nextCandidate(want)
      if (signer !== undefined) getOrAdd(asked, signer, () => []).push(batchId)
      this.#remind(batchId)
    }
    for (const [signer, wanted] of asked) this.#fetch(signer, wanted)
  }

  /** A signer is back: asks it for all of them, for it may have what nobody else has. */
  connected(signer: number): void {
    this.#fetch(signer, [...this.#wants.keys()])
  }

  #fetch(signer: number, all: readonly Id[]): void {
    for (const ids of inParts(all, LIMITS.idsPerFetch)) this.ctx.send(signer, { type: 'fetch', ids })
  }

  #nextCandidate(want: Want): number | undefined {
    const first = want.candidates[want.tries]
    want.tries++
    if (first !== undefined && this.ctx.connected.has(first)) return first
    const others = [...this.ctx.connected]
    return others[want.tries % Math.max(1, others.length)]
  }

  #remind(batchId: Id): void {
    const { manifest } = this.ctx
    const tries = this.#wants.get(batchId)?.tries ?? 0
    // After all were asked, the waits grow longer and longer. Signers that connect are asked at
    // once.
    const late = tries - 16 - manifest.n
    const hops = late > 0 ? Math.min(16 * 2 ** late, MOST_HOPS) : Math.min(tries, 16)
    this.ctx.patience(`want ${batchId}`, manifest.timing.hopTimeoutMs * hops, () => {
      const want = this.#wants.get(batchId)
      if (!want) return
      const signer = this.#nextCandidate(want)
      if (signer !== undefined) this.#fetch(signer, [batchId])
      this.#remind(batchId)
    })
  }

  /** Stops asking. */
  stop(): void {
    for (const batchId of this.#wants.keys()) this.ctx.timers.clear(`want ${batchId}`)
    this.#wants.clear()
  }

  /** A batch has arrived: runs what waited for it. */
  arrived(batchId: Id): void {
    const want = this.#wants.get(batchId)
    this.#wants.delete(batchId)
    this.ctx.timers.clear(`want ${batchId}`)
    for (const retry of want?.retries ?? []) retry()
  }
}
