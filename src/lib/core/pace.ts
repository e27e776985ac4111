/**
 * Measures how long other signers currently take to answer (protocol.md, *Waits*). The waits in the
 * manifest are for signers that keep up; if most are busy, each wait grows with the measured time.
 * A time-out that is too short makes work for all signers, and so leads to more time-outs. Safety
 * does not depend on these waits.
 */
import type { Context } from './context.js'

/** The interval at which signers are asked in turn, while something is under way. */
const ASK_MS = 250
/** The factor by which an answer may take longer than the last one. */
const MARGIN = 4
/** The largest factor by which a wait grows. */
const MOST = 16

/** What another signer was asked last. */
interface Asked {
  /** The first question that it has not answered, and the latest one, which repeats it. */
  firstAt: number
  latestAt: number
  isOpen: boolean
  /** How long its last answer took. */
  tookMs: number
  /** Until then late answers to repeated questions may come. */
  quietUntil: number
}

const NEVER: Asked = { firstAt: 0, latestAt: 0, isOpen: false, tookMs: 0, quietUntil: 0 }

export class Pace {
  readonly #asked = new Map<number, Asked>()
  #turn = 0

  constructor(private readonly ctx: Context) {}

  /** Called when something is under way: begins to ask signers. */
  wake(): void {
    const { timers, now, rules } = this.ctx
    if (rules.measuredWaits && !timers.has('pace')) timers.set('pace', now + ASK_MS, () => this.#next())
  }

  #next(): void {
    this.#ask()
    this.#measure()
    if (this.ctx.journal.undecided.size > 0 || this.ctx.slowness > 1) this.wake()
  }

  /**
   * Asks the next signer in turn. One that owes an answer is asked again, after longer and longer
   * waits: a question that was lost says nothing about the signer.
   */
  #ask(): void {
    const { now, connected, isComparing } = this.ctx
    const isDue = ({ isOpen, firstAt, latestAt, quietUntil }: Asked) =>
      isOpen ? now >= latestAt + ASK_MS + (latestAt - firstAt) : now >= quietUntil
    const due = [...connected].filter((signer) => isDue(this.#asked.get(signer) ?? NEVER)).sort((a, b) => a - b)
    const next = due.find((signer) => signer > this.#turn) ?? due[0]
    if (next === undefined || isComparing) return
    this.#turn = next
    const asked = this.#asked.get(next) ?? NEVER
    this.#asked.set(next, { ...asked, firstAt: asked.isOpen ? asked.firstAt : now, latestAt: now, isOpen: true })
    // Signers of all versions answer this message.
    this.ctx.passOn(next, { type: 'heads-request', heights: new Map() })
  }

  /**
   * An answer does not say which question it is for. It counts as one to the latest; if more come,
   * the signer is as slow as the last of them shows.
   */
  answered(signer: number): void {
    const asked = this.#asked.get(signer)
    if (!asked) return
    const { now } = this.ctx
    const { firstAt, latestAt, isOpen, quietUntil } = asked
    if (!isOpen && now > quietUntil) return
    const tookMs = Math.max(isOpen ? 0 : asked.tookMs, now - latestAt)
    this.#asked.set(signer, {
      ...asked,
      tookMs,
      isOpen: false,
      quietUntil: isOpen && latestAt > firstAt ? now + (now - firstAt) : quietUntil,
    })
    this.#measure()
  }

  disconnected(signer: number): void {
    this.#asked.delete(signer)
  }

  /**
   * Measures the longest answer, without those of the f_s slowest signers. So a few slow signers,
   * or liars that want others to wait, change nothing.
   */
  #measure(): void {
    const { connected, now, manifest } = this.ctx
    const times = [...connected].map((signer) => {
      const { tookMs, firstAt, isOpen } = this.#asked.get(signer) ?? NEVER
      return isOpen ? Math.max(tookMs, now - firstAt) : tookMs
    })
    const usualMs = times.sort((a, b) => a - b)[Math.max(0, times.length - 1 - manifest.syncByzantineBound)] ?? 0
    this.ctx.slowness = Math.min(MOST, Math.max(1, (MARGIN * usualMs) / manifest.timing.hopTimeoutMs))
  }
}
