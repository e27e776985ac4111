/**
 * Builds the batches that a Byzantine signer proposes although no client has submitted their
 * transactions. `flood-attack.ts` and `obstruct-epoch-change-attack.ts` use them.
 */
import { compareText } from '../base/bytes.js'
import type { Effect, Event } from '../core/events-and-effects.js'
import { isReconfiguration } from '../core/model/dependency-keys.js'
import { latestExpiry } from '../core/model/retention.js'
import { type Batch, makeBatch, type Transaction } from '../core/model/transaction.js'
import type { AttackContext } from './byzantine-signer.js'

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

/** Signs a batch. Its timestamp is random, so two calls with equal arguments give two batches. */
export function ownBatch(
  { crypto, manifest, linkSecretKey, self, random }: AttackContext,
  transactions: readonly Transaction[],
  sequence: number,
): Batch {
  const body = { epoch: manifest.epoch, initiator: self, sequence, time: random.upTo(2 ** 30) }
  return makeBatch(crypto.ed25519, manifest.clusterId, linkSecretKey, { ...body, transactions: [...transactions] })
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
