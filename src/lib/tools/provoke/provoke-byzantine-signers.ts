/**
 * Provokes the Byzantine signers of a test cluster, by giving all signers the same turns
 * (`examine-signers.ts`). The list of planted strategies only judges the result: while expected
 * evidence is missing, the examination is repeated until the time limit.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { toHex, utf8 } from '../../base/bytes.js'
import { MusigError, present } from '../../base/errors.js'
import type { SignerKey } from '../../inspect/drawing/signer-keys.js'
import { FaultCollector } from '../../inspect/faults/fault-collector.js'
import type { FaultsData } from '../../inspect/faults/merge-fault-reports.js'
import { PATIENCE_HOPS } from '../../protocol/diagnostics/omission-tracker.js'
import { deletePayload } from '../../protocol/machines/json-document-store.js'
import { transferPayload } from '../../protocol/machines/ledger.js'
import type { Draft } from '../../protocol/machines/parse-operation-payloads.js'
import {
  hasEmptyTransactions,
  isMachineFile,
  parseMachineName,
} from '../../protocol/machines/state-machine-versions.js'
import { defaultExpiry } from '../../protocol/model/retention.js'
import { signTransaction, type Transaction } from '../../protocol/model/transaction.js'
import { nodeEd25519 } from '../../system/crypto/ed25519.js'
import { loadCrypto } from '../../system/crypto/load-crypto.js'
import { clusterClientKey } from '../cluster/client-key.js'
import { activeSigners, clusterFlagSuffix } from '../cluster/cluster-folder.js'
import { verifiedEpochs } from '../cluster/load-and-verify-manifests.js'
import { expectedEvidence } from '../cluster/local/byzantine-demo-instructions.js'
import { type ClusterConnection, type ClusterLocation, withCluster } from '../cluster/open-cluster-client.js'
import { FaultReportCollector } from '../cluster/status/fault-reports.js'
import { ConflictingLoad } from './conflicting-transaction-workload.js'
import { examineSigners, Shortfall } from './examine-signers.js'

/**
 * The default time limit. Every signer gets turns, so a fixed limit would end the examination of a
 * large cluster on a busy machine before its faults have shown.
 */
export const PROVOKE_SECONDS = { perSigner: 9, atLeast: 120 }

const CHECK_MS = 500
const NONCE_BYTES = 16

export interface ProvokeOptions extends ClusterLocation {
  /** The time limit; by default, it follows from `PROVOKE_SECONDS`. */
  seconds: number | undefined
  /** The transaction to repeat, which a user's own state machine needs. */
  draft: Draft | undefined
  /** Whether to stop as soon as there is evidence against any signer. */
  untilProof: boolean
  signal: AbortSignal
  /** Called regularly with a description of the current stage. */
  onProgress: (stage: string) => void
}

/** A Byzantine signer. `provable`: evidence is expected. `proved`: evidence was verified. */
export interface ProvokedSigner extends SignerKey {
  strategy: string
  provable: boolean
  proved: boolean
}

/** The result of a run. `interrupted`: honest signers whose messages were dropped for a while. */
export interface Provocation {
  submitted: number
  seconds: number
  byzantine: ProvokedSigner[]
  interrupted: number[]
  /** Whether every signer has had all its turns. */
  isComplete: boolean
  /**
   * The signers that lack a turn as the root signer, that have not ordered a batch in a conflict, and
   * that have not reported an accept in a recovery. A fault that shows only there may be undetected.
   */
  unreached: Record<'turn' | 'conflict' | 'recovery', number[]>
}

/**
 * Runs the load. Throws `BAD_INPUT` if the cluster is not a test cluster or needs a `draft`,
 * `NOT_FOUND` or `UNREACHABLE` if it is not running, and `REJECTED` if the `draft` is invalid.
 */
export function provoke({ home, cluster, ...options }: ProvokeOptions): Promise<Provocation> {
  return withCluster({ home, cluster }, async (connection) => {
    const { client, folder, manifest } = connection
    if (!manifest.test)
      throw new MusigError(
        'BAD_INPUT',
        `the cluster “${cluster}” is not a test cluster, and only those can be provoked; create one with: musig cluster up --byzantine 3:equivocate`,
      )
    const record = folder.read()
    const signers = activeSigners(record).map(({ index }) => index)
    const byzantine = expectedEvidence(record, manifest).map(
      ({ signer, strategy, condition }): ProvokedSigner => ({
        signer,
        name: present(record.signers[signer], 'the signer').name,
        publicKey: toHex(present(record.signers[signer], 'the signer').publicKey),
        strategy,
        provable: condition !== undefined,
        proved: false,
      }),
    )
    const { draft } = options
    const newTransaction = await transactionMaker(connection, draft ? () => draft : builtInDrafts(connection))
    const crypto = loadCrypto()
    const collector = new FaultReportCollector(client, record.signers.length, record.peers.length)
    const faults = new FaultCollector(crypto, verifiedEpochs({ home, cluster }, crypto.bls), collector)
    const collect = async (): Promise<FaultsData | undefined> => {
      // Under load, all nodes may time out on one request.
      const found = await faults.collect().catch((error: unknown) => {
        if (!(error instanceof MusigError && error.code === 'UNREACHABLE')) throw error
        return undefined
      })
      for (const one of byzantine) one.proved ||= found?.evidence.some((e) => e.signers.includes(one.signer)) === true
      return found
    }
    // Fails at once if the cluster is down.
    await client.health()
    const done = new AbortController()
    const { signal } = done
    const load = new ConflictingLoad(connection, newTransaction, signal)
    const settle = () => sleep(PATIENCE_HOPS * manifest.timing.hopTimeoutMs, undefined, { signal }).catch(() => {})
    const findFaults = async () => (signal.aborted ? undefined : collect())
    const shortfall = new Shortfall(signers)
    let isComplete = false
    const examine = async (): Promise<void> => {
      do {
        await examineSigners({
          load,
          signers,
          shortfall,
          hasLockRound: manifest.hasLockRound,
          settle,
          findFaults,
          onProgress: options.onProgress,
          signal,
        })
        isComplete ||= !signal.aborted && shortfall.turns.length === 0
      } while (!signal.aborted && byzantine.some(({ provable, proved }) => provable && !proved))
      // A whole examination ends long after its last recovery.
      if (signal.aborted) await load.awaitCaughtUp()
    }
    const limitSeconds =
      options.seconds ?? Math.max(PROVOKE_SECONDS.atLeast, PROVOKE_SECONDS.perSigner * signers.length)
    const start = performance.now()
    // Both must end before an error is thrown, so that the load has restored the links.
    const outcomes = await Promise.allSettled(
      [examine(), waitForEnd(limitSeconds, options, collect, signal)].map((work) => work.finally(() => done.abort())),
    )
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    if (!isComplete || byzantine.some(({ provable, proved }) => provable && !proved)) await collect()
    const seconds = Math.round((performance.now() - start) / 100) / 10
    const interrupted = signers.filter((one) => load.interrupted.has(one) && byzantine.every((b) => b.signer !== one))
    const unreached = {
      turn: signers.filter((signer) => shortfall.turns.includes(signer)),
      conflict: [...shortfall.conflict],
      recovery: [...shortfall.recovery],
    }
    return { submitted: load.submitted, seconds, byzantine, interrupted, isComplete, unreached }
  })
}

/** Resolves at the time limit, when the user interrupts, at the first proof if that is wanted, or when `done`. */
async function waitForEnd(
  seconds: number,
  { untilProof, signal }: Pick<ProvokeOptions, 'untilProof' | 'signal'>,
  collect: () => Promise<FaultsData | undefined>,
  done: AbortSignal,
): Promise<void> {
  const deadline = performance.now() + 1000 * seconds
  while (!done.aborted && !signal.aborted && performance.now() < deadline) {
    await sleep(CHECK_MS, undefined, { signal: done }).catch(() => {})
    if (untilProof && (await collect())?.evidence.length) return
  }
}

/**
 * Returns, for each round, a transaction that does not change users' data: an empty transaction or,
 * in earlier state machine versions, an operation on unused names. Each round has new keys, because
 * with the synchrony guard only those expose a reversed vote (protocol/evidence.md, EVID-5). Throws
 * `BAD_INPUT` for a user's own state machine.
 */
function builtInDrafts({ manifest, folder }: ClusterConnection): (round: number) => Draft {
  if (isMachineFile(manifest.machine))
    throw new MusigError(
      'BAD_INPUT',
      `this cluster runs your own state machine, so give a transaction that it accepts: musig cluster provoke PAYLOAD --deps KEY${clusterFlagSuffix(folder.name)}`,
    )
  const name = parseMachineName(manifest.machine)
  const prefix = `provoke.${randomBytes(4).toString('hex')}`
  return (round) => {
    const unused = `${prefix}.${round}`
    if (hasEmptyTransactions(name)) return { deps: [unused], payload: new Uint8Array() }
    if (name.machine === 'ledger') return transferPayload(`${unused}.from`, `${unused}.to`, 1)
    return name.machine === 'documents' ? deletePayload(unused) : { deps: [unused], payload: utf8('provoke') }
  }
}

async function transactionMaker(
  { folder, manifest }: ClusterConnection,
  draftOf: (round: number) => Draft,
): Promise<(round: number) => Transaction> {
  const { secretKey } = await clusterClientKey(folder)
  return (round) => {
    const nonce = Uint8Array.from(randomBytes(NONCE_BYTES))
    const expiry = defaultExpiry(manifest, Math.floor(Date.now() / 1000))
    const unsigned: Transaction = { ...draftOf(round), client: null, nonce, expiry, signature: null }
    return signTransaction(nodeEd25519, manifest.clusterId, secretKey, unsigned)
  }
}
