/**
 * Lets simultaneous requests share their reads, because they all use one quota at the signers. The
 * callers take turns in each read, so one that floods the server mostly delays itself.
 */

import { getOrAdd, inChunks } from '../../../base/collections.js'
import type { Question } from '../../machine/sealed/holder-queries.js'

export type Answers = Map<Question, unknown>

/** Questions whose answers must come from one state of the cluster. */
export type LookUp = readonly Question[]

type Waiting = { lookUp: LookUp; resolve(answers: Answers): void; reject(error: unknown): void }

/** The path then stays below the 8 KiB that common proxies allow. */
const MAX_PATH_LENGTH = 6_900
/** The last look-up of a read can add three more. */
const MAX_QUESTIONS = 197
const MAX_RUNNING_READS = 4

export class SharedLookUps {
  /** In the order of the callers' next turns. */
  readonly #waiting = new Map<string, Waiting[]>()
  #running = 0

  /** `read` may return undefined for several look-ups, which are then read in halves. */
  constructor(private readonly read: (questions: Question[], lookUps: number) => Promise<unknown[] | undefined>) {}

  /** A look-up never joins a read that has begun, whose answers could be older than the call. */
  ask(caller: string, lookUps: readonly LookUp[]): Promise<Answers[]> {
    const answers = lookUps.map(
      (lookUp) =>
        new Promise<Answers>((resolve, reject) => {
          getOrAdd(this.#waiting, caller, () => []).push({ lookUp, resolve, reject })
        }),
    )
    while (this.#running < MAX_RUNNING_READS && this.#waiting.size > 0) void this.#readWaiting()
    return Promise.all(answers)
  }

  async #readWaiting(): Promise<void> {
    this.#running++
    while (this.#waiting.size > 0) {
      const taken = this.#takeTurns()
      try {
        await this.#answer(taken)
      } catch (error) {
        // During an outage, the waiting ones would otherwise pile up behind one timeout after another.
        for (const { reject } of [taken, ...this.#waiting.values()].flat()) reject(error)
        this.#waiting.clear()
      }
    }
    this.#running--
  }

  async #answer(taken: readonly Waiting[]): Promise<void> {
    const questions = [...new Set(taken.flatMap(({ lookUp }) => lookUp))]
    const values = await this.read(questions, taken.length)
    const answers = values && new Map(questions.map((question, i) => [question, values[i]]))
    if (answers) for (const { resolve } of taken) resolve(answers)
    else for (const half of inChunks(taken, Math.ceil(taken.length / 2))) await this.#answer(half)
  }

  #takeTurns(): Waiting[] {
    const taken: Waiting[] = []
    const questions = new Set<Question>()
    let length = 0
    for (const [caller, queue] of this.#waiting) {
      const next = queue.shift() as Waiting
      this.#waiting.delete(caller)
      if (queue.length > 0) this.#waiting.set(caller, queue)
      taken.push(next)
      for (const question of next.lookUp) {
        if (!questions.has(question)) length += encodeURIComponent(question).length + 1
        questions.add(question)
      }
      if (Math.max(taken.length, questions.size) >= MAX_QUESTIONS || length >= MAX_PATH_LENGTH) break
    }
    return taken
  }
}
