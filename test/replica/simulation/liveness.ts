/**
 * After the faults, only a quorum of honest signers is healed. It must serve, execute what it has
 * accepted, and replace a missing signer, while the others stay dead or keep attacking.
 */
import assert from 'node:assert/strict'
import { type Client, KEYS } from './client.js'
import type { Cluster } from './cluster.js'
import type { Faults } from './faults.js'
import type { Host } from './host.js'
import { byzantineBoundOf, type Operator } from './operator.js'

/** The time for each step. One silent source of a snapshot costs 90 s. */
const BOUND_MS = 200_000
/** The time for an accepted transaction once the cluster serves. One that expires sooner may lapse. */
const ACCEPTED_MS = 30_000
const RETRY_MS = 500

export class Stuck extends Error {}

export class Liveness {
  #dead: Host[] = []

  constructor(
    private readonly cluster: Cluster,
    private readonly client: Client,
    private readonly operator: Operator,
    private readonly faults: Faults,
  ) {}

  async check(lastVictim: Host): Promise<void> {
    const { cluster, operator } = this
    cluster.network.stallShare = 0
    await this.#healQuorum(lastVictim)
    await this.#serve('after the faults')
    await this.#executeAccepted()
    const missing = cluster.members.find((host) => this.#dead.includes(host) || host.identity.isByzantine)
    if (missing) {
      await this.#expect(`${missing.name} is not replaced`, operator.reconfigure('replace', missing))
      await this.#serve('after the replacement')
    }
    await this.#expect('a node proves no current value', Promise.all(this.#running.map((host) => this.#read(host))))
    await this.#converge('at the end')
  }

  get #running(): Host[] {
    return [...this.cluster.honestMembers, ...this.cluster.peers].filter(({ isUp }) => isUp)
  }

  async #healQuorum(lastVictim: Host): Promise<void> {
    const { cluster, faults } = this
    const lost = () => cluster.members.filter(({ hasLostStore }) => hasLostStore)
    // Recovery from a lost store needs every signer. Until then, the signer counts as down.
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
    this.#dead = [...candidates].slice(0, genesis.crashBound - (variation.attack ? 1 : 0))
    for (const host of this.#dead) cluster.log(host, 'STAYS DEAD')
    faults.heal(this.#dead)
  }

  async #serve(when: string): Promise<void> {
    await this.#expect(`${when}, no write succeeds`, this.#write())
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
    if (!(await cluster.within(ACCEPTED_MS, () => !findMissing())))
      throw new Stuck(`the accepted transaction ${findMissing()?.txId} is not executed`)
  }

  async #converge(when: string): Promise<void> {
    const hasConverged = (): boolean => {
      const replicas = this.#running.map(({ replica }) => replica)
      if (!replicas.every((replica) => replica?.state === 'running' && replica.executor.queue.lag === 0)) return false
      if (!replicas.every((replica) => replica?.executor.executedBatches === this.cluster.history.batches.size))
        return false
      assert.equal(new Set(replicas.map((replica) => replica?.executor.machineDigest)).size, 1, 'the states differ')
      return true
    }
    await this.#expect(`${when}, a node does not catch up`, this.#until(hasConverged))
  }

  #until(holds: () => boolean): Promise<boolean> {
    return this.cluster.within(Number.POSITIVE_INFINITY, holds)
  }

  async #expect(failure: string, work: Promise<unknown>): Promise<void> {
    while (!(await Promise.race([work.then(() => true), this.cluster.sleep(BOUND_MS)]))) {
      const exception = this.#takeWayOut()
      if (!exception) throw new Stuck(failure)
      this.cluster.log({ name: 'operator' }, `${failure}: ${exception}`)
      this.cluster.exceptions.push(exception)
    }
  }

  /** Recognizes a row of protocol/waiting.md, *Where a quorum is not enough*, and does what it says. */
  #takeWayOut(): string | undefined {
    const { manifest, genesis, members, honestMembers, signers } = this.cluster
    const hasRemovedSigner = signers.some(
      (host) => host.starts > 0 && !members.includes(host) && !this.#dead.includes(host),
    )
    const bound = byzantineBoundOf(manifest)
    const current = honestMembers.filter(({ replica }) => replica && replica.state !== 'state-sync')
    if ((hasRemovedSigner || bound > byzantineBoundOf(genesis)) && this.#dead.length > 0 && current.length <= bound) {
      this.#dead = []
      this.faults.heal([])
      return 'too few current signers remain to confirm a snapshot'
    }
    const attacker = members.find(({ identity, isUp }) => identity.isByzantine && isUp)
    const open = honestMembers.flatMap(({ replica }) => [...(replica?.journal.unexecutedBatches() ?? [])])
    if (
      !attacker ||
      !open.some(({ batch, lock, committed }) => lock && !committed && this.cluster.history.batches.has(batch.id))
    )
      return undefined
    attacker.crash(false)
    return 'a connected signer withholds its report about a contested batch'
  }
}
