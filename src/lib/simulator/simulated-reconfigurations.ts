/**
 * Simulates the operators who reconfigure the cluster. At planned times they evict, admit or
 * replace a signer, or start a garbage-collection epoch: they collect approvals from a quorum and
 * submit the reconfiguration to a signer. If it is not executed in time, or another reconfiguration
 * is executed first, they submit a new one.
 */

import type { Crypto } from '../base/bls/backend.js'
import type { SeededRandom } from '../base/prng.js'
import { type Manifest, signerEntry } from '../protocol/model/manifest.js'
import {
  approve,
  makeReconfigurationTransaction,
  type ReconfigurationStep,
  type ReconfigurationVersion,
} from '../protocol/model/reconfiguration.js'
import type { Transaction } from '../protocol/model/transaction.js'
import type { SignerIndexes } from './map-machines-to-signer-indexes.js'
import type { Scenario } from './scenario.js'
import type { SecretKeys } from './signer-keys.js'
import type { Timeline } from './virtual-clock.js'

/**
 * An operator retries after `RECONFIGURATION_TIMEOUT_MS` if the reconfiguration was not executed,
 * and after `RETRY_MS` if no signer was running. It checks every `POLL_MS` whether another
 * reconfiguration was executed first.
 */
const RECONFIGURATION_TIMEOUT_MS = 8000
const RETRY_MS = 50
const POLL_MS = 100

/** A reconfiguration that an operator first attempts at `atMs`. */
export interface PlannedReconfiguration {
  atMs: number
  type: 'evict' | 'admit' | 'replace' | 'renew'
  /** The host to evict, admit or replace. Unused for a garbage-collection epoch. */
  host: number
  /** The host that joins the signer set, if one does. */
  newHost?: number
}

/** Plans the reconfigurations of a run. */
export function planReconfigurations(
  { n, evicts, admits, replaces, renews, evictByzantine, windowMs }: Scenario,
  random: SeededRandom,
  byzantineSigners: ReadonlySet<number> = new Set(),
): PlannedReconfiguration[] {
  const removed = new Set(evictByzantine ? [...byzantineSigners].slice(0, evicts + replaces) : [])
  while (removed.size < evicts + replaces) removed.add(random.upTo(n - 1))
  const hosts = [
    ...[...removed].slice(0, evicts).map((host) => ({ type: 'evict' as const, host })),
    ...Array.from({ length: admits }, (_, i) => ({ type: 'admit' as const, host: n + i, newHost: n + i })),
    ...[...removed].slice(evicts).map((host, i) => ({ type: 'replace' as const, host, newHost: n + admits + i })),
    ...Array.from({ length: renews }, () => ({ type: 'renew' as const, host: -1 })),
  ]
  return hosts.map((reconfiguration) => ({ ...reconfiguration, atMs: random.fraction() * windowMs }))
}

export interface OperatorPorts {
  timeline: Timeline
  random: SeededRandom
  /**
   * With version 1, operators neither poll nor choose a signer by its epoch, so that stored traces
   * replay unchanged.
   */
  version: Scenario['reconfigurationVersion']
  crypto: Crypto
  keys: readonly SecretKeys[]
  signerIndexes: SignerIndexes
  /** Returns the manifest of the highest epoch that any signer has reached. */
  latest(): Manifest
  epochOf(host: number): number
  /** Returns the latest cut-off time that any running node knows. */
  renewedAt(): number
  /** Returns the signer hosts that are running. */
  up(): number[]
  /** Starts a new signer, which follows the order without voting until it is admitted. */
  join(host: number): void
  submit(host: number, transaction: Transaction): void
}

export class Operators {
  readonly #ports: OperatorPorts
  readonly #open = new Set<PlannedReconfiguration>()
  /** For each planned garbage-collection epoch, the epoch in which it was last attempted. */
  readonly #renewing = new Map<PlannedReconfiguration, number>()

  constructor(ports: OperatorPorts, plan: readonly PlannedReconfiguration[]) {
    this.#ports = ports
    for (const reconfiguration of plan) this.add(reconfiguration)
  }

  add(reconfiguration: PlannedReconfiguration): void {
    this.#open.add(reconfiguration)
    this.#ports.timeline.at(reconfiguration.atMs, () => {
      if (reconfiguration.newHost !== undefined) this.#ports.join(reconfiguration.newHost)
      this.#try(reconfiguration)
    })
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
    // A signer that is still in an earlier epoch would respond that it is busy.
    const isReady = (host: number) => this.#ports.version === '1' || this.#ports.epochOf(host) === manifest.epoch
    const signerHosts = up().filter((host) => signerIndexes.indexIn(manifest, host) >= 0 && isReady(host))
    if (signerHosts.length === 0) return timeline.after(RETRY_MS, () => this.#try(reconfiguration))
    this.#awaitOutcome(reconfiguration, manifest.epoch, RECONFIGURATION_TIMEOUT_MS)
    const step = this.#stepOf(manifest, reconfiguration)
    const version = this.#versionOf(step)
    if (step.type === 'renew') this.#renewing.set(reconfiguration, manifest.epoch)
    const approvals = new Map<number, Uint8Array>()
    for (const [host, { bls }] of keys.entries()) {
      const signerIndex = signerIndexes.indexIn(manifest, host)
      if (signerIndex >= 0 && approvals.size < manifest.quorum)
        approvals.set(signerIndex, approve(crypto.bls, manifest, step, bls, version))
    }
    const transaction = makeReconfigurationTransaction(crypto, manifest, step, approvals, random.bytes(16), version)
    if (transaction) this.#ports.submit(random.pick(signerHosts), transaction)
  }

  /** Tries again when the epoch of the last attempt has ended, or when `leftMs` have passed. */
  #awaitOutcome(reconfiguration: PlannedReconfiguration, epoch: number, leftMs: number): void {
    const { timeline, version, latest } = this.#ports
    if (leftMs === 0 || latest().epoch > epoch) return this.#try(reconfiguration)
    const waitMs = version === '1' ? leftMs : POLL_MS
    timeline.after(waitMs, () => this.#awaitOutcome(reconfiguration, epoch, leftMs - waitMs))
  }

  #versionOf({ type }: ReconfigurationStep): ReconfigurationVersion {
    const { version, random } = this.#ports
    if (version === 'mixed' && type !== 'replace') return random.pick([1, 2] as const)
    return version === '1' ? 1 : 2
  }

  #stepOf(manifest: Manifest, { type, host, newHost = -1 }: PlannedReconfiguration): ReconfigurationStep {
    const { crypto, keys, signerIndexes } = this.#ports
    if (type === 'renew') return { type, time: this.#ports.renewedAt() }
    const publicKey = manifest.signers[signerIndexes.indexIn(manifest, host)]?.publicKey ?? new Uint8Array(48)
    if (type === 'evict') return { type, publicKey }
    const { bls, link } = keys[newHost] as SecretKeys
    const signer = signerEntry(crypto, bls, link, `signer-${newHost}`)
    return type === 'admit' ? { type, signer } : { type, publicKey, signer }
  }
}
