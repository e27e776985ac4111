/** One WebSocket to a node, which carries the values of one or more watches. */
import { MusigError } from '../../base/errors.js'
import { parseJson } from '../../base/json-depth.js'
import { safeReason } from '../../base/sanitize-output.js'
import { type ProvedValue, WATCH_PATH } from '../../contract/watch.js'
import { MAX_VALUE_BYTES } from '../../machines/stored-values.js'
import type { Endpoint } from '../connections/endpoints.js'
import { openSocket } from '../connections/send-as-user.js'
import type { Socket } from '../platform/platform.js'
import { readKeyValue } from '../reading/request-key.js'
import { readRejection } from '../subscribing/subscription-socket.js'
import type { Culprits } from '../verifying/culprits.js'

/** Escaping can double the text of a value. */
const MAX_MESSAGE_BYTES = 3 * MAX_VALUE_BYTES
/** The statuses with which a node or a proxy may refuse some keys, although it would serve others. */
const STATUSES_ABOUT_KEYS = [400, 403, 414, 431]

/** A node's refusal to open a connection. `keys` are those that it names as the reason. */
export class WatchRefused extends MusigError {
  constructor(
    readonly status: number,
    reason: string,
    readonly keys: readonly unknown[] = [],
  ) {
    const isDenied = status === 401 || status === 403
    super(status === 404 || status === 501 ? 'UNSUPPORTED' : isDenied ? 'BAD_INPUT' : 'UNREACHABLE', reason)
  }
}

export function mayBeAboutKeys(error: MusigError | undefined): error is WatchRefused {
  return error instanceof WatchRefused && STATUSES_ABOUT_KEYS.includes(error.status)
}

export function queryOf(keys: Iterable<string>): string {
  return Array.from(keys, (key) => `key=${encodeURIComponent(key)}`).join('&')
}

/** No event follows `failed` or `close`. */
export interface WatchConnectionEvents {
  opened(): void
  /** Gets a value whose proof may be any JSON, or undefined for a heartbeat. */
  received(value: ProvedValue | undefined): void
  /** The connection has a ticket that was renewed since. */
  outdated(): void
  failed(error: MusigError): void
}

export class WatchConnection {
  /** The length of the latest value of each key that has arrived. */
  readonly #lengths = new Map<string, number>()
  #isClosed = false
  readonly #socket: Socket

  constructor(
    private readonly endpoint: Endpoint,
    readonly keys: readonly string[],
    private readonly culprits: Culprits,
    private readonly events: WatchConnectionEvents,
  ) {
    const url = new URL(`${WATCH_PATH}?${queryOf(keys)}`, endpoint.url)
    const target = { url, agent: endpoint.oneShotAgent, token: endpoint.readToken, maxMessageBytes: MAX_MESSAGE_BYTES }
    this.#socket = openSocket(target, {
      opened: () => {
        if (!this.#isClosed) events.opened()
      },
      ponged() {},
      outdated: () => this.#isClosed || events.outdated(),
      lacksCredential: ({ message }) => this.#fail(new WatchRefused(401, message)),
      received: (message) => this.#receive(message),
      rejected: (status, body) => void readRefusal(status, body).then((error) => this.#fail(error)),
      closed: (reason) => this.#fail(new MusigError('UNREACHABLE', safeReason(reason || 'the connection was closed'))),
    })
  }

  get isComplete(): boolean {
    return this.#lengths.size === this.keys.length
  }

  /** Returns the total length of the latest values of some keys, or NaN until all have arrived. */
  lengthOf(keys: readonly string[]): number {
    return keys.reduce((sum, key) => sum + (this.#lengths.get(key) ?? Number.NaN), 0)
  }

  close(): void {
    this.#isClosed = true
    this.#socket.terminate()
  }

  #fail(error: MusigError): void {
    if (this.#isClosed) return
    this.close()
    this.events.failed(error)
  }

  #receive(message: string): void {
    if (this.#isClosed) return
    const json = parseMessage(message)
    if (json?.current === true) return this.events.received(undefined)
    const key = this.keys.find((one) => one === json?.key)
    const value = key !== undefined && readKeyValue(json, key)
    if (!value || !json?.proof)
      return this.#fail(this.culprits.report(this.endpoint, 'it is no proved value of a watched key'))
    this.#lengths.set(value.key, value.text?.length ?? 0)
    this.events.received({ ...value, proof: json.proof })
  }
}

function parseMessage(message: string): Partial<ProvedValue & { current: unknown }> | null {
  try {
    return parseJson(message)
  } catch {
    return null
  }
}

async function readRefusal(status: number, body: AsyncIterable<Uint8Array>): Promise<WatchRefused> {
  if (status === 404) return new WatchRefused(status, 'it does not support watches; upgrade it to a newer musig')
  const { reason, keys } = await readRejection(status, body)
  return new WatchRefused(status, safeReason(reason), Array.isArray(keys) ? keys : [])
}
