/**
 * Short scripted tests of real replicas in virtual time (test/simulation/README.md,
 * *Scenarios*). The simulation's checkers of safety and durability run throughout.
 */
import assert from 'node:assert/strict'
import { fakeEd25519 } from '../../../src/lib/base/bls/fake-signatures.js'
import { platform } from '../../../src/lib/client/platform/node.js'
import type { ReplicaState } from '../../../src/lib/node/replica/life-cycle.js'
import type { Replica } from '../../../src/lib/node/replica/replica.js'
import type { Voting } from '../../../src/lib/node/replica/voting/voting.js'
import { CACHE_PAGES } from '../../../src/lib/node/storage/index-file.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import type { TraceLine } from '../../../src/lib/simulator/format-event-trace.js'
import { type Client, resultAt, type Write } from './client.js'
import type { Cluster } from './cluster.js'
import type { Host } from './host.js'
import { Operator, type StepType } from './operator.js'
import { simulateReplicas } from './run.js'
import { type Variation, variationOf } from './variation.js'
import { File } from './virtual-files.js'

/** A signer's number, which no reconfiguration changes, or a peer. New signers follow the first n. */
export type NodeName = number | `peer ${number}`

/** A cluster with retention and without the guard, on a fast network, with the real thresholds. */
const DEFAULTS = {
  seed: 1,
  n: 5,
  peers: 0,
  retentionSeconds: 3600,
  snapshotEvery: 0,
  deltaMs: 0,
  timeBoundMs: 10_000,
  isFair: false,
  attack: undefined,
  fanout: 8,
  hopTimeoutMs: 400,
  batchSize: 100,
  hasSigningThread: false,
  lateShare: 0,
  stallShare: 0,
  checkpointWork: [undefined],
} satisfies Partial<Variation>

/** The virtual time within which an expectation must hold. One silent snapshot source costs 90 s. */
const LIMIT_MS = 120_000
const RETRY_MS = 500
const SHOWN_LOG_LINES = 5

/** Starts a cluster, waits until it runs, and plays a script. A failure describes every node. */
export async function scenario(settings: Partial<Variation>, script: (s: Scenario) => Promise<void>): Promise<void> {
  const overrides: Variation['overrides'] = [
    [CACHE_PAGES, { min: 256, max: 256 }],
    [platform, { nativeEd25519: fakeEd25519 }],
    ...(settings.overrides ?? []),
  ]
  const variation = { ...variationOf(DEFAULTS.seed), ...DEFAULTS, ...settings, overrides }
  const trace: TraceLine[] = []
  let played: Cluster | undefined
  const course = async (cluster: Cluster, client: Client) => {
    const s = new Scenario(cluster, client, trace)
    played = cluster
    await s.expectCaughtUp()
    await script(s)
  }
  const onLine = (line: TraceLine) => !played?.isOver && /^\w+ \d+: /.test(line.what) && trace.push(line)
  const { violations } = await simulateReplicas(variation, { course, trace: onLine })
  if (violations.length === 0) return
  const lastLines = played?.hosts.flatMap((host) => logOf(host, trace).slice(-SHOWN_LOG_LINES)) ?? []
  throw new Error([...violations, 'The last lines of each log:', ...lastLines].join('\n  '))
}

function logOf({ name }: Host, trace: readonly TraceLine[]): string[] {
  return trace
    .filter(({ what }) => what.startsWith(`${name}: `))
    .map(({ at, what, data }) => `${Math.round(at)} ms, ${what} ${JSON.stringify(data) ?? ''}`)
}

/** Virtual time passes only while the script awaits one of these methods. */
export class Scenario {
  readonly #operator: Operator

  constructor(
    readonly cluster: Cluster,
    readonly client: Client,
    private readonly trace: readonly TraceLine[],
  ) {
    this.#operator = new Operator(cluster)
    cluster.spawn(this.#operator.discover())
  }

  host(node: number): Host<Voting>
  host(node: NodeName): Host
  host(node: NodeName): Host {
    const name = typeof node === 'number' ? `signer ${node}` : node
    return this.cluster.hosts.find((host) => host.name === name) ?? assert.fail(`there is no ${name}`)
  }

  /** The node's current replica. A restart or a state sync replaces it. */
  replica(node: NodeName): Replica {
    const { replica, name } = this.host(node)
    return replica ?? assert.fail(`${name} does not run`)
  }

  /** Starts nodes that are down, and waits until each has opened its store or has failed. */
  async start(...nodes: NodeName[]): Promise<void> {
    const hosts = this.#hosts(nodes)
    for (const host of hosts) host.start()
    await this.expect('the nodes open their stores', () => hosts.every(({ replica, isUp }) => replica || !isUp))
  }

  /** Stops nodes cleanly, like SIGTERM. */
  async stop(...nodes: NodeName[]): Promise<void> {
    await this.#await('the nodes stop', Promise.all(this.#hosts(nodes).map((host) => host.stop())))
  }

  /** Like SIGKILL: what the process has written stays on its disk. */
  kill(...nodes: NodeName[]): void {
    for (const host of this.#hosts(nodes)) host.crash(false)
  }

  /** Kills nodes. Most of what they have not synced is lost, and so are their frames in flight. */
  losePower(...nodes: NodeName[]): void {
    for (const host of this.#hosts(nodes)) host.crash(true)
  }

  /**
   * Ends a node at its next moment that matches, and resolves with that moment. Examples are
   * `record vote`, `send certificate`, `state state-sync`, `disk sync` and `renamed store/base.new`.
   */
  crashAt(node: NodeName, aim: string | ((moment: string) => boolean), { losesPower = false } = {}): Promise<string> {
    const victim = this.host(node)
    const crash = new Promise<string>((resolve) => {
      const watcher = (host: Host, moment: string) => {
        if (host !== victim || !(typeof aim === 'string' ? moment === aim : aim(moment))) return
        this.cluster.watchers.delete(watcher)
        host.crash(losesPower)
        resolve(moment)
      }
      this.cluster.watchers.add(watcher)
    })
    return this.#await(`${victim.name} reaches the moment ${aim}`, crash)
  }

  /** Like SIGSTOP: the links stay open, and timers and frames wait for `thaw`. */
  freeze(...nodes: NodeName[]): void {
    for (const host of this.#hosts(nodes)) host.freeze()
  }

  thaw(...nodes: NodeName[]): void {
    for (const host of this.#hosts(nodes)) host.thaw()
  }

  /** Separates these nodes from all others, and ends any earlier partition. */
  cutOff(...nodes: NodeName[]): void {
    this.cluster.network.partition(this.#hosts(nodes).map(({ identity }) => identity))
  }

  reconnect(): void {
    this.cutOff()
  }

  /** The names in a node's store. */
  files(node: NodeName): string[] {
    return [...this.host(node).store.entries.keys()].sort()
  }

  /** Damages a file of a node's store. From then on, the node may refuse it, and logs `FAILS`. */
  damage(node: NodeName, name: string, how: 'flip a bit' | 'truncate' | 'delete' = 'flip a bit'): void {
    const host = this.host(node)
    const file = host.store.entries.get(name) ?? assert.fail(`${host.name} has no ${name}, only ${this.files(node)}`)
    host.isDamaged = true
    if (how === 'delete') {
      host.store.entries.delete(name)
      return host.store.sync()
    }
    assert.ok(file instanceof File && file.size > 0, `${name} is empty or a folder, so it can only be deleted`)
    const [middle, byte] = [Math.floor(file.size / 2), new Uint8Array(1)]
    file.read(byte, middle)
    if (how === 'truncate') file.resize(middle)
    else
      file.write(
        byte.map((value) => value ^ 1),
        middle,
      )
    file.sync()
  }

  /** Kills a node and deletes its store. A signer's next start has `--accept-lost-history`. */
  loseStore(node: NodeName): void {
    this.host(node).loseStore()
  }

  /** Carries out an operator's step, and starts the signer that it adds. */
  async reconfigure(type: 'evict' | 'replace', leaving: number): Promise<void>
  async reconfigure(type: Exclude<StepType, 'evict' | 'replace'>): Promise<void>
  async reconfigure(type: StepType, leaving = 0): Promise<void> {
    await this.#await(`the step “${type}” takes effect`, this.#operator.reconfigure(type, this.host(leaving)))
  }

  /** Sends a new transaction to a signer once, and does not wait. */
  submit(to: number, keys = ['hot']): Write {
    const write = this.client.newWrite(keys)
    this.cluster.spawn(this.client.write(this.host(to), [write]))
    return write
  }

  /** Sends a new transaction to a signer until the client has verified its successful receipt. */
  async commit(to: number, keys = ['hot']): Promise<Write> {
    const write = this.client.newWrite(keys)
    await this.#retry(`signer ${to} commits a transaction`, () => this.client.write(this.host(to), [write]))
    assert.ok(this.cluster.history.results.get(write.txId)?.receipt?.ok, 'the transaction has expired')
    return write
  }

  /** Repeats a fresh read until the client has verified it. The value must be the current one. */
  async read(from: NodeName, key = 'hot'): Promise<void> {
    const host = this.host(from)
    await this.#retry(`${host.name} proves ${key}`, async () => (await this.client.read(host, key, true))?.isVerified)
  }

  /**
   * Commits through a signer until all signers that it can reach have pruned the history so far,
   * and one more batch. This needs a `retentionSeconds` of a few seconds, or `snapshotEvery`.
   */
  async commitUntilPruned(to: number): Promise<void> {
    const executed = this.cluster.history.batches.size
    await this.#retry('the signers prune', async () => {
      await this.commit(to)
      const signers = this.#reachable(this.cluster.honestMembers, this.host(to)).filter(({ isArchive }) => !isArchive)
      return signers.every(({ replica }) => replica && replica.journal.pruned > executed)
    })
  }

  /** Returns a node's result for an executed transaction, which must match the history. */
  checkResult(node: NodeName, { txId }: Write): TransactionResult {
    const result = resultAt(this.replica(node), txId)
    assert.equal(result.status, 'executed')
    this.cluster.history.checkResult(txId, result)
    return result
  }

  advance(delayMs: number): Promise<void> {
    return this.cluster.sleep(delayMs)
  }

  /** Advances time until a condition holds. */
  async expect(what: string, holds: () => unknown, limitMs = LIMIT_MS): Promise<void> {
    if (!(await this.cluster.within(limitMs, () => Boolean(holds())))) throw unmet(what, limitMs)
  }

  async expectState(node: NodeName, state: ReplicaState | 'down'): Promise<void> {
    const host = this.host(node)
    await this.expect(`${host.name} is ${state}`, () => (host.isUp ? host.replica?.state : 'down') === state)
  }

  /** Also matches earlier lines, and their fields as JSON. */
  async expectLog(node: NodeName, pattern: RegExp): Promise<void> {
    const host = this.host(node)
    await this.expect(`${host.name} logs ${pattern}`, () => logOf(host, this.trace).some((line) => pattern.test(line)))
  }

  async expectExecuted({ txId }: Write): Promise<void> {
    await this.expect(`${txId} is executed`, () => this.cluster.history.results.has(txId))
  }

  /** Expects nodes to run with the same, latest state. The default is all honest ones that are up. */
  async expectCaughtUp(...nodes: NodeName[]): Promise<void> {
    const { cluster } = this
    const hosts = () =>
      nodes.length > 0 ? this.#hosts(nodes) : [...cluster.honestMembers, ...cluster.peers].filter(({ isUp }) => isUp)
    await this.expect('the nodes catch up', () => cluster.haveCaughtUp(hosts()))
  }

  #hosts(nodes: readonly NodeName[]): Host[] {
    return nodes.map((node) => this.host(node))
  }

  #reachable(hosts: readonly Host[], from: Host): Host[] {
    const { network } = this.cluster
    return hosts.filter(({ isUp, isFrozen, identity }) => isUp && !isFrozen && !network.isCut(identity, from.identity))
  }

  #retry(what: string, attempt: () => Promise<unknown>): Promise<void> {
    const repeat = async () => {
      while (!(await attempt())) await this.advance(RETRY_MS)
    }
    return this.#await(what, repeat())
  }

  #await<T>(what: string, work: Promise<T>): Promise<T> {
    const error = unmet(what, LIMIT_MS)
    return Promise.race([work, this.advance(LIMIT_MS).then(() => Promise.reject(error))])
  }
}

function unmet(what: string, limitMs: number): Error {
  return new Error(`expected within ${limitMs / 1000} s: ${what}`)
}
