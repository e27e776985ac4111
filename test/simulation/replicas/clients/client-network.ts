/** The connections of one client to the signers. They can be slow, stall, break, or go silent. */

import { present } from '../../../../src/lib/base/errors.js'
import { createAgents, nodeAgent } from '../../../../src/lib/client/platform/node-http.js'
import type { Agents, AgentsOptions, SocketEvents } from '../../../../src/lib/client/platform/platform.js'
import type { Dice } from '../../dice.js'
import type { Cluster } from '../cluster.js'
import type { Host } from '../host.js'
import { addressOf } from './api-server.js'
import type { Liar } from './liar.js'
import { type Carry, VirtualSocket } from './virtual-socket.js'

const LATE_MS = [100, 600, 2_500, 8_000]
const FAR_MS = 100
const SLOW_MS = [400, 900, 1_600, 3_000]

/** What one client finds wrong with an honest signer for a while. A `full` one has no room for pages. */
export type Trouble = 'down' | 'silent' | 'slow' | 'full'

export interface NetworkHabits {
  /** The share of packets that are late, or with which a connection is lost. */
  faultShare: number
  /** The client is cut off together with this node. If that lags, the current signers are far away. */
  beside: Host | undefined
  troubles?: Map<Host, Trouble>
}

export class ClientNetwork {
  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
    private readonly habits: NetworkHabits,
    private readonly liar: Liar | undefined,
  ) {}

  createAgents(options: AgentsOptions): Agents {
    const host = this.#hostAt(options.url)
    const agents = createAgents(options)
    for (const agent of Object.values(agents))
      Object.assign(nodeAgent(agent), { createConnection: () => this.#connect(host) })
    return agents
  }

  /** Returns events that replace a page of a WebSocket by its refusal once the signer is full. */
  refuseWhenFull(url: URL, events: SocketEvents): SocketEvents {
    const refused = new Set<string>()
    const received = (text: string) => {
      const { page } = JSON.parse(text)
      if (refused.has(page)) return
      if (page === undefined || this.habits.troubles?.get(this.#hostAt(url)) !== 'full') return events.received(text)
      refused.add(page)
      events.received(JSON.stringify({ page, steps: null }))
    }
    return { ...events, received }
  }

  #hostAt(url: URL): Host {
    return present(
      this.cluster.signers.find((one) => addressOf(one).host === url.host),
      url.host,
    )
  }

  #connect(host: Host): VirtualSocket {
    const reset = () => {
      for (const end of [socket, socket.other]) end?.fail('ECONNRESET')
    }
    const toHost = this.#newDirection(host, reset)
    const socket: VirtualSocket = new VirtualSocket(`a connection to ${host.name}`, toHost)
    socket.connecting = true
    toHost(() => {
      const server = this.cluster.apiServers.get(host)
      if (!server?.isOpen || socket.destroyed) return socket.fail('ECONNREFUSED')
      const accepted = new VirtualSocket('a client', this.#newDirection(host, reset))
      server.sockets.add(accepted.once('close', () => server.sockets.delete(accepted)))
      const http = host === this.liar?.host ? this.liar.inFrontOf(server) : server.http
      http.emit('connection', accepted)
      socket.connectTo(accepted)
    })
    return socket
  }

  #newDirection(host: Host, reset: () => void): Carry {
    const { cluster, dice, habits } = this
    const { time, network } = cluster
    const beside = host === this.liar?.host ? undefined : habits.beside?.identity
    const isFar = beside && network.lagging.includes(beside) && !network.lagging.includes(host.identity)
    let [busyUntil, isLost] = [0, false]
    const slowMs = habits.troubles ? dice.pick(SLOW_MS) : 0
    return (arrive) => {
      const trouble = habits.troubles?.get(host)
      const fault =
        trouble === 'down' ? 'reset' : dice.chance(habits.faultShare) && dice.pick(['late', 'late', 'reset', 'silence'])
      isLost ||=
        trouble === 'silent' || fault === 'silence' || (beside !== undefined && network.isCut(beside, host.identity))
      if (isLost) return
      const delayMs = fault === 'late' ? dice.pick(LATE_MS) : 1 + dice.upTo(8)
      busyUntil = Math.max(busyUntil, time.now + delayMs + (isFar ? FAR_MS : 0) + (trouble === 'slow' ? slowMs : 0))
      time.at(busyUntil, () => host.whenThawed(fault === 'reset' ? reset : arrive))
    }
  }
}
