/**
 * The attacks of a reporting signer on fair order (protocol/fair-order.md): false arrival reports,
 * transactions that it reports but does not hand over, and floods of relays. None of them has an
 * effect in a cluster with the default order.
 */
import { type Id, toHex } from '../../base/bytes.js'
import type { Effect } from '../core/events-and-effects.js'
import { relayWindowOf } from '../core/fair/arrival-pool.js'
import { type ArrivalReport, arrivalsPerReport, MAX_TIME_US, signReport } from '../model/arrival-report.js'
import { type Attack, type AttackContext, rewriteMessages } from './byzantine-signer.js'
import { emptyTransaction, mayPropose, recentKeys, relayTo } from './fabricate-batches.js'

/** The number of relay floods in an epoch. */
const RELAY_FLOODS = 2
/** Lies that fill a quota are expensive to simulate, so only one in this many does. */
const FULL_QUOTA_EVERY = 100

/** Attack strategy: sends a different false report to each request, and floods with relays. */
export function falseReports(tools: AttackContext): Attack {
  const { crypto, manifest, linkSecretKey, random } = tools
  const rewrite = rewriteMessages((message) => {
    if (message.type === 'bodies') return random.upTo(1) === 0 ? undefined : { ...message, transactions: [] }
    if (message.type === 'relay') return random.upTo(1) === 0 ? undefined : message
    if (message.type !== 'report') return message
    const report = { ...message.report, ...falsify(tools, message.report) }
    return { ...message, report: signReport(crypto.ed25519, manifest, linkSecretKey, report) }
  })
  let floods = manifest.order === 'fair' ? RELAY_FLOODS : 0
  return (event, effects) => {
    const rewritten = rewrite(event, effects)
    if (floods === 0 || !mayPropose(tools, event) || random.upTo(15) > 0) return rewritten
    floods--
    return [...rewritten, ...floodWithRelays(tools)]
  }
}

function falsify(tools: AttackContext, { txIds, timesUs, upToUs }: ArrivalReport): Partial<ArrivalReport> {
  const { random, manifest } = tools
  const listFrom = (firstUs: number, ids: Id[]) => ({ txIds: ids, timesUs: ids.map((_, i) => firstUs + i) })
  const limit = arrivalsPerReport(manifest.n)
  switch (random.upTo(8)) {
    case 0:
      return listFrom(0, txIds.toReversed())
    case 1:
      return { ...listFrom(upToUs, txIds.toReversed()), upToUs: upToUs + txIds.length }
    case 2:
      // The latest transaction seems very old, and the older ones are missing.
      return { ...listFrom(0, txIds.slice(-1)), upToUs: MAX_TIME_US }
    case 3:
      return listFrom(0, [...txIds.slice(-1), ...txIds.toReversed(), ...txIds].slice(0, limit))
    case 4: {
      const count = random.upTo(FULL_QUOTA_EVERY - 1) === 0 ? limit : 3
      const invented = Array.from({ length: count }, () => toHex(random.bytes(32)))
      return listFrom(0, [...invented, ...txIds].slice(0, limit))
    }
    case 5:
      return { txIds: [], timesUs: [], upToUs: random.pick([0, MAX_TIME_US]) }
    case 6:
      return { upToUs: MAX_TIME_US }
    case 7:
      // The times decrease, which makes the report invalid.
      return { timesUs: timesUs.toReversed() }
    default:
      // A second report with the same number is evidence.
      return { sequence: 0 }
  }
}

/** Relays new transactions to some signers only, at times more than their quota allows. */
function floodWithRelays(tools: AttackContext): Effect[] {
  const { random, manifest } = tools
  const count = random.upTo(FULL_QUOTA_EVERY - 1) === 0 ? 2 * relayWindowOf(manifest.n).count + 1 : 1 + random.upTo(2)
  const transactions = Array.from({ length: count }, () => emptyTransaction(tools, recentKeys(tools)))
  return relayTo(tools, transactions, () => random.upTo(1) === 0)
}
