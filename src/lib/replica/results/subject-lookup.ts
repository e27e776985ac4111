/** Supplies this node's subtree of each subject, and caches the latest ones. */
import { compareText, type Id } from '../../base/bytes.js'
import { unreachable } from '../../base/errors.js'
import type { Subject } from '../../core/model/result-messages.js'
import { receiptsSubtree, type Subtree, valueSubtree, writesSubtree } from '../../protocols/results/subjects.js'
import { type ExecutedState, receiptFactsOf, type Unavailable } from './receipt-facts.js'
import { ValuesByHeight } from './values-by-height.js'

/** The most facts in the cached subtrees of receipts. */
const MAX_CACHED_FACTS = 8192

export class SubjectLookup {
  readonly values: ValuesByHeight
  /** The subtrees of receipts, in the order in which they were built. */
  readonly #receipts = new Map<Id, Subtree>()
  #cachedFacts = 0

  constructor(private readonly state: ExecutedState) {
    this.values = new ValuesByHeight(state)
  }

  subtreeOf(subject: Subject): Subtree | Unavailable {
    switch (subject.type) {
      case 'receipts':
        return this.#receipts.get(subject.batchId) ?? this.#buildReceipts(subject.batchId)
      case 'values': {
        const changes = this.values.changesOf(subject.batchId)
        if (typeof changes === 'string') return changes
        const writes = changes.map(([key, , valueHash]) => ({ key, valueHash }))
        return writesSubtree(writes.sort((a, b) => compareText(a.key, b.key)))
      }
      case 'value': {
        const fact = this.values.factAt(subject)
        return typeof fact === 'string' ? fact : valueSubtree(fact)
      }
      default:
        return unreachable(subject)
    }
  }

  #buildReceipts(batchId: Id): Subtree | Unavailable {
    const found = receiptFactsOf(this.state, batchId)
    if (typeof found === 'string') return found
    const { epoch, initiator, sequence } = found.batch
    const subtree = receiptsSubtree({ batchId, epoch, rootSigner: initiator, sequence }, found.receipts)
    this.#receipts.set(batchId, subtree)
    this.#cachedFacts += subtree.size
    for (const [oldest, { size }] of this.#receipts) {
      if (this.#cachedFacts <= MAX_CACHED_FACTS) break
      this.#receipts.delete(oldest)
      this.#cachedFacts -= size
    }
    return subtree
  }
}
