/**
 * The value that follows from votes (protocol.md, *Ballot 0*) or promises (*Recovery*). The
 * coordinator that proposes it and all who are asked to accept it compute it alike, with their own
 * history. Owns the sequence of the rules, and the checks of what backs a blocker.
 */
import { countSigners } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import type { Context } from '../context.js'
import {
  type Backing,
  backedBatch,
  bareOrder,
  type Certificate,
  certificateFault,
  certifiedValue,
  isSignedOrder,
  type Order,
  type PromiseSet,
  voteSetFault,
} from '../model/certificate.js'
import { forcedValue, promiseSetFault } from '../model/promises.js'
import { isSameValue } from '../model/statement.js'
import { leavesOut, slowValue, tallyOf, type Value } from '../model/tally.js'
import type { BatchOutline } from '../model/transaction.js'
import type { Ahead } from '../model/view.js'
import { countedViews, type VoteSet } from '../model/vote-set.js'

/**
 * What came of reading something that depends on the history or on batches. `behind`: the history
 * is not here yet. `missing`: these batches are not here.
 */
export type Reading<T> =
  | { type: 'read'; value: T }
  | { type: 'behind'; on: Ahead }
  | { type: 'missing'; ids: Id[] }
  | { type: 'fault'; fault: string }

const faulty = (fault: string) => ({ type: 'fault', fault }) as const

/** What a verified certificate commits. `what`: names it in a fault. */
function readCertificate(
  ctx: Context,
  certificate: Certificate,
  keys: readonly string[],
  what: string,
): Reading<Value> {
  const value = certifiedValue(ctx.manifest, certificate, keys, ctx.journal.logs)
  if (value === 'undecided') return faulty(`${what} that decides nothing`)
  return 'behindOn' in value ? { type: 'behind', on: value.behindOn } : { type: 'read', value }
}

/** The value that verified votes give by their counts alone. */
function readVotes({ manifest, journal }: Context, batch: BatchOutline, votes: VoteSet): Reading<Value> {
  const tally = tallyOf(batch.keys, countedViews(votes), journal.logs)
  if (!tally) return faulty('votes that lie too far apart')
  return 'behindOn' in tally
    ? { type: 'behind', on: tally.behindOn }
    : { type: 'read', value: slowValue(tally, manifest) }
}

/** Whether the value that a backing shows leaves `batchId` out. */
export function readBacking(ctx: Context, backing: Backing, batchId: Id): Reading<boolean> {
  const { journal, manifest, crypto } = ctx
  const other = journal.outlineOf(backedBatch(backing))
  if (!other) return { type: 'missing', ids: [backedBatch(backing)] }
  if (backing.type === 'order') {
    const coordinator = ctx.coordinatorOf(other, backing.order.ballot)
    if (ctx.rules.backingsVerify && !isSignedOrder(crypto, manifest, coordinator, backing.order))
      return faulty('a backing that its coordinator did not sign')
    const following = ctx.rules.backingsVerify ? mayFollow(ctx, other, bareOrder(backing.order)) : undefined
    return following && following.type !== 'read'
      ? following
      : { type: 'read', value: leavesOut(backing.order.value, batchId, journal.logs) }
  }
  const fault = certificateFault(crypto, manifest, backing.certificate)
  if (fault !== undefined && ctx.rules.backingsVerify) return faulty(`a backing with ${fault}`)
  const value = journal.get(other.id)?.committed?.value
  const reading = value
    ? ({ type: 'read', value } as const)
    : readCertificate(ctx, backing.certificate, other.keys, 'a backing')
  return reading.type === 'read' ? { type: 'read', value: leavesOut(reading.value, batchId, journal.logs) } : reading
}

/**
 * Whether the value of an order can follow from its proof, whose backings are left out. From votes
 * it must be their value. From promises it must have all predecessors that follow without blockers,
 * and besides these only blockers that the promises name. So a lying coordinator cannot leave out
 * what the votes include.
 */
function mayFollow(ctx: Context, batch: BatchOutline, { ballot, value, proof }: Order): Reading<true> {
  const { clusterId } = ctx.manifest
  if ((ballot === 0) !== (proof.type === 'votes')) return faulty('a backing with the wrong kind of proof')
  if (proof.type === 'votes') {
    const reading = valueFromVotes(ctx, batch, proof.votes)
    if (reading.type !== 'read') return reading
    return isSameValue(clusterId, reading.value, value)
      ? { type: 'read', value: true }
      : faulty('a backing that does not follow')
  }
  const { promises } = proof
  const named = new Set(promises.statements.flatMap(({ blockers }) => blockers))
  // A backing may have made the fast certificate void, so the set counts without it too.
  for (const set of promises.certificate?.type === 'fast'
    ? [promises, { ...promises, certificate: null }]
    : [promises]) {
    const reading = valueFromPromises(ctx, batch, ballot, set)
    if (reading.type !== 'read') return reading
    const { predecessors } = reading.value
    const isSame = isSameValue(clusterId, { ...reading.value, predecessors: value.predecessors }, value)
    const isWhole = predecessors.every((one) => value.predecessors.includes(one))
    const isNamed = value.predecessors.every((one) => predecessors.includes(one) || named.has(one))
    if (isSame && isWhole && isNamed) return { type: 'read', value: true }
  }
  return faulty('a backing that does not follow')
}

/** The value that follows from the votes of ballot 0 if they are not fast. */
export function valueFromVotes(ctx: Context, batch: BatchOutline, votes: VoteSet): Reading<Value> {
  const { manifest, crypto } = ctx
  const fault = voteSetFault(crypto, manifest, batch.id, votes)
  if (fault !== undefined) return faulty(fault)
  const count = countSigners(votes.entries)
  if (count < manifest.quorum) return faulty(`${count} votes, ${manifest.quorum} are needed`)
  return readVotes(ctx, batch, votes)
}

/**
 * The blockers of promises: batches that must go before this one. Only those with a valid backing
 * count.
 */
function readBlockers(ctx: Context, batchId: Id, promises: PromiseSet): Reading<Id[]> {
  const blockers = new Set<Id>()
  for (const named of new Set(promises.statements.flatMap((statement) => statement.blockers))) {
    for (const backing of promises.backings) {
      if (backedBatch(backing) !== named || blockers.has(named)) continue
      const reading = readBacking(ctx, backing, batchId)
      if (reading.type === 'behind' || reading.type === 'missing') return reading
      if (reading.type === 'read' && reading.value) blockers.add(named)
    }
  }
  return { type: 'read', value: [...blockers] }
}

/** The value that follows from the promises for a batch in a ballot. */
export function valueFromPromises(
  ctx: Context,
  batch: BatchOutline,
  ballot: number,
  promises: PromiseSet,
): Reading<Value> {
  const { manifest, journal } = ctx
  const fault = promiseSetFault(ctx, batch.id, ballot, promises)
  if (fault !== undefined) return faulty(fault)
  const m = countSigners(promises.statements)
  if (m < manifest.quorum) return faulty(`${m} promises, ${manifest.quorum} are needed`)
  const certified = certifiedByPromises(ctx, batch, promises)
  if (certified) return certified
  const forced = ctx.rules.forcedValue ? forcedValue(ctx, promises, m) : undefined
  if (forced === 'missing') return faulty('a forced value that is not shown')
  if (forced) return { type: 'read', value: forced }
  const counted = readVotes(ctx, batch, promises.votes)
  if (counted.type !== 'read') return counted
  const blockers = readBlockers(ctx, batch.id, promises)
  if (blockers.type !== 'read') return blockers
  const { value } = counted
  const above = (ctx.rules.blockers ? blockers.value : []).filter((named) => leavesOut(value, named, journal.logs))
  return { type: 'read', value: { ...value, predecessors: [...value.predecessors, ...above].sort() } }
}

/**
 * Rule 0, with the guard on: the certificate in the promises fixes the value. Not so a fast one
 * that is void, because a backing shows a slow certificate of a batch that this value leaves out
 * and that leaves this batch out. Undefined if the other rules decide.
 */
function certifiedByPromises(
  ctx: Context,
  batch: BatchOutline,
  { certificate, backings }: PromiseSet,
): Reading<Value> | undefined {
  const { manifest, crypto, journal, rules } = ctx
  if (!certificate || !ctx.isGuarded || !rules.certificateFirst) return undefined
  if (certificate.batchId !== batch.id) return faulty('a certificate of another batch')
  const fault = certificateFault(crypto, manifest, certificate)
  if (fault !== undefined) return faulty(`a certificate with ${fault}`)
  const certified = readCertificate(ctx, certificate, batch.keys, 'a certificate')
  if (certified.type !== 'read' || certificate.type === 'slow' || !rules.fastIsVoid) return certified
  for (const backing of backings) {
    const isSlow = backing.type === 'certificate' && backing.certificate.type === 'slow'
    if (!isSlow || !leavesOut(certified.value, backedBatch(backing), journal.logs)) continue
    const reading = readBacking(ctx, backing, batch.id)
    if (reading.type === 'behind' || reading.type === 'missing') return reading
    if (reading.type === 'read' && reading.value) return undefined
  }
  return certified
}
