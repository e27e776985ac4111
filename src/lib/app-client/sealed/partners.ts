/** Copies values from the other holders, and remembers which of them fail. */
import { Readable } from 'node:stream'
import type { HoldSummary } from '../../app/sealed/holder-queries.js'
import { isCompany, originOf, type Sealed } from '../../app/sealed/references.js'
import { getOrAdd } from '../../base/collections.js'
import { MusigError, reasonOf } from '../../base/errors.js'
import { safeReason } from '../../base/sanitize-output.js'
import type { KeptValues } from './kept-values.js'
import { Refusal } from './refusals.js'
import type { Envelope, SealedTransport } from './sealer.js'

export class Partners {
  /** Why the last request to a partner has failed. */
  readonly problems = new Map<string, string>()
  /** The copies for which a reader waits. */
  readonly #awaited = new Map<Sealed, Promise<void>>()

  constructor(
    private readonly issuer: string,
    private readonly transports: ReadonlyMap<string, SealedTransport>,
    private readonly kept: KeptValues,
    private readonly partnerBytes: number,
  ) {}

  /** Asks each value's holders in turn, and calls `onCopied` as soon as a value is stored. It never rejects. */
  async copy(
    holds: readonly HoldSummary[],
    onCopied: (sealed: Sealed) => void,
    asked: readonly string[] = [],
  ): Promise<void> {
    const bySource = new Map<string, Map<Sealed, HoldSummary>>()
    for (const hold of holds) {
      const source = this.#sourcesOf(hold).find((name) => !asked.includes(name))
      if (source) getOrAdd(bySource, source, () => new Map()).set(hold.sealed, hold)
    }
    const copyFrom = async ([source, lacking]: [string, Map<Sealed, HoldSummary>]) => {
      await this.#ask(source, [...lacking.keys()], (sealed) => lacking.delete(sealed) && onCopied(sealed))
      await this.copy([...lacking.values()], onCopied, [...asked, source])
    }
    await Promise.all([...bySource].map(copyFrom))
  }

  /**
   * Yields each value when its copy has arrived or failed, so that a slow partner delays only its own.
   * Simultaneous readers share one copy.
   */
  async *copyForReader(holds: readonly HoldSummary[]): AsyncIterable<Sealed> {
    const unasked = holds.filter(({ sealed }) => !this.#awaited.has(sealed))
    const ends = new Map<Sealed, () => void>()
    for (const { sealed } of unasked) {
      const ended = new Promise<void>((resolve) => ends.set(sealed, resolve))
      this.#awaited.set(
        sealed,
        ended.finally(() => this.#awaited.delete(sealed)),
      )
    }
    void this.copy(unasked, (sealed) => ends.get(sealed)?.()).then(() => {
      for (const end of ends.values()) end()
    })
    const ready = new Readable({ objectMode: true, read() {} })
    const waits = holds.map(({ sealed }) => this.#awaited.get(sealed)?.then(() => ready.push(sealed)))
    void Promise.all(waits).then(() => ready.push(null))
    yield* ready
  }

  /** Sends each partner an empty request, so that a wrong address shows before a value is needed. */
  async probe(): Promise<void> {
    await Promise.all([...this.transports.keys()].map((name) => this.#ask(name, [], () => {})))
  }

  /** The owner's company has the value first, but a partner that has just failed would only cause a wait. */
  #sourcesOf({ sealed, others }: HoldSummary): string[] {
    const rank = (name: string) => (this.problems.has(name) ? 2 : name === originOf(sealed) ? 0 : 1)
    const companies = others.filter(isCompany)
    return companies.map((company) => company.slice(1)).sort((a, b) => rank(a) - rank(b))
  }

  async #ask(name: string, values: readonly Sealed[], onCopied: (sealed: Sealed) => unknown): Promise<void> {
    try {
      const transport = this.transports.get(name)
      if (!transport) throw new Error('it has no address; add it to the option partners')
      for await (const [sealed, result] of transport.get(values)) {
        if (result instanceof MusigError) continue
        await this.#keep(sealed, result)
        onCopied(sealed)
      }
      this.problems.delete(name)
    } catch (error) {
      this.problems.set(name, safeReason(reasonOf(error)))
    }
  }

  async #keep(sealed: Sealed, envelope: Envelope): Promise<void> {
    const name = originOf(sealed)
    try {
      // A partner can invent accounts, so their quotas would not protect our disk.
      await this.kept.put(sealed, envelope, name === this.issuer ? undefined : { name, bytes: this.partnerBytes })
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      if (error.code === 'BAD_INPUT') throw new Error('it has sent a false value')
      throw new Error(`the values of ${name} would exceed ${this.partnerBytes} bytes; raise the option partnerBytes`)
    }
  }
}
