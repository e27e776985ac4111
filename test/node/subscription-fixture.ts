/**
 * Nodes for tests of subscriptions: a real journal, executor and subscription server without the
 * protocol, so that a test decides which node executes which batch.
 */

import { once } from 'node:events'
import { Agent, createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { type WebSocket, WebSocketServer } from 'ws'
import { utf8 } from '../../src/lib/base/bytes.js'
import { digestOf } from '../../src/lib/base/hash.js'
import type { Endpoint } from '../../src/lib/client/connections/endpoints.js'
import { Revocations } from '../../src/lib/node/api/access/token-revocation.js'
import { errorResponse } from '../../src/lib/node/api/error-response.js'
import { REACHED_HEADER } from '../../src/lib/node/api/request-validation.js'
import { sendJson } from '../../src/lib/node/api/send-json.js'
import { isEventsRequest } from '../../src/lib/node/api/streams/event-stream-channel.js'
import {
  SubscriptionServer,
  type SubscriptionServerOptions,
} from '../../src/lib/node/api/streams/subscription-server.js'
import { Executor } from '../../src/lib/node/execution/executor.js'
import { MachineMonitor } from '../../src/lib/node/execution/state-machine-monitor.js'
import { capabilityHeaders } from '../../src/lib/protocol/contract/capabilities.js'
import { formatWatermark } from '../../src/lib/protocol/contract/session-token.js'
import { Journal } from '../../src/lib/protocol/core/journal/journal.js'
import { BatchTimeline } from '../../src/lib/protocol/diagnostics/batch-timeline.js'
import { Documents, putPayload } from '../../src/lib/protocol/machines/json-document-store.js'
import type { Certificate } from '../../src/lib/protocol/model/certificate.js'
import { ExecutedWatermark } from '../../src/lib/protocol/model/executed-batches-watermark.js'
import { type Manifest, signerEntry } from '../../src/lib/protocol/model/manifest.js'
import { type Batch, makeBatch, type Transaction } from '../../src/lib/protocol/model/transaction.js'
import { LOCAL_CALLER } from '../../src/lib/system/caller.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { testManifest } from '../manifest.js'
import { executeNow } from './execution/execute-now.js'

const crypto = loadCrypto()
const linkKey = digestOf(utf8('link'))
const signer = signerEntry(crypto, new Uint8Array(32).fill(1), linkKey, 's0')
const MANIFEST = testManifest([signer])
/** The manifest of a cluster that was re-created under another id. */
export const OTHER_MANIFEST = testManifest([signer], { name: 'other' })

const cleanups: (() => void)[] = []
let nonces = 0

/** Registers work for `cleanUp`. */
export function afterTest(cleanup: () => void): void {
  cleanups.push(cleanup)
}

/** Stops everything that the current test started. */
export function cleanUp(): void {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup()
}

/** Makes a batch of new transactions that conflict with no other batch. */
export function newBatch(sequence: number, size = 1, extraKeys: readonly string[] = []): Batch {
  const name = `d${nonces}`
  const transactions = Array.from({ length: size }, (): Transaction => {
    const { deps, payload } = putPayload(name, 1)
    const nonce = utf8(`nonce-${nonces++}`)
    return { deps: [...deps, ...extraKeys].sort(), payload, client: null, nonce, expiry: null, signature: null }
  })
  return batchOf(sequence, transactions)
}

/** Makes a batch of these transactions. */
export function batchOf(sequence: number, transactions: readonly Transaction[]): Batch {
  const content = { epoch: 0, initiator: 0, sequence, time: 0, transactions: [...transactions] }
  return makeBatch(crypto.ed25519, MANIFEST.clusterId, linkKey, content)
}

/** Returns the transaction ids of these batches, in order. */
export function txIdsOf(...batches: Batch[]): string[] {
  return batches.flatMap(({ txIds }) => [...txIds])
}

/** Makes a server listen on loopback until the test ends, and returns its endpoint. */
async function listen(server: Server): Promise<Endpoint> {
  const sockets = new Set<Duplex>()
  server.on('connection', (socket) => sockets.add(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const agent = new Agent({ keepAlive: true })
  afterTest(() => {
    agent.destroy()
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  return {
    node: Number(url.port),
    name: `node ${url.port}`,
    publicKey: undefined,
    url,
    agent,
    copyAgent: agent,
    oneShotAgent: false,
    readToken: undefined,
  }
}

/** Starts a node that accepts every subscription and runs a script. It claims every capability. */
export function scriptedNode(script: (socket: WebSocket, query: URLSearchParams) => void): Promise<Endpoint> {
  const server = createServer((_, response) => response.end('{}'))
  const webSockets = new WebSocketServer({ server })
  const headers = Object.entries(capabilityHeaders('0')).map((header) => header.join(': '))
  webSockets.on('headers', (lines) => lines.push(...headers))
  webSockets.on('connection', (socket, { url = '' }) => script(socket, new URLSearchParams(url.split('?')[1])))
  return listen(server)
}

/** Starts an honest node that has executed these batches. */
export async function honestNode(
  batches: readonly Batch[] = [],
  { manifest = MANIFEST, ...options }: Partial<SubscriptionServerOptions> & { manifest?: Manifest } = {},
) {
  const journal = new Journal(manifest)
  const machine = Object.assign(new Documents(), { watch: new MachineMonitor('documents'), close: () => {} })
  const executor = new Executor(machine)
  const execute = (...more: Batch[]) => {
    for (const batch of more) {
      journal.apply({ type: 'batch', batch })
      const certificate: Certificate = {
        type: 'slow',
        epoch: 0,
        batchId: batch.id,
        ballot: 0,
        value: { base: new Map(), predecessors: [], tallies: null },
        signers: Uint8Array.of(1),
        signature: new Uint8Array(96),
      }
      for (const executed of journal.apply({ type: 'certificate', certificate })) executeNow(executor, executed)
    }
  }
  execute(...batches)
  const revocations = new Revocations(() => {})
  const rounds = { get: () => undefined }
  const state = { manifest, journal, executor, rounds, timeline: new BatchTimeline(), sinks: () => [] }
  const subscribers = new SubscriptionServer({
    callerOf: () => LOCAL_CALLER,
    state,
    awaitCaughtUp: async () => true,
    certifier: { certify: async () => 'this node has no signers' },
    revocations,
    headers: capabilityHeaders('0'),
    check: () => {},
    failed: (error) => {
      throw error
    },
    ...options,
  })
  /** The node's side of each subscription. */
  const sockets: Duplex[] = []
  /** What the node reports at /healthz, and how often it was asked. */
  const health = { status: 'ready', requests: 0 }
  const server = createServer((request, response) => {
    if (isEventsRequest(request)) {
      sockets.push(request.socket)
      return void subscribers.sendEvents(response).catch((error: unknown) => {
        const { status, document } = errorResponse(error)
        sendJson(response, status, document)
      })
    }
    health.requests++
    response.setHeader(REACHED_HEADER, formatWatermark(executor.reached ?? new ExecutedWatermark(0)))
    response.end(JSON.stringify({ status: health.status }))
  })
  server.on('upgrade', (request, socket, head) => {
    sockets.push(socket)
    subscribers.handleUpgrade(request, socket, head)
  })
  const place = await listen(server)
  afterTest(() => {
    subscribers.close()
    revocations.close()
  })
  return { place, state, journal, execute, subscribers, sockets, health }
}
