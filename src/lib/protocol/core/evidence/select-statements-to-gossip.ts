/**
 * Selects the statements about a batch that are worth gossiping (protocol/evidence.md). If all
 * votes agree, nothing is gossiped. Otherwise the gossip covers the differing votes, the promises
 * and accepts of any recovery ballot, and the values that coordinators proposed. `gossip.ts` sends
 * the statements.
 */
import { bitmapOf, unionOf, without } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import type { StatementDigest } from '../../model/evidence-gossip-messages.js'
import type { BallotValue } from '../../model/lock.js'
import { isContested } from '../../model/ordering-score.js'
import { valueDigest } from '../../model/signed-statement-digests.js'
import type { SignerContext } from '../shared-signer-state.js'
import { recordedStatementsOf } from './extract-signed-statements.js'
import { contradict } from './find-contradictory-statements.js'
import type { BatchObservations } from './signed-statement-cache.js'
import { type Statement, statementsIn } from './statement-parsing.js'

/**
 * The statements to gossip, in two groups. `seenByFew` holds statements that most signers have not
 * seen, which are gossiped to all signers. `seenByAll` holds statements that were already
 * broadcast, which are gossiped to only a few signers in case the broadcaster equivocated.
 */
export interface GossipContent {
  seenByFew: StatementDigest[]
  seenByAll: StatementDigest[]
}

/** Selects the statements about a batch to gossip, excluding those of provably faulty signers. */
export function gossipContentOf(ctx: SignerContext, batchId: Id, { statements }: BatchObservations): GossipContent {
  const content: GossipContent = { seenByFew: [], seenByAll: [] }
  const all = [...statements.values()]
  const isRecovered = all.some(({ statement }) => statement.type === 'promise')
  const needsGossip = (one: Statement): boolean => {
    const isContradicted = (by: Statement) => all.some(({ statement }) => contradict(by, statement))
    // An ORDER message that is announced to all signers needs no gossip.
    if (one.type === 'order') return !ctx.finality.announcements && !isDecidedWithoutContest(ctx, batchId, one)
    // A signer may have endorsed both ORDER messages of a coordinator that has signed two.
    const hasRival = one.type === 'endorse' && isContradicted({ ...one, type: 'order' })
    return (isRecovered && one.type !== 'vote') || hasRival || isContradicted(one)
  }
  const contested = all.filter(({ statement }) => needsGossip(statement))
  // In the common case all signers voted identically and there is nothing to gossip.
  if (contested.length === 0) return content
  const shown = recordedSignersOf(ctx, batchId)
  const faulty = bitmapOf(ctx.manifest.n, ctx.faultySigners)
  for (const { statement, held } of contested) {
    if (statement.type === 'order') {
      const { type, ballot, valueDigest } = statement
      content.seenByAll.push({ type, ballot, valueDigest })
      continue
    }
    const signers = without(
      held.reduce((sum, one) => unionOf(sum, one.signers), bitmapOf(ctx.manifest.n, [])),
      faulty,
    )
    const few = without(signers, shown.get(statement.name) ?? faulty)
    const others = without(signers, few)
    if (few.some((byte) => byte > 0)) content.seenByFew.push(toStatementDigest(statement, few, false))
    if (others.some((byte) => byte > 0)) content.seenByAll.push(toStatementDigest(statement, others, true))
  }
  return content
}

/**
 * Whether ballot 0 has decided the value of this ORDER, which lacked only votes for the fast path.
 * Whoever has seen another ORDER of that ballot gossips it (EVID-15).
 */
function isDecidedWithoutContest(
  { journal, manifest, rules }: SignerContext,
  batchId: Id,
  order: BallotValue,
): boolean {
  const certificate = journal.get(batchId)?.committed?.certificate
  if (certificate?.type !== 'slow' || certificate.ballot > 0 || order.ballot > 0) return false
  if (isContested(certificate.value.tallies, manifest) || !rules.missingVotesExcused) return false
  return valueDigest(manifest.clusterId, certificate.value) === order.valueDigest
}

function toStatementDigest(
  statement: Exclude<Statement, { type: 'order' }>,
  signers: Uint8Array,
  isShown: boolean,
): StatementDigest {
  if (statement.type === 'vote') {
    const { type, digest, view } = statement
    return { type, digest, view: isShown ? null : view, signers }
  }
  const { name, ...content } = statement
  return { ...content, signers }
}

/**
 * Collects the statements in the certificates and ORDER messages recorded for a batch. Returns a
 * map from each statement's identifier (`name`) to the bitmap of its signers.
 */
function recordedSignersOf(ctx: SignerContext, batchId: Id): Map<string, Uint8Array> {
  const shown = new Map<string, Uint8Array>()
  const known = ctx.journal.get(batchId)
  for (const part of known ? recordedStatementsOf(ctx.manifest, known) : [])
    for (const { name, signers } of part.batchId === batchId ? statementsIn(ctx, part) : [])
      shown.set(name, unionOf(shown.get(name) ?? new Uint8Array(signers.length), signers))
  return shown
}
