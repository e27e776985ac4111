/** A cluster in the test's process, and a reader of its API that verifies proofs by hand. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { toHex, utf8 } from '../../../../src/lib/base/bytes.js'
import { toJson } from '../../../../src/lib/base/codec.js'
import { sha256 } from '../../../../src/lib/base/hash.js'
import type { PeerConfig } from '../../../../src/lib/node/peer/peer-config.js'
import type { RunningSignerOptions } from '../../../../src/lib/node/signer/running-signer-options.js'
import type { SignerConfig } from '../../../../src/lib/node/signer/signer-config.js'
import type {
  EndOfBatch,
  ProofFields,
  ProvedBatch,
  ReceiptProofFields,
  ValuesResponse,
} from '../../../../src/lib/protocol/contract/proofs.js'
import type { TransactionResult } from '../../../../src/lib/protocol/contract/transactions.js'
import { valueHash } from '../../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { Manifest, ManifestContent } from '../../../../src/lib/protocol/model/manifest.js'
import { type Transaction, transactionCodec } from '../../../../src/lib/protocol/model/transaction.js'
import type { Fact } from '../../../../src/lib/protocol/results/facts.js'
import { readProof, validateProof } from '../../../../src/lib/protocol/results/proof.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { until } from '../../../until.js'
import { clusterFiles, TOKEN } from '../../cluster-fixture.js'
import { type StartedPeer, startLives, startPeer } from '../../signers-fixture.js'

export type ProvedResult = TransactionResult & ReceiptProofFields
type Receipted = Pick<TransactionResult, 'batchId' | 'index' | 'txId' | 'position' | 'receipt'>

/** Returns the facts of batches and results, numbered as in api.md. */
export function receiptFacts(batches: readonly ProvedBatch[], results: readonly Receipted[]): Fact[] {
  return [
    ...batches.map(({ initiator, ...batch }): Fact => ({ type: 'batch', rootSigner: initiator, ...batch })),
    ...results.map(({ batchId, index, txId, position, receipt }): Fact => {
      const place = { batchId: batchId ?? '', index: index ?? -1, txId, position }
      return { type: 'receipt', ...place, receipt: Object.keys(position).length > 0 ? receipt : null }
    }),
  ]
}

export function assertProves(manifest: Manifest, { proof, unproved }: Partial<ProofFields>, facts: Fact[]): void {
  assert.is(unproved, undefined)
  assert.is(validateProof(loadCrypto().bls, manifest, readProof(proof), facts), undefined)
}

export function assertProvedResult(manifest: Manifest, result: ProvedResult): void {
  assertProves(manifest, result, receiptFacts(result.batches, [result]))
}

export function assertProvedValues(manifest: Manifest, response: ValuesResponse): void {
  const facts = response.values.map(
    ({ text, ...at }): Fact => ({ type: 'value', ...at, valueHash: valueHash(at.key, text ?? undefined) ?? null }),
  )
  assertProves(manifest, response, facts)
}

export async function get<T>(url: string, path: string, headers: Record<string, string> = {}): Promise<T> {
  return (await (await fetch(url + path, { headers })).json()) as T
}

/** Submits one transaction or a list, with `prove` and these further parameters. */
export function post(url: string, submitted: Transaction | Transaction[], parameters = ''): Promise<Response> {
  const json = (transaction: Transaction) => toJson(transactionCodec, transaction)
  const body = Array.isArray(submitted) ? { transactions: submitted.map(json) } : { transaction: json(submitted) }
  return fetch(`${url}/api/transactions?prove${parameters}`, {
    method: 'POST',
    headers: { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' },
    body: JSON.stringify(body),
  })
}

export async function submit(url: string, transaction: Transaction): Promise<ProvedResult> {
  return (await (await post(url, transaction, '&timeoutMs=60000')).json()) as ProvedResult
}

/** Subscribes with proofs, and collects the batches that have ended. */
export async function subscribe(url: string, parameters = '', headers: Record<string, string> = {}) {
  const socket = new WebSocket(`${url.replace('http', 'ws')}/api/subscribe?prove&after=${parameters}`, { headers })
  const batches: { results: TransactionResult[]; end: EndOfBatch }[] = []
  let results: TransactionResult[] = []
  socket.on('message', (data) => {
    const message = JSON.parse(String(data))
    if ('txId' in message) results.push(message)
    if (!('batch' in message)) return
    batches.push({ results, end: message })
    results = []
  })
  await once(socket, 'message')
  return { batches, socket }
}

/** Returns the name in a manifest of a keyed state machine with this source. */
export function keyedMachineName(source: string): string {
  return `sha256:${toHex(sha256(utf8(source)))}/keyed`
}

/** Starts three signers. `source` is that of a keyed module, which then replaces the machine. */
export async function startCluster(
  settings: Partial<ManifestContent>,
  { source, ...config }: Partial<SignerConfig> & { source?: string } = {},
  openRuntime?: RunningSignerOptions['openRuntime'],
) {
  const made = await clusterFiles(3, 'proofs', undefined, 0, {
    ...settings,
    ...(source && { machine: keyedMachineName(source) }),
  })
  const machineFile = join(made.folder, 'machine.mjs')
  if (source) writeFileSync(machineFile, source)
  const files = {
    ...made,
    openRuntime,
    configs: made.configs.map((one) => ({ ...one, ...config, ...(source && { machineFile }) })),
  }
  const signers = await Promise.all(files.configs.map((_, index) => startLives(files, index)))
  const peers: StartedPeer[] = []
  const awaitHealth = (status: string, urls = files.addresses) =>
    until(`the nodes are ${status}`, async () => {
      const all = await Promise.all(urls.map((url) => get<{ status: string }>(url, '/healthz')))
      return all.every((health) => health.status === status)
    })
  await awaitHealth('ready')
  return {
    ...{ files, signers, awaitHealth, manifest: files.manifest, urls: files.addresses as [string, string, string] },
    async addPeer(options: Partial<PeerConfig> = {}): Promise<string> {
      const peer = await startPeer(files, `peer-${peers.length}`, options)
      peers.push(peer)
      await awaitHealth('level', [peer.url])
      return peer.url
    },
    async restart(index: number): Promise<void> {
      await signers[index]?.end()
      signers[index] = await startLives(files, index)
    },
    async stop(): Promise<void> {
      await Promise.all([...peers.map((peer) => peer.stop()), ...signers.map((signer) => signer.end())])
      files.remove()
    },
  }
}

export type Cluster = Awaited<ReturnType<typeof startCluster>>
