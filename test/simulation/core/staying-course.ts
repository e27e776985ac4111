/**
 * The sweep `staying`. It checks the bound of the backstop (protocol/backstop.md): f signers attack
 * for the whole run, and a write and their replacement each have a deadline meanwhile. Some
 * runs also check how much of the throughput remains.
 */
import { present } from '../../../src/lib/base/errors.js'
import { isFence } from '../../../src/lib/protocol/model/dependency-keys.js'
import { batchIdOf, type Message } from '../../../src/lib/protocol/model/message.js'
import { deploymentTiming } from '../../../src/lib/tools/cluster/default-timeouts.js'
import { Adversary } from '../attackers/adversary.js'
import { EarlyAggregates, type EarlyAggregatesPlan, earlyAggregatesPlanOf } from '../attackers/early-aggregates.js'
import type { Forger } from '../attackers/forger.js'
import { FalseLogs, WithheldCertificates } from '../attackers/hiders.js'
import { Junk } from '../attackers/junk.js'
import { Pacer } from '../attackers/pacer.js'
import { obtainFence } from '../attackers/preparer.js'
import { ATTACKED_KEY, Stayer } from '../attackers/stayer.js'
import { Dice } from '../dice.js'
import { BlameCheck } from './blame-check.js'
import { type Cluster, honestHosts, type Script, spawn, until } from './cluster.js'
import { CostlyWork } from './costly-work.js'
import { Monitor } from './monitor.js'
import { LATE_MS, type Scheduler } from './scheduler.js'
import { SlowRoots, ThroughputFloor } from './throughput-floor.js'
import { type Variation, variationOf } from './variation.js'

/** By the number of signers. */
const BOUNDS_MS: Readonly<Record<number, number>> = { 4: 150_000, 5: 165_000, 6: 180_000, 7: 400_000 }
const KNOWN_ATTACK_MS = 60_000
const UNRELATED_KEY_MS = 20_000
/** The bounds assume that one cut is enough to recover from whatever the attackers have left. */
const CUT_MS = 9000
const HIDERS = { 'false logs': FalseLogs, 'withheld certificates': WithheldCertificates }
/** The promise begins at 5 ms, where the fixed waits weigh most. */
const HOPS_MS = [5, 5, 5, 6, 8, 12, 20, 45, 100]

/** The settings of a run. A test stores them beside its seed, so that a new attack does not change its run. */
export interface StayingPlan {
  n: number
  /** The one-way latency, and the `--distance` of the manifest. */
  hopMs: number
  distanceMs: number
  /** Whether the run checks the floor on the throughput. */
  isMeasured?: boolean
  /** Stands for an unknown attack: a signer misses these messages while it hears an attacker. */
  jammedType?: 'order' | 'lock' | 'endorse' | 'accept'
  /** The others are silent except for their attacks, and so leave no fast path. */
  hasMutations?: boolean
  hasStock?: boolean
  isCostly?: boolean
  hasFence?: boolean
  hasPacer?: boolean
  /** When the operators order their signers to ignore the attackers, if they do. */
  orderAfterMs?: number
  /** The delay of each step, if the attackers are only slow root signers. */
  slowStepMs?: number
  /** The attack, if the attackers only keep some signers behind. */
  hiding?: keyof typeof HIDERS
  /** The attack, if the attackers only send valid messages by unexpected routes. */
  earlyAggregates?: EarlyAggregatesPlan
  /** How often the attackers also send a message about an invented batch. */
  junkEveryMs?: number
  /** The size of the measured writes, if they are large. */
  payloadBytes?: number
}

export function stayingPlanOf(seed: number): StayingPlan {
  const plan = attackPlanOf(seed)
  const dice = new Dice(`staying-traffic/${seed}`)
  // With shorter hops, the writes of one run would take hundreds of megabytes.
  const isLarge = plan.isMeasured && plan.hopMs >= 20 && dice.chance(0.6)
  return {
    ...plan,
    ...(dice.chance(0.25) && { junkEveryMs: dice.pick([20, 50, 500]) }),
    ...(isLarge && { payloadBytes: dice.pick([60_000, 250_000]) }),
  }
}

function attackPlanOf(seed: number): StayingPlan {
  const dice = new Dice(`staying/${seed}`)
  const n = dice.pick([4, 4, 4, 4, 4, 7, 7, dice.pick([5, 6])])
  const hopMs = dice.pick(HOPS_MS)
  const measured = { n, hopMs, distanceMs: dice.pick([0, hopMs, 2 * hopMs]), isMeasured: true }
  if (dice.chance(0.25)) return { ...measured, earlyAggregates: earlyAggregatesPlanOf(dice) }
  if (dice.chance(0.3)) return { ...measured, hiding: dice.pick(['false logs', 'withheld certificates'] as const) }
  const isJammed = dice.chance(0.5)
  const hasStock = !isJammed || dice.chance(0.5)
  const attacks = {
    ...(isJammed && { jammedType: dice.pick(['order', 'lock', 'endorse', 'accept'] as const) }),
    hasMutations: !isJammed && dice.chance(0.4),
    hasStock,
    isCostly: hasStock && dice.chance(0.4),
    hasFence: dice.chance(0.3),
    hasPacer: dice.chance(0.5),
    ...(dice.chance(0.25) && { orderAfterMs: dice.upTo(isJammed ? 60_000 : 5000) }),
  }
  // The backstop only ends an unknown attack again and again, and a fence ends the attackers' epoch.
  if (isJammed || attacks.hasFence) return { n, hopMs: LATE_MS, distanceMs: 0, ...attacks }
  return { ...measured, ...attacks, ...(dice.chance(0.5) && { slowStepMs: dice.pick([100, 300, 600, 1000]) }) }
}

/** The bound holds for the real timeouts and limits, so only the shares are lowered. */
export function stayingVariationOf(seed: number, plan: StayingPlan): Variation {
  const { n, hasMutations = false, isCostly, isMeasured, slowStepMs } = plan
  const broad = variationOf(seed, true, n)
  const timing = deploymentTiming(plan.distanceMs)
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

export function* stayingCourse(cluster: Cluster, seed: number, plan: StayingPlan, scheduler: Scheduler): Script {
  const { hopMs, isMeasured = false, isCostly = false } = plan
  const dice = new Dice(`course/${seed}`)
  const adversary = new Adversary(cluster, new Dice(`adversary/${seed}`), scheduler)
  const write = (key: string) => cluster.submit(dice.pick(honestHosts(cluster)), [key])
  cluster.observers.add(new Monitor(cluster))
  cluster.avoidByzantineSigners()
  const work = new CostlyWork(cluster, isCostly)
  cluster.observers.add(work)
  if (isCostly) spawn(cluster, work.run())
  scheduler.lateMs = hopMs
  scheduler.heal()
  // Mutations would lower the healthy throughput, and the floor with it.
  scheduler.areMutationsPaused = isMeasured
  write(ATTACKED_KEY)
  // The attack may begin in any turn of the rota.
  const boundMs = present(BOUNDS_MS[plan.n], 'a bound')
  yield 10_000 + dice.upTo(boundMs)
  const floor = isMeasured && new ThroughputFloor(cluster, dice.pick(honestHosts(cluster)), plan.payloadBytes)
  // With equal delays, two measurements differ only by the attack.
  scheduler.isStalling = isMeasured
  if (floor) yield* floor.measureHealthy(hopMs)
  scheduler.areMutationsPaused = false
  const forger = present(adversary.forger, 'a Byzantine signer')
  if (plan.junkEveryMs) spawn(cluster, new Junk(cluster, new Dice(`junk/${seed}`), plan.junkEveryMs).run())
  const slowRoots = plan.slowStepMs !== undefined && new SlowRoots(cluster, plan.slowStepMs)
  const early = plan.earlyAggregates && new EarlyAggregates(forger, plan.earlyAggregates, hopMs)
  const onlyAttack = plan.hiding ? new HIDERS[plan.hiding](cluster, dice) : (early ?? slowRoots)
  if (floor && onlyAttack) {
    cluster.observers.add(onlyAttack)
    spawn(cluster, onlyAttack.run())
    spawn(cluster, checkSuspects(cluster))
    const blame = early && new BlameCheck(cluster)
    yield* floor.check()
    blame?.finish()
    cluster.reconfigure('replace', dice.pick([...cluster.byzantine]))
    return yield* serves(cluster, KNOWN_ATTACK_MS, 'during the attack')
  }
  // The adversary's own attacks leave evidence, which spares the honest signers the rota.
  cluster.observers.add(plan.hasMutations ? adversary : forger)
  const stayer = new Stayer(forger, isCostly)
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
  yield dice.upTo(isCostly ? 40_000 : 6000)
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
