/**
 * A Byzantine source of snapshots that chooses which reconfigurations a node sees. It shows a valid
 * list that is outdated or was never executed, and invents a state for the end of that list.
 */
import { bytesOfIds, concat, fromHex, toHex } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { statementId } from '../../../src/lib/base/hash.js'
import {
  decodeSummaries,
  encodeEntry,
  type HistoryEntry,
  toRestorableSummaries,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import { snapshotAfterStateSync } from '../../../src/lib/protocol/core/journal/snapshot.js'
import { digestOfEntries } from '../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { stateDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { type Transaction, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { framed } from '../../../src/lib/protocol/state-sync/frames.js'
import { HistoryDigest } from '../../../src/lib/protocol/state-sync/history-digest.js'
import type { Cluster } from './cluster.js'
import { FAKE } from './host.js'

/** A list of at least one reconfiguration, and the number of batches that the snapshot claims. */
export interface Story {
  changes: Transaction[]
  executed: number
}

/** Builds a snapshot without values, whose history has nothing but the reconfigurations. */
function inventSnapshot(genesis: Manifest, { changes, executed }: Story) {
  const { clusterId } = genesis
  const chain = changes.map((transaction) => ({ transaction, batchId: transactionId(clusterId, transaction) }))
  const journal = new Journal(genesis)
  const { epochs } = new Journal(genesis)
  for (const reconfiguration of chain) epochs.begin(reconfiguration)
  const entries = chain.flatMap(({ batchId: id, transaction }, i): HistoryEntry[] => {
    const transactions = { txIds: fromHex(id), indexes: [0], expiries: [0], receipts: '{"ok":true}' }
    if (i < chain.length - 1) return [{ type: 'before', id, transactions }]
    return [
      ...(epochs.restartsLogsAfter(id) ? [{ type: 'restart', digest: id } as const] : []),
      { type: 'renewal', change: id, executed, digest: id, forgotten: 0 },
      { type: 'batch', id, initiator: 0, isFast: null, keys: transaction.deps, transactions },
    ]
  })
  const [history, past] = [entries.map(encodeEntry), new HistoryDigest(clusterId)]
  for (const entry of history) past.add(entry)
  const snapshot = snapshotAfterStateSync({ records: 0, executed, changes: chain })
  journal.restore(toRestorableSummaries(decodeSummaries(history)), snapshot)
  const { orderDigest } = journal.logs
  const statement = { executed, orderDigest, machineDigest: toHex(digestOfEntries([])), pastDigest: past.digest() }
  // No entry follows the last reconfiguration, so the digest of their placements is the empty one.
  const expiring = chain.flatMap(({ transaction, batchId }) => (transaction.expiry === null ? [] : batchId))
  const placements = new HistoryDigest(clusterId).digest()
  const epochsDigest = statementId('musig/v1/epochs', clusterId, bytesOfIds([placements, ...expiring]))
  const body = concat(...history.map(framed))
  return { statement, epochsDigest, digest: stateDigest(journal.manifest, statement), body }
}

/** Makes these signers serve and confirm the story that `storyFor` gives for a node, if any. */
export function tellStories(
  { network, genesis, signers, keys, traits }: Cluster,
  liars: readonly number[],
  storyFor: (node: string) => Story | undefined,
): void {
  const told = new Map<string, ReturnType<typeof inventSnapshot> | undefined>()
  network.tamper = (from, to, message): Message | undefined => {
    const liar = liars.find((one) => signers[one]?.name === from)
    if (liar === undefined) return message
    if (message.type === 'changes') {
      const story = storyFor(to)
      told.set(to, story && inventSnapshot(genesis, story))
      return story ? { ...message, changes: story.changes } : message
    }
    const invented = told.get(to)
    if (!invented) return message
    const { statement, epochsDigest, digest, body } = invented
    if (message.type === 'part' && message.snapshot === toHex(digest)) {
      traits['an invented snapshot'] = true
      return { ...message, bytes: body.slice(message.at, message.at + LIMITS.partBytes) }
    }
    const signed = () => ({ ...statement, signature: FAKE.ed25519.sign(present(keys[liar], 'keys').link, digest) })
    if (message.type === 'snapshot') return { ...message, ...signed(), pastBytes: body.length, machineBytes: 0 }
    if (message.type === 'state') return { ...message, ...signed(), from: statement.executed, ids: [] }
    return message.type === 'state-epochs' ? { ...message, epochsDigest } : message
  }
}
