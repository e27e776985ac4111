/** Gives each request a lease for its body and its response, until the response has left. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { getOrAdd } from '../../base/collections.js'
import { API_LIMITS } from '../../contract/api-constants.js'
import { ByteBudget, type Lease } from '../../system/byte-budget.js'
import { sharesOf } from '../../system/process-limits.js'

export class BytesInFlight {
  readonly #maxBytes = Math.min(API_LIMITS.inFlightBytes, sharesOf().inFlightBytes)
  /** The budgets are separate, so that a client that may only read cannot block submissions. */
  readonly #reads = new ByteBudget(this.#maxBytes, 'reads')
  readonly #writes = new ByteBudget(this.#maxBytes, 'writes')
  readonly #leases = new WeakMap<Socket, Set<Lease>>()

  /** Throws `BUSY` if there is no room for the request's body. */
  admit(request: IncomingMessage, response: ServerResponse): Lease {
    const isWrite = request.method === 'POST'
    const lease = (isWrite ? this.#writes : this.#reads).lease()
    const leases = this.#leasesOf(request.socket).add(lease)
    response.once('close', () => {
      leases.delete(lease)
      lease.end()
    })
    if (!isWrite) return lease
    const length = request.headers['content-length']
    lease.take(Math.min(Number(length ?? API_LIMITS.bodyBytes), API_LIMITS.bodyBytes))
    if (length === undefined) request.once('end', () => lease.giveBack(API_LIMITS.bodyBytes))
    return lease
  }

  /** A response that waits behind another one is not closed with its connection. */
  #leasesOf(socket: Socket): Set<Lease> {
    return getOrAdd(this.#leases, socket, () => {
      const leases = new Set<Lease>()
      socket.once('close', () => {
        for (const lease of leases) lease.end()
      })
      return leases
    })
  }
}
