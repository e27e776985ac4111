/**
 * Keeps LevelDB's MANIFEST and LOG files bounded. LevelDB appends to both at every compaction, and
 * starts new ones only when a database is opened. The stores answer reads synchronously, so they
 * cannot close a database for a moment, and the whole replica is opened again instead.
 */
import type { Manifest } from '../../protocol/model/manifest.js'
import type { ReplicaState } from './life-cycle.js'
import type { Role } from './role.js'

/** A start parses the whole MANIFEST, which takes a few seconds at this size. */
export const REOPEN_AT_BYTES = 64 * 1024 * 1024
/** How often a replica asks `isTimeToReopen`. */
export const REOPEN_CHECK_MS = 20_000
const TURN_MS = 120_000
/** In a larger cluster, a few signers share each turn, so that everyone has one within an hour. */
const MAX_TURNS = 30

interface ReopeningFacts {
  /** How much the larger MANIFEST has grown since the store was opened. */
  appendedBytes: number
  state: ReplicaState
  manifest: Pick<Manifest, 'signers'>
  /** The signer's index, or −1 for a peer. */
  self: number
  role: Pick<Role, 'timeMs' | 'isConnected'>
}

/**
 * All signers write the same data, so their files reach the limit together. If each reopened its
 * store at once, the cluster would have no quorum meanwhile. They therefore take turns by cluster
 * time, each in the first half of its turn, and wait while another signer is away. That wait ends
 * at twice the limit, or one dead signer would let the files of all others grow without bound.
 */
export function isTimeToReopen({ appendedBytes, state, manifest, self, role }: ReopeningFacts): boolean {
  // State sync ends by reopening the store anyway, and would have to begin again.
  if (appendedBytes < REOPEN_AT_BYTES || state === 'state-sync') return false
  if (self < 0) return true
  const { timeMs } = role
  const turns = Math.min(MAX_TURNS, manifest.signers.length)
  const isOwnTurn = Math.floor(timeMs / TURN_MS) % turns === self % turns && timeMs % TURN_MS < TURN_MS / 2
  const isCalm = state === 'running' && manifest.signers.every((_, other) => other === self || role.isConnected(other))
  return isOwnTurn && (isCalm || appendedBytes >= 2 * REOPEN_AT_BYTES)
}
