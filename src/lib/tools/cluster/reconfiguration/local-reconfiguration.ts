/**
 * Applies a reconfiguration to a local cluster. A reconfiguration needs the approval of a quorum.
 * All keys are in the cluster's folder, so this module signs the approvals itself. It also records
 * the new epoch in the folder.
 */

import { equalBytes, toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { Client } from '../../../client/client.js'
import { type Approvals, signApproval } from '../../../node/keys/manifest-approvals.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { type ReconfigurationStep, signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { type LoadedCrypto, loadCrypto } from '../../../system/crypto/load-crypto.js'
import { ClusterFolder, type ClusterRecord, clusterFlagSuffix, type SignerRecord } from '../cluster-folder.js'
import { withLockedCluster } from '../cluster-lock.js'
import { type ManifestPoll, pollCluster } from '../find-current-manifest.js'
import { openSignerKey } from '../local/own-keys.js'
import { countRunningSigners, untilFewerRun } from '../local/quorum-watch.js'
import { requireLocalCluster } from '../remote-cluster.js'
import { refuseRunningCopy } from '../running-copy.js'
import { recordEpoch } from '../save-new-epoch.js'
import { type ClusterAccess, endpointsOf } from './probe-signers.js'
import { approvalSubjectOf, checkProposal, leavingKeysOf, type ProposedStep } from './proposal-file.js'
import { type ReconfigurationOptions, submitReconfiguration } from './submit-reconfiguration.js'

/** The result of reconfiguring a local cluster. */
export interface LocalResult {
  cluster: string
  /** The epoch that the reconfiguration started. */
  epoch: number
  /**
   * Null if an interrupted command had already applied the reconfiguration, and this command only
   * finished the remaining work.
   */
  txId: string | null
  /** The number of signers after the reconfiguration, and their quorum. */
  n: number
  quorum: number
}

/** Locks a local cluster while `work` reconfigures it. Throws `BAD_INPUT` if it is remote. */
export function withReconfiguration<T>(
  home: string,
  cluster: string,
  options: ReconfigurationOptions,
  work: (reconfiguration: LocalReconfiguration) => Promise<T>,
): Promise<T> {
  requireLocalCluster(
    new ClusterFolder(home, cluster).read(),
    `propose the reconfiguration to their operators: musig manifest propose${clusterFlagSuffix(cluster)}`,
  )
  return withLockedCluster(home, cluster, async (folder, record) => {
    const reconfiguration = await LocalReconfiguration.begin(folder, record, options)
    const { signal } = options
    // Closing the client ends all pending requests with the state known so far.
    signal.addEventListener('abort', () => reconfiguration.close(), { once: true })
    try {
      signal.throwIfAborted()
      return await work(reconfiguration)
    } finally {
      reconfiguration.close()
    }
  })
}

/** The state of a local cluster during a reconfiguration. */
export class LocalReconfiguration {
  readonly folder: ClusterFolder
  readonly record: ClusterRecord
  readonly crypto: LoadedCrypto = loadCrypto()
  readonly #client: Client
  readonly #options: ReconfigurationOptions
  #manifest: Manifest
  /** The number of signers that ran when the command began. */
  #runningAtStart = 0

  private constructor(folder: ClusterFolder, record: ClusterRecord, client: Client, options: ReconfigurationOptions) {
    this.#options = options
    this.folder = folder
    this.record = record
    this.#client = client
    this.#manifest = folder.manifest(record)
  }

  /**
   * Starts from the manifest that most signers report, because an interrupted command may have
   * reconfigured the cluster without recording the result.
   */
  static async begin(
    folder: ClusterFolder,
    record: ClusterRecord,
    options: ReconfigurationOptions,
  ): Promise<LocalReconfiguration> {
    await refuseRunningCopy(folder, record)
    const reconfiguration = new LocalReconfiguration(folder, record, new Client({ clusterFile: folder.file }), options)
    try {
      reconfiguration.#runningAtStart = await countRunningSigners(folder, record)
      const { manifest, isConfirmed, claimedEpoch } = await reconfiguration.#poll()
      // If no signer responds in time, a second request throws the reason.
      if (claimedEpoch === undefined) await reconfiguration.#client.manifest()
      if (manifest && isConfirmed) await reconfiguration.#adopt(manifest)
    } catch (error) {
      reconfiguration.close()
      throw error
    }
    return reconfiguration
  }

  /** The manifest of the current epoch. */
  get manifest(): Manifest {
    return this.#manifest
  }

  /** The client, and the nodes that it can query. */
  get access(): ClusterAccess {
    const { record } = this
    return { client: this.#client, endpoints: endpointsOf(record), peers: record.peers.map(({ index }) => index) }
  }

  /**
   * Approves a step and submits it. There is none if an interrupted command has already applied it.
   * Throws `BAD_INPUT` if the step is invalid, and the errors of `submitReconfiguration`.
   */
  async apply(step: ReconfigurationStep | undefined): Promise<LocalResult> {
    const { manifest, crypto, record } = this
    if (!step) return this.#result(null)
    const proposal = { manifest, step, why: '', addresses: [] }
    checkProposal(proposal, crypto)
    const context = {
      ...this.#options,
      ...this.access,
      crypto,
      fetchManifest: async () => (await this.#poll()).manifest ?? manifest,
      cluster: record.name,
      local: { prunes: record.snapshotEvery > 0 },
    }
    const approvals = await this.#approve(proposal)
    const applied = await this.whileQuorumRuns((signal) =>
      submitReconfiguration({ ...context, signal }, proposal, approvals),
    )
    await this.#adopt(applied.manifest)
    return this.#result(applied.txId)
  }

  /**
   * Runs `wait`, and ends it if signers exit and leave fewer than a quorum, so that the cluster's
   * lock is free for restarting them. Then throws `NO_QUORUM`, which is not definite.
   */
  async whileQuorumRuns<T>(wait: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { folder, record, manifest } = this
    const ended = new AbortController()
    const needed = Math.min(manifest.quorum, this.#runningAtStart)
    const lost = untilFewerRun(folder, record, needed, ended.signal).then((running): never => {
      const at = clusterFlagSuffix(record.name)
      throw new MusigError(
        'NO_QUORUM',
        `signers stopped during the reconfiguration: ${running} run, and ${manifest.quorum} are a quorum. A step that was submitted may still take effect. Start the signers with musig cluster up${at}, and then repeat this command`,
        { isMaybe: true },
      )
    })
    try {
      return await Promise.race([wait(AbortSignal.any([this.#options.signal, ended.signal])), lost])
    } finally {
      ended.abort()
    }
  }

  /** Signs enough approvals. A signer that leaves approves only if the others are too few. */
  async #approve(proposed: ProposedStep): Promise<Approvals> {
    const { manifest, crypto, record } = this
    const subject = approvalSubjectOf(proposed)
    const approvals = new Map<number, Uint8Array>()
    const isEnough = () => approvals.size >= manifest.quorum
    const keyErrors: unknown[] = []
    const leaving = leavingKeysOf(proposed.step)
    const rank = ({ publicKey }: SignerRecord) => Number(leaving.includes(toHex(publicKey)))
    for (const signer of [...record.signers].sort((a, b) => rank(a) - rank(b))) {
      const signerIndex = signerIndexOf(manifest, signer.publicKey)
      if (signerIndex < 0 || isEnough()) continue
      const key = await openSignerKey(this.folder, signer, crypto).catch((error: unknown) => {
        keyErrors.push(error)
      })
      if (key?.kind === 'signer' && equalBytes(key.publicKey, signer.publicKey))
        approvals.set(signerIndex, signApproval(crypto.bls, subject, key).signature)
    }
    // An unusable key matters only if the other keys are too few.
    if (!isEnough() && keyErrors.length > 0) throw keyErrors[0]
    return approvals
  }

  #result(txId: string | null): LocalResult {
    const { epoch, n, quorum } = this.manifest
    return { cluster: this.record.name, epoch, n, quorum, txId }
  }

  close(): void {
    this.#client.close()
  }

  #poll(): Promise<ManifestPoll> {
    return pollCluster(this.#client, this.record, this.#manifest)
  }

  /** Saves and adopts the manifest if it belongs to a later epoch. */
  async #adopt(manifest: Manifest): Promise<void> {
    if (await recordEpoch(this.folder, this.record, manifest)) this.#manifest = manifest
  }
}
