/**
 * After the faults, only a quorum of honest signers is healed. It must serve, execute what it has
 * accepted, and replace a missing signer, while the others stay dead or keep attacking.
 */
import { relayWindowOf } from '../../../src/lib/protocol/core/fair/arrival-pool.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import { THRESHOLDS } from '../../../src/lib/protocol/model/thresholds.js'
import { byzantineBoundOf } from '../../../src/lib/protocol/model/witnesses.js'
import { type Client, KEYS } from './client.js'
import type { Cluster } from './cluster.js'
import type { Faults } from './faults.js'
import type { Host } from './host.js'
import type { Operator } from './operator.js'
import { endsInTime } from './step-limit.js'
import { DELTA_MS } from './variation.js'
import { contestedBatches, needsWithheldReport } from './withheld-report.js'

/** The time for each step. One silent source of a snapshot costs 90 s. */
const BOUND_MS = 200_000
/** In a run with a focus, no signer needs a snapshot before a write succeeds. */
const FOCUSED_WRITE_MS = 60_000
/** The time for an accepted transaction once the cluster serves. One that expires sooner may lapse. */
const ACCEPTED_MS = 30_000
/** The time for each batch of relayed transactions that fair order must execute first. */
const RELAYED_BATCH_MS = 250
const RETRY_MS = 500
const REAL_MAX_MISSING_BATCHES = THRESHOLDS.maxMissingBatches
const REAL_PART_BYTES = LIMITS.partBytes
/** The round trips for this many parts of a snapshot can take half of the time for a step. */
const MANY_PARTS = BOUND_MS / 2 / (2 * DELTA_MS)

export class Stuck extends Error {}

/** Ends a run in a documented exception whose only way out is a new cluster. */
export class QuorumLost extends Error {}

export class Liveness {
  #dead: Host[] = []

  constructor(
    private readonly cluster: Cluster,
    private readonly client: Client,
    private readonly operator: Operator,
    private readonly faults: Faults,
  ) {}

  async check(lastVictim: Host): Promise<void> {
    this.cluster.network.stallShare = 0
    await this.checkWithout(await this.#chooseDead(lastVictim))
  }

  /** Heals all other nodes, and checks them. */
  async checkWithout(dead: Host[]): Promise<void> {
    const { cluster, operator } = this
    this.#dead = dead
    for (const host of dead) cluster.log(host, 'STAYS DEAD')
    this.faults.heal(dead)
    await this.#serve('after the faults')
    await this.#executeAccepted()
    const missing = cluster.members.find((host) => this.#dead.includes(host) || host.identity.isByzantine)
    if (missing && !cluster.variation.isFocused) {
      await this.#expect(`${missing.name} is not replaced`, operator.reconfigure('replace', missing))
      await this.#serve('after the replacement')
    }
    await this.#expect('a node proves no current value', Promise.all(this.#running.map((host) => this.#read(host))))
    await this.#converge('at the end')
  }

  get #running(): Host[] {
    return [...this.cluster.honestMembers, ...this.cluster.peers].filter(({ isUp }) => isUp)
  }

  async #chooseDead(lastVictim: Host): Promise<Host[]> {
    const { cluster, faults } = this
    const lost = () => cluster.members.filter(({ hasLostStore }) => hasLostStore)
    // Recovery from a lost store needs a quorum of the others. Until then, the signer counts as down.
    if (lost().length > 0 && cluster.dice.chance(0.7)) {
      faults.heal([])
      await this.#expect(
        'a signer does not recover from a lost store',
        this.#until(() => lost().length === 0),
      )
    }
    const { dice, genesis, variation, signers, honestMembers } = cluster
    const candidates = new Set([
      ...signers.filter(({ hasLostStore }) => hasLostStore),
      ...honestMembers.filter((host) => host === lastVictim && dice.chance(0.8)),
      ...dice.shuffled(honestMembers.filter(({ starts }) => starts > 0)),
    ])
    return [...candidates].slice(0, genesis.crashBound - (variation.attack ? 1 : 0))
  }

  async #serve(when: string): Promise<void> {
    const boundMs = this.cluster.variation.isFocused ? FOCUSED_WRITE_MS : BOUND_MS
    await this.#expect(`${when}, no write succeeds`, this.#write(), boundMs)
    await this.#expect(
      `${when}, a reconfiguration does not succeed`,
      this.#until(() => !this.operator.isBusy),
    )
    await this.#converge(when)
  }

  /** Writes to all shared keys until a receipt is verified. */
  async #write(): Promise<void> {
    const { cluster, client } = this
    for (let write = client.newWrite(KEYS); ; await cluster.sleep(RETRY_MS)) {
      if (cluster.time.now > write.expiresAt || cluster.history.results.has(write.txId)) write = client.newWrite(KEYS)
      const isVerified = await client.write(cluster.dice.pick(cluster.honestMembers), [write])
      if (isVerified && cluster.history.results.get(write.txId)?.receipt?.ok) return
    }
  }

  async #read(host: Host): Promise<void> {
    const { cluster, client } = this
    while (!(await client.read(host, cluster.dice.pick(KEYS), true))?.isVerified) await cluster.sleep(RETRY_MS)
  }

  async #executeAccepted(): Promise<void> {
    const { cluster, client } = this
    const owed = client.writes.filter(({ expiresAt }) => expiresAt > cluster.time.now + ACCEPTED_MS)
    const findMissing = () =>
      owed.find(
        ({ txId, acceptedBy }) =>
          !cluster.history.results.has(txId) &&
          this.#running.some(({ replica }) => replica && acceptedBy.includes(replica)),
      )
    // A Byzantine signer can fill its quota (REPORT-5), which takes long to drain in tiny batches.
    const { isFair, attack, batchSize } = cluster.variation
    const relayed = isFair && attack ? 2 * relayWindowOf(cluster.manifest.n).count : 0
    if (!(await cluster.within(ACCEPTED_MS + (relayed / batchSize) * RELAYED_BATCH_MS, () => !findMissing())))
      throw new Stuck(`the accepted transaction ${findMissing()?.txId} is not executed`)
  }

  async #converge(when: string): Promise<void> {
    const hasConverged = () => this.cluster.haveCaughtUp(this.#running)
    await this.#expect(`${when}, a node does not catch up`, this.#until(hasConverged))
  }

  #until(holds: () => boolean): Promise<boolean> {
    return this.cluster.within(Number.POSITIVE_INFINITY, holds)
  }

  async #expect(failure: string, work: Promise<unknown>, boundMs = BOUND_MS): Promise<void> {
    while (!(await endsInTime(this.cluster, work, boundMs))) {
      const exception = this.#takeWayOut() ?? this.#restoreMissingLimit() ?? this.#restorePartSize()
      if (!exception) throw new Stuck(failure)
      this.cluster.log({ name: 'operator' }, `${failure}: ${exception}`)
      this.cluster.exceptions.push(exception)
    }
  }

  /**
   * Whether the latest batch removed a signer, more of the previous signers are gone than may be
   * down, and at most f of the rest have the state or can still fetch its batches.
   */
  get #isHandoverLost(): boolean {
    const { manifest, honestMembers, history } = this.cluster
    const running = honestMembers.flatMap(({ replica, hasLostStore, identity: { publicKey } }) =>
      replica && !hasLostStore ? { journal: replica.journal, publicKey } : [],
    )
    const current = running.map(({ journal }) => journal).filter((journal) => journal.manifest.epoch === manifest.epoch)
    const previous = current[0]?.epochs.manifests.at(-2)
    if (!previous || history.batches.size !== current[0]?.epochStartPosition) return false
    if (previous.signers.every(({ publicKey }) => signerIndexOf(manifest, publicKey) >= 0)) return false
    const remaining = running.filter(({ publicKey }) => signerIndexOf(previous, publicKey) >= 0)
    const pruned = Math.max(...current.map((journal) => journal.pruned))
    const holders = running.filter(({ journal }) => current.includes(journal) || journal.logs.count > pruned)
    return pruned > 0 && remaining.length < previous.quorum && holders.length <= byzantineBoundOf(manifest)
  }

  /** Recognizes a row of protocol/waiting.md, *Where a quorum is not enough*, and does what it says. */
  #takeWayOut(): string | undefined {
    const { members, honestMembers, manifest } = this.cluster
    if (this.#isHandoverLost) {
      const exception = 'a running signer was removed while another was left behind, and a third failed'
      if (this.#dead.every(({ hasLostStore }) => hasLostStore)) throw new QuorumLost(exception)
      this.#dead = []
      this.faults.heal([])
      return exception
    }
    const attacker = members.find(({ identity, isUp }) => identity.isByzantine && isUp)
    const contested = contestedBatches(honestMembers.flatMap(({ replica }) => replica ?? []))
    if (!attacker || !contested.some((standings) => needsWithheldReport(manifest, standings))) return undefined
    attacker.crash(false)
    return 'a connected signer withholds its report about a contested batch'
  }

  /**
   * A run may lower the limit of RESTART-12 below the few batches that wait for a contested one.
   * The others then cannot come within that limit of a restarted signer, as they can in reality.
   */
  #restoreMissingLimit(): string | undefined {
    const replicas = this.cluster.honestMembers.flatMap(({ replica }) => replica ?? [])
    const least = Math.min(...replicas.map(({ journal }) => journal.logs.count))
    const isTooFarAhead = replicas.some(
      ({ state, journal }) => state === 'verifying-log' && journal.logs.count - least >= THRESHOLDS.maxMissingBatches,
    )
    if (!isTooFarAhead) return undefined
    Object.assign(THRESHOLDS, { maxMissingBatches: REAL_MAX_MISSING_BATCHES })
    return 'a restarted signer is further ahead than the lowered limit of its log verification'
  }

  /** A run may lower the size of a part so far that a download needs thousands of round trips. */
  #restorePartSize(): string | undefined {
    const downloading = this.#running.filter(({ replica }) => replica?.stateSync.progress?.phase === 'fetching')
    const isLong = ({ replica }: Host) => (replica?.stateSync.progress?.bytes ?? 0) > MANY_PARTS * LIMITS.partBytes
    if (LIMITS.partBytes === REAL_PART_BYTES || !downloading.some(isLong)) return undefined
    for (const host of downloading) host.crash(false)
    Object.assign(LIMITS, { partBytes: REAL_PART_BYTES })
    for (const host of downloading) host.start()
    return 'a snapshot takes too many parts of the lowered size'
  }
}
