/**
 * Implements `inspect order --votes FILE`: reads hand-written arrival orders or votes, and derives
 * the order offline with the same tallying and ranking as a signer. Batch ids may be any text, and
 * are sorted by their UTF-8 bytes.
 */
import { compareText } from '../../base/bytes.js'
import {
  type Codec,
  type Decoded,
  fromJson,
  list,
  mapOf,
  mapped,
  object,
  objectWith,
  text,
  uint,
} from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { typedText } from '../../base/normalize-user-input.js'
import { orderOf } from '../../protocol/core/ordering/dependency-graph.js'
import type { DecidedBatch } from '../../protocol/core/ordering/ranked-pairs.js'
import { conflictsWith, normalizeKey } from '../../protocol/model/dependency-keys.js'
import { boundsOf, parseTolerance, type Thresholds } from '../../protocol/model/manifest.js'
import { isFast, predecessorsOf, scoreOf, type Tally } from '../../protocol/model/ordering-score.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import type { BatchPriority } from '../../protocol/model/signer-priority.js'
import { pairsOf, rankOf, shownThresholds, viewsOf } from '../batch/build-diagram-data.js'
import type { OrderBatch, OrderData } from '../batch/diagram-data.js'

/** The limits of a votes file. */
export const VOTES_LIMITS = {
  /** Maximum number of batches in a votes file. */
  batches: 2000,
  /** Maximum number of conflicting batches that all votes of the file list together. */
  named: 64_000_000,
} as const
const name = text(200, 1)
const keys = mapped(
  list(text(2 * LIMITS.keyBytes), LIMITS.keysPerTransaction),
  (typed, path) => [...new Set(typed.map((key, i) => normalizeKey(key, `${path}[${i}]`)))],
  (value) => value,
)
const share = text(15)
const count = uint(LIMITS.signers)
const common = {
  /** The number of signers. A quoted number such as "5" is accepted too. */
  n: {
    ...count,
    decode: (plain, form, path) =>
      count.decode(typeof plain === 'string' && /^\d+$/.test(plain) ? Number(plain) : plain, form, path),
  } satisfies Codec<number>,
  /** The tolerance, as a string or as a number such as 0.5. */
  tolerance: {
    ...share,
    decode: (plain, form, path) => share.decode(typeof plain === 'number' ? String(plain) : plain, form, path),
  } satisfies Codec<string>,
  batches: mapOf(name, keys, VOTES_LIMITS.batches),
}
const optional = {
  /** The priority of each batch, as a signer describes it. Without it, names break ties. */
  priorities: mapOf(name, object({ rank: uint(LIMITS.signers), sequence: uint(2 ** 52) }), VOTES_LIMITS.batches),
}
const arrivalsCodec = (json: unknown) =>
  objectWith({ ...common, arrivals: list(list(name, VOTES_LIMITS.batches), LIMITS.signers) }, optional, json)
/**
 * The votes on one batch. Each vote has a signer and the batches that the signer received earlier.
 */
export const batchVotesCodec = list(
  object({ signer: uint(LIMITS.signers), before: list(name, VOTES_LIMITS.batches) }),
  LIMITS.signers,
)
const votesCodec = (json: unknown) =>
  objectWith({ ...common, votes: mapOf(name, batchVotesCodec, VOTES_LIMITS.batches) }, optional, json)

type FileOfArrivals = Decoded<ReturnType<typeof arrivalsCodec>>
type FileOfVotes = Decoded<ReturnType<typeof votesCodec>>
type VotesFile = FileOfArrivals | FileOfVotes

/** One signer's vote on a batch. */
interface Vote {
  signer: number
  hasBefore: (id: string) => boolean
}

interface Votes {
  bounds: Thresholds
  /** The keys of each batch. */
  batches: ReadonlyMap<string, readonly string[]>
  priorities: ReadonlyMap<string, BatchPriority> | undefined
  votesOn: (id: string) => readonly Vote[]
  arrivals?: string[][]
}

/**
 * Derives the scores, predecessors and order from a votes file. Throws `BAD_ENCODING` or
 * `BAD_INPUT` with the path of the invalid field.
 */
export function deriveFromVotes(json: unknown): OrderData {
  const votes = readVotes(json)
  const data = derive(votes)
  return votes.arrivals ? { ...data, arrivals: votes.arrivals } : data
}

function readVotes(json: unknown): Votes {
  const isArrivals = typeof json === 'object' && json !== null && 'arrivals' in json
  const file: VotesFile = normalizeBatchNames(isArrivals ? readAs(arrivalsCodec, json) : readAs(votesCodec, json))
  if (file.n === 0) throw new MusigError('BAD_INPUT', 'votes file: n is 0; there must be at least one signer')
  const bounds = boundsOf(file.n, parseTolerance(file.tolerance))
  const { batches, priorities } = file
  const without = priorities && [...batches.keys()].find((id) => !priorities.has(id))
  if (without !== undefined)
    throw new MusigError(
      'BAD_INPUT',
      `votes file: “priorities” lacks the batch “${without}”; give one for every batch, or leave the field out`,
    )
  if ('arrivals' in file)
    return { bounds, batches, priorities, votesOn: votesOfArrivals(file), arrivals: file.arrivals }
  const votes = validateVotes(file)
  const votesOn: Votes['votesOn'] = (id) =>
    (votes.get(id) ?? []).map(({ signer, before }) => {
      const earlier = new Set(before)
      return { signer, hasBefore: (other) => earlier.has(other) }
    })
  return { bounds, batches, priorities, votesOn }
}

function readAs<T>(codecFor: (json: unknown) => Codec<T>, json: unknown): T {
  return fromJson(codecFor(json), json, 'votes file')
}

/**
 * Gives each batch name a single spelling, because the lists may write a name with different white
 * space or Unicode normalization.
 */
function normalizeBatchNames(file: VotesFile): VotesFile {
  const names = new Map<string, string>()
  for (const id of file.batches.keys()) {
    const form = typedText(id, 'votes file: the batch')
    if (names.has(form))
      throw new MusigError(
        'BAD_INPUT',
        `votes file: two batches are called “${form}”; give them names that look different`,
      )
    names.set(form, id)
  }
  const nameOf = (named: string) =>
    file.batches.has(named) ? named : (names.get(typedText(named, 'votes file: the batch')) ?? named)
  if ('arrivals' in file) return { ...file, arrivals: file.arrivals.map((arrived) => arrived.map(nameOf)) }
  const votes = new Map(
    [...file.votes].map(([id, list]) => [
      nameOf(id),
      list.map((vote) => ({ ...vote, before: vote.before.map(nameOf) })),
    ]),
  )
  if (votes.size < file.votes.size)
    throw new MusigError('BAD_INPUT', 'votes file: the votes on a batch are listed twice')
  return { ...file, votes }
}

function votesOfArrivals({ n, batches, arrivals }: FileOfArrivals): Votes['votesOn'] {
  if (arrivals.length !== n)
    throw new MusigError(
      'BAD_INPUT',
      `votes file: ${arrivals.length} arrival lists for ${n} signers; give one for each, [] for one that saw nothing`,
    )
  const positions = arrivals.map((arrived, signer) => {
    const unknown = arrived.find((id) => !batches.has(id))
    if (unknown !== undefined)
      throw new MusigError(
        'BAD_INPUT',
        `votes file: arrivals[${signer}] names “${unknown}”, which is not among the batches`,
      )
    const positionOf = new Map(arrived.map((id, i) => [id, i]))
    if (positionOf.size < arrived.length)
      throw new MusigError('BAD_INPUT', `votes file: arrivals[${signer}] names a batch twice`)
    return positionOf
  })
  return (id) =>
    positions.flatMap((positionOf, signer): Vote[] => {
      const position = positionOf.get(id)
      return position === undefined
        ? []
        : [{ signer, hasBefore: (other) => (positionOf.get(other) ?? position) < position }]
    })
}

function validateVotes({ n, batches, votes }: FileOfVotes): FileOfVotes['votes'] {
  for (const [id, list] of votes) {
    if (!batches.has(id))
      throw new MusigError('BAD_INPUT', `votes file: votes on “${id}”, which is not among the batches`)
    const voted = new Set<number>()
    const twice = list.find(({ signer }) => voted.size === voted.add(signer).size)
    if (twice) throw new MusigError('BAD_INPUT', `votes file: signer ${twice.signer} votes twice on “${id}”`)
    for (const { signer, before } of list) {
      if (signer >= n)
        throw new MusigError(
          'BAD_INPUT',
          `votes file: signer ${signer} votes on “${id}”, but the signers are numbered 0 to ${n - 1}`,
        )
      if (before.includes(id))
        throw new MusigError(
          'BAD_INPUT',
          `votes file: signer ${signer} lists “${id}” as arriving before itself; a vote on a batch may list only other batches`,
        )
      const unknown = before.find((named) => !batches.has(named))
      if (unknown !== undefined)
        throw new MusigError(
          'BAD_INPUT',
          `votes file: a vote on “${id}” names “${unknown}”, which is not among the batches`,
        )
    }
  }
  return votes
}

/**
 * Tallies the votes, decides the batches and orders them. Names are temporarily replaced by numbers
 * in UTF-8 byte order, because the core compares ids by UTF-16 code units.
 */
function derive({ bounds, batches, priorities, votesOn }: Votes): OrderData {
  const names = [...batches.keys()].sort(compareText)
  const positions = new Map(names.map((id, i) => [id, String(i).padStart(6, '0')]))
  const nameOf = (position: string): string => names[Number(position)] ?? position
  const tallies = new Map<string, Tally>()
  const decided = new Map<string, DecidedBatch>()
  const shown: OrderBatch[] = []
  let mentions = 0
  for (const [id, position] of positions) {
    const keys = batches.get(id) ?? []
    const conflicts = conflictsWith(keys)
    const conflicting = names.filter((other) => other !== id && conflicts(batches.get(other) ?? []))
    const votes = votesOn(id).map(({ signer, hasBefore }) => ({
      before: conflicting.filter(hasBefore),
      signers: [signer],
    }))
    mentions += votes.reduce((sum, { before }) => sum + before.length, 0)
    if (mentions > VOTES_LIMITS.named)
      throw new MusigError(
        'BAD_INPUT',
        `votes file: its votes name others more than ${VOTES_LIMITS.named} times; leave out batches or signers`,
      )
    const named = new Map<string, number>()
    for (const { before } of votes) for (const other of before) named.set(other, (named.get(other) ?? 0) + 1)
    const inc = new Map([...named].map(([other, count]) => [positions.get(other) ?? other, count]))
    const tally: Tally = { votes: votes.length, base: new Map(), inc }
    tallies.set(position, tally)
    const predecessors = predecessorsOf(tally, bounds)
    const fast = isFast(tally, bounds)
    const path = fast ? 'fast' : votes.length >= bounds.quorum ? 'slow' : 'undecided'
    const priority = priorities?.get(id)
    if (path !== 'undecided')
      decided.set(position, {
        id: position,
        keys,
        priority,
        predecessors,
        tallies: fast ? null : { m: votes.length, inc },
      })
    const score = scoreOf(tally)
    shown.push({
      id,
      keys,
      votes: votes.length,
      score: score / bounds.n,
      decisive: score >= bounds.fastQuorum,
      path,
      predecessors: predecessors.map(nameOf),
      ...(priority && { priority }),
      views: viewsOf(votes),
    })
  }
  const ordered = orderOf(withoutBlockedBatches(decided))
  const components = ordered.map(({ order }) => order.map(nameOf))
  const ranked = ordered.flatMap(({ pairs }) => pairs.map((pair) => rankOf(pair, nameOf)))
  const pairs = pairsOf([...decided.values()], tallies, bounds, nameOf)
  return { ...shownThresholds(bounds), batches: shown, pairs, components, order: components.flat(), ranked }
}

/** Removes the batches that depend on an undecided batch, directly or indirectly. */
function withoutBlockedBatches(decided: ReadonlyMap<string, DecidedBatch>): Map<string, DecidedBatch> {
  const left = new Map(decided)
  for (let before = -1; before !== left.size; ) {
    before = left.size
    for (const [id, batch] of left) if (batch.predecessors.some((named) => !left.has(named))) left.delete(id)
  }
  return left
}
