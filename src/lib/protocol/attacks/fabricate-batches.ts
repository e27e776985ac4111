/**
 * Builds the batches that a Byzantine signer proposes although no client has submitted their
 * transactions. `flood-attack.ts` and `obstruct-epoch-change-attack.ts` use them. With fair order,
 * a valid batch needs arrival reports, so the signer repeats an earlier batch of its own.
 */
import { compareText, type Id } from '../../base/bytes.js'
import type { Effect, Event } from '../core/events-and-effects.js'
import { type ArrivalReport, MAX_TIME_US, RUN_BYTES, signReport } from '../model/arrival-report.js'
import { timestampAt, timestampMsOf } from '../model/batch-time.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import { encodeReports, reportsOf } from '../model/fair-order.js'
import { latestExpiry } from '../model/retention.js'
import { type Batch, encodedReportsOf, makeBatch, type Transaction } from '../model/transaction.js'
import type { AttackContext, Attacker } from './byzantine-signer.js'

const SEARCHED_BATCHES = 8

/** Returns a new transaction without a payload. */
export function emptyTransaction({ random, manifest, journal }: AttackContext, keys: readonly string[]): Transaction {
  const { retentionSeconds } = manifest
  return {
    deps: [...new Set(keys)].sort(compareText),
    payload: new Uint8Array(),
    client: null,
    nonce: random.bytes(16),
    expiry: retentionSeconds === undefined ? null : latestExpiry(retentionSeconds, journal.epochs.renewedAt),
    signature: null,
  }
}

/** Returns a fixed key, and one key of each of a few undecided batches. */
export function recentKeys({ journal }: AttackContext): string[] {
  const keyLists = [...journal.undecided].slice(0, 4).map((batchId) => journal.get(batchId)?.batch.keys ?? [])
  return ['contended', ...keyLists.flatMap((keys) => (isReconfiguration(keys) ? [] : keys.slice(0, 1)))]
}

/**
 * Signs a batch. Its timestamp is random, so two calls with equal arguments give two batches. With
 * fair order, it repeats an earlier batch instead, if there is one.
 */
export function ownBatch(tools: AttackContext, transactions: readonly Transaction[], sequence: number): Batch {
  const { crypto, manifest, linkSecretKey, self, random } = tools
  const latest =
    manifest.order === 'fair' && !isReconfiguration(transactions[0]?.deps ?? []) && ownBatchWithReports(tools)
  const repeated = latest && repeatedBatch(tools, latest, sequence)
  if (repeated) return repeated
  const body = { epoch: manifest.epoch, initiator: self, sequence, time: random.upTo(2 ** 30) }
  return makeBatch(crypto.ed25519, manifest.clusterId, linkSecretKey, { ...body, transactions: [...transactions] })
}

/**
 * Returns one of the signer's latest batches that has arrival reports, which are valid only for it.
 */
export function ownBatchWithReports({ journal, manifest, self }: AttackContext): Batch | undefined {
  const next = journal.nextSequence(self)
  return Array.from({ length: Math.min(next, SEARCHED_BATCHES) }, (_, i) => journal.bySequence(self, next - 1 - i))
    .flatMap((batchId) => journal.get(batchId ?? '')?.batch ?? [])
    .find((batch) => batch.epoch === manifest.epoch && encodedReportsOf(batch) !== undefined)
}

/**
 * Signs a new batch with the transactions of a batch that has arrival reports. Only the number of
 * the signer's own report differs, so the new batch is valid too.
 */
export function repeatedBatch(tools: AttackContext, batch: Batch, sequence: number): Batch | undefined {
  const all = reportsOf(batch)
  if (!all) return undefined
  const own = all.find(({ signer }) => signer === tools.self) ?? { txIds: [], timesUs: [], upToUs: 0 }
  const reports = [...all.filter(({ signer }) => signer !== tools.self), ownReport(tools, own)]
  return batchWithReports(tools, { transactions: batch.transactions, reports, timeMs: timestampMsOf(batch) }, sequence)
}

/** Signs a batch of a cluster with fair order. */
export function batchWithReports(
  { crypto, manifest, linkSecretKey, self }: Attacker,
  { transactions, reports, timeMs }: { transactions: Transaction[]; reports: readonly ArrivalReport[]; timeMs: number },
  sequence: number,
): Batch {
  const header = { epoch: manifest.epoch, initiator: self, sequence, ...timestampAt(manifest, timeMs) }
  const body = { ...header, transactions, reports: encodeReports(reports) }
  return makeBatch(crypto.ed25519, manifest.clusterId, linkSecretKey, body)
}

/**
 * Signs a report in which these transactions have the earliest times, and no other ever arrives.
 */
export function earliestReport(tools: AttackContext, txIds: readonly Id[]): ArrivalReport {
  return ownReport(tools, { txIds: [...txIds], timesUs: txIds.map((_, i) => i), upToUs: MAX_TIME_US })
}

/** Signs a report as the first one of a new run, so that it contradicts no other report. */
function ownReport(
  { crypto, manifest, linkSecretKey, self, random }: AttackContext,
  { txIds, timesUs, upToUs }: Pick<ArrivalReport, 'txIds' | 'timesUs' | 'upToUs'>,
): ArrivalReport {
  const report = { signer: self, run: random.bytes(RUN_BYTES), sequence: 0, root: self, txIds, timesUs, upToUs }
  return signReport(crypto.ed25519, manifest, linkSecretKey, report)
}

/** With fair order: relays transactions to the chosen signers. */
export function relayTo(
  { manifest, self }: AttackContext,
  transactions: Transaction[],
  isChosen = () => true,
): Effect[] {
  const receivers = [...manifest.signers.keys()].filter((to) => to !== self && isChosen())
  return receivers.map((to) => ({ type: 'send', to, message: { type: 'relay', transactions } }))
}

/** Shows a batch to one random signer and then ignores it, so that only recovery can decide it. */
export function proposeToOne({ manifest, self, random }: AttackContext, batch: Batch): Effect[] {
  if (manifest.n === 1) return []
  const to = (self + 1 + random.upTo(manifest.n - 2)) % manifest.n
  return [{ type: 'send', to, message: { type: 'propose', batch, reference: { heights: new Map(), pending: [] } } }]
}

/** Whether the signer has started, and has not executed the reconfiguration that ends its epoch. */
export function mayPropose({ journal }: AttackContext, { type }: Event): boolean {
  return (type === 'message' || type === 'tick' || type === 'submit') && journal.closingReconfiguration === undefined
}

/** Whether the signer holds a fence, or the event announces a reconfiguration. */
export function isEpochEndNear({ journal }: AttackContext, event: Event): boolean {
  if (event.type === 'submit' && event.requests.some(({ transaction }) => isReconfiguration(transaction.deps)))
    return true
  return journal.fences.length > 0 || (event.type === 'message' && event.message.type === 'rest')
}
