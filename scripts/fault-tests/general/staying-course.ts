/**
 * The sweep `staying`. It checks the bound of the backstop (protocol/backstop.md): f signers attack
 * for the whole run, and a write and their replacement each have a deadline meanwhile. Some
 * runs also check how much of the throughput remains.
 */
import { present } from '../../../src/lib/base/errors.js'
import { deploymentTiming } from '../../../src/lib/cluster/default-timeouts.js'
import { isFence } from '../../../src/lib/core/model/dependency-keys.js'
import { batchIdOf, type Message } from '../../../src/lib/core/model/message.js'
import { Adversary } from './adversary.js'
import { type Cluster, honestHosts, type Script, spawn, until } from './cluster.js'
import { CostlyWork } from './costly-work.js'
import { Dice } from './dice.js'
import type { Forger } from './forger.js'
import { FalseLogs, WithheldCertificates } from './hiders.js'
import { Monitor } from './monitor.js'
import { Pacer } from './pacer.js'
import { obtainFence } from './preparer.js'
import { LATE_MS, type Scheduler } from './scheduler.js'
import { ATTACKED_KEY, Stayer } from './stayer.js'
import { SlowRoots, ThroughputFloor } from './throughput-floor.js'
import { type Variation, variationOf } from './variation.js'

/** By the number of signers. */
const BOUNDS_MS: Readonly<Record<number, number>> = { 4: 150_000, 5: 165_000, 6: 180_000, 7: 400_000 }
const KNOWN_ATTACK_MS = 60_000
const UNRELATED_KEY_MS = 20_000
/** The bounds assume that one cut is enough to recover from whatever the attackers have left. */
const CUT_MS = 9000
/** Lower seeds never draw the attacks of `hiders.ts`, because tests refer to their runs. */
const FIRST_SEED_WITH_HIDERS = 15_400_000_000
const HIDERS = { 'false logs': FalseLogs, 'withheld certificates': WithheldCertificates }
/** Lower seeds measure with hops of 45 ms and the local timeouts, because tests refer to their runs. */
export const FIRST_SEED_WITH_LATENCIES = 17_000_000_000
/** The promise begins at 5 ms, where the fixed waits weigh most. */
const HOPS_MS = [5, 5, 5, 6, 8, 12, 20, 45, 100]

/** Returns the one-way latency of a measured run, and the `--distance` of its manifest. */
export function latencyOf(seed: number): { hopMs: number; distanceMs: number } {
  if (seed < FIRST_SEED_WITH_LATENCIES || !stayingPlanOf(seed).isMeasured) return { hopMs: LATE_MS, distanceMs: 0 }
  const dice = new Dice(`latency/${seed}`)
  const hopMs = dice.pick(HOPS_MS)
  return { hopMs, distanceMs: dice.pick([0, hopMs, 2 * hopMs]) }
}

export function stayingPlanOf(seed: number) {
  const dice = new Dice(`staying/${seed}`)
  const isJammed = dice.chance(0.5)
  const hasStock = !isJammed || dice.chance(0.5)
  const plan = {
    n: dice.pick([4, 4, 4, 4, 4, 7, 7, dice.pick([5, 6])]),
    /** Stands for an unknown attack: a signer misses these messages while it hears an attacker. */
    jammedType: isJammed ? dice.pick(['order', 'lock', 'endorse', 'accept'] as const) : undefined,
    /** The others are silent except for their attacks, and so leave no fast path. */
    hasMutations: !isJammed && dice.chance(0.4),
    hasStock,
    isCostly: hasStock && dice.chance(0.4),
    hasFence: dice.chance(0.3),
    hasPacer: dice.chance(0.5),
    /** When the operators order their signers to ignore the attackers, if they do. */
    orderAfterMs: dice.chance(0.25) ? dice.upTo(isJammed ? 60_000 : 5000) : undefined,
  }
  // The backstop only ends an unknown attack again and again, and a fence ends the attackers' epoch.
  const isMeasured = !isJammed && !plan.hasFence
  /** The delay of each step, if the attackers are only slow root signers. */
  const slowStepMs = isMeasured && dice.chance(0.5) ? dice.pick([100, 300, 600, 1000]) : undefined
  if (seed < FIRST_SEED_WITH_HIDERS || dice.chance(0.7)) return { ...plan, isMeasured, slowStepMs, hiding: undefined }
  return {
    ...{ ...plan, jammedType: undefined, hasMutations: false, hasStock: false, isCostly: false, hasFence: false },
    ...{ orderAfterMs: undefined, isMeasured: true, slowStepMs: undefined },
    /** The attack, if the attackers only keep some signers behind. */
    hiding: dice.pick(['false logs', 'withheld certificates'] as const),
  }
}

/** The bound holds for the real timeouts and limits, so only the shares are lowered. */
export function stayingVariationOf(seed: number): Variation {
  const { n, hasMutations, isCostly, isMeasured, slowStepMs } = stayingPlanOf(seed)
  const broad = variationOf(seed, true, n)
  const timing = deploymentTiming(latencyOf(seed).distanceMs)
  return {
    ...broad,
    scenario: {
      ...broad.scenario,
      ...{ liars: Math.floor((n - 1) / 3), lie: 'mislead-peers', order: 'default' },
      // With retention, a client replaces its transaction, so the measurement could not follow it.
      ...{ retentionSeconds: isCostly || isMeasured || seed % 2 === 0 ? 0 : 86_400, peers: 0 },
      // The rota needs the wall clock. Unlike a replica, the simulator may otherwise withhold it.
      timeBoundMs: 10_000,
    },
    hasShares: true,
    // The batches of a slow root signer would never fit a lowered share, so its attack would not happen.
    ...{ timing, limits: {}, thresholds: isCostly && slowStepMs === undefined ? { rootShare: 32 } : {} },
    moves: { ...broad.moves, hasMutations },
  }
}

export function* stayingCourse(cluster: Cluster, { scenario }: Variation, scheduler: Scheduler): Script {
  const plan = stayingPlanOf(scenario.seed)
  const dice = new Dice(`course/${scenario.seed}`)
  const adversary = new Adversary(cluster, new Dice(`adversary/${scenario.seed}`), scheduler)
  const write = (key: string) => cluster.submit(dice.pick(honestHosts(cluster)), [key])
  cluster.observers.add(new Monitor(cluster))
  cluster.avoidByzantineSigners()
  const work = new CostlyWork(cluster, plan.isCostly)
  cluster.observers.add(work)
  if (plan.isCostly) spawn(cluster, work.run())
  const { hopMs } = latencyOf(scenario.seed)
  scheduler.lateMs = hopMs
  scheduler.heal()
  // Mutations would lower the healthy throughput, and the floor with it.
  scheduler.areMutationsPaused = plan.isMeasured
  write(ATTACKED_KEY)
  // The attack may begin in any turn of the rota.
  const boundMs = present(BOUNDS_MS[plan.n], 'a bound')
  yield 10_000 + dice.upTo(boundMs)
  const floor = plan.isMeasured && new ThroughputFloor(cluster, dice.pick(honestHosts(cluster)))
  // With equal delays, two measurements differ only by the attack.
  scheduler.isStalling = plan.isMeasured
  if (floor) yield* floor.measureHealthy(hopMs)
  scheduler.areMutationsPaused = false
  const slowRoots = plan.slowStepMs !== undefined && new SlowRoots(cluster, plan.slowStepMs)
  const onlyAttack = plan.hiding ? new HIDERS[plan.hiding](cluster, dice) : slowRoots
  if (floor && onlyAttack) {
    cluster.observers.add(onlyAttack)
    spawn(cluster, onlyAttack.run())
    spawn(cluster, checkSuspects(cluster))
    yield* floor.check()
    cluster.reconfigure('replace', dice.pick([...cluster.byzantine]))
    return yield* serves(cluster, KNOWN_ATTACK_MS, 'during the attack')
  }
  const forger = present(adversary.forger, 'a Byzantine signer')
  // The adversary's own attacks leave evidence, which spares the honest signers the rota.
  cluster.observers.add(plan.hasMutations ? adversary : forger)
  const stayer = new Stayer(forger, plan.isCostly)
  scheduler.areAttackersSilent = !plan.hasMutations
  scheduler.isJammed = (to, message) => isJammed(forger, plan.jammedType, to, message)
  const attacks = [...(plan.hasStock ? [stayer] : []), ...(plan.hasPacer ? [new Pacer(cluster, adversary, dice)] : [])]
  for (const attack of attacks) {
    cluster.observers.add(attack)
    spawn(cluster, attack.run())
  }
  spawn(cluster, checkSuspects(cluster))
  if (floor) yield* floor.check()
  scheduler.isStalling = false
  yield dice.upTo(plan.isCostly ? 40_000 : 6000)
  const limitMs = plan.jammedType ? boundMs : KNOWN_ATTACK_MS
  if (plan.hasFence) {
    const fence = yield* obtainFence(forger, forger.honest)
    if (fence) forger.supply(forger.batch(fence, { sequence: stayer.nextSequence() }), forger.honest)
  } else if (!plan.hasMutations) {
    write('unrelated')
    yield* serves(cluster, UNRELATED_KEY_MS, 'on an unrelated key')
  }
  write(ATTACKED_KEY)
  if (plan.orderAfterMs === undefined) yield* serves(cluster, limitMs, 'during the attack')
  else {
    yield plan.orderAfterMs
    // The orders of a real signer outlast its epoch.
    spawn(cluster, keepIgnoring(cluster))
    yield* serves(cluster, CUT_MS, 'after the operators’ orders')
  }
  cluster.reconfigure('replace', dice.pick(forger.liars))
  yield* serves(cluster, limitMs, 'during the attack')
}

function* serves(cluster: Cluster, limitMs: number, when: string): Script {
  yield* until(() => cluster.pending().length === 0, limitMs, 200)
  for (const text of cluster.pending()) cluster.report({ id: 'L1', text: `${limitMs / 1000} s ${when}, ${text}` })
}

function* keepIgnoring(cluster: Cluster): Script {
  for (; ; yield 500) for (const host of honestHosts(cluster)) cluster.ignoreAttackers(host, 1000)
}

function* checkSuspects(cluster: Cluster): Script {
  for (; ; yield 1000)
    for (const host of honestHosts(cluster))
      for (const suspect of cluster.viewOf(host).suspects)
        if (!cluster.byzantine.has(suspect))
          cluster.report({ id: 'K2', text: `signer ${host} suspects the honest signer ${suspect} of a stall` })
}

function isJammed({ cluster, liars, manifest }: Forger, type: string | undefined, to: number, sent: Message): boolean {
  const message = sent.type === 'forwarded' ? sent.message : sent
  const batch = message.type === type && cluster.journalOf(to)?.get(batchIdOf(message) ?? '')?.batch
  if (!batch || batch.epoch !== manifest.epoch) return false
  const isAttacked = isFence(batch.keys) || batch.keys.includes(ATTACKED_KEY)
  return isAttacked && cluster.viewOf(to).heard.some((host) => liars.includes(host))
}
