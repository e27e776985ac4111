/** Turns the frames that a driver receives into messages, or refuses them (protocol/messages.md, *General rules*). */
import type { Id } from '../../base/bytes.js'
import { peekType } from '../../base/cbor-object-codec.js'
import { CborReader } from '../../base/cbor-reader.js'
import type { Codec } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { findLongItems, fromCborInSteps } from '../../base/stepwise-decoding.js'
import { hasExcessVotes } from '../../protocol/model/excess-votes.js'
import { isLargeCluster } from '../../protocol/model/large-cluster.js'
import { decodeMessage, type Message, peerRequestCodec } from '../../protocol/model/message.js'

import { decodeCached } from './message-cache.js'

/** A longer frame is decoded in steps. The costliest frame of this size takes about 10 ms. */
const ONE_STEP_BYTES = 64 * 1024

/**
 * Whether a frame begins as every message does (MSG-1). Any other reason to refuse it proves nothing
 * about its sender, which may run a later release, be in a later epoch, or relay another's message.
 */
export function namesType(frame: Uint8Array): boolean {
  try {
    const reader = new CborReader(frame)
    // The search for the field could pass millions of items in one step.
    if (frame.length > ONE_STEP_BYTES) reader.map()
    else peekType(reader)
    return true
  } catch {
    return false
  }
}

export class FrameDecoder {
  constructor(
    private readonly cluster: { clusterId: Id; peersFrom?: number; mostSigners?: number },
    private readonly codec: Codec<Message>,
    private readonly maxBytes: number,
  ) {}

  /** Yields between the steps of a signer's long frame. Throws if the frame is refused. */
  *decode(from: number, frame: Uint8Array): Generator<void, Message> {
    const { codec, maxBytes } = this
    const { clusterId, peersFrom: n, mostSigners } = this.cluster
    if (frame.length > maxBytes)
      throw new MusigError('BAD_ENCODING', `a message of ${frame.length} bytes exceeds ${maxBytes} bytes`)
    if (n === undefined) return decodeMessage(codec, frame)
    if (from >= n) return decodeMessage(peerRequestCodec, frame)
    const longItems = frame.length > ONE_STEP_BYTES ? yield* findLongItems(frame) : undefined
    if (yield* hasExcessVotes(codec, frame, mostSigners ?? n, longItems))
      throw new MusigError('BAD_ENCODING', `a message has a set of more than ${mostSigners ?? n} votes`)
    if (longItems) return yield* fromCborInSteps(codec, frame, longItems)
    return isLargeCluster({ n }) ? decodeCached(clusterId, codec, frame) : decodeMessage(codec, frame)
  }
}
