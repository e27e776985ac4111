/**
 * The library's `Client` in a simulated program. Each call must end in time, with a result or an
 * operational error. The client must blame no honest signer, and leave nothing open after `close`.
 */
import assert from 'node:assert/strict'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { MusigError, present } from '../../../../src/lib/base/errors.js'
import { Client } from '../../../../src/lib/client/client.js'
import { send } from '../../../../src/lib/client/platform/node-http.js'
import { openSocket } from '../../../../src/lib/client/platform/node-websocket.js'
import type { KnownCluster } from '../../../../src/lib/client/platform/platform.js'
import type { Voting } from '../../../../src/lib/node/replica/voting/voting.js'
import { operatorBaseOf } from '../../../../src/lib/protocol/model/reconfiguration.js'
import type { Dice } from '../../dice.js'
import type { Cluster } from '../cluster.js'
import { FAKE, type Host } from '../host.js'
import { addressOf } from './api-server.js'
import { ClientNetwork, type NetworkHabits } from './client-network.js'
import { Liar } from './liar.js'
import { Program } from './program.js'

/** How long after its timeout a call may end (CLIENT-21). */
export const OVERRUN_MS = 2_000
/** The times after `close` at which only background timers may be left, and then nothing. */
const [CLOSING_MS, BACKGROUND_MS] = [101, 2_000]

export interface ClientHabits extends NetworkHabits {
  name: string
  /** The signer that lies to this client. */
  liar: Host<Voting> | undefined
  token: string
  verify: boolean
  /** By default, the dice choose it. */
  connections?: number
}

export class CheckedClient {
  isClosed = false
  readonly #client: Client
  readonly #program: Program
  /** The signers in the order of this client's cluster file. The client reads from the first. */
  readonly #signers: Host<Voting>[]
  #file: KnownCluster | undefined

  constructor(
    private readonly cluster: Cluster,
    dice: Dice,
    readonly habits: ClientHabits,
  ) {
    const liar = habits.liar && new Liar(cluster, dice, habits.liar)
    const network = new ClientNetwork(cluster, dice, habits, liar)
    this.#signers = [...new Set([...(liar && dice.chance(0.8) ? [liar.host] : []), ...dice.shuffled(cluster.signers)])]
    const readFile = () => this.#readFile()
    this.#program = new Program({
      createAgents: (options) => network.createAgents(options),
      watchCluster: () => ({
        get content() {
          return readFile()
        },
      }),
      send: (options) => {
        assert.ok(options.agent, 'a request would leave the simulation')
        cluster.log(habits, `${options.method} ${options.url}`)
        if (this.isClosed && !options.signal?.aborted) this.#fail(`${options.url} is requested after close`)
        return send(options)
      },
      openSocket: (target, events) => {
        assert.ok(target.agent, 'a WebSocket would leave the simulation')
        cluster.log(habits, `opens ${target.url}`)
        const told = liar && target.url.host === addressOf(liar.host).host ? liar.falsifyStream(events) : events
        return openSocket(target, network.refuseWhenFull(target.url, told))
      },
    })
    this.#client = this.#program.run(
      () =>
        new Client({
          ...{ clusterFile: 'cluster.json', verify: habits.verify },
          connections: habits.connections ?? dice.pick([2, 64, 64]),
          manifest: dice.pick([cluster.genesis, undefined]),
          onCulprit: ({ node, message }) => {
            cluster.log(habits, message)
            if (this.#signers[Number(node)] !== habits.liar) this.#fail(`an honest signer is blamed: ${message}`)
          },
        }),
    )
  }

  /** Makes a call, and returns its result or its error. */
  async call<T>(what: string, timeoutMs: number, start: (client: Client) => Promise<T>): Promise<T | MusigError> {
    const { cluster, habits } = this
    const { handles } = this.#program
    const call = { description: `the call “${what}”`, isBackground: false }
    cluster.log(habits, `${what}, within ${timeoutMs} ms`)
    handles.add(call)
    void cluster.sleep(timeoutMs + OVERRUN_MS).then(() => {
      if (handles.has(call)) this.#fail(`${call.description} has outlasted its timeout of ${timeoutMs} ms`)
    })
    try {
      const result = await this.#program.run(() => start(this.#client))
      cluster.log(habits, `${what}: done`)
      cluster.totals['successful calls']++
      return result
    } catch (error) {
      if (!(error instanceof MusigError) || error.message.includes('broken invariant')) throw error
      cluster.log(habits, `${what}: ${error.definite ? 'definite' : 'uncertain'} ${error.code}, ${error.message}`)
      cluster.totals['failed calls']++
      return error
    } finally {
      handles.delete(call)
    }
  }

  async close(): Promise<void> {
    this.cluster.log(this.habits, 'closes')
    this.isClosed = true
    this.#program.run(() => this.#client.close())
    for (const delayMs of [CLOSING_MS, BACKGROUND_MS]) {
      await this.cluster.sleep(delayMs)
      const open = [...this.#program.handles].filter(({ isBackground }) => !isBackground || delayMs === BACKGROUND_MS)
      if (open.length > 0)
        this.#fail(`open ${delayMs} ms after close: ${open.map((one) => one.description).join(', ')}`)
    }
  }

  #fail(problem: string): void {
    this.cluster.fail(new Error(`${this.habits.name}: ${problem}`))
  }

  /** Operators write a new file after each of their steps, but not after a renewal. */
  #readFile(): KnownCluster {
    const { manifest, signers, keys } = this.cluster
    if (this.#file?.manifest && operatorBaseOf(this.#file.manifest) === operatorBaseOf(manifest)) return this.#file
    const linkKeyOf = (host: Host<Voting>) => FAKE.ed25519.publicKey(present(keys[signers.indexOf(host)], 'a key').link)
    this.#file = {
      ...{ manifest, peers: [], token: this.habits.token },
      addresses: this.#signers.map((host) => addressOf(host).origin),
      evicted: this.#signers.flatMap((host, index) => (this.cluster.members.includes(host) ? [] : index)),
      publicKeys: this.#signers.map(({ identity }) => toHex(identity.publicKey)),
      linkKeys: this.#signers.map(linkKeyOf),
    }
    return this.#file
  }
}
