/**
 * Chooses the delay of every message. For each phase of a batch, some signers hear at once and the
 * others after almost Δ. Where safety does not depend on Δ, a few hear only after the timeouts.
 */
import type { Id } from '../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { batchIdOf, type Message } from '../../../src/lib/protocol/model/message.js'
import { Dice } from '../dice.js'
import { DELTA_MS, type Variation } from './variation.js'

const AT_ONCE_MS = 0.5
/** Δ also covers the disk writes and signatures that a message waits for. */
export const LATE_MS = DELTA_MS - 5
const MAX_HELD_MS = 3000

/** The responses without which a restarted signer may never vote again. */
const LOG_RESPONSES: ReadonlySet<Message['type']> = new Set(['logs', 'heads'])
/** What the attackers need not read during a contest. Dropping it only saves time. */
const IGNORED: ReadonlySet<Message['type']> = new Set(['notice', 'timeout', 'inquire', 'heard'])

export class Scheduler {
  /** Whether the Byzantine signers send only what an attack injects, and confirm logs. */
  areAttackersSilent = false
  /** Whether the mutating attackers follow the protocol for now. */
  areMutationsPaused = false
  /** Whether every message is late. */
  isStalling = false
  /** The delay of a late message. */
  lateMs = LATE_MS
  /** Selects further messages that are dropped, whoever sends them. */
  isJammed: ((to: number, message: Message) => boolean) | undefined
  /** The batches of the running contest, about which the attackers are always silent. */
  #contested: readonly Id[] = []
  /** The batches about which the attackers are silent for the rest of the run. */
  readonly abandoned = new Set<Id>()
  readonly #dice: Dice
  readonly #delays = new Map<string, number>()
  #lateShare = 0
  /** Whether a delay depends only on the type of the message. */
  #isByType = false
  #salt = 0
  #heldShare: number

  constructor(
    { scenario, isSynchronous }: Variation,
    private readonly byzantine: ReadonlySet<number>,
  ) {
    this.#dice = new Dice(`scheduler/${scenario.seed}`)
    this.#heldShare = isSynchronous ? 0 : this.#dice.pick([0, 0.01, 0.05])
    this.#reshuffle()
  }

  #reshuffle(): void {
    this.#lateShare = this.#dice.pick([0.2, 0.5, 1, 1])
    this.#isByType = this.#dice.chance(0.3)
    this.#delays.clear()
    this.#salt = this.#dice.uint32()
  }

  beginContest(batchIds: readonly Id[]): void {
    this.#reshuffle()
    this.#contested = batchIds
    this.areAttackersSilent = this.#dice.chance(0.8)
  }

  endContest(): void {
    this.#contested = []
    this.areAttackersSilent = false
  }

  /** From now on, every message arrives within Δ. */
  heal(): void {
    this.#heldShare = 0
    this.#reshuffle()
  }

  /** Returns undefined for a message that is dropped. */
  delayMs(from: number, to: number, message: Message): number | undefined {
    if (this.isJammed?.(to, message)) return undefined
    const batchId = batchIdOf(message)
    const isSilenced =
      this.areAttackersSilent || this.#contested.includes(batchId ?? '') || this.abandoned.has(batchId ?? '')
    if (isSilenced && this.byzantine.has(from) && !LOG_RESPONSES.has(message.type)) return undefined
    if (isSilenced && this.byzantine.has(to) && IGNORED.has(message.type)) return undefined
    if (this.isStalling || (this.#lateShare === 1 && this.#heldShare === 0)) return this.lateMs
    const phase = this.#isByType ? message.type : `${batchId?.slice(0, 8)} ${message.type} ${to}`
    return getOrAdd(this.#delays, phase, () => {
      // With dice for each phase, one message more or less does not change the rest of the run.
      const dice = new Dice(`${this.#salt} ${phase}`)
      if (batchId !== undefined && dice.chance(this.#heldShare)) return dice.upTo(MAX_HELD_MS)
      return dice.chance(this.#lateShare) ? this.lateMs : AT_ONCE_MS
    })
  }
}
