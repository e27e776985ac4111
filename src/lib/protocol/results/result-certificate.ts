/** A result certificate together with this node's facts, from which the node cuts proofs. */
import type { Bitmap } from '../../base/bitmap.js'
import { toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { invariant } from '../../base/errors.js'
import type { Subject, SubjectSummary } from '../model/result-messages.js'
import { type FactTree, pruneTree } from './fact-tree.js'
import type { BatchFact, PageFact, ReceiptFact, ValueFact } from './facts.js'
import type { Proof } from './proof.js'
import { certifiedTree, type Subtree, subjectName } from './subjects.js'

/** The fields that identify a fact. A whole fact also has this type. */
export type FactAddress =
  | Pick<BatchFact, 'type' | 'batchId'>
  | Pick<ReceiptFact, 'type' | 'batchId' | 'index'>
  | Pick<ValueFact, 'type' | 'epoch' | 'key' | 'height'>
  | PageFact

/** The content of a result certificate. A summary is null if its subject is not certified. */
export interface CertifiedResults {
  epoch: number
  subjects: Subject[]
  summaries: (SubjectSummary | null)[]
  signers: Bitmap
  /** Present if the shares are signed with link keys. Such a certificate is never announced. */
  keys?: 'link'
  signature: Uint8Array
}

/** A subtree, and the index of its first leaf in the certified tree. */
interface PlacedSubtree {
  subtree: Subtree
  start: number
}

/** Cuts proofs from a result certificate. */
export class ResultCertificate {
  readonly #tree: FactTree
  readonly #subtrees = new Map<string, PlacedSubtree>()

  /** `subtrees` has this node's facts for each subject, where they equal the certified ones. */
  constructor(
    readonly content: CertifiedResults,
    subtrees: readonly (Subtree | undefined)[],
  ) {
    const { subjects, summaries } = content
    this.#tree = certifiedTree(
      subjects,
      summaries.map((summary, i) => subtrees[i] ?? summary),
    )
    let start = 1
    for (const [i, subject] of subjects.entries()) {
      const subtree = subtrees[i]
      if (subtree) this.#subtrees.set(subjectName(subject), { subtree, start })
      start += subtree?.tree.size ?? 1
    }
  }

  /** Returns the certified facts of a subject, or undefined if they cannot be proved. */
  factsOf(subject: Subject): Subtree['facts'] | undefined {
    return this.#subtrees.get(subjectName(subject))?.subtree.facts
  }

  /**
   * Returns one proof of all these facts, which must belong to certified subjects. The verifier
   * needs the facts in the same order. A fact may be listed more than once. Pages must come from
   * `factsOf`, and a proof with pages has no receipt facts.
   */
  prove(facts: readonly FactAddress[]): Proof {
    const kept = new Map<number, number>()
    const batches = new Map<string, PlacedSubtree | undefined>()
    const type = facts.some((fact) => fact.type === 'page') ? 'pages' : 'receipts'
    for (const [number, fact] of facts.entries()) {
      const leaf =
        fact.type === 'value' ? this.#subtrees.get(subjectName(fact))?.start : this.#leafInBatch(fact, type, batches)
      invariant(leaf !== undefined, 'a fact that is proved belongs to a certified subject')
      if (!kept.has(leaf)) kept.set(leaf, number)
    }
    const { epoch, signers, keys, signature } = this.content
    const tree = pruneTree(this.#tree, kept)
    return { epoch, signers: toHex(signers), ...(keys && { keys }), signature: toHex(signature), tree }
  }

  #leafInBatch(
    fact: Exclude<FactAddress, { type: 'value' }>,
    type: 'receipts' | 'pages',
    batches: Map<string, PlacedSubtree | undefined>,
  ): number | undefined {
    const { batchId } = fact
    const placed = getOrAdd(batches, batchId, () => this.#subtrees.get(subjectName({ type, batchId })))
    if (!placed || fact.type === 'batch') return placed?.start
    const { facts } = placed.subtree
    if (fact.type === 'page') return facts.includes(fact) ? placed.start + facts.indexOf(fact) : undefined
    // Duplicates have no fact, so a receipt is at or before the leaf that its index suggests.
    for (let at = Math.min(fact.index + 1, facts.length - 1); at > 0; at--)
      if ((facts[at] as ReceiptFact).index === fact.index) return placed.start + at
    return undefined
  }
}
