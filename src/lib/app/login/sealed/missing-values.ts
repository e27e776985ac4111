/** The values that a company must hold and lacks, with the time of each one's next attempt. */

import { backoffMs } from '../../../base/backoff.js'
import { getOrAdd } from '../../../base/collections.js'
import { issuerOf } from '../../machine/keys.js'
import { type Owner, originOf, ownerOf, type Sealed } from '../../machine/sealed/references.js'

/** Anybody can commit references without values. A later audit finds those that do not fit. */
const MAX_PER_ORIGIN = 100_000
const PAUSE_MS = { first: 5_000, max: 3_600_000 }

type Attempts = { count: number; dueAt: number }

export class MissingValues {
  readonly #byOrigin = new Map<string, Map<Sealed, Attempts>>()
  /** How many values did not fit since the last audit began. */
  untracked = 0

  get origins(): string[] {
    return [...this.#byOrigin.keys()]
  }

  /** Leaves out the values that still await their first attempt. */
  get failed(): Sealed[] {
    const all = [...this.#byOrigin.values()].flatMap((values) => [...values])
    return all.filter(([, { count }]) => count > 0).map(([sealed]) => sealed)
  }

  add(sealed: Sealed): void {
    const values = getOrAdd(this.#byOrigin, originOf(sealed), () => new Map())
    if (values.has(sealed)) return
    if (values.size < MAX_PER_ORIGIN) values.set(sealed, { count: 0, dueAt: 0 })
    else this.untracked++
  }

  delete(sealed: Sealed): void {
    this.#byOrigin.get(originOf(sealed))?.delete(sealed)
  }

  deleteAllOf(owner: Owner): void {
    const values = this.#byOrigin.get(issuerOf(owner))
    for (const sealed of values?.keys() ?? []) if (ownerOf(sealed) === owner) values?.delete(sealed)
  }

  /** Returns the values that are due at a time of `performance.now()`, those with the fewest attempts first. */
  due(origin: string, now: number): Sealed[] {
    const due = [...(this.#byOrigin.get(origin) ?? [])].filter(([, { dueAt }]) => dueAt <= now)
    return due.sort(([, a], [, b]) => a.count - b.count).map(([sealed]) => sealed)
  }

  recordAttempt(sealed: Sealed): void {
    const attempts = this.#byOrigin.get(originOf(sealed))?.get(sealed)
    if (attempts) attempts.dueAt = performance.now() + backoffMs(PAUSE_MS, attempts.count++)
  }
}
