/** Does what operators and the process around a replica do: reconfigure, start and restart nodes. */

import { Voting } from '../../../src/lib/node/replica/voting/voting.js'
import { EpochWitnesses } from '../../../src/lib/protocol/following/epoch-confirmation.js'
import { signerEntry } from '../../../src/lib/protocol/model/manifest.js'
import {
  approve,
  makeReconfigurationTransaction,
  operatorBaseOf,
  type ReconfigurationStep,
  signerIndexOf,
} from '../../../src/lib/protocol/model/reconfiguration.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { byzantineBoundOf } from '../../../src/lib/protocol/model/witnesses.js'
import type { SecretKeys } from '../../../src/lib/simulator/signer-keys.js'
import { machineName, versionOf } from './application.js'
import { ignoreRefusal } from './client.js'
import type { Cluster } from './cluster.js'
import { FAKE, type Host } from './host.js'

const RETRY_MS = 2_000

export type StepType = 'admit' | 'evict' | 'replace' | 'upgrade' | 'retention'

/** Builds the reconfiguration for a step that all current signers approve. */
export function approvedByAll({ manifest, keys }: Cluster, step: ReconfigurationStep): Transaction {
  const approvals = new Map(
    keys.map(({ bls }) => [
      signerIndexOf(manifest, FAKE.bls.publicKey(bls)),
      approve(FAKE.bls, manifest, step, bls, 2),
    ]),
  )
  approvals.delete(-1)
  return makeReconfigurationTransaction(FAKE, manifest, step, approvals, new Uint8Array(16), 2) as Transaction
}

export class Operator {
  isBusy = false
  /** The number of batches that each host had executed at the previous inspection. */
  readonly #progress = new Map<Host, number>()

  constructor(private readonly cluster: Cluster) {}

  /** Repeats a step until it has taken effect, and starts the signer that it adds. */
  async reconfigure(type: StepType, leaving: Host, retentionSeconds?: number): Promise<void> {
    const { cluster } = this
    const [step, base] = [this.#stepOf(type, leaving, retentionSeconds), operatorBaseOf(cluster.manifest)]
    cluster.log({ name: 'operator' }, `${type} (${leaving.name})`)
    this.isBusy = true
    do this.#submit(step)
    while (!(await cluster.within(RETRY_MS, () => operatorBaseOf(cluster.manifest) !== base)))
    for (const host of cluster.members) if (host.starts === 0) host.start()
    this.isBusy = false
  }

  /** Approves a step without submitting it. */
  approve(type: StepType, leaving: Host): Transaction {
    return approvedByAll(this.cluster, this.#stepOf(type, leaving))
  }

  #stepOf(type: StepType, { identity: { publicKey } }: Host, seconds?: number): ReconfigurationStep {
    const { manifest, keys, signers } = this.cluster
    if (type === 'evict') return { type, publicKey }
    if (type === 'upgrade') return { type, machine: machineName(versionOf(manifest.machine) + 1) }
    if (type === 'retention') return { type, seconds: seconds ?? (manifest.retentionSeconds === 2 ? 3 : 2) }
    const spare = signers.findIndex(({ starts }) => starts === 0)
    const { bls, link } = keys[spare] as SecretKeys
    const signer = signerEntry(FAKE, bls, link, `signer-${spare}`)
    return type === 'admit' ? { type, signer } : { type, signer, publicKey }
  }

  #submit(step: ReconfigurationStep): void {
    const { dice, honestMembers } = this.cluster
    const transaction = approvedByAll(this.cluster, step)
    const replica = dice
      .shuffled(honestMembers)
      .find((host) => host.replica && !host.isFrozen && !host.replica.role.passiveState)?.replica
    if (replica) this.cluster.spawn(replica.role.submit([transaction]).catch(ignoreRefusal))
  }

  /** Follows the advice in the nodes' logs for the rest of the run. */
  async attend(): Promise<void> {
    for (;;) {
      await this.cluster.sleep(RETRY_MS)
      for (const host of this.cluster.signers) {
        if (host.replica?.state === 'evicted') host.crash(false)
        if (host.replica?.role.stateLoss.lost === undefined || host.identity.isByzantine || host.hasMissedRetention)
          continue
        host.crash(false)
        host.acceptsLoss = true
        host.start()
      }
      for (const host of this.cluster.hosts) this.#discoverSigners(host)
    }
  }

  /** Lets the nodes search for the current signers for the rest of the run, but touches no node. */
  async discover(): Promise<void> {
    for (;;) {
      await this.cluster.sleep(RETRY_MS)
      for (const host of this.cluster.hosts) if (!host.isFrozen) this.#discoverSigners(host)
    }
  }

  /** Stands in for `SignerDiscovery`, which needs sockets. */
  #discoverSigners(host: Host): void {
    const { manifest, members, network } = this.cluster
    const { replica, identity } = host
    if (!replica || replica.state === 'stopped') return
    const { role, journal } = replica
    const isStuck = this.#progress.get(host) === journal.logs.count
    this.#progress.set(host, journal.logs.count)
    if (!isStuck || manifest.epoch <= (replica.laterEpoch ?? journal.manifest).epoch) return
    const hasUnknownSigners = manifest.signers.some(({ publicKey }) => signerIndexOf(journal.manifest, publicKey) < 0)
    const links = journal.manifest.signers.filter((_, signer) => role.isConnected(signer)).length
    const isNeeded =
      role instanceof Voting
        ? signerIndexOf(manifest, identity.publicKey) >= 0
          ? role.mayNeedLaterSigners(hasUnknownSigners)
          : role.mayBeEvicted
        : replica.pruningReports.suggestRetention ||
          (hasUnknownSigners && !replica.laterEpoch && links <= byzantineBoundOf(journal.manifest))
    const ownLinkKey = manifest.signers[signerIndexOf(manifest, identity.publicKey)]?.linkKey
    const witnesses = new EpochWitnesses(FAKE, journal.manifest, ownLinkKey)
    const isLastWitness = (other: Host): boolean => {
      const epochs = other.replica?.journal.epochs
      const entry = manifest.signers[signerIndexOf(manifest, other.identity.publicKey)]
      if (!entry || epochs?.manifest.epoch !== manifest.epoch || network.isCut(identity, other.identity)) return false
      return (
        witnesses.report(entry.linkKey, { changes: epochs.chain.map(({ transaction }) => transaction) }) !== undefined
      )
    }
    if (!isNeeded || !members.some(isLastWitness)) return
    this.cluster.log(host, `discovers epoch ${manifest.epoch}`)
    const evictedIn = witnesses.evictionOf(identity.publicKey, manifest)
    if (evictedIn !== undefined) host.findings.evictedIn = evictedIn
    else host.laterEpoch = manifest
    replica.options.restart()
  }
}
