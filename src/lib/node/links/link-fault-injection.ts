/**
 * Fault injection for a signer's links in test clusters: a link can be cut, delay frames or lose
 * them. This file applies the faults to outgoing frames; delayed frames keep their order.
 * `transport.ts` drops incoming frames on a link that is cut.
 */

import { bool, list, object, uint } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { type LinkFault, LOSS_DENOMINATOR, MAX_DELAY_MS } from '../../protocol/contract/signer-set.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'

const faultCodec = object({
  /** The index of the signer at the other end of the link. */
  signer: uint(LIMITS.signers),
  /** If true, nothing is sent or received, and the other signer counts as disconnected. */
  cut: bool,
  /** The delay of each outgoing frame, in milliseconds. */
  delayMs: uint(MAX_DELAY_MS),
  /** How many out of 1000 outgoing frames are lost. */
  lossPerMille: uint(LOSS_DENOMINATOR),
})

/** The codec for a signer's injected link faults, in the API and in a cluster's files. */
export const linkFaultsCodec = list(faultCodec, LIMITS.signers)

/**
 * Throws `BAD_INPUT` unless the manifest describes a test cluster. `consequence` is the last part
 * of the error message.
 */
export function requireTestCluster(
  { name, test }: Manifest,
  consequence = 'faults cannot be injected into its links',
): void {
  if (!test) throw new MusigError('BAD_INPUT', `cluster “${name}” is not a test cluster: ${consequence}`)
}

/**
 * Validates the link faults of signer `self`. Throws `BAD_INPUT` if they name `self`, a signer that
 * does not exist, or one signer twice.
 */
export function checkFaults(faults: readonly LinkFault[], self: number, n: number): void {
  const seen = new Set<number>([self])
  for (const { signer } of faults) {
    if (signer >= n) throw new MusigError('BAD_INPUT', `there is no signer ${signer}; they are numbered 0 to ${n - 1}`)
    if (seen.has(signer))
      throw new MusigError(
        'BAD_INPUT',
        `the link faults of signer ${self} name signer ${signer}, which is the signer itself or is named twice; give one entry per other signer`,
      )
    seen.add(signer)
  }
}

/** An outgoing frame that is held back until `dueAt`. */
interface DelayedFrame {
  frame: Uint8Array
  dueAt: number
}

/** The delayed frames to one signer. */
interface DelayQueue {
  frames: DelayedFrame[]
  bytes: number
  timer?: NodeJS.Timeout
}

export interface LinkFaultsOptions {
  /** The maximum number of delayed bytes on one link. Further frames are dropped. */
  queueBytes: number
  /** Called with a frame when its delay is over. */
  send: (to: number, frame: Uint8Array) => void
  /** Called for each frame that is lost. */
  lost: () => void
  /** Returns a random number in [0, 1). */
  random?: () => number
  /** Returns the time of a monotonic clock, in milliseconds. */
  now?: () => number
}

export class LinkFaults {
  readonly #options: LinkFaultsOptions
  readonly #random: () => number
  readonly #now: () => number
  readonly #faults = new Map<number, LinkFault>()
  readonly #delayed = new Map<number, DelayQueue>()

  constructor(options: LinkFaultsOptions) {
    this.#options = options
    this.#random = options.random ?? Math.random
    this.#now = options.now ?? (() => performance.now())
  }

  /** Replaces all injected faults. Delayed frames on links that are now cut are dropped. */
  set(faults: readonly LinkFault[]): void {
    this.#faults.clear()
    for (const fault of faults) this.#faults.set(fault.signer, fault)
    for (const signer of this.#delayed.keys()) if (this.isCut(signer)) this.drop(signer)
  }

  isCut(signer: number): boolean {
    return this.#faults.get(signer)?.cut ?? false
  }

  /**
   * Applies the link's faults to an outgoing frame. Returns true if the frame was dropped or
   * delayed, and false if the caller should send it now.
   */
  intercept(to: number, frame: Uint8Array): boolean {
    const fault = this.#faults.get(to)
    const queue = this.#delayed.get(to)
    if (!fault && !queue) return false
    if (fault && (fault.cut || (fault.lossPerMille > 0 && this.#random() * LOSS_DENOMINATOR < fault.lossPerMille))) {
      this.#options.lost()
      return true
    }
    const delayMs = fault?.delayMs ?? 0
    // A frame without delay must not overtake delayed ones.
    if (delayMs === 0 && !queue) return false
    this.#delay(to, queue ?? { frames: [], bytes: 0 }, frame, delayMs)
    return true
  }

  /** Drops the delayed frames for a signer, because its link has closed or is cut. */
  drop(signer: number): void {
    const queue = this.#delayed.get(signer)
    if (!queue) return
    clearTimeout(queue.timer)
    this.#delayed.delete(signer)
    for (const _ of queue.frames) this.#options.lost()
  }

  /** Drops all delayed frames. */
  stop(): void {
    for (const signer of [...this.#delayed.keys()]) this.drop(signer)
  }

  #delay(to: number, queue: DelayQueue, frame: Uint8Array, delayMs: number): void {
    if (queue.bytes + frame.length > this.#options.queueBytes) {
      this.#options.lost()
      return
    }
    const dueAt = Math.max(this.#now() + delayMs, queue.frames.at(-1)?.dueAt ?? 0)
    queue.frames.push({ frame, dueAt })
    queue.bytes += frame.length
    this.#delayed.set(to, queue)
    if (queue.frames.length === 1) this.#scheduleRelease(to, queue)
  }

  #scheduleRelease(to: number, queue: DelayQueue): void {
    const [first] = queue.frames
    if (!first) {
      this.#delayed.delete(to)
      return
    }
    queue.timer = setTimeout(() => this.#release(to, queue), Math.max(0, first.dueAt - this.#now()))
  }

  #release(to: number, queue: DelayQueue): void {
    const now = this.#now()
    const waiting = queue.frames.findIndex(({ dueAt }) => dueAt > now)
    const due = queue.frames.splice(0, waiting < 0 ? queue.frames.length : waiting)
    for (const { frame } of due) {
      queue.bytes -= frame.length
      this.#options.send(to, frame)
    }
    this.#scheduleRelease(to, queue)
  }
}
