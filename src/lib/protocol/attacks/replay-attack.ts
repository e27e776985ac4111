/**
 * The replay attack: a Byzantine signer resends any message that it ever sent or received, at any
 * time and to any signer. The message is unchanged, or has another ballot number, or is signed with
 * the same keys for another cluster. Honest signers must not be affected by any of these.
 */
import { bitmapOf } from '../../base/bitmap.js'
import { toHex, utf8 } from '../../base/bytes.js'
import { digestOf } from '../../base/hash.js'
import type { Message } from '../model/message.js'
import { timeoutDigest, voteDigest } from '../model/signed-statement-digests.js'
import { decodeBatch, makeBatch } from '../model/transaction.js'
import type { Attack, AttackContext } from './byzantine-signer.js'

/** The number of messages kept for replays. */
const MAX_KEPT_MESSAGES = 256
const OTHER_CLUSTER = toHex(digestOf(utf8('another cluster')))

/** Sends old messages again, at any time and to anyone. */
export function replayAny(tools: AttackContext): Attack {
  const { random, self, manifest, sentMessages } = tools
  const keep = (message: Message) => {
    if (sentMessages.length < MAX_KEPT_MESSAGES) sentMessages.push(message)
    else sentMessages[random.upTo(MAX_KEPT_MESSAGES - 1)] = message
  }
  return (event, effects) => {
    if (event.type === 'message') keep(event.message)
    for (const effect of effects) if (effect.type === 'send') keep(effect.message)
    const to = random.upTo(manifest.n - 1)
    if (sentMessages.length === 0 || to === self || random.upTo(3) > 0) return effects
    const alter = random.pick([(message: Message) => message, inAnotherBallot, inAnotherCluster])
    return [...effects, { type: 'send', to, message: alter(random.pick(sentMessages), tools) }]
  }
}

function inAnotherBallot(message: Message, { random }: AttackContext): Message {
  return 'ballot' in message ? { ...message, ballot: message.ballot + 1 + random.upTo(2) } : message
}

/** Returns this signer's own statement, signed for a different cluster id. */
function inAnotherCluster(
  message: Message,
  { self, manifest, crypto, blsSecretKey, linkSecretKey }: AttackContext,
): Message {
  const other = { ...manifest, clusterId: OTHER_CLUSTER }
  if (message.type === 'timeout') {
    return {
      ...message,
      signature: crypto.bls.sign(blsSecretKey, timeoutDigest(other, message.batchId, message.ballot)),
    }
  }
  if (message.type === 'propose' && message.batch.initiator === self) {
    const { epoch, initiator, sequence, time, transactions } = message.batch
    const made = makeBatch(crypto.ed25519, OTHER_CLUSTER, linkSecretKey, {
      epoch,
      initiator,
      sequence,
      time,
      transactions,
    })
    return { ...message, batch: decodeBatch(manifest.clusterId, made.bytes) }
  }
  const view = message.type === 'vote' ? message.votes?.entries[0]?.view : undefined
  if (message.type !== 'vote' || !view) return message
  const signature = crypto.bls.sign(blsSecretKey, voteDigest(other, message.batchId, view))
  return { ...message, votes: { entries: [{ view, signers: bitmapOf(manifest.n, [self]) }], signature } }
}
