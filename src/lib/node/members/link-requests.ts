/**
 * Sends requests to a signer's link port, where TLS proves the link keys of both sides
 * (protocol/members.md, *The exchange*). They use connections of their own, so that they work
 * before a link exists, and never hold up the frames of consensus.
 */
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { MusigError } from '../../base/errors.js'
import { capabilitiesOf } from '../../protocol/contract/capabilities.js'
import { MAX_FILE_BYTES } from '../../system/size-limited-read.js'
import { LinkAgent } from '../../system/tls/link-agent.js'
import { LINK_TIMING } from '../links/transport-options.js'

export const LINK_ROUTES = {
  greeting: '/members',
  list: '/members/',
  addresses: '/addresses',
  chain: '/chain',
  machine: '/machines/',
} as const

/** A full list has less than half of this size. */
const MAX_DOCUMENT_BYTES = 16 * 1024 * 1024
const DOCUMENT_MS = 30_000
const FILE = { maxBytes: 4 * MAX_FILE_BYTES, limitMs: 300_000 }

/** The signer has proved its key, but is of a release that keeps no lists. */
export class KeepsNoLists extends MusigError {
  constructor() {
    super('UNSUPPORTED', 'it keeps no lists of members; upgrade it')
  }
}

export class LinkRequests {
  readonly #agent: LinkAgent

  /** `linkKey` is the key that the signer at `url` must prove. */
  constructor(
    private readonly url: URL,
    linkSecretKey: Uint8Array,
    linkKey: Uint8Array,
  ) {
    this.#agent = new LinkAgent(url, linkSecretKey, linkKey, LINK_TIMING.handshakeMs, { keepAlive: true })
  }

  /** Sends a GET request, or a POST request if there is a body. Throws `KeepsNoLists`, or why it has failed. */
  async json(path: string, body?: object): Promise<unknown> {
    return JSON.parse(String(await this.#send(path, body, { maxBytes: MAX_DOCUMENT_BYTES, limitMs: DOCUMENT_MS })))
  }

  file(path: string): Promise<Buffer> {
    return this.#send(path, undefined, FILE)
  }

  /** Ends all requests. */
  close(): void {
    this.#agent.destroy()
  }

  async #send(path: string, body: object | undefined, { maxBytes, limitMs }: typeof FILE): Promise<Buffer> {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { agent: this.#agent, method: body ? 'POST' : 'GET', signal: AbortSignal.timeout(limitMs) }
      const sent = request(new URL(path, `https://${this.url.host}`), options, resolve).on('error', reject)
      sent.setTimeout(LINK_TIMING.deadMs, () => sent.destroy(new Error('timeout: no response')))
      sent.end(body && JSON.stringify(body))
    })
    const content = await readUpTo(response, maxBytes)
    if (response.statusCode === 200) return content
    if (response.statusCode === 404 && capabilitiesOf(response.headers).length === 0) throw new KeepsNoLists()
    const reason = response.statusCode === 403 ? 'it does not know this key' : `HTTP status ${response.statusCode}`
    throw new MusigError('UNREACHABLE', reason)
  }
}

/** Reads the body of a request or a response. Throws `BAD_INPUT` if it is too large. */
export async function readUpTo(message: IncomingMessage, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of message as AsyncIterable<Buffer>) {
    length += chunk.length
    if (length > maxBytes) throw new MusigError('BAD_INPUT', `the body is larger than ${maxBytes} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}
