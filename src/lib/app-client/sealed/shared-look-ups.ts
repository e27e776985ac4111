/**
 * Lets simultaneous requests share their reads, because they all use one quota at the signers. The
 * callers take turns in each read, so one that floods the server mostly delays itself.
 */
import type { Question } from '../../app/sealed/holder-queries.js'
import { getOrAdd } from '../../base/collections.js'

export type Answers = Map<Question, unknown>

type Waiting = { question: Question; resolve(answer: [Question, unknown]): void; reject(error: unknown): void }

/** The path then stays below the 8 KiB that common proxies allow. */
const MAX_PATH_LENGTH = 6_900
const MAX_QUESTIONS = 200
const MAX_RUNNING_READS = 4

export class SharedLookUps {
  /** In the order of the callers' next turns. */
  readonly #waiting = new Map<string, Waiting[]>()
  #running = 0

  constructor(private readonly read: (questions: Question[]) => Promise<Answers>) {}

  /** A question never joins a read that has begun, whose answer could be older than the call. */
  async ask(caller: string, questions: readonly Question[]): Promise<Answers> {
    const answers = [...new Set(questions)].map(
      (question) =>
        new Promise<[Question, unknown]>((resolve, reject) => {
          getOrAdd(this.#waiting, caller, () => []).push({ question, resolve, reject })
        }),
    )
    while (this.#running < MAX_RUNNING_READS && this.#waiting.size > 0) void this.#readWaiting()
    return new Map(await Promise.all(answers))
  }

  async #readWaiting(): Promise<void> {
    this.#running++
    while (this.#waiting.size > 0) {
      const taken = this.#takeTurns()
      try {
        const answers = await this.read([...new Set(taken.map(({ question }) => question))])
        for (const { question, resolve } of taken) resolve([question, answers.get(question)])
      } catch (error) {
        // During an outage, the waiting ones would otherwise pile up behind one timeout after another.
        for (const { reject } of [taken, ...this.#waiting.values()].flat()) reject(error)
        this.#waiting.clear()
      }
    }
    this.#running--
  }

  #takeTurns(): Waiting[] {
    const taken: Waiting[] = []
    let length = 0
    for (const [caller, queue] of this.#waiting) {
      const next = queue.shift() as Waiting
      this.#waiting.delete(caller)
      if (queue.length > 0) this.#waiting.set(caller, queue)
      taken.push(next)
      length += encodeURIComponent(next.question).length + 1
      if (taken.length === MAX_QUESTIONS || length >= MAX_PATH_LENGTH) break
    }
    return taken
  }
}
