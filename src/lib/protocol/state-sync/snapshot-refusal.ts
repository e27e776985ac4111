/** The response of a signer that cannot serve a snapshot (protocol/peers.md, SNAP-21). */
import type { MessageOf } from '../model/message.js'

/** An empty part of no snapshot. */
export const SNAPSHOT_REFUSAL: MessageOf<'part'> = {
  type: 'part',
  snapshot: '0'.repeat(64),
  at: 0,
  bytes: new Uint8Array(),
}
