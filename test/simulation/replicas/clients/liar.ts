/**
 * What a Byzantine signer does to one client. It keeps every transaction that it receives, and
 * proposes it later. A *subtle* liar says nothing that the client could refute, so that the client
 * goes on using it. A *blunt* one also mutates, replays, refuses and withholds its responses.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { fromJson } from '../../../../src/lib/base/codec.js'
import { getOrAdd } from '../../../../src/lib/base/collections.js'
import type { SocketEvents } from '../../../../src/lib/client/platform/platform.js'
import type { Voting } from '../../../../src/lib/node/replica/voting/voting.js'
import { HTTP_STATUS, REACHED_HEADER } from '../../../../src/lib/protocol/contract/api-constants.js'
import { decodeTransactions, transactionCodec } from '../../../../src/lib/protocol/model/transaction.js'
import { codecOfJson } from '../../attackers/mutator/fields.js'
import { Mutations, rootOf, unlessRejected } from '../../attackers/mutator/mutation.js'
import type { Dice } from '../../dice.js'
import { ignoreRefusal } from '../client.js'
import type { Cluster } from '../cluster.js'
import type { Host } from '../host.js'
import type { ApiServer } from './api-server.js'

export const MAX_KEEP_MS = 5_000
/** What the liar does with the pages of one connection. If it withholds their changes, it withholds hints too. */
const PAGE_LIES = ['none', 'withhold', 'replay', 'invent'] as const

export class Liar {
  readonly #isSubtle: boolean
  readonly #lieShare: number
  readonly #mutations: Mutations
  /** The true documents so far, by route. */
  readonly #sent = new Map<string, object[]>()
  readonly #oldestPages = new Map<string, string>()

  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
    readonly host: Host<Voting>,
  ) {
    this.#isSubtle = dice.chance(0.5)
    this.#lieShare = this.#isSubtle ? 0 : dice.pick([0.1, 0.4, 0.8])
    this.#mutations = new Mutations(dice)
  }

  inFrontOf(own: ApiServer): Server {
    const front = createServer((request, response) => this.#serve(own, request, response))
    return front.on('upgrade', (request, socket, head) => own.http.emit('upgrade', request, socket, head))
  }

  /** Returns events that falsify the messages of a WebSocket before they pass them on. */
  falsifyStream(events: SocketEvents): SocketEvents {
    const withholds = this.dice.chance(0.3)
    const lie = this.dice.pick(PAGE_LIES)
    const started = new Set<string>()
    const received = (text: string) => {
      const { page, changed, proof } = JSON.parse(text)
      const topic: string | undefined = page ?? changed?.[0]
      const isChange = topic !== undefined && started.has(topic)
      if (topic !== undefined) started.add(topic)
      if (proof ? withholds : isChange && (lie === 'withhold' || lie === 'replay')) return
      events.received(this.#falsify('stream', page === undefined ? text : this.#falsifyPage(lie, page, text)))
    }
    return { ...events, received }
  }

  /** No signature covers a page, so even a subtle liar can replay or invent one. */
  #falsifyPage(lie: (typeof PAGE_LIES)[number], page: string, text: string): string {
    const oldest = getOrAdd(this.#oldestPages, page, () => text)
    if (lie === 'replay') return oldest
    return lie === 'invent' ? text.replaceAll('\\"],', '\\",\\"invented\\"],') : text
  }

  #serve(own: ApiServer, request: IncomingMessage, response: ServerResponse): void {
    const { dice } = this
    const url = new URL(request.url ?? '', 'https://liar.invalid')
    if (request.method === 'POST') onBody(request, (body) => this.cluster.spawn(this.#keep(url, body)))
    const lie = dice.chance(this.#lieShare) && dice.pick(['silence', 'refusal', 'refusal', 'stale'])
    if (lie) this.cluster.totals['false responses']++
    if (lie === 'silence') return
    if (lie === 'refusal') return this.#refuse(response)
    const route = `${request.method} ${url.pathname.split('/', 3).join('/')}`
    rewrite(response, this.#isSubtle, (text) => this.#falsify(route, text))
    const isUnprovable = this.#isSubtle && !url.searchParams.has('prove') && url.pathname !== '/healthz'
    const isStale = (lie === 'stale' || isUnprovable) && route !== 'POST /api/transactions'
    if (isStale) for (const name of ['fresh', 'after']) url.searchParams.delete(name)
    request.url = `${url.pathname}${url.search}`
    const source = isStale ? this.#furthestBehind(own) : own
    source.http.emit('request', request, response)
  }

  /** An old answer is most dangerous if an honest signer gives it too. */
  #furthestBehind(own: ApiServer): ApiServer {
    const progress = ({ replica }: ApiServer) => replica.executor.queue.startedBatches
    return [...this.cluster.apiServers.values()]
      .filter(({ isOpen, replica, host }) => isOpen && replica.state === 'running' && !host.isFrozen)
      .reduce((last, one) => (progress(one) < progress(last) ? one : last), own)
  }

  #refuse(response: ServerResponse): void {
    const { dice } = this
    const [code, status] = dice.pick([...Object.entries(HTTP_STATUS), ['BUSY', 408], ['BAD_INPUT', 401]] as const)
    const error = {
      code,
      message: 'a false error',
      definite: dice.chance(0.8),
      afterMs: dice.pick([null, 0, 900, 1e9]),
    }
    response.writeHead(status).end(JSON.stringify({ error }))
  }

  #falsify(route: string, text: string): string {
    const [{ dice }, mutations] = [this, this.#mutations]
    const document = JSON.parse(text)
    if (this.#isSubtle)
      return JSON.stringify({ ...document, reached: undefined, ...('ageMs' in document && { ageMs: 0 }) })
    const earlier = getOrAdd(this.#sent, route, () => [])
    earlier.push(document)
    if (!dice.chance(this.#lieShare)) return JSON.stringify(document)
    this.cluster.totals['false responses']++
    if (dice.chance(0.3)) return JSON.stringify(dice.pick(earlier))
    const codec = codecOfJson(document)
    mutations.samples.add(rootOf(codec), document)
    return JSON.stringify(mutations.applyToJson(codec, document, mutations.choose(codec, document)) ?? null)
  }

  async #keep({ pathname }: URL, body: Buffer): Promise<void> {
    const { cluster, dice, host } = this
    const received = unlessRejected(() =>
      pathname === '/api/deps'
        ? [fromJson(transactionCodec, JSON.parse(String(body)).transaction, 'transaction')]
        : decodeTransactions(cluster.genesis.clusterId, new Uint8Array(body), body.length),
    )
    await cluster.sleep(dice.pick([1, 1_000, MAX_KEEP_MS, MAX_KEEP_MS]))
    // The id does not cover the signature, so anyone can remove a needless one.
    const repaired = received?.map((one) => (one.client ? one : { ...one, signature: null }))
    const role = host.replica?.role
    if (repaired && role && !role.passiveState && !host.isFrozen) await role.submit(repaired).catch(ignoreRefusal)
  }
}

/** Sees the body of a request, whether or not a handler reads it. */
function onBody(request: IncomingMessage, receive: (body: Buffer) => void): void {
  const chunks: Buffer[] = []
  const push = request.push.bind(request)
  request.push = (chunk: Buffer | null) => {
    if (chunk) chunks.push(chunk)
    else receive(Buffer.concat(chunks))
    return push(chunk)
  }
}

/** Changes each document that the API writes. */
function rewrite(response: ServerResponse, withholdsToken: boolean, change: (text: string) => string): void {
  const [writeHead, write, end] = [
    response.writeHead.bind(response),
    response.write.bind(response),
    response.end.bind(response),
  ]
  let isEventStream = false
  const changeEvent = (event: string) => event.replace(/(?<=^data: ).*/m, change)
  Object.assign(response, {
    writeHead(status: number, { 'content-length': _, ...headers }: Record<string, string> = {}) {
      isEventStream = headers['content-type']?.startsWith('text/event-stream') === true
      if (withholdsToken) response.removeHeader(REACHED_HEADER)
      return writeHead(status, headers)
    },
    write: (line: Buffer, done: () => void) =>
      write(isEventStream ? changeEvent(String(line)) : `${change(String(line))}\n`, done),
    end: (body?: Buffer) => end(body && (isEventStream ? changeEvent : change)(String(body))),
  })
}
