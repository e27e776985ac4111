/**
 * Converts signers' descriptions of batches into diagram data: the tree of a batch, its signatures,
 * and its group of conflicting batches with pairs, components and order. The order is derived again
 * from the votes and decided values, and must equal the executed order.
 */

import type { Id } from '../../base/bytes.js'
import { orderOf } from '../../protocol/core/ordering/dependency-graph.js'
import { type DecidedBatch, type RankedPair, supportOf } from '../../protocol/core/ordering/ranked-pairs.js'
import type { BatchDescription } from '../../protocol/diagnostics/batch-description.js'
import { conflictsWith, isFence } from '../../protocol/model/dependency-keys.js'
import type { Bounds, Manifest, Thresholds } from '../../protocol/model/manifest.js'
import { isDecisivePair, scoreOf, type Tally } from '../../protocol/model/ordering-score.js'
import { shortId } from '../drawing/terminal-formatting.js'
import { orderedGroups, sortTopologically } from '../verification/partial-order.js'
import type {
  BatchScore,
  NodeTimes,
  OrderBatch,
  OrderData,
  OrderPair,
  OrderRank,
  OrderView,
  Role,
  SignatureData,
  TimelineData,
  TimelineSigner,
  TreeData,
} from './diagram-data.js'
import { reportedScore } from './score.js'

/** The maximum number of batches that the summary of a vote lists. */
const MAX_LISTED_BATCHES = 2

/**
 * A batch as a signer describes it. `phase3Ms` is the duration of phase 3 at that signer, or null
 * if phase 3 did not run or its duration is no longer known. `transactions` summarizes the batch's
 * contents.
 */
export type DescribedBatch = BatchDescription &
  Partial<Pick<OrderBatch, 'transactions'>> & { readonly phase3Ms?: number | null }

/** Returns the thresholds that the views show. Library callers may give only the bounds. */
export function shownThresholds(
  bounds: Bounds & Partial<Thresholds>,
): Pick<OrderData, 'n' | 'quorum' | 'inclusion' | 'hasLockRound'> & { fastQuorum: number } {
  const { n, quorum, inclusion, fastQuorum = quorum, hasLockRound } = bounds
  return { n, quorum, fastQuorum, ...(hasLockRound && { hasLockRound }), inclusion }
}

/**
 * Builds the tree of a batch, with names and regions from the manifest. The state of each vote
 * comes from the signer that described the batch. `timeline` adds each signer's own report of its
 * times, and of who contacted it if its parent was bypassed.
 */
export function treeDataOf(
  batch: BatchDescription,
  manifest: Pick<Manifest, 'signers'> & Partial<Thresholds>,
  timeline?: TimelineData,
): TreeData {
  const [{ batchId, ballot, tree }, { signers }] = [batch, manifest]
  const reported = new Map(timeline?.signers.map((signer) => [signer.signer, signer]))
  const nodes = tree.nodes.map((node) => ({
    ...node,
    role: roleOf(node),
    name: signers[node.signer]?.name,
    region: signers[node.signer]?.region || undefined,
    adoptedBy: node.adoptedBy ?? adopterOf(reported.get(node.signer)),
    ...timesOf(reported.get(node.signer)),
  }))
  const counted = countVotes(batch)
  const votes = batch.votes && { counted, hasEnoughVotes: counted >= (manifest.fastQuorum ?? signers.length) }
  const { fastQuorum, hasLockRound } = manifest
  const agreement = fastQuorum && scoreIn(batch, { n: signers.length, fastQuorum, hasLockRound })
  return { batchId, ballot, root: tree.root, depth: tree.depth, nodes, ...votes, ...(agreement && { agreement }) }
}

/** Returns the score of a described batch, or undefined if the description has no votes. */
function scoreIn(
  batch: BatchDescription,
  thresholds: Pick<BatchScore, 'n' | 'fastQuorum' | 'hasLockRound'>,
): BatchScore | undefined {
  const tally = tallyOf(batch)
  const decision = { path: batch.path ?? 'undecided', ballot: batch.ballot, isFence: isFence(batch.keys) } as const
  return reportedScore({ score: scoreOf(tally) / thresholds.n, votes: tally.votes }, { ...thresholds, ...decision })
}

/** Returns the number of votes in a description. */
export function countVotes({ votes }: BatchDescription): number {
  return votes?.entries.reduce((sum, { signers }) => sum + signers.length, 0) ?? 0
}

/** Returns whether a signer is the root, an inner node or a leaf of the tree. */
export function roleOf({ parent, children }: { parent: number | null; children: readonly number[] }): Role {
  if (parent === null) return 'root'
  return children.length === 0 ? 'leaf' : 'inner'
}

/** Returns the signer that sent the proposal to this signer, unless that was its parent. */
function adopterOf(reported: TimelineSigner | undefined): number | undefined {
  return reported?.moments.find(
    ({ what, signer }) => what === 'proposed' && signer !== undefined && signer !== reported.parent,
  )?.signer
}

function timesOf(reported: TimelineSigner | undefined): { times?: NodeTimes; timeMs?: number | undefined } {
  if (!reported || reported.moments.length === 0) return {}
  const first = (...kinds: TimelineSigner['moments'][number]['what'][]) =>
    reported.moments.find(({ what }) => kinds.includes(what))?.atMs
  const times = {
    proposed: first('proposed'),
    voted: first('voted'),
    sent: first('vote sent'),
    committed: first('locked', 'certified'),
    executed: first('executed'),
  }
  return { times, timeMs: times.voted }
}

/**
 * Returns the entries of a batch's signature of one phase, or undefined if the queried signer does
 * not have that signature. The verifier adds `valid` and the duration.
 */
export function signatureDataOf(
  batch: BatchDescription,
  phase: SignatureData['phase'],
  { n, quorum, fastQuorum, hasLockRound }: Thresholds,
): Omit<SignatureData, 'valid'> | undefined {
  const [aggregate, verb] = phase === 'accept' ? [batch.accepts, 'accepts'] : [batch.endorsements, 'endorses']
  const entries =
    phase === 'vote'
      ? batch.votes?.entries.map(({ message, signers, before }) => ({
          message,
          signers,
          summary: beforeText(before),
        }))
      : aggregate && [{ message: '', signers: aggregate.signers, summary: `${verb} in ballot ${batch.ballot}` }]
  if (!entries) return undefined
  const present = new Set(entries.flatMap(({ signers }) => signers))
  const missing = Array.from({ length: n }, (_, signer) => signer).filter((signer) => !present.has(signer))
  const needed = phase === 'vote' ? fastQuorum : quorum
  const isEnough = present.size >= needed
  return {
    batchId: batch.batchId,
    phase,
    n,
    quorum,
    ...(needed > quorum && { fastQuorum }),
    entries,
    missing,
    isEnough,
    agreement: scoreIn(batch, { n, fastQuorum, hasLockRound }),
    pairings: entries.length + 1,
  }
}

/**
 * Summarizes the batches that a vote lists as earlier, apart from the history that all votes share:
 * “after 3f2a91cd, 4e3c9f6a, +3”.
 */
function beforeText(before: readonly Id[]): string {
  const more = before.length - MAX_LISTED_BATCHES
  return before.length === 0
    ? 'common past only'
    : `after ${before
        .slice(0, MAX_LISTED_BATCHES)
        .map((id) => shortId(id))
        .join(', ')}${more > 0 ? `, +${more}` : ''}`
}

/**
 * Derives the order of a group of batches. Votes and predecessors are restricted to batches in the
 * group.
 */
export function orderDataOf(batches: readonly DescribedBatch[], bounds: Bounds): OrderData {
  const known = new Set(batches.map(({ batchId }) => batchId))
  const tallies = new Map(batches.map((batch) => [batch.batchId, tallyOf(batch, known)]))
  const decided = new Map<Id, DecidedBatch>()
  for (const batch of batches) {
    if (batch.status === 'pending') continue
    const tally = tallies.get(batch.batchId)
    // A description without `tallies` comes from a votes file.
    const isCounted = batch.tallies === undefined ? batch.path === 'slow' && batch.votes : batch.tallies
    const agreed = isCounted && tally ? { m: tally.votes, inc: tally.inc } : null
    decided.set(batch.batchId, {
      id: batch.batchId,
      keys: batch.keys,
      predecessors: batch.predecessors.filter((id) => known.has(id)),
      tallies: agreed,
      priority: batch.priority,
    })
  }
  const ordered = orderOf(decided)
  const components = ordered.map(({ order }) => order)
  const thresholds = shownThresholds(bounds)
  // The score and the vote count cover the whole history, not only the batches in the group.
  const shown = batches.map((batch) => toOrderBatch(batch, tallyOf(batch), thresholds, known))
  const arrivalGroups = arrivalGroupsOf(batches, known, bounds.n)
  return {
    ...thresholds,
    batches: shown,
    pairs: pairsOf(
      batches.map(({ batchId, keys }) => ({ id: batchId, keys })),
      tallies,
      thresholds,
    ),
    components,
    order: components.flat(),
    ranked: ordered.flatMap(({ pairs }) => pairs.map((pair) => rankOf(pair))),
    arrivals: arrivalGroups.map((groups) => groups.flat()),
    arrivalGroups,
  }
}

/** Converts a ranked pair for JSON. An infinite strength becomes null. */
export function rankOf(
  { winner, loser, strength, locked }: RankedPair,
  nameOf: (id: Id) => string = String,
): OrderRank {
  return { winner: nameOf(winner), loser: nameOf(loser), strength: Number.isFinite(strength) ? strength : null, locked }
}

/** Groups identical votes, most frequent first. */
export function viewsOf(votes: readonly OrderView[]): OrderView[] {
  const views = new Map<string, { before: readonly string[]; signers: number[] }>()
  for (const { before, signers } of votes) {
    const sorted = [...new Set(before)].sort()
    const name = JSON.stringify(sorted)
    const known = views.get(name)
    if (known) known.signers.push(...signers)
    else views.set(name, { before: sorted, signers: [...signers] })
  }
  const all = [...views.values()].map(({ before, signers }) => ({ before, signers: signers.sort((a, b) => a - b) }))
  return all.sort((a, b) => b.signers.length - a.signers.length || (a.signers[0] ?? 0) - (b.signers[0] ?? 0))
}

/**
 * Returns the decided vote counts of a batch, or else counts its votes. If `known` is given, only
 * mentions of those batches are counted.
 */
function tallyOf({ votes, tallies }: BatchDescription, known?: ReadonlySet<Id>): Tally {
  if (tallies) {
    const before = Object.entries(tallies.before).filter(([id]) => known?.has(id) ?? true)
    return { votes: tallies.votes, base: new Map(), inc: new Map(before) }
  }
  const inc = new Map<Id, number>()
  let count = 0
  for (const { signers, before } of votes?.entries ?? []) {
    count += signers.length
    for (const id of before) if (known?.has(id) ?? true) inc.set(id, (inc.get(id) ?? 0) + signers.length)
  }
  return { votes: count, base: new Map(), inc }
}

function toOrderBatch(
  batch: DescribedBatch,
  tally: Tally,
  { n, fastQuorum }: Pick<Thresholds, 'n' | 'fastQuorum'>,
  known: ReadonlySet<Id>,
): OrderBatch {
  const score = scoreOf(tally)
  return {
    id: batch.batchId,
    keys: batch.keys,
    votes: tally.votes,
    score: score / n,
    decisive: score >= fastQuorum,
    path: batch.path ?? 'undecided',
    status: batch.status,
    predecessors: batch.predecessors.filter((id) => known.has(id)),
    ...(batch.priority && { priority: batch.priority }),
    views: viewsOf(
      (batch.votes?.entries ?? []).map(({ before, signers }) => ({
        before: before.filter((id) => known.has(id)),
        signers,
      })),
    ),
    ballot: batch.path === null ? undefined : batch.ballot,
    phase3Ms: batch.phase3Ms ?? undefined,
    transactions: batch.transactions,
  }
}

/** Returns every pair of batches that share a key, with the vote counts of both batches. */
export function pairsOf(
  batches: readonly Pick<DecidedBatch, 'id' | 'keys'>[],
  tallies: ReadonlyMap<Id, Tally>,
  { fastQuorum }: Pick<Thresholds, 'fastQuorum'>,
  nameOf: (id: Id) => string = String,
): OrderPair[] {
  const counted = batches.map(({ id, keys }) => {
    const { votes = 0, inc = new Map<Id, number>() } = tallies.get(id) ?? {}
    return { id, keys, tallies: { m: votes, inc } }
  })
  const sorted = counted.sort((a, b) => (a.id < b.id ? -1 : 1))
  return sorted.flatMap((a, i) => {
    const conflicts = conflictsWith(a.keys)
    return sorted
      .slice(i + 1)
      .filter((b) => conflicts(b.keys))
      .map((b) => {
        const before: [number, number] = [a.tallies.inc.get(b.id) ?? 0, b.tallies.inc.get(a.id) ?? 0]
        const decisive =
          isDecisivePair(before[0], a.tallies.m, fastQuorum) && isDecisivePair(before[1], b.tallies.m, fastQuorum)
        return { a: nameOf(a.id), b: nameOf(b.id), before, support: supportOf(a, b), decisive }
      })
  })
}

/**
 * Orders the batches on which each signer has a counted vote: a batch arrived after every batch
 * that the signer's vote on it lists as earlier. Diagrams use `order/arrivals-from-votes.ts`, which
 * also places the other batches.
 */
function arrivalGroupsOf(batches: readonly BatchDescription[], known: ReadonlySet<Id>, n: number): Id[][][] {
  const votes = Array.from({ length: n }, () => new Map<Id, ReadonlySet<Id>>())
  for (const { batchId, votes: set } of batches) {
    for (const { signers, before } of set?.entries ?? []) {
      const named = new Set(before.filter((id) => known.has(id)))
      for (const signer of signers) votes[signer]?.set(batchId, named)
    }
  }
  return votes.map((own) => {
    const precedes = (a: Id, b: Id) => own.get(b)?.has(a) === true
    return orderedGroups(sortTopologically([...own.keys()], precedes), precedes)
  })
}
