/**
 * Packs several frames (encoded protocol messages) into one WebSocket message, and unpacks them.
 * Each frame is preceded by its length (4 bytes, big-endian). Also defines the size limits.
 */
import { retainSlice } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import { maxMessageBytes } from '../../protocol/model/cluster-size-limits.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'

const PREFIX_BYTES = 4

/** The maximum size of an ordinary WebSocket message: one ordinary frame plus its length prefix. */
export const PACKED_BYTES = LIMITS.messageBytes + PREFIX_BYTES

/**
 * The most WebSocket fragments of a received message. Each fragment, however short, can retain a
 * socket buffer of 64 KiB until the message is complete.
 */
export const MAX_FRAGMENTS = 16

/** The maximum size of a WebSocket message with one large frame, in a cluster of n signers. */
export function largePackedBytes(n: number): number {
  return maxMessageBytes(n) + PREFIX_BYTES
}

/** The maximum number of bytes and of frames that are packed into one WebSocket message. */
export interface PackLimits {
  bytes: number
  frames: number
}

/** The limits for WebSocket messages between signers. */
export const SIGNER_PACK: PackLimits = { bytes: PACKED_BYTES, frames: 4096 }

/**
 * The limits for WebSocket messages from peers. Peers send only requests, and the largest request
 * lists the keys of one batch.
 */
export const PEER_PACK: PackLimits = { bytes: 256 * 1024, frames: 16 }

/** Returns the size of a frame inside a WebSocket message, including its length prefix. */
export function packedLength(frame: Uint8Array): number {
  return PREFIX_BYTES + frame.length
}

/**
 * Packs frames, in order, into as few WebSocket messages as the limits allow. Each frame must be
 * non-empty. A frame that exceeds the limit gets a message of its own.
 */
export function pack(frames: readonly Uint8Array[], limits: PackLimits = SIGNER_PACK): Uint8Array[] {
  const messages: Uint8Array[] = []
  let first = 0
  let length = 0
  frames.forEach((frame, i) => {
    if (length > 0 && (length + packedLength(frame) > limits.bytes || i - first === limits.frames)) {
      messages.push(packOne(frames.slice(first, i), length))
      first = i
      length = 0
    }
    length += packedLength(frame)
  })
  if (length > 0) messages.push(packOne(frames.slice(first), length))
  return messages
}

function packOne(frames: readonly Uint8Array[], length: number): Uint8Array {
  const message = new Uint8Array(length)
  const view = new DataView(message.buffer)
  let at = 0
  for (const frame of frames) {
    view.setUint32(at, frame.length)
    message.set(frame, at + PREFIX_BYTES)
    at += packedLength(frame)
  }
  return message
}

/**
 * Splits a WebSocket message into its frames. Holding on to a returned frame does not keep a much
 * larger socket buffer in memory. Throws `BAD_ENCODING` if the framing is invalid.
 */
export function unpack(message: Uint8Array, limits: PackLimits = SIGNER_PACK): Uint8Array[] {
  // Use a plain Uint8Array view, because slices of a Buffer would be Buffers too.
  const bytes = new Uint8Array(message.buffer, message.byteOffset, message.length)
  const view = new DataView(message.buffer, message.byteOffset, message.length)
  const frames: Uint8Array[] = []
  for (let at = 0; at < message.length; ) {
    if (message.length - at < PREFIX_BYTES) malformed('ends inside a length prefix')
    const length = view.getUint32(at)
    at += PREFIX_BYTES
    if (length === 0) malformed('holds an empty frame')
    if (length > message.length - at) malformed('ends within a frame')
    if (frames.length === limits.frames) malformed(`holds more than ${limits.frames} frames`)
    frames.push(retainSlice(bytes, at, at + length))
    at += length
  }
  if (frames.length === 0) malformed('holds no frame')
  return frames
}

function malformed(problem: string): never {
  throw new MusigError('BAD_ENCODING', `a message on a link ${problem}`)
}
