/**
 * What is worth telling others of a batch (protocol/evidence.md). Where all votes agree, nothing.
 * Otherwise the different votes, what was promised and accepted if there was a recovery, and the
 * values that coordinators ordered. `gossip.ts` tells it.
 */
import { bitmapOf, unionOf, without } from '../../base/bitmap.js'
import type { Id } from '../../base/bytes.js'
import type { Context } from '../context.js'
import type { HeardStatement } from '../model/signed-parts.js'
import { contradict } from './contradictions.js'
import type { Observed } from './observed.js'
import { partsShown } from './parts-in.js'
import { type Statement, statementsIn } from './statements.js'

/**
 * Statements to tell. `few`: seen by few, so all signers are told. `shown`: sent to all; a few are
 * told, in case different ones were sent to different signers.
 */
export interface GossipContent {
  few: HeardStatement[]
  shown: HeardStatement[]
}

/**
 * The statements about a batch that others should hear, without those of signers with a proved
 * fault.
 */
export function gossipContentOf(ctx: Context, batchId: Id, { statements }: Observed): GossipContent {
  const content: GossipContent = { few: [], shown: [] }
  const all = [...statements.values()]
  const isRecovered = all.some(({ statement }) => statement.type === 'promise')
  const isContested = (one: Statement) =>
    // With the guard on all signers hear of orders through NOTICE.
    one.type === 'order'
      ? !ctx.isGuarded
      : (isRecovered && one.type !== 'vote') || all.some(({ statement }) => contradict(one, statement))
  const contested = all.filter(({ statement }) => isContested(statement))
  // Mostly all have voted alike, and there is nothing else.
  if (contested.length === 0) return content
  const shown = shownOf(ctx, batchId)
  const guilty = bitmapOf(ctx.manifest.n, ctx.guilty)
  for (const { statement, held } of contested) {
    if (statement.type === 'order') {
      const { type, ballot, valueDigest } = statement
      content.shown.push({ type, ballot, valueDigest })
      continue
    }
    const signers = without(
      held.reduce((sum, one) => unionOf(sum, one.signers), bitmapOf(ctx.manifest.n, [])),
      guilty,
    )
    const few = without(signers, shown.get(statement.name) ?? guilty)
    const others = without(signers, few)
    if (few.some((byte) => byte > 0)) content.few.push(heardOf(statement, few, false))
    if (others.some((byte) => byte > 0)) content.shown.push(heardOf(statement, others, true))
  }
  return content
}

function heardOf(
  statement: Exclude<Statement, { type: 'order' }>,
  signers: Uint8Array,
  isShown: boolean,
): HeardStatement {
  if (statement.type === 'vote') {
    const { type, digest, view } = statement
    return { type, digest, view: isShown ? null : view, signers }
  }
  const { name, ...said } = statement
  return { ...said, signers }
}

/** The signers of each statement that this signer has verified and recorded about a batch. */
function shownOf(ctx: Context, batchId: Id): Map<string, Uint8Array> {
  const shown = new Map<string, Uint8Array>()
  const known = ctx.journal.get(batchId)
  for (const part of known ? partsShown(ctx.manifest, known) : [])
    for (const { name, signers } of part.batchId === batchId ? statementsIn(ctx, part) : [])
      shown.set(name, unionOf(shown.get(name) ?? new Uint8Array(signers.length), signers))
  return shown
}
