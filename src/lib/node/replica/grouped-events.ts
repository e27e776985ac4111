/** Decides which inputs of many links a signer can take in one step. */
import type { Codec } from '../../base/codec.js'
import type { GroupedEvent } from '../../protocol/core/events-and-effects.js'
import { decodeMessage, type Message } from '../../protocol/model/message.js'
import type { LinkChange } from '../storage/interfaces.js'

/**
 * Returns what makes the event for each link, or undefined unless the input is a change of the links or
 * a SYNC. The driver and its observers look for all other messages only in steps of their own.
 */
export function groupedEventsOf(
  input: LinkChange | Uint8Array,
  codec: Codec<Message>,
  now: number,
): ((signer: number) => GroupedEvent) | undefined {
  if (typeof input === 'string') return (signer) => ({ type: input, now, signer })
  try {
    const message = decodeMessage(codec, input)
    return message.type === 'sync' ? (from) => ({ type: 'message', now, from, message }) : undefined
  } catch {
    // The driver reports the invalid frame for each of its senders.
    return undefined
  }
}
