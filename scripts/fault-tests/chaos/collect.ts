/**
 * Collects the signers' states after healing: waits until all agree that nothing is pending, asks
 * each signer for every transaction, and checks certificates offline.
 */

import { noble } from '../../../src/lib/base/bls/noble-backend.js'
import { fromHex } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import type { Client } from '../../../src/lib/client/client.js'
import { readCertificateFile, verifyCertificate } from '../../../src/lib/inspect/verification/verify-certificate.js'
import type { SignerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import { manifestOfEpoch } from '../../../src/lib/protocol/model/reconfiguration.js'
import { followChain } from '../../../src/lib/protocol/model/reconfiguration-chain.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { verifiedManifest } from '../../../src/lib/tools/cluster/load-and-verify-manifests.js'
import type { LogPosition, SignerState, Violation } from './checker.js'
import type { TemporaryCluster } from './temporary-cluster.js'
import { positionOf, type Transfers } from './transfers.js'

const POLL_MS = 250
const STATUS_TIMEOUT_MS = 10_000
/**
 * The request timeout after the cluster has settled. It is long, so that a busy machine is not
 * mistaken for a faulty signer.
 */
const QUERY_TIMEOUT_MS = 60_000
/** The maximum number of concurrent requests to one signer. */
const MAX_CONCURRENT_REQUESTS = 4

/** Checks invariant K2: the first `n` signers are honest, so none holds evidence against another. */
export async function accusations(client: Client, n: number): Promise<Violation[]> {
  const statuses = await Promise.all(
    Array.from({ length: n }, (_, from) => client.status({ from, timeoutMs: QUERY_TIMEOUT_MS })),
  )
  return statuses.flatMap(({ evidence }, from) =>
    evidence
      .filter(({ signers }) => signers.some((signer) => signer < n))
      .map(({ kind, signers }) => ({
        invariant: 'K2',
        detail: `signer ${from} holds a proof of ${kind} against ${signers.join(', ')}`,
      })),
  )
}

/**
 * Checks liveness (invariant L1): every signer executes all pending batches within `boundMs`.
 * Returns the time taken, or a violation that describes each signer's progress.
 */
export async function settled(client: Client, n: number, boundMs: number): Promise<{ ms: number } | Violation> {
  const begun = performance.now()
  for (;;) {
    const states = await Promise.all(
      Array.from({ length: n }, (_, from) =>
        client.status({ from, timeoutMs: STATUS_TIMEOUT_MS }).catch((error: Error): Error => error),
      ),
    )
    const ms = Math.round(performance.now() - begun)
    const known = states.filter((state): state is SignerStatusResponse => !(state instanceof Error))
    if (
      known.length === n &&
      known.every(({ undecided }) => undecided === 0) &&
      new Set(known.map(({ executed, orderDigest }) => `${executed} ${orderDigest}`)).size === 1
    )
      return { ms }
    if (ms > boundMs) {
      const statuses = states.map((state, i) =>
        state instanceof Error
          ? `${i}: ${state.message}`
          : `${i}: ${state.health} in epoch ${state.epoch}, ${state.executed} executed, ${state.undecided} undecided`,
      )
      return { invariant: 'L1', detail: `not settled within ${boundMs} ms: ${statuses.join('; ')}` }
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

/** Fetches each signer's log positions, balances and digests for the given transfers. */
export function statesOf(client: Client, n: number, { seen, accounts }: Transfers): Promise<SignerState[]> {
  return Promise.all(
    Array.from({ length: n }, async (_, from): Promise<SignerState> => {
      const places = new Map<string, LogPosition>()
      await forEach(seen, async ({ txId, operation }) => {
        const result = await found(client.show(txId, { from, timeoutMs: QUERY_TIMEOUT_MS }))
        if (result?.status === 'executed') places.set(txId, positionOf(result, operation))
      })
      const balances: Record<string, number> = {}
      for (const account of accounts) {
        const value = (await found(client.query(`acct:${account}`, { from, timeoutMs: QUERY_TIMEOUT_MS }))) as
          | { balance: number }
          | undefined
        if (value) balances[account] = value.balance
      }
      const { orderDigest, machineDigest, transactions } = await client.status({ from, timeoutMs: QUERY_TIMEOUT_MS })
      return { signer: from, orderDigest, machineDigest, transactions, places, balances }
    }),
  )
}

export type FetchedCertificate = Awaited<ReturnType<Client['certificate']>>

/**
 * Checks invariant V1: certificates verify with only the manifest and the pure JavaScript backend.
 * Takes an evenly spaced sample of the certificates, which are given by batch id. Without
 * retention, a lost store starts an epoch whose manifest follows from the signers' approvals.
 */
export async function verifyCertificates(
  client: Client,
  { home, cluster }: TemporaryCluster,
  certificates: ReadonlyMap<string, FetchedCertificate>,
  most: number,
): Promise<{ checked: number; violations: Violation[] }> {
  const crypto = { bls: noble, ed25519: nodeEd25519 }
  const genesis = verifiedManifest(undefined, { home, cluster }, noble, 0)
  const chosen = [...certificates].filter((_, i) => i % Math.ceil(certificates.size / most) === 0)
  const violations: Violation[] = []
  for (const [batchId, answer] of chosen) {
    const read = readCertificateFile(answer, batchId)
    const { epoch } = read.certificate
    const manifest =
      manifestOfEpoch([genesis], epoch) ??
      followChain(crypto, genesis, (await client.reconfigurations(0, epoch)).reconfigurations, epoch)
    const verdict = verifyCertificate(crypto, manifest, { ...read, batch: fromHex(answer.batch, 'batch') })
    if (!verdict.valid || verdict.batchId !== batchId)
      violations.push({
        invariant: 'V1',
        detail: `${batchId}: ${verdict.reason ?? 'the certificate belongs to another batch'}`,
      })
  }
  return { checked: chosen.length, violations }
}

/** Returns the response, or undefined if the signer responds with `NOT_FOUND`. */
export async function found<T>(answer: Promise<T>): Promise<T | undefined> {
  try {
    return await answer
  } catch (error) {
    if (error instanceof MusigError && error.code === 'NOT_FOUND') return undefined
    throw error
  }
}

async function forEach<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  let next = 0
  const run = async () => {
    for (let item = items[next++]; item !== undefined; item = items[next++]) await work(item)
  }
  await Promise.all(Array.from({ length: MAX_CONCURRENT_REQUESTS }, run))
}
