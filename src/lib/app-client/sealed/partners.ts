/** Copies values from the other holders, and remembers which of them fail. */
import type { Hold } from '../../app/sealed/records.js'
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

  constructor(
    private readonly issuer: string,
    private readonly transports: ReadonlyMap<string, SealedTransport>,
    private readonly kept: KeptValues,
    private readonly partnerBytes: number,
  ) {}

  /** Asks each value's holders in turn, and calls `onCopied` as soon as a value is stored. It never rejects. */
  async copy(holds: readonly Hold[], onCopied: (sealed: Sealed) => void, asked: readonly string[] = []): Promise<void> {
    const bySource = new Map<string, Map<Sealed, Hold>>()
    for (const hold of holds) {
      const source = this.#sourcesOf(hold).find((name) => !asked.includes(name))
      if (source) getOrAdd(bySource, source, () => new Map()).set(hold.sealed, hold)
    }
    const copyFrom = async ([source, lacking]: [string, Map<Sealed, Hold>]) => {
      await this.#ask(source, [...lacking.keys()], (sealed) => lacking.delete(sealed) && onCopied(sealed))
      await this.copy([...lacking.values()], onCopied, [...asked, source])
    }
    await Promise.all([...bySource].map(copyFrom))
  }

  /** Sends each partner an empty request, so that a wrong address shows before a value is needed. */
  async probe(): Promise<void> {
    await Promise.all([...this.transports.keys()].map((name) => this.#ask(name, [], () => {})))
  }

  /** The owner's company has the value first, but a partner that has just failed would only cause a wait. */
  #sourcesOf({ sealed, others }: Hold): string[] {
    const rank = (name: string) => (this.problems.has(name) ? 2 : name === originOf(sealed) ? 0 : 1)
    const companies = Object.keys(others).filter(isCompany)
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
