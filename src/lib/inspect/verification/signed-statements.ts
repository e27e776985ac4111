/** Puts into words what a signer has signed, according to verified evidence. */
import { hasBit } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import { invariant, unreachable } from '../../base/errors.js'
import { cut } from '../../base/terminal-width.js'
import type { ArrivalView } from '../../protocol/model/arrival-view.js'
import type { Evidence } from '../../protocol/model/evidence.js'
import type { VoteSet } from '../../protocol/model/vote-set.js'
import { DIAGRAM_LIMITS } from '../batch/diagram-data.js'
import { count, shortId } from '../drawing/terminal-formatting.js'

/** Returns the statements that convict the signer with this index. */
export function signedStatements(evidence: Evidence, signer: number): string[] {
  const viewIn = ({ entries }: VoteSet) => entryOf(entries, signer).view
  switch (evidence.type) {
    case 'double-vote':
      return bothWays(viewIn(evidence.first), viewIn(evidence.second), (view, other) =>
        voteText(evidence.batchId, differenceText(evidence.batchId, view, other)),
      )
    case 'incoherent-votes':
      return bothWays(evidence.first, evidence.second, ({ batch, votes }, other) =>
        voteText(batch.id, arrivalText(batch.id, viewIn(votes), other.batch.id)),
      )
    case 'double-endorsement':
    case 'double-accept':
    case 'double-order': {
      const what = { 'double-endorsement': 'endorsement', 'double-accept': 'accept', 'double-order': 'proposal' }[
        evidence.type
      ]
      return [evidence.first, evidence.second].map(
        ({ valueDigest }) => `${what} for ${ballotText(evidence)}: the order with digest ${shortId(valueDigest)}`,
      )
    }
    case 'false-promise': {
      const { batchId, accepts, promises } = evidence
      const { accepted } = entryOf(promises.statements, signer)
      const claim = accepted
        ? `its latest accept was of ${shortId(accepted.valueDigest)}, in ballot ${accepted.ballot}`
        : 'it has accepted nothing'
      return [
        `accept for ${ballotText(evidence)}: the order with digest ${shortId(accepts.valueDigest)}`,
        `promise for ${ballotText({ batchId, ballot: promises.ballot })}: ${claim}`,
      ]
    }
    case 'false-order': {
      const { value, proof } = evidence.order
      const { length } = value.predecessors
      const first = value.predecessors.slice(0, 2).map((id) => shortId(id))
      const place =
        length === 0 ? 'no predecessors' : `after ${first.join(', ')}${length > 2 ? `, +${length - 2}` : ''}`
      return [`proposal for ${ballotText(evidence.order)}: ${place}, unsupported by its ${proof.type}`]
    }
    case 'double-batch':
      return [evidence.first, evidence.second].map(
        ({ id, sequence, txIds }) =>
          `its batch number ${sequence}: ${shortId(id)}, with ${count(txIds.length, 'transaction')}`,
      )
    case 'double-report':
      return [evidence.first, evidence.second].map(
        ({ content }) => `its arrival report number ${evidence.sequence}: the times with digest ${shortId(content)}`,
      )
    default:
      return unreachable(evidence)
  }
}

/** Returns the batch that the first signer's two votes put on either side of the voted batch. */
export function disputedBatchOf(evidence: Evidence, [signer]: readonly number[]): Id | undefined {
  if (evidence.type !== 'double-vote' || signer === undefined) return undefined
  const viewIn = ({ entries }: VoteSet) => entryOf(entries, signer).view
  return differenceOf(viewIn(evidence.first), viewIn(evidence.second)).batchId
}

function entryOf<T extends { signers: Uint8Array }>(entries: readonly T[], signer: number): T {
  const entry = entries.find(({ signers }) => hasBit(signers, signer))
  invariant(entry, 'a convicted signer has signed both statements')
  return entry
}

function bothWays<T>(first: T, second: T, describe: (one: T, other: T) => string): string[] {
  return [describe(first, second), describe(second, first)]
}

function ballotText({ batchId, ballot }: { batchId: Id; ballot: number }): string {
  return `${shortId(batchId)} in ballot ${ballot}`
}

function voteText(batchId: Id, content: string): string {
  return `vote on ${shortId(batchId)}: ${content}`
}

function arrivalText(batchId: Id, view: ArrivalView, other: Id): string {
  const [first, second] = view.pending.includes(other) ? [other, batchId] : [batchId, other]
  return `${shortId(first)} arrived before ${shortId(second)}`
}

/** Finds the first point in which two votes on one batch differ, unless that is the timestamp. */
function differenceOf(view: ArrivalView, other: ArrivalView): { key?: string; batchId?: Id | undefined } {
  const key = [...view.heights.keys(), ...other.heights.keys()]
    .sort()
    .find((one) => view.heights.get(one) !== other.heights.get(one))
  if (key !== undefined) return { key }
  const [own, others] = [new Set(view.pending), new Set(other.pending)]
  return { batchId: [...own, ...others].sort().find((id) => own.has(id) !== others.has(id)) }
}

function differenceText(batchId: Id, view: ArrivalView, other: ArrivalView): string {
  const { key, batchId: disputed } = differenceOf(view, other)
  if (key !== undefined)
    return `it arrived when ${cut(key, DIAGRAM_LIMITS.sayingColumns)} was at position ${view.heights.get(key) ?? 0}`
  if (disputed !== undefined) return arrivalText(batchId, view, disputed)
  return `its timestamp is ${view.untimely ? 'outside' : 'within'} the time bound`
}
