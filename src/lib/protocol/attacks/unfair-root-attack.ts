/**
 * The attacks of a root signer on fair order (protocol/fair-order.md). The attacker builds batches
 * out of turn, and chooses their reports and transactions so as to reorder or delay transactions.
 * Neither attack has an effect in a cluster with the default order.
 */
import { type Id, toHex } from '../../base/bytes.js'
import type { ArrivalReport } from '../model/arrival-report.js'
import { batchIdOf, type Message } from '../model/message.js'
import { type Transaction, transactionId } from '../model/transaction.js'
import { type Attack, type AttackContext, rewriteMessages } from './byzantine-signer.js'
import { earliestReport } from './fabricate-batches.js'
import { allOrderedBy, type Choice, type Knowledge, OutOfTurnRoot } from './out-of-turn-root.js'

/** The number of random quorums of reports among which the attacker seeks the worst. */
const QUORUMS_TRIED = 8

/** Attack strategy: builds each batch in another unfair way. Some of the batches are invalid. */
export function unfairRoot(tools: AttackContext): Attack {
  const { random, manifest, journal } = tools
  const droppedSigner = random.upTo(manifest.n - 1)
  return buildsAllBatches(tools, (knowledge) => {
    const { fresh, waiting } = knowledge
    const all = allOrderedBy(tools, [...fresh, earliestReport(tools, waiting.toReversed())])
    const next = all.order.findIndex(({ txId }) => !journal.hasExecuted(txId))
    switch (random.upTo(7)) {
      case 0:
        return { ...all, order: all.order.slice(0, next + 1) }
      case 1:
        return allOrderedBy(
          tools,
          all.reports.filter(({ signer }) => signer !== droppedSigner),
        )
      case 2:
        return { ...all, order: all.order.toReversed(), isInvalid: all.order.length > 1 }
      case 3:
        return { ...all, order: all.order.filter((_, i) => i !== next), isInvalid: true }
      default:
        return worstQuorum(tools, knowledge)
    }
  })
}

/** Returns the quorum of fresh and stale reports that lets transactions overtake the most. */
function worstQuorum(tools: AttackContext, { fresh, stale, waiting }: Knowledge): Choice {
  const { random, manifest } = tools
  const arrivalIndexes = new Map(waiting.map((txId, index) => [txId, index]))
  const freshOrStale = (report: ArrivalReport): ArrivalReport => {
    const earlier = stale.filter(({ signer }) => signer === report.signer)
    return earlier.length > 0 && random.upTo(3) === 0 ? random.pick(earlier) : report
  }
  const candidates = Array.from({ length: QUORUMS_TRIED }, () => {
    const others = fresh.map(freshOrStale)
    while (others.length >= manifest.quorum) others.splice(random.upTo(others.length - 1), 1)
    const favoured = waiting.slice(random.upTo(waiting.length)).toReversed()
    const choice = allOrderedBy(tools, [...others, earliestReport(tools, favoured)])
    const gains = choice.order.map(({ txId }, position) => (arrivalIndexes.get(txId) ?? 0) - position)
    return { choice, gain: gains.length === 0 ? -1 : Math.max(0, ...gains) }
  })
  return candidates.reduce((worst, one) => (one.gain > worst.gain ? one : worst)).choice
}

/**
 * Attack strategy: censors the first client that it sees, or the first key if clients do not sign.
 * It does not report or relay their transactions, ends its batches before them, and drops all
 * messages about the batches of other signers that contain them.
 */
export function censorClient(tools: AttackContext): Attack {
  const { manifest, journal } = tools
  if (manifest.order !== 'fair') return (_event, effects) => effects
  let victim: string | undefined
  const censoredIds = new Set<Id>()
  const isCensored = ({ client, deps }: Transaction) => victim === (client ? toHex(client) : deps[0])
  const build = buildsAllBatches(tools, ({ fresh, waiting }) => {
    // The reports that lack the victim's transactions, or list them last, delay them the most.
    const firstUs = ({ txIds, timesUs, upToUs }: ArrivalReport) =>
      timesUs[txIds.findIndex((txId) => censoredIds.has(txId))] ?? upToUs
    const others = fresh.toSorted((a, b) => firstUs(b) - firstUs(a)).slice(0, manifest.quorum - 1)
    const own = earliestReport(
      tools,
      waiting.filter((txId) => !censoredIds.has(txId)),
    )
    const { reports, order } = allOrderedBy(tools, [...others, own])
    const end = order.findIndex(({ txId }) => censoredIds.has(txId))
    return { reports, order: end < 0 ? order : order.slice(0, end) }
  })
  const transactionsIn = (message: Message): readonly Transaction[] =>
    'transactions' in message ? message.transactions : (journal.get(batchIdOf(message) ?? '')?.batch.transactions ?? [])
  const drop = rewriteMessages((message) => {
    const isListed = message.type === 'report' && message.report.txIds.some((txId) => censoredIds.has(txId))
    return isListed || transactionsIn(message).some(isCensored) ? undefined : message
  })
  return (event, effects) => {
    const submitted = event.type === 'submit' ? event.requests.map(({ transaction }) => transaction) : []
    const relayed = event.type === 'message' && event.message.type === 'relay' ? event.message.transactions : []
    for (const transaction of [...submitted, ...relayed]) {
      victim ??= transaction.client ? toHex(transaction.client) : transaction.deps[0]
      if (isCensored(transaction)) censoredIds.add(transactionId(manifest.clusterId, transaction))
    }
    return drop(event, build(event, effects))
  }
}

/** Builds batches by `choose`, and keeps the wrapped honest signer from building any. */
function buildsAllBatches(tools: AttackContext, choose: (knowledge: Knowledge) => Choice): Attack {
  if (tools.manifest.order !== 'fair') return (_event, effects) => effects
  const root = new OutOfTurnRoot(tools, choose)
  const dropRequests = rewriteMessages((message) => (message.type === 'report-request' ? undefined : message))
  return (event, effects) => [...dropRequests(event, effects), ...root.step(event, effects)]
}
