/**
 * Keeps the latest certificates of values, so that further reads of an unchanged value need no other
 * signer (RESULT-15). A certificate states a value at a height, and never that the value is current.
 */
import type { ResultCertificate } from './result-certificate.js'
import { isSameSummary, type Subtree, subjectName } from './subjects.js'

/** The certificates of each of two generations have about this many subjects together. */
const SUBJECTS_PER_GENERATION = 4096

type Generation = Map<string, { certificate: ResultCertificate; index: number }>

export class ValueCertificates {
  #older: Generation = new Map()
  #newer: Generation = new Map()
  #subjects = 0

  /** Keeps a certificate only if any user may get proofs from it (RESULT-31). */
  add(certificate: ResultCertificate, isSalted: boolean): void {
    const { subjects } = certificate.content
    if ((!isSalted && subjects.length > 1) || subjects.some(({ type }) => type !== 'value')) return
    if (this.#subjects >= SUBJECTS_PER_GENERATION) {
      this.#older = this.#newer
      this.#newer = new Map()
      this.#subjects = 0
    }
    this.#subjects += subjects.length
    for (const [index, subject] of subjects.entries())
      if (index % 2 === 0 && certificate.factsOf(subject)) this.#newer.set(subjectName(subject), { certificate, index })
  }

  /**
   * Returns a certificate of all these subtrees, which are given by name. If this node's value has
   * changed at the same height, there is none, and a new request shows that it has diverged.
   */
  find(subtrees: ReadonlyMap<string, Subtree>): ResultCertificate | undefined {
    let found: ResultCertificate | undefined
    for (const [name, subtree] of subtrees) {
      const kept = this.#newer.get(name) ?? this.#older.get(name)
      const summary = kept?.certificate.content.summaries[kept.index]
      if (!summary || !isSameSummary(summary, subtree) || (found && found !== kept.certificate)) return undefined
      found = kept.certificate
    }
    return found
  }
}
