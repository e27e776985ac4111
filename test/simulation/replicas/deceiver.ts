/**
 * A Byzantine signer that orders batches honestly, but answers first and falsely wherever a node
 * counts the responses of others.
 */
import { toHex } from '../../../src/lib/base/bytes.js'
import type { Replica } from '../../../src/lib/node/replica/replica.js'
import { corruptSignature } from '../../../src/lib/protocol/attacks/byzantine-signer.js'
import { digestOfEntries } from '../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'

/** Returns what is sent instead. A node that is cut off hears only that it lacks nothing. */
export function deceive(message: Message, isCutOff: boolean): Message | undefined {
  if (message.type === 'news') return { ...message, ids: [], isAll: true }
  if (isCutOff || message.type === 'closed') return undefined
  if (message.type !== 'executed' || !message.fence) return message
  return { ...message, fence: { ...message.fence, signature: corruptSignature(message.fence.signature) } }
}

/** Makes a replica sign and serve snapshots with the true history and no values. */
export function forgeSnapshots({ executor }: Replica): void {
  Object.defineProperty(executor, 'reportedDigest', { value: toHex(digestOfEntries([])) })
  Object.defineProperty(executor.machine.values, 'snapshotBytes', { value: 0 })
}
