/**
 * Logs dropped messages: incoming ones that cannot be decoded, and outgoing ones that are too
 * large.
 */
import type { Logger } from 'pino'
import type { DriverObserver } from '../replica/driver.js'

export function droppedMessageLog(log: Logger): DriverObserver {
  return {
    undecodable: (from, reason) => log.debug({ from, reason }, 'malformed message'),
    unsendable: (to, what) => log.error({ to, what }, 'dropped an outgoing message because it is too large'),
  }
}
