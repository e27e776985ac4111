/**
 * Connects to whichever address of a host answers first (RFC 8305). Node.js itself abandons each
 * address but the last after a fraction of a second, so it never reaches a distant host whose last
 * address does not work.
 */
import type { LookupAddress } from 'node:dns'
import type { Socket } from 'node:net'

/** The time after which the next address is tried beside those that have not answered yet. */
const HEAD_START_MS = 250

/**
 * Resolves with the first socket that has a TCP connection, and destroys the others. `open` starts
 * one attempt. Rejects with the last error if all attempts fail, or with the signal's reason.
 */
export function firstConnection<S extends Socket>(
  addresses: readonly LookupAddress[],
  open: (address: string) => S,
  signal: AbortSignal,
): Promise<S> {
  const untried = alternateFamilies(addresses)
  const attempts = new Set<S>()
  let timer: NodeJS.Timeout | undefined
  return new Promise((resolve, reject) => {
    const finish = (): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', abort)
      for (const socket of attempts) socket.destroy()
      attempts.clear()
    }
    const fail = (error: unknown): void => {
      finish()
      reject(error)
    }
    const abort = (): void => fail(signal.reason)
    const tryNext = (): void => {
      clearTimeout(timer)
      const address = untried.shift()
      if (address === undefined) return
      const socket = open(address)
      attempts.add(socket)
      if (untried.length > 0) timer = setTimeout(tryNext, HEAD_START_MS).unref()
      socket.once('connect', () => {
        attempts.delete(socket)
        finish()
        resolve(socket)
      })
      socket.on('error', (error) => {
        if (!attempts.delete(socket)) return
        if (untried.length > 0) tryNext()
        else if (attempts.size === 0) fail(error)
      })
    }
    if (signal.aborted) return abort()
    signal.addEventListener('abort', abort)
    tryNext()
  })
}

/** A family that does not work then delays the other one by a single head start. */
function alternateFamilies(addresses: readonly LookupAddress[]): string[] {
  const preferred = addresses.filter(({ family }) => family === addresses[0]?.family)
  const others = addresses.filter(({ family }) => family !== addresses[0]?.family)
  return addresses.flatMap((_, i) => [preferred[i]?.address ?? [], others[i]?.address ?? []].flat())
}
