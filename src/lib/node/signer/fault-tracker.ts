/**
 * Tracks the faults of other signers: proofs, which are stored as files and logged, and suspicions,
 * which prove nothing. The protocol core detects both.
 */
import type { Logger } from 'pino'
import type { Crypto } from '../../base/bls/backend.js'
import { toHex } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import { type Evidence, type EvidenceVerdict, verifyEvidence } from '../../protocol/model/evidence.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { manifestOfEpoch } from '../../protocol/model/reconfiguration.js'
import { type SuspectObservation, Suspicions } from '../process/suspected-signers.js'
import { EvidenceStore } from './evidence-store.js'

export interface FaultTrackerOptions {
  /** The manifests that the journal lists, oldest first. */
  manifests: () => readonly Manifest[]
  /** The chain of reconfigurations from the genesis manifest to an epoch. */
  chainTo: (epoch: number) => unknown[]
  crypto: Crypto
  /** The path of the signer's store folder. */
  store: string
  log: Logger
}

export class FaultTracker {
  readonly evidence: EvidenceStore
  readonly suspicions = new Suspicions()
  readonly #options: FaultTrackerOptions
  /** The public keys, in hex, of the signers against which evidence was verified. */
  readonly #faultyKeys = new Set<string>()

  constructor(options: FaultTrackerOptions) {
    const { store, manifests, log } = options
    const clusterId = manifests()[0]?.clusterId ?? ''
    this.#options = options
    this.evidence = new EvidenceStore(store, clusterId, (error) =>
      log.error({ err: error }, 'could not write or load an evidence file'),
    )
  }

  /** The indexes of the current signers against which this signer has evidence. */
  get faultySigners(): number[] {
    const signers = this.#options.manifests().at(-1)?.signers ?? []
    return signers.flatMap(({ publicKey }, index) => (this.#faultyKeys.has(toHex(publicKey)) ? index : []))
  }

  /** Loads the proofs that were stored before a restart. */
  loadEvidence(): Promise<void> {
    return this.evidence.load((evidence, epoch) => this.#verify(evidence, epoch).verdict)
  }

  /** Stores and logs a proof that the protocol core has reported. */
  recordEvidence(evidence: Evidence): void {
    const { log, chainTo } = this.#options
    const { verdict, manifest } = this.#verify(evidence)
    invariant(verdict.type === 'guilty', 'the protocol core reported invalid evidence')
    const { signers, batchIds, text, keys } = verdict
    // Under retention the journal forgets old epochs, so even a proof of epoch 0 must name it.
    const epoch = manifest?.epoch === 0 && manifest.retentionSeconds === undefined ? undefined : manifest?.epoch
    const reconfigurations = epoch && this.#options.manifests()[0]?.epoch === 0 ? chainTo(epoch) : undefined
    const stored = this.evidence.keep(evidence, signers, batchIds, { epoch, reconfigurations, keys })
    log.warn({ kind: evidence.type, guilty: signers, batchIds, kept: stored }, `evidence: ${text}`)
  }

  /**
   * Maps the suspected signers to their indexes in the new epoch, and drops those that have left.
   */
  onEpochStarted(): void {
    const [before, now] = this.#options.manifests().slice(-2)
    if (before && now) this.suspicions.renumber(before, now)
  }

  /**
   * Verifies evidence in the given epoch, or else in each listed epoch, and returns what it proves.
   */
  #verify(evidence: Evidence, epoch?: number): { verdict: EvidenceVerdict & { keys?: string[] }; manifest?: Manifest } {
    const { crypto, manifests } = this.#options
    const named = epoch === undefined ? undefined : manifestOfEpoch(manifests(), epoch)
    let failure: EvidenceVerdict | undefined
    for (const manifest of named ? [named] : manifests().toReversed()) {
      const verdict = verifyEvidence(crypto, manifest, evidence)
      if (verdict.type === 'guilty') {
        const accused = verdict.signers.flatMap((index) => manifest.signers[index] ?? [])
        const keys = accused.map(({ publicKey }) => toHex(publicKey))
        for (const key of keys) this.#faultyKeys.add(key)
        return { verdict: { ...verdict, keys }, manifest }
      }
      failure ??= verdict
    }
    return { verdict: failure as EvidenceVerdict }
  }

  /** Records and logs a suspicion. */
  suspect(seen: SuspectObservation): void {
    this.suspicions.add(seen)
    const { signer, kind, code, reason, batchId } = seen
    this.#options.log.debug({ suspect: signer, kind, code, reason, batchId }, 'suspicion')
  }
}
