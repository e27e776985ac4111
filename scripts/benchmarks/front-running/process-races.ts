/**
 * Runs races against the attack `front-run` on seven signer processes, one of them Byzantine. Link
 * faults delay the messages between signers, and a proxy in front of each signer delays the
 * requests of the victim, which is an ordinary `Client`.
 */
import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, newTransaction } from '../../../src/index.js'
import { utf8 } from '../../../src/lib/base/bytes.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { readToken } from '../../../src/lib/client/platform/cluster-file.js'
import { FRONT_RUN } from '../../../src/lib/protocol/attacks/front-run-attack.js'
import { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'
import {
  MAX_HOP_MS,
  MIN_HOP_MS,
  type RaceOptions,
  type RaceResults,
  type Receivers,
  TOLERANCE,
} from './simulated-races.js'

const ATTACKER = 0
/** A link fault has a fixed delay, so the delays are drawn again after this many races. */
const RACES_PER_DRAW = 10
const WARM_UP_SECONDS = 5
const PAUSE_MS = 100
const TIMEOUT_MS = 60_000

export class RacingProcesses {
  readonly n = 7
  readonly #cluster = new TemporaryCluster()
  readonly #random: SeededRandom
  readonly #proxies: Server[] = []
  /** The delay of the victim's requests to each signer in the current race. */
  #victimHopsMs: number[] = []
  #victim: Client | undefined
  #races = 0

  constructor(
    seed: number,
    private readonly signal: AbortSignal,
  ) {
    this.#random = new SeededRandom(`process races/${seed}`)
  }

  async start(order: RaceOptions['order']): Promise<void> {
    const attack = ['--tolerance', TOLERANCE, '--order', order, '--byzantine', `${ATTACKER}:${FRONT_RUN}`]
    await this.#cluster.up(['-n', String(this.n), '--pack', '1', '--machine', 'append', ...attack])
    const { folder } = this.#cluster
    const record = folder.read()
    const addresses = await Promise.all(record.signers.map(({ url }, signer) => this.#startProxy(new URL(url), signer)))
    const token = readToken(folder.resolve(record.tokenFile))
    this.#victim = new Client({ addresses, token, manifest: folder.manifest(record), verify: false })
    await this.race(order === 'fair' ? 'all' : 'honest', WARM_UP_SECONDS)
  }

  /** Runs one race after the other for this long. */
  async race(receivers: Receivers, seconds: number): Promise<Pick<RaceResults, 'races' | 'rivalFirst'>> {
    const results = { races: 0, rivalFirst: 0 }
    for (const end = performance.now() + 1000 * seconds; performance.now() < end; results.races++) {
      if (results.races % RACES_PER_DRAW === 0) await this.#drawLinkDelays()
      const honest = ATTACKER + 1 + this.#random.upTo(this.n - 2)
      if (await this.#isRivalFirst({ all: undefined, honest, byzantine: ATTACKER }[receivers])) results.rivalFirst++
    }
    return results
  }

  async stop(): Promise<void> {
    this.#victim?.close()
    for (const proxy of this.#proxies) proxy.close()
    await this.#cluster.end(false)
  }

  async #isRivalFirst(to: number | undefined): Promise<boolean> {
    const victim = this.#victim as Client
    const key = `book:${this.#races++}`
    this.#victimHopsMs = Array.from({ length: this.n }, () => this.#drawHopMs())
    const transaction = newTransaction(await victim.manifest(), { deps: [key], payload: utf8('buy') })
    const { receipt } = await victim.submit(transaction, { to, timeoutMs: TIMEOUT_MS })
    if (!receipt?.ok) throw new Error(`the victim on ${key} has the receipt ${JSON.stringify(receipt)}`)
    // A race counts only if the attacker took part in it.
    const signal = AbortSignal.any([this.signal, AbortSignal.timeout(TIMEOUT_MS)])
    do await sleep(PAUSE_MS, undefined, { signal })
    while (((await victim.query(`log:${key}`)) as { count: number } | undefined)?.count !== 2)
    return (receipt.result as { counts: number[] }).counts[0] === 2
  }

  #drawHopMs(): number {
    return MIN_HOP_MS + this.#random.upTo(MAX_HOP_MS - MIN_HOP_MS)
  }

  async #drawLinkDelays(): Promise<void> {
    for (let from = 0; from < this.n; from++)
      for (let to = 0; to < from; to++)
        await this.#cluster.link({ from, to, delayMs: this.#drawHopMs(), oneWay: false })
  }

  /** Starts a reverse proxy that delays the victim's requests to a signer. Returns its address. */
  async #startProxy(target: URL, signer: number): Promise<string> {
    const forward = async (incoming: IncomingMessage, outgoing: ServerResponse) => {
      const body = await buffer(incoming)
      await sleep(this.#victimHopsMs[signer] ?? 0)
      const options = { method: incoming.method, headers: { ...incoming.headers, host: target.host } }
      const sent = request(new URL(incoming.url ?? '/', target), options).end(body)
      sent.on('error', () => outgoing.destroy())
      const [response] = (await once(sent, 'response')) as [IncomingMessage]
      await pipeline(response, outgoing.writeHead(response.statusCode ?? 502, response.headers))
    }
    const proxy = createServer((incoming, outgoing) => forward(incoming, outgoing).catch(() => outgoing.destroy()))
    this.#proxies.push(proxy)
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  }
}
