/**
 * What a subscription or a watch needs from its transport. `websocket-channel.ts` and
 * `event-stream-channel.ts` implement it.
 */

/** Why a node ends a subscription. */
export type EndReason = 'unavailable' | 'revoked' | 'pruned'

/** A message of a subscription. */
export interface SubscriberMessage {
  type: 'transaction' | 'cursor' | 'proof' | 'value' | 'heartbeat'
  /** One line of JSON. */
  text: string
  /** Returns the cursor after this message. Absent if the last cursor still applies. */
  cursor?: (() => string) | undefined
}

/**
 * Starts to serve an admitted request. Returns the function to call when the channel has closed.
 */
export type StartStream = (channel: SubscriberChannel) => () => void

/** The connection to one subscriber. */
export interface SubscriberChannel {
  readonly isOpen: boolean
  /** The number of bytes that were sent and have not left this process yet. */
  readonly bufferedBytes: number
  /** `flushed` is called when the message has left the buffer, or the connection has ended. */
  send(message: SubscriberMessage, flushed?: () => void): void
  ping(): void
  /** Sets the function that is called at each sign that the subscriber is still there. */
  onAlive(listener: () => void): void
  /** Ends the subscription and tells the subscriber why. */
  close(reason: EndReason, message: string): void
  /** Drops the connection at once. */
  terminate(): void
}
