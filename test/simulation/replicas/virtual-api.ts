/** Serves a subscriber from the simulated replicas, with the API's code and without sockets. */

import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { Endpoint } from '../../../src/lib/client/connections/endpoints.js'
import type { Platform, Socket, SocketEvents } from '../../../src/lib/client/platform/platform.js'
import { errorResponse } from '../../../src/lib/node/api/error-response.js'
import { ReadConsistency } from '../../../src/lib/node/api/reads/read-consistency.js'
import { reconfigurationsResponse } from '../../../src/lib/node/api/reads/serve-chain-of-reconfigurations.js'
import { BatchProofs } from '../../../src/lib/node/api/streams/prove-batches-for-subscribers.js'
import type { SubscriberChannel } from '../../../src/lib/node/api/streams/subscriber-channel.js'
import { ResultLines, SubscriberConnection } from '../../../src/lib/node/api/streams/subscriber-connection.js'
import { findResumePoint } from '../../../src/lib/node/api/streams/subscription-resume-point.js'
import type { Replica } from '../../../src/lib/node/replica/replica.js'
import { REACHED_HEADER } from '../../../src/lib/protocol/contract/api-constants.js'
import { CAPABILITIES_HEADER, OWN_CAPABILITIES } from '../../../src/lib/protocol/contract/capabilities.js'
import { readCursor } from '../../../src/lib/protocol/contract/cursor.js'
import { formatWatermark } from '../../../src/lib/protocol/contract/session-token.js'
import { LOCAL_CALLER, OWN_WORK } from '../../../src/lib/system/caller.js'
import { asJson, isServing, resultAt, stateOf } from './client.js'
import type { Cluster } from './cluster.js'
import type { Host } from './host.js'

const DELAY_MS = 1
/** How often a connection checks that its node still runs. */
const CHECK_MS = 500

export class VirtualApi {
  /** The signers' addresses, with a Byzantine signer first. */
  readonly endpoints: Endpoint[]
  /** Whether the subscriber has no network. */
  isCutOff = false
  readonly #hosts = new Map<string, Host>()

  constructor(private readonly cluster: Cluster) {
    const agent = { destroy() {} }
    const signers = cluster.signers.toSorted((a, b) => Number(b.identity.isByzantine) - Number(a.identity.isByzantine))
    this.endpoints = signers.map((host) => {
      const [node, publicKey] = [cluster.signers.indexOf(host), toHex(host.identity.publicKey)]
      const url = new URL(`http://signer-${node}.invalid`)
      this.#hosts.set(url.hostname, host)
      const agents = { agent, copyAgent: agent, oneShotAgent: agent }
      return { node, name: host.name, publicKey, url, readToken: undefined, ...agents }
    })
  }

  /** What the client's platform does in place of HTTP and WebSockets. */
  get platform(): Pick<Platform, 'send' | 'openSocket'> {
    return {
      send: async ({ url, onHeaders }) => {
        const { reached } = (await this.#reach(url)).replica.executor
        onHeaders?.({ [REACHED_HEADER]: reached && formatWatermark(reached) })
        return { status: 'ok' }
      },
      openSocket: ({ url }, events) => this.#openSocket(url, events),
    }
  }

  /** Responds to a request for a transaction, or for the chain of reconfigurations. */
  async get(url: URL): Promise<unknown> {
    const { host, replica } = await this.#reach(url)
    const [, , route = '', txId] = url.pathname.split('/')
    const response = txId ? resultAt(replica, txId) : asJson(reconfigurationsResponse(replica.journal, url))
    return this.cluster.responseOf(host, route, response) ?? response
  }

  async #reach({ hostname }: URL): Promise<{ host: Host; replica: Replica }> {
    await this.cluster.sleep(DELAY_MS)
    const host = this.#hosts.get(hostname)
    if (!this.isCutOff && host?.replica?.hasState && !host.isFrozen && isServing(host, host.replica))
      return { host, replica: host.replica }
    throw new MusigError('UNREACHABLE', `${hostname} does not respond`)
  }

  #openSocket(url: URL, events: SocketEvents): Socket {
    const { cluster } = this
    let isOpen = true
    const isCutOff = () => this.isCutOff
    const later = (event: () => void) => void cluster.sleep(DELAY_MS).then(event)
    const end = (reason: string) => {
      isOpen = false
      later(() => events.closed(reason))
    }
    const serve = async () => {
      const { host, replica } = await this.#reach(url)
      const [state, query] = [stateOf(replica), url.searchParams]
      const [after, history] = [query.get('after'), query.get('history')]
      const cursor = after ? readCursor(history ? `${after}~${history}` : after) : undefined
      const reads = new ReadConsistency(replica.executor, (keys, limitMs) => replica.readBarrier(keys, limitMs))
      const point = await findResumePoint(state, cursor, (keys, limitMs) =>
        reads.awaitCommitted(keys, limitMs, OWN_WORK),
      )
      const channel: SubscriberChannel = {
        get isOpen() {
          return isOpen && !isCutOff() && isServing(host, replica)
        },
        bufferedBytes: 0,
        send: ({ type, text }) => {
          const sent = cluster.responseOf(host, `subscription ${type}`, JSON.parse(text))
          if (sent) later(() => events.received(JSON.stringify(sent)))
        },
        ping() {},
        onAlive() {},
        close: (_, message) => end(message),
        terminate: () => end('terminated'),
      }
      events.opened({ [CAPABILITIES_HEADER]: [...OWN_CAPABILITIES].join(',') })
      const options = {
        ...{ state, filter: undefined, partial: cursor?.partial ?? new Map() },
        lines: new ResultLines(state, query.has('brief')),
        proofs: query.has('prove') ? new BatchProofs(state, replica.results) : undefined,
        failed: (error: unknown) => channel.isOpen && !host.identity.isByzantine && cluster.fail(error),
      }
      const connection = new SubscriberConnection(channel, options, point)
      const stopWaking = replica.executor.queue.onCommit(() => later(() => connection.wake()))
      while (channel.isOpen) await cluster.sleep(CHECK_MS)
      stopWaking()
      end('the node has stopped')
    }
    const reject = (error: unknown) => {
      if (!(error instanceof MusigError)) throw error
      if (error.code === 'UNREACHABLE') return end(error.message)
      const { status, document } = errorResponse(error, LOCAL_CALLER)
      events.rejected(status, bodyOf(document))
    }
    cluster.spawn(serve().catch(reject))
    return {
      ping: () => later(() => events.ponged()),
      setPaused() {},
      terminate: () => {
        isOpen = false
      },
    }
  }
}

async function* bodyOf(document: object): AsyncIterable<Uint8Array> {
  yield utf8(JSON.stringify(document))
}
