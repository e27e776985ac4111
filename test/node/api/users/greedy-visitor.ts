/** The ways in which a visitor of `public-shop.ts` can be greedy, for each route that is open to it. */

import { randomBytes } from 'node:crypto'
import { Agent, request } from 'node:https'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSecureContext } from 'node:tls'
import { newTransaction, transactionToJson } from '../../../../src/index.js'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../../src/lib/base/collections.js'
import { present } from '../../../../src/lib/base/errors.js'
import { API_LIMITS } from '../../../../src/lib/protocol/contract/api-constants.js'
import {
  credentialFor,
  isTicket,
  ticketCredentialFor,
  userCredentialFor,
} from '../../../../src/lib/protocol/contract/credentials.js'
import { signTransaction } from '../../../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 } from '../../../../src/lib/system/crypto/ed25519.js'
import { RawCalls } from '../../raw-calls.js'
import type { PublicShop } from './public-shop.js'

export interface Way {
  /** Without a target, the visitor connects and sends nothing. */
  target?: string
  /** Makes the request a POST of a transaction. */
  payload?: object
  deps?: string[]
  withholdsBody?: true
  neverReads?: true
  /** Whether the requests are calls on a few WebSockets. */
  usesSockets?: true
  /** Whether each request keeps a worker from other reads for long. */
  isSlow?: true
}

const LONG = 'timeoutMs=300000'
const SOCKETS = 4
const UNKNOWN_ID = 'ab'.repeat(32)
const MANY_KEYS = Array.from({ length: 63 }, (_, i) => `key=item:${i}`).join('&')
const LARGE = { padding: randomBytes(190_000).toString('base64') }

/** Stands for whatever a user may not call. */
export const NO_ROUTE = 'no route'

export const WAYS: Readonly<Record<string, Readonly<Record<string, Way>>>> = {
  'POST /api/transactions': {
    'large-writes': { target: `/api/transactions?${LONG}`, payload: LARGE },
    'slow-writes': {
      target: `/api/transactions?prove&${LONG}`,
      payload: { isSlow: true },
      deps: ['musig:reader:all'],
    },
    'small-writes': { target: `/api/transactions?prove&${LONG}`, payload: {} },
    'withheld-writes': { target: '/api/transactions', withholdsBody: true },
  },
  'POST /api/deps': {
    'slow-searches': { target: `/api/deps?${LONG}`, payload: { isSlow: true }, isSlow: true },
    'withheld-searches': { target: '/api/deps', withholdsBody: true },
  },
  'GET /api/transactions/{id}': { lookups: { target: `/api/transactions/${UNKNOWN_ID}?${LONG}` } },
  'GET /api/deps/{id}': { waits: { target: `/api/deps/${UNKNOWN_ID}?${LONG}` } },
  'GET /api/query': {
    'slow-queries': { target: `/api/query?path=report&${LONG}`, isSlow: true },
    ranges: { target: `/api/query?path=item:*&fresh&${LONG}` },
  },
  'GET /api/values': {
    proofs: { target: `/api/values?${MANY_KEYS}&prove&fresh&partial&${LONG}` },
    'unread-values': { target: '/api/values?key=photo', neverReads: true },
  },
  'GET /api/watch': {
    watches: { target: `/api/watch?${MANY_KEYS}&key=photo`, neverReads: true },
    'live-lists': { target: '/api/watch?path=count' },
  },
  'GET /api/calls': {
    'waiting-calls': { target: `/api/deps/${UNKNOWN_ID}?${LONG}`, usesSockets: true },
    'unread-calls': { target: '/api/values?key=photo', neverReads: true, usesSockets: true },
    'health-calls': { target: '/healthz', usesSockets: true },
  },
  'GET /api/manifest': { manifests: { target: '/api/manifest' } },
  'GET /api/reconfigurations': { reconfigurations: { target: '/api/reconfigurations' } },
  'GET /api/addresses': { addresses: { target: '/api/addresses' } },
  'GET /healthz': { 'health-checks': { target: '/healthz' } },
  [NO_ROUTE]: { refusals: { target: '/api/status' }, silence: {} },
}

/** A key, with a token or a ticket. */
export interface Identity {
  secretKey: Uint8Array
  token: string
}

export class Visitor {
  /** The number of responses by status. 0 stands for a connection that was closed. */
  readonly counts: Record<number, number> = {}
  readonly #agent: Agent
  readonly #silent = new Set<{ destroy(): void }>()
  readonly #sockets = new Map<number, Promise<RawCalls | undefined>>()
  #calls = 0
  #hasLeft = false

  constructor(
    private readonly shop: Pick<PublicShop, 'addresses' | 'manifest'>,
    private readonly localAddress = '127.0.0.1',
  ) {
    this.#agent = new Agent({
      localAddress,
      keepAlive: true,
      rejectUnauthorized: false,
      secureContext: createSecureContext(),
    })
  }

  /** Sends one request after the other until `leave`, and pauses after each that fails. */
  async repeat(way: Way, identity: () => Identity, signer: number, pauseMs: number): Promise<void> {
    while (!this.#hasLeft) {
      const { status } = await this.ask(way, identity(), signer)
      this.counts[status] = (this.counts[status] ?? 0) + 1
      if (status !== 200) await sleep(pauseMs)
    }
  }

  ask(way: Way, { secretKey, token }: Identity, signer = 0): Promise<{ status: number; text: string }> {
    const { manifest, addresses } = this.shop
    const { target, payload, deps = ['visitor'], withholdsBody, neverReads } = way
    const url = new URL(target ?? '/', addresses[signer])
    if (!target) return this.#staySilent(url)
    const scope = { clusterId: manifest.clusterId, linkKey: present(manifest.signers[signer], 'a signer').linkKey }
    const credential = isTicket(token)
      ? ticketCredentialFor(token, secretKey, scope, nodeEd25519)
      : userCredentialFor(
          present(credentialFor(token, scope.linkKey, nodeEd25519), 'a token'),
          secretKey,
          scope,
          nodeEd25519,
        )
    if (way.usesSockets) return this.#call(url, credential, way)
    const headers = {
      authorization: `Bearer ${credential}`,
      'content-type': 'application/json',
      ...(withholdsBody && { 'content-length': API_LIMITS.bodyBytes }),
    }
    const unsigned = payload && newTransaction(manifest, { deps, payload: utf8(JSON.stringify(payload)) })
    const transaction = unsigned && signTransaction(nodeEd25519, manifest.clusterId, secretKey, unsigned)
    return new Promise((resolve) => {
      const outcome = { status: 0, text: '' }
      const sent = request(url, { agent: this.#agent, headers, method: payload || withholdsBody ? 'POST' : 'GET' })
      sent.on('error', () => {}).on('close', () => resolve(outcome))
      sent.on('response', (response) => {
        outcome.status = response.on('error', () => {}).statusCode ?? 0
        if (withholdsBody) sent.destroy()
        else if (!neverReads || outcome.status !== 200) response.on('data', (chunk) => (outcome.text += chunk))
      })
      if (withholdsBody) sent.flushHeaders()
      else sent.end(transaction && JSON.stringify({ transaction: transactionToJson(transaction) }))
    })
  }

  leave(): void {
    this.#hasLeft = true
    for (const open of [this.#agent, ...this.#silent]) open.destroy()
    for (const opening of this.#sockets.values()) void opening.then((calls) => calls?.close())
  }

  async #call({ origin, pathname, search }: URL, credential: string, { neverReads }: Way) {
    const index = this.#calls++ % SOCKETS
    const open = () => RawCalls.open(origin, credential, { agent: this.#agent }).catch(() => undefined)
    const opening = getOrAdd(this.#sockets, index, open)
    const calls = await opening
    if (this.#hasLeft) calls?.close()
    if (!calls?.isOpen) {
      if (this.#sockets.get(index) === opening) this.#sockets.delete(index)
      return { status: 0, text: '' }
    }
    calls.confirmsPieces = !neverReads
    return calls.ask(pathname + search, undefined, credential)
  }

  async #staySilent({ hostname, port }: URL): Promise<{ status: number; text: string }> {
    const socket = connect({ host: hostname, port: Number(port), localAddress: this.localAddress })
    this.#silent.add(socket)
    await new Promise((resolve) =>
      socket
        .on('error', () => {})
        .on('close', resolve)
        .resume(),
    )
    this.#silent.delete(socket)
    return { status: 0, text: '' }
  }
}
