/**
 * Shares the connections to a node's API among its callers (reference/limits.md, *Connections*).
 * Requests that must not be interrupted may hold seven eighths of them. A new connection displaces
 * one of the others, so a newcomer or a health check always finds room.
 */

import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { invariant } from '../../../base/errors.js'
import { API_LIMITS } from '../../../protocol/contract/api-constants.js'
import { type Caller, strangerAt } from '../../../system/caller.js'
import { FairPool } from '../../../system/fair-shares.js'
import { type Shares, sharesOf } from '../../../system/process-limits.js'
import { Tally } from '../../../system/tally.js'
import { isLinkTarget } from '../../links/accept-incoming-connections.js'
import { remoteEndpointOf } from '../../links/link-tls.js'

/** The connections of one server, or of all servers of a process, which share its descriptors. */
class ConnectionPool {
  readonly kept = new FairPool('open requests', () => Math.floor((7 / 8) * this.limit))
  readonly displaceable = new Tally<Connection>()
  size = 0

  constructor(private readonly limit: number) {}

  makeRoom(): void {
    if (this.size < this.limit) return
    // Kept requests may take seven eighths of the connections. If one visitor could hold them all,
    // everybody else would have to displace one another in the last eighth.
    if (this.displaceable.amount < this.limit / 2 && this.kept.evictVisitorAbove(this.limit / 8)) return
    leastNeeded(this.displaceable.itemsOfLargest)?.close()
  }
}

class Connection {
  /** The time of the latest request, or else of the start, from `performance.now()`. */
  usedAt = performance.now()
  /** The response to the latest request, until it has been sent. */
  response: ServerResponse | undefined
  #caller: Caller
  /** Gives up the place of each kept request. While it is empty, the connection can be displaced. */
  readonly #kept = new Set<() => void>()

  constructor(
    private readonly socket: Socket,
    private pools: readonly ConnectionPool[],
  ) {
    this.#caller = strangerAt(socket.remoteAddress)
    for (const pool of pools) pool.size++
    this.#count(1)
  }

  /** The caller that has last authenticated on it. */
  get caller(): Caller {
    return this.#caller
  }

  set caller(caller: Caller) {
    if (caller.names.every((name, level) => name === this.#caller.names[level])) return
    this.#count(-1)
    this.#caller = caller
    this.#count(1)
  }

  /**
   * Counts an open request, which gives way only to a caller who holds less. Throws `BUSY`. Returns
   * the function that ends the count, and does nothing when it is called again.
   */
  keep(caller: Caller): () => void {
    for (const { kept } of this.pools) kept.makeRoom(caller, 1)
    const holds = this.pools.map(({ kept }) => kept.open({ caller, evict: () => this.close() }).add(1))
    const leave = () => {
      for (const hold of holds) hold.end()
      if (this.#kept.delete(leave)) this.#count(1)
    }
    this.#count(-1)
    this.#kept.add(leave)
    return leave
  }

  close(): void {
    this.forget()
    this.socket.destroy()
  }

  forget(): void {
    for (const leave of this.#kept) leave()
    this.#count(-1)
    for (const pool of this.pools) {
      pool.size--
      invariant(pool.displaceable.amount <= pool.size, 'a closed connection is still counted')
    }
    this.pools = []
  }

  #count(change: 1 | -1): void {
    if (this.#kept.size > 0) return
    for (const { displaceable } of this.pools) {
      const { items } = displaceable.add(this.#caller.names, change)
      if (change > 0) items.add(this)
      else items.delete(this)
    }
  }
}

let ofProcess: ConnectionPool | undefined
const bySocket = new WeakMap<Socket, Connection>()

/** Returns undefined if the request's server has no limit. */
export function connectionOf({ socket }: { socket: Socket }): Pick<Connection, 'caller' | 'keep'> | undefined {
  return bySocket.get(socket)
}

/** Call this before adding other listeners for requests. */
export function limitConnections(
  server: Server,
  { apiConnections, linkConnections }: Pick<Shares, 'apiConnections' | 'linkConnections'> = sharesOf(),
): void {
  ofProcess ??= new ConnectionPool(sharesOf().apiConnections)
  const pools = [new ConnectionPool(Math.min(API_LIMITS.connections, apiConnections)), ofProcess]
  // With TLS, a request has another socket object than its connection.
  const byEndpoint = new Map<string, Connection>()
  const begin = (socket: Socket, response?: ServerResponse) => {
    const connection = bySocket.get(socket) ?? byEndpoint.get(remoteEndpointOf(socket))
    if (!connection) return undefined
    bySocket.set(socket, connection)
    connection.usedAt = performance.now()
    connection.response = response
    return connection
  }
  // This also covers the links that share the server, which have limits of their own.
  server.maxConnections = apiConnections + linkConnections
  server.on('connection', (socket: Socket) => {
    for (const pool of pools) pool.makeRoom()
    const [endpoint, connection] = [remoteEndpointOf(socket), new Connection(socket, pools)]
    byEndpoint.set(endpoint, connection)
    socket.once('close', () => {
      connection.forget()
      if (byEndpoint.get(endpoint) === connection) byEndpoint.delete(endpoint)
    })
  })
  server.on('request', ({ socket }: IncomingMessage, response: ServerResponse) => {
    const connection = begin(socket, response)
    response.once('finish', () => {
      if (connection?.response === response) connection.response = undefined
    })
  })
  server.on('upgrade', ({ socket, url = '' }: IncomingMessage) => {
    const connection = begin(socket)
    // Nobody else would close the socket of a node that is stopping.
    if (server.listenerCount('upgrade') === 1) socket.destroy()
    else if (isLinkTarget(url)) connection?.forget()
  })
}

/**
 * Returns the connection that has waited longest for its client, or the one with the newest read if
 * reads are more numerous: every writer is idle until its request has arrived.
 */
function leastNeeded(connections: Iterable<Connection>): Connection | undefined {
  let idle: Connection | undefined
  let reading: Connection | undefined
  let excessOfReads = 0
  for (const connection of connections) {
    if (connection.response?.req.complete) {
      excessOfReads++
      if (!reading || connection.usedAt > reading.usedAt) reading = connection
    } else {
      excessOfReads--
      if (!idle || connection.usedAt < idle.usedAt) idle = connection
    }
  }
  return excessOfReads > 0 ? reading : idle
}
