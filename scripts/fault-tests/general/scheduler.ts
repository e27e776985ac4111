/**
 * Chooses the delay of every message. For each phase of a batch, some signers hear at once and the
 * others after almost Δ. Where safety does not depend on Δ, a few hear only after the timeouts.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { batchIdOf, type Message } from '../../../src/lib/core/model/message.js'
import { Dice } from './dice.js'
import { DELTA_MS, type Variation } from './variation.js'

const AT_ONCE_MS = 0.5
/** Δ also covers the disk writes and signatures that a message waits for. */
const LATE_MS = DELTA_MS - 5
const MAX_HELD_MS = 3000

export class Scheduler {
  /** The batches about which the Byzantine signers send only what an attack injects. */
  readonly muted = new Set<Id>()
  /** Whether they send nothing else either. */
  areAttackersSilent = false
  readonly #dice: Dice
  readonly #delays = new Map<string, number>()
  #lateShare = 0
  #salt = 0
  #heldShare: number

  constructor({ scenario, isSynchronous }: Variation) {
    this.#dice = new Dice(`scheduler/${scenario.seed}`)
    this.#heldShare = isSynchronous ? 0 : this.#dice.pick([0, 0.01, 0.05])
    this.reshuffle()
  }

  /** Forgets all choices, and draws a new share of late signers. */
  reshuffle(): void {
    this.#lateShare = this.#dice.pick([0.2, 0.5, 1, 1])
    this.#delays.clear()
    this.#salt = this.#dice.uint32()
  }

  /** From now on, every message arrives within Δ. */
  heal(): void {
    this.#heldShare = 0
    this.reshuffle()
  }

  /** Returns undefined for a message that is dropped. */
  delayMs(isFromByzantine: boolean, to: number, message: Message): number | undefined {
    const batchId = batchIdOf(message)
    if (isFromByzantine && (this.areAttackersSilent || this.muted.has(batchId ?? ''))) return undefined
    const phase = `${batchId} ${message.type} ${to}`
    return getOrAdd(this.#delays, phase, () => {
      // With dice for each phase, one message more or less does not change the rest of the run.
      const dice = new Dice(`${this.#salt} ${phase}`)
      if (batchId !== undefined && dice.chance(this.#heldShare)) return dice.upTo(MAX_HELD_MS)
      return dice.chance(this.#lateShare) ? LATE_MS : AT_ONCE_MS
    })
  }
}
