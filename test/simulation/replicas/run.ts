/**
 * One seeded run of real replicas (test/simulation/README.md, *Real replicas*).
 *
 * Commits are delayed, so that batches overlap, and some fresh reads list no keys. In a fifth of
 * the runs, a Byzantine signer hides batches from readers, signs closing reports badly and offers
 * snapshots without values. In a third, it mutates its messages. `withMoves` and `withMutations`
 * add these to a seed's variation, so that a scenario can run without them.
 *
 * Half of the runs with a mutating attacker or none begin with approvals that are never executed,
 * and half of those with an eviction that is undone. The attacker then shows such lists of
 * reconfigurations to nodes in state sync, with an invented snapshot.
 */
import { inspect } from 'node:util'
import { MusigError } from '../../../src/lib/base/errors.js'
import { loadWebSockets } from '../../../src/lib/client/platform/node-websocket.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { Dice } from '../dice.js'
import { drawsOneThird } from '../one-third.js'
import {
  BYZANTINE,
  MUTATING,
  ONE_THIRD,
  type Outcome,
  PROGRESS_REQUIRED,
  type Sweep,
  type SweepOptions,
} from '../sweep-runner.js'
import { treeTraitsOf } from '../tree-variation.js'
import { Client } from './client.js'
import { Program } from './clients/program.js'
import { Users } from './clients/users.js'
import { Cluster } from './cluster.js'
import { runComingsAndGoings } from './comings-and-goings.js'
import { Faults } from './faults.js'
import type { Host } from './host.js'
import { checkJoining, checkStores } from './last-checks.js'
import { Liveness, QuorumLost, Stuck } from './liveness.js'
import { Operator } from './operator.js'
import { haveSecondThoughts } from './second-thoughts.js'
import { runSingleFaults } from './single-faults.js'
import { Subscriber } from './subscriber.js'
import { watchTrials } from './trials.js'
import {
  applyOverrides,
  drawsClientFocus,
  drawsLostStore,
  type Variation,
  variationOf,
  withClientFocus,
  withFocus,
  withLostStore,
  withMoves,
  withMutations,
  withOneThird,
  withSecondThoughts,
  withSmallShares,
  withTrees,
} from './variation.js'
import { virtualizeProcess } from './virtual-globals.js'
import { drawsHistories, WrittenHistories } from './written-histories.js'

const RUN_LIMIT_MS = 3_600_000
const START_MS = 1_000
const CALM_MS = 5_000

export const replicaSweep: Sweep = {
  description: 'Real replicas and real clients, with power losses and only a quorum healed',
  goal: 'executed transactions',
  run(seed, { trace, without, isOneThird }) {
    if (without) throw new MusigError('BAD_INPUT', `replicas cannot run without “${without}”; use npm run sweep:bugs`)
    const simulate = drawsHistories(seed) ? simulateWithHistories : simulateReplicas
    return simulate(withSmallShares(sweptVariation(seed, isOneThird)), { trace })
  },
}

export function sweptVariation(seed: number, isOneThird = drawsOneThird(seed)): Variation {
  const withTolerance = (variation: Variation) => (isOneThird ? withOneThird(variation) : variation)
  if (drawsClientFocus(seed)) return withClientFocus(withTolerance(variationOf(seed)))
  const broad = { ...withMutations(withMoves(withTrees(variationOf(seed)))), hasRealClients: true }
  return withSecondThoughts(
    drawsLostStore(seed) ? withLostStore(withTolerance(broad)) : withTolerance(withFocus(broad)),
  )
}

/** Clients call before, during and after one round of faults, after which every node is healed. */
async function clientCourse(cluster: Cluster, client: Client): Promise<void> {
  const [users, operator] = [new Users(cluster), new Operator(cluster)]
  const faults = new Faults(cluster, operator)
  cluster.spawn(operator.attend())
  await cluster.sleep(START_MS)
  cluster.spawn(client.load())
  users.start(() => client.isLoading)
  await cluster.sleep(CALM_MS)
  await faults.run()
  faults.heal([])
  await cluster.sleep(CALM_MS / 2)
  client.isLoading = false
  await users.check()
}

export async function generalCourse(cluster: Cluster, client: Client): Promise<void> {
  if (cluster.variation.hasClientFocus) return clientCourse(cluster, client)
  const { isSynchronous, isFocused, hasSubscriber, hasLastChecks, attack } = cluster.variation
  const subscriber = hasSubscriber ? new Subscriber(cluster, client) : undefined
  const users = cluster.variation.hasRealClients ? new Users(cluster) : undefined
  const operator = new Operator(cluster)
  const faults = new Faults(cluster, operator)
  cluster.spawn(operator.attend())
  if (cluster.variation.hasSecondThoughts) await haveSecondThoughts(cluster, operator)
  cluster.spawn(client.load())
  users?.start(() => client.isLoading)
  const lastVictim = await (isFocused
    ? runComingsAndGoings(cluster, client, operator, subscriber)
    : isSynchronous
      ? runSingleFaults(cluster, operator)
      : faults.run())
  // This peer can get its snapshot from the attacker, and must then follow its replacement.
  if (attack === 'mutate' && !isFocused) cluster.addPeer()
  void cluster.sleep(cluster.dice.pick([0, 3_000])).then(() => {
    client.isLoading = false
  })
  await new Liveness(cluster, client, operator, faults).check(lastVictim)
  await client.checkCommitted()
  await users?.check()
  await subscriber?.check()
  cluster.votes.check()
  if (hasLastChecks) await checkStores(cluster)
  if (hasLastChecks || isFocused) await checkJoining(cluster)
}

export async function simulateReplicas(
  variation: Variation,
  { course = generalCourse, trace }: { course?: typeof generalCourse; trace?: SweepOptions['trace'] } = {},
): Promise<Outcome> {
  // Loading a module takes real time, in which virtual time would pass.
  if (variation.hasRealClients) await loadWebSockets()
  const cluster = new Cluster(variation, trace)
  const { time, exceptions } = cluster
  const restore = applyOverrides(variation)
  const restoreProcess = variation.hasRealClients
    ? virtualizeProcess(time, new Dice(`process/${variation.seed}`))
    : undefined
  cluster.cleanUps.push(watchTrials(cluster))
  // This would end a node's process.
  process.on('unhandledRejection', cluster.fail).on('uncaughtException', cluster.fail)
  try {
    cluster.log(
      { name: 'variation' },
      JSON.stringify({ ...variation, overrides: variation.overrides.map(([, set]) => set) }),
    )
    for (const host of [...cluster.members, ...cluster.peers]) host.start()
    await time.run(Promise.race([course(cluster, new Client(cluster)), cluster.failure]), RUN_LIMIT_MS)
    return {
      ...summarize(cluster),
      verdict: exceptions.length > 0 ? 'unknown' : 'ok',
      reasons: exceptions,
      violations: [],
    }
  } catch (error) {
    if (error instanceof QuorumLost)
      return { ...summarize(cluster), verdict: 'unknown', reasons: [error.message], violations: [] }
    const isStuck = error instanceof Stuck
    const nodes = cluster.hosts.filter(({ starts }) => starts > 0).map(describe)
    const violations = [`at ${Math.round(time.now)} ms: ${(error as Error).message}`, nodes.join('\n  ')]
    return {
      ...summarize(cluster),
      verdict: isStuck ? 'stuck' : 'unsafe',
      violations: isStuck ? violations : [...violations, inspect(error)],
    }
  } finally {
    const { hosts } = cluster
    cluster.isOver = true
    for (const cleanUp of cluster.cleanUps) cleanUp()
    for (const host of hosts) host.crash(false)
    await time.run(Promise.all(hosts.map((host) => host.stop())), RUN_LIMIT_MS).finally(() => {
      process.off('unhandledRejection', cluster.fail).off('uncaughtException', cluster.fail)
      restore()
      restoreProcess?.()
      Program.stopTracking()
    })
  }
}

/** Like `simulateReplicas`, but the nodes write histories, which are verified afterwards. */
async function simulateWithHistories(
  variation: Variation,
  { trace }: { trace?: SweepOptions['trace'] } = {},
): Promise<Outcome> {
  let written: WrittenHistories | undefined
  const course: typeof generalCourse = async (cluster, client) => {
    written = new WrittenHistories(cluster)
    await generalCourse(cluster, client)
    await written.collect()
  }
  const outcome = await simulateReplicas({ ...variation, writesHistory: true }, { course, trace })
  return written?.verify(outcome) ?? outcome
}

function summarize({
  history,
  manifest,
  hosts,
  totals,
  traits,
  variation,
}: Cluster): Pick<Outcome, 'count' | 'totals' | 'traits'> {
  const restarts = hosts.reduce((sum, { starts }) => sum + Math.max(0, starts - 1), 0)
  // The run's overrides are still applied to the thresholds.
  const trees = { isWide: variation.fanout === LIMITS.signers, treeBytes: variation.treeBytes, thresholds: {} }
  return {
    count: history.results.size,
    totals: { transactions: history.results.size, epochs: manifest.epoch, restarts, ...totals },
    traits: {
      ...traits,
      ...treeTraitsOf(trees, variation.n),
      [`${variation.n} signers`]: true,
      [ONE_THIRD]: manifest.hasLockRound,
      'the synchrony guard': variation.deltaMs > 0,
      [BYZANTINE]: variation.attack !== undefined,
      [MUTATING]: variation.attack === 'mutate',
      'more than f_a Byzantine signers': variation.isSynchronous,
      'a focus': variation.isFocused,
      'a focus on clients': variation.hasClientFocus,
      'a subscriber': variation.hasSubscriber,
      // A run without an honest quorum is inconclusive.
      [PROGRESS_REQUIRED]: true,
      'fair order': variation.isFair,
      'a peer': variation.peers > 0,
      retention: manifest.retentionSeconds !== undefined,
      pruning: hosts.some(({ replica }) => replica?.store.first),
    },
  }
}

function describe({ name, replica, isUp, isFrozen, identity }: Host): string {
  if (!replica) return `${name}: ${isUp ? 'restarting' : 'down'}`
  const { state, journal, executor } = replica
  return `${name}${identity.isByzantine ? ' (Byzantine)' : ''}: ${isFrozen ? 'frozen, ' : ''}${state} in epoch ${journal.manifest.epoch}, ${[...journal.unexecutedBatches()].length} open, ${executor.executedBatches} executed, ${journal.pruned} pruned`
}
