/**
 * `PUT` and `POST …/sealed`, as a page or a partner sends them (protocol/sealed-values.md). Each
 * request is signed, because a device that was signed out still has its session.
 */

import { toHex, utf8 } from '../../../base/bytes.js'
import { MusigError, reasonOf } from '../../../base/errors.js'
import { platform } from '../../../client/platform/node.js'
import { isSigningKey, type SigningKey, signWith } from '../../../client/signing-key.js'
import type { Owner, Sealed } from '../../machine/sealed/references.js'
import { BodyReader, type Patience } from './body-reader.js'
import { errorOfStatus } from './refusals.js'
import { bytesOf, type Delivery, digestOf, MAX_ENVELOPE_BYTES, type SealedTransport } from './sealer.js'

/** The signature names the server, so that one holder cannot pass a request on to another. */
export interface Addressee {
  clusterId: string
  issuer: string
}

export interface Connection extends Addressee {
  /** The address below which the server calls `Issuer.respond`. */
  url: string
  caller: Owner
  secretKey: Uint8Array | SigningKey
  patience: Patience
}

/** Has `CALLER PUBLIC-KEY TIME BYTES DIGEST SIGNATURE`, with the length and the SHA-256 of the body. */
export const SIGNATURE_HEADER = 'musig-sealed'

/** Each value in a response follows its index and its status in two bytes each, and its length in four. */
const FRAME_BYTES = 8
/** A page with many files would otherwise exceed the server's limit on its open requests. */
const MAX_OPEN_REQUESTS = 6
/** The codes with which Node's `fetch` reports that the other side has closed the connection. */
const CLOSED_CONNECTION = ['ECONNRESET', 'EPIPE', 'UND_ERR_SOCKET']

export function statementOf({ clusterId, issuer }: Addressee, method: string, claims: string): Uint8Array {
  return utf8(`musig/v1/sealed-request\0${clusterId} ${issuer} ${method} ${claims}`)
}

export function frameOf(index: number, status: number, bytes: number): Uint8Array {
  const frame = new DataView(new ArrayBuffer(FRAME_BYTES))
  frame.setUint16(0, index)
  frame.setUint16(2, status)
  frame.setUint32(4, bytes)
  return new Uint8Array(frame.buffer)
}

export class HttpTransport implements SealedTransport {
  readonly #waiting: (() => void)[] = []
  #free = MAX_OPEN_REQUESTS

  constructor(private readonly to: Connection) {}

  async put(sealed: Sealed, envelope: Uint8Array): Promise<void> {
    await this.#enter()
    await this.#send('PUT', envelope, sealed.slice(-64)).finally(() => this.#leave())
  }

  async *get(values: readonly Sealed[]): AsyncIterable<Delivery> {
    await this.#enter()
    let reader: BodyReader | undefined
    try {
      const body = utf8(values.join('\n'))
      reader = new BodyReader(await this.#send('POST', body, await digestOf(body)), this.to.patience)
      yield* deliveriesIn(reader, new Map(values.entries()))
    } finally {
      reader?.cancel()
      this.#leave()
    }
  }

  async #send(method: 'PUT' | 'POST', body: Uint8Array, digest: string): Promise<Response> {
    const { url, caller, secretKey, patience } = this.to
    const publicKey = isSigningKey(secretKey) ? secretKey.publicKey : platform.ed25519.publicKey(secretKey)
    const claims = `${caller} ${toHex(publicKey)} ${Date.now()} ${body.length} ${digest}`
    const signature = toHex(await signWith(secretKey, statementOf(this.to, method, claims)))
    const timeout = new AbortController()
    const timer = setTimeout(
      () => timeout.abort(new Error('it does not respond')),
      patience.waitMs + body.length / patience.bytesPerMs,
    )
    const response = await fetchWithRetry(`${url}/sealed`, {
      method,
      headers: { [SIGNATURE_HEADER]: `${claims} ${signature}`, 'content-type': 'application/octet-stream' },
      body: body as Uint8Array<ArrayBuffer>,
      // A partner could otherwise lead our server into our own network.
      redirect: 'error',
      signal: timeout.signal,
    })
      .catch((cause: Error) => {
        throw new MusigError('UNREACHABLE', `cannot reach ${url}: ${reasonOf(cause.cause ?? cause)}`, { cause })
      })
      .finally(() => clearTimeout(timer))
    // A server that answers every path with its page must not seem to have stored a value.
    if (response.status === (method === 'PUT' ? 204 : 200)) return response
    await response.body?.cancel()
    // An unknown route must not look like an erased value.
    throw errorOfStatus(response.status === 404 ? 501 : response.status)
  }

  async #enter(): Promise<void> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
  }

  #leave(): void {
    const next = this.#waiting.shift()
    if (next) next()
    else this.#free++
  }
}

/**
 * Sends a request once more if its connection was closed before the response. A server closes idle
 * connections, and those of refused uploads, which a busy caller would otherwise take for an outage.
 */
function fetchWithRetry(url: string, request: RequestInit): Promise<Response> {
  return fetch(url, request).catch((error: { cause?: { code?: string } }) => {
    if (!CLOSED_CONNECTION.includes(error.cause?.code ?? '')) throw error
    return fetch(url, request)
  })
}

async function* deliveriesIn(reader: BodyReader, expected: Map<number, Sealed>): AsyncIterable<Delivery> {
  while (expected.size > 0) {
    const { buffer, byteOffset } = await bytesOf(reader.take(FRAME_BYTES))
    const frame = new DataView(buffer, byteOffset)
    const [index, status, bytes] = [frame.getUint16(0), frame.getUint16(2), frame.getUint32(4)]
    const sealed = expected.get(index)
    expected.delete(index)
    if (sealed === undefined || bytes > (status === 200 ? MAX_ENVELOPE_BYTES : 0))
      throw new MusigError('CHECK_FAILED', 'the company’s server has sent a malformed response; check its address')
    const end = reader.position + bytes
    yield [sealed, status === 200 ? { bytes, chunks: reader.take(bytes) } : errorOfStatus(status)]
    if (reader.position < end) for await (const _skipped of reader.take(end - reader.position));
  }
  await reader.finish()
}
