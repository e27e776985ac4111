/**
 * Simulates the operators who reconfigure the cluster. At planned times they evict a signer, admit
 * a signer or start a garbage-collection epoch: they collect approvals from a quorum and submit the
 * reconfiguration to a signer. If it is not executed in time, or another reconfiguration is
 * executed first, they submit a new one.
 */
import type { SeededRandom } from '../base/prng.js'
import type { Crypto } from '../bls/backend.js'
import { type Manifest, signerEntry } from '../core/model/manifest.js'
import { approve, makeReconfigurationTransaction, type ReconfigurationStep } from '../core/model/reconfiguration.js'
import type { Transaction } from '../core/model/transaction.js'
import type { SignerIndexes } from './map-machines-to-signer-indexes.js'
import type { Scenario } from './scenario.js'
import type { SecretKeys } from './signer-keys.js'
import type { Timeline } from './virtual-clock.js'

/**
 * An operator retries after `RECONFIGURATION_TIMEOUT_MS` if the reconfiguration was not executed,
 * and after `RETRY_MS` if no signer was running.
 */
const RECONFIGURATION_TIMEOUT_MS = 8000
const RETRY_MS = 50

/** A reconfiguration that an operator first attempts at `atMs`. */
export interface PlannedReconfiguration {
  atMs: number
  type: 'evict' | 'admit' | 'renew'
  /** The host to evict or admit. Unused for a garbage-collection epoch. */
  host: number
}

/** Plans the reconfigurations of a run. */
export function planReconfigurations(
  { n, evicts, admits, renews, windowMs }: Scenario,
  random: SeededRandom,
): PlannedReconfiguration[] {
  const evicted = new Set<number>()
  while (evicted.size < Math.min(evicts, n - 1)) evicted.add(random.upTo(n - 1))
  const hosts = [
    ...[...evicted].map((host) => ({ type: 'evict' as const, host })),
    ...Array.from({ length: admits }, (_, i) => ({ type: 'admit' as const, host: n + i })),
    ...Array.from({ length: renews }, () => ({ type: 'renew' as const, host: -1 })),
  ]
  return hosts.map((reconfiguration) => ({ ...reconfiguration, atMs: random.fraction() * windowMs }))
}

export interface OperatorPorts {
  timeline: Timeline
  random: SeededRandom
  crypto: Crypto
  keys: readonly SecretKeys[]
  signerIndexes: SignerIndexes
  /** Returns the manifest of the highest epoch that any signer has reached. */
  latest(): Manifest
  /** Returns the signer hosts that are running. */
  up(): number[]
  /** Starts a new signer, which follows the order without voting until it is admitted. */
  join(host: number): void
  submit(host: number, transaction: Transaction): void
}

export class Operators {
  readonly #ports: OperatorPorts
  readonly #open: Set<PlannedReconfiguration>
  /** For each planned garbage-collection epoch, the epoch in which it was last attempted. */
  readonly #renewing = new Map<PlannedReconfiguration, number>()

  constructor(ports: OperatorPorts, plan: readonly PlannedReconfiguration[]) {
    this.#ports = ports
    this.#open = new Set(plan)
    for (const reconfiguration of plan) {
      ports.timeline.at(reconfiguration.atMs, () => {
        if (reconfiguration.type === 'admit') ports.join(reconfiguration.host)
        this.#try(reconfiguration)
      })
    }
  }

  /** Whether all planned reconfigurations are complete. */
  get isDone(): boolean {
    return this.outstanding.length === 0
  }

  /** Descriptions of the reconfigurations that are not complete yet. */
  get outstanding(): string[] {
    return [...this.#open]
      .filter((reconfiguration) => !this.#isCompleted(reconfiguration))
      .map(({ type, host }) => `${type} signer ${host}`)
  }

  #isCompleted(reconfiguration: PlannedReconfiguration): boolean {
    const { type, host } = reconfiguration
    // Any reconfiguration that started a later epoch satisfies a planned garbage-collection epoch.
    if (type === 'renew')
      return this.#ports.latest().epoch > (this.#renewing.get(reconfiguration) ?? Number.POSITIVE_INFINITY)
    return this.#ports.signerIndexes.indexIn(this.#ports.latest(), host) >= 0 === (type === 'admit')
  }

  #try(reconfiguration: PlannedReconfiguration): void {
    const { timeline, random, crypto, keys, signerIndexes, latest, up } = this.#ports
    if (this.#isCompleted(reconfiguration)) return
    const manifest = latest()
    const signerHosts = up().filter((host) => signerIndexes.indexIn(manifest, host) >= 0)
    timeline.after(signerHosts.length === 0 ? RETRY_MS : RECONFIGURATION_TIMEOUT_MS, () => this.#try(reconfiguration))
    if (signerHosts.length === 0) return
    const step = this.#stepOf(manifest, reconfiguration)
    if (step.type === 'renew') this.#renewing.set(reconfiguration, manifest.epoch)
    const approvals = new Map<number, Uint8Array>()
    for (const [host, { bls }] of keys.entries()) {
      const signerIndex = signerIndexes.indexIn(manifest, host)
      if (signerIndex >= 0 && approvals.size < manifest.quorum)
        approvals.set(signerIndex, approve(crypto.bls, manifest, step, bls))
    }
    const transaction = makeReconfigurationTransaction(crypto, manifest, step, approvals, random.bytes(16))
    if (transaction) this.#ports.submit(random.pick(signerHosts), transaction)
  }

  #stepOf(manifest: Manifest, { type, host }: PlannedReconfiguration): ReconfigurationStep {
    const { crypto, keys, signerIndexes } = this.#ports
    if (type === 'renew') return { type, time: 0 }
    if (type === 'evict')
      return {
        type,
        publicKey: manifest.signers[signerIndexes.indexIn(manifest, host)]?.publicKey ?? new Uint8Array(48),
      }
    const { bls, link } = keys[host] as SecretKeys
    return { type, signer: signerEntry(crypto, bls, link, `signer-${host}`) }
  }
}
