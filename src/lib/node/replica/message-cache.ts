/**
 * Decodes equal frames only once in a process. In a large cluster, every signer sends the same
 * NOTICE to every other, and signers that share a process receive the same certificates.
 */
import type { Id } from '../../base/bytes.js'
import type { Codec } from '../../base/codec.js'
import { dropOldest } from '../../base/collections.js'
import { decodeMessage, type Message } from '../../protocol/model/message.js'

/** The messages that repeat. Receivers can share them, because nothing modifies a message. */
const CACHED_TYPES: ReadonlySet<Message['type']> = new Set([
  'notice',
  'order',
  'certificate',
  'finals',
  'inquire',
  'heard',
  'logs-request',
  'logs',
])
const MAX_FRAME_BYTES = 8192
const MAX_MESSAGES = 128

/** Clusters do not share a message, because digests that cover the cluster are cached with it. */
const cache = new Map<string, { clusterId: Id; message: Message }>()

/** Like `decodeMessage`, with the codec of the cluster `clusterId`. */
export function decodeCached(clusterId: Id, codec: Codec<Message>, frame: Uint8Array): Message {
  if (frame.length > MAX_FRAME_BYTES) return decodeMessage(codec, frame)
  const key = Buffer.from(frame.buffer, frame.byteOffset, frame.length).toString('latin1')
  const cached = cache.get(key)
  if (cached?.clusterId === clusterId) return cached.message
  const message = decodeMessage(codec, frame)
  if (CACHED_TYPES.has(message.type)) dropOldest(cache.set(key, { clusterId, message }), MAX_MESSAGES)
  return message
}
