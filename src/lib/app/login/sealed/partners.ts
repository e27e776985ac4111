/** Copies values from the other holders, and remembers which of them fail. */
import { Readable } from 'node:stream'
import { getOrAdd } from '../../../base/collections.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { safeReason } from '../../../base/sanitize-output.js'
import { Refusal } from '../../client/sealed/refusals.js'
import type { Envelope, SealedTransport } from '../../client/sealed/sealer.js'
import type { HoldSummary } from '../../machine/sealed/holder-queries.js'
import { isCompany, originOf, type Sealed } from '../../machine/sealed/references.js'
import { type KeptValues, probeOf } from './kept-values.js'

/** `isAbsent` says that each of the other holders has answered that it lacks the value. */
type CopyResult = { sealed: Sealed; isAbsent: boolean }

export class Partners {
  /** Why the last request to a partner has failed. */
  readonly problems = new Map<string, string>()
  /** The copies for which a reader waits. */
  readonly #awaited = new Map<Sealed, Promise<CopyResult>>()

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
    onLacking?: (sealed: Sealed, source: string) => void,
    asked: readonly string[] = [],
  ): Promise<void> {
    const bySource = new Map<string, Map<Sealed, HoldSummary>>()
    for (const hold of holds) {
      const source = this.#sourcesOf(hold).find((name) => !asked.includes(name))
      if (source) getOrAdd(bySource, source, () => new Map()).set(hold.sealed, hold)
    }
    const copyFrom = async ([source, lacking]: [string, Map<Sealed, HoldSummary>]) => {
      await this.#ask(source, [...lacking.keys()], (sealed) => lacking.delete(sealed) && onCopied(sealed), onLacking)
      await this.copy([...lacking.values()], onCopied, onLacking, [...asked, source])
    }
    await Promise.all([...bySource].map(copyFrom))
  }

  /**
   * Yields each value when its copy has arrived or failed, so that a slow partner delays only its own.
   * Simultaneous readers share one copy.
   */
  async *copyForReader(holds: readonly HoldSummary[]): AsyncIterable<CopyResult> {
    const unasked = holds.filter(({ sealed }) => !this.#awaited.has(sealed))
    const ends = new Map<Sealed, () => void>()
    // Even if the owner's company lacks a value, as after a restore, a holder that is down may have it.
    const mayHave = new Map(unasked.map((hold) => [hold.sealed, new Set(this.#sourcesOf(hold))]))
    for (const [sealed, sources] of mayHave) {
      const ended = new Promise<CopyResult>((resolve) =>
        ends.set(sealed, () => resolve({ sealed, isAbsent: sources.size === 0 })),
      )
      this.#awaited.set(
        sealed,
        ended.finally(() => this.#awaited.delete(sealed)),
      )
    }
    const onLacking = (sealed: Sealed, source: string) => mayHave.get(sealed)?.delete(source)
    void this.copy(unasked, (sealed) => ends.get(sealed)?.(), onLacking).then(() => {
      for (const end of ends.values()) end()
    })
    const ready = new Readable({ objectMode: true, read() {} })
    const waits = holds.map(({ sealed }) => this.#awaited.get(sealed)?.then((result) => ready.push(result)))
    void Promise.all(waits).then(() => ready.push(null))
    yield* ready
  }

  /**
   * Asks each partner for a value that no row has, so that a wrong address shows before a value is needed.
   * Any web page would pass for the answer to an empty request.
   */
  async probe(): Promise<void> {
    await Promise.all([...this.transports.keys()].map((name) => this.#ask(name, [probeOf(this.issuer)], () => {})))
  }

  /** The owner's company has the value first, but a partner that has just failed would only cause a wait. */
  #sourcesOf({ sealed, others }: HoldSummary): string[] {
    const rank = (name: string) => (this.problems.has(name) ? 2 : name === originOf(sealed) ? 0 : 1)
    const companies = others.filter(isCompany)
    return companies.map((company) => company.slice(1)).sort((a, b) => rank(a) - rank(b))
  }

  async #ask(
    name: string,
    values: readonly Sealed[],
    onCopied: (sealed: Sealed) => unknown,
    onLacking?: (sealed: Sealed, source: string) => void,
  ): Promise<void> {
    try {
      const transport = this.transports.get(name)
      if (!transport) throw new Error('it has no address; add it to the option partners')
      for await (const [sealed, result] of transport.get(values)) {
        if (result instanceof Refusal && result.reason === 'missing') onLacking?.(sealed, name)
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
