/**
 * Counts the votes and accepts on a batch that have arrived. A signature helps only at the signer that
 * collects it, so one that a silent signer keeps to itself must not fill the bar up to the quorum.
 */
import { setBitsOf } from '../../base/bitmap.js'
import { getOrAdd } from '../../base/collections.js'
import type { Certificate } from '../../protocol/model/certificate.js'
import type { Message } from '../../protocol/model/message.js'
import { TREE_BALLOT } from '../../protocol/model/response-sums.js'
import type { VoteSet } from '../../protocol/model/vote-set.js'

/** Votes, or the accepts of a ballot. */
export type SignatureKind = 'votes' | number

/** Signatures of one kind, by the indexes of their signers in the batch's epoch. */
export type Signatures = readonly [kind: SignatureKind, signers: readonly number[]]

export class ArrivedSignatures {
  /** For each kind, the signers whose signatures each collector holds. */
  readonly #held = new Map<SignatureKind, Map<number, Set<number>>>()

  add(kind: SignatureKind, collector: number, signers: Iterable<number>): void {
    const held = this.heldBy(kind, collector)
    for (const signer of signers) held.add(signer)
  }

  /** Discards a vote that has turned out to be invalid. */
  rejectVote(signer: number): void {
    for (const held of this.#held.get('votes')?.values() ?? []) held.delete(signer)
  }

  heldBy(kind: SignatureKind, collector: number): Set<number> {
    const collectors = getOrAdd(this.#held, kind, () => new Map<number, Set<number>>())
    return getOrAdd(collectors, collector, () => new Set<number>())
  }

  /** The largest set that one signer holds: of accepts in the highest ballot that has any, or else of votes. */
  get best(): { what: 'votes' | 'accepts'; signers: ReadonlySet<number> } {
    const largestOf = (kind: SignatureKind) =>
      [...(this.#held.get(kind)?.values() ?? [])].reduce((a, b) => (b.size > a.size ? b : a), new Set<number>())
    const ballots = [...this.#held.keys()].flatMap((kind) => (kind !== 'votes' && largestOf(kind).size > 0 ? kind : []))
    if (ballots.length === 0) return { what: 'votes', signers: largestOf('votes') }
    return { what: 'accepts', signers: largestOf(Math.max(...ballots)) }
  }
}

/** Returns the votes and accepts in a message. `sender` is an index, and its promise carries its vote. */
export function signaturesIn(message: Message, sender: number): Signatures[] {
  switch (message.type) {
    case 'vote':
      return message.votes ? [votesIn(message.votes)] : []
    case 'promise':
      return [['votes', [sender]]]
    case 'accept':
      return message.accepts ? [[message.ballot, setBitsOf(message.accepts.signers)]] : []
    case 'shares':
      return [
        ...message.votes.map(votesIn),
        ...message.accepts.map(({ ballot, signers }): Signatures => [ballot, setBitsOf(signers)]),
      ]
    case 'sums':
      return message.sums
        .filter(({ type }) => type === 'promise' || type === 'accept')
        .map(({ type, signers }) => [type === 'promise' ? 'votes' : TREE_BALLOT, setBitsOf(signers)])
    default:
      return []
  }
}

export function signaturesOf(certificate: Certificate): Signatures {
  return certificate.type === 'fast' ? votesIn(certificate.votes) : [certificate.ballot, setBitsOf(certificate.signers)]
}

function votesIn({ entries }: VoteSet): Signatures {
  return ['votes', entries.flatMap(({ signers }) => setBitsOf(signers))]
}
