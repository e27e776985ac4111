/**
 * The course of a run. Clients, operators, faults and attacks first act together. Then only a
 * quorum is healed, and must serve while the other signers stay dead or keep attacking.
 */
import { present } from '../../../src/lib/base/errors.js'
import { Adversary } from '../attackers/adversary.js'
import { Contest } from '../attackers/contest.js'
import { Pacer } from '../attackers/pacer.js'
import { Preparer } from '../attackers/preparer.js'
import { Tangles } from '../attackers/tangles.js'
import { Dice } from '../dice.js'
import { type Cluster, honestHosts, type Script, spawn, until } from './cluster.js'
import { Faults } from './faults.js'
import { Monitor } from './monitor.js'
import type { Scheduler } from './scheduler.js'
import type { Variation } from './variation.js'

/** The time for each step of the liveness check, in recovery timeouts. Backoff reaches 16. */
const BOUND_TIMEOUTS = 40
const HOT_KEY = 'hot:0'

export function* course(cluster: Cluster, variation: Variation, scheduler: Scheduler): Script {
  const { scenario, faultsMs, step, focus } = variation
  const { timeline } = cluster
  const diceFor = (purpose: string) => new Dice(`${purpose}/${scenario.seed}`)
  const dice = diceFor('course')
  const faults = new Faults(cluster, variation, diceFor('crashes'))
  const adversary = new Adversary(cluster, diceFor('adversary'), scheduler)
  cluster.observers.add(new Monitor(cluster)).add(adversary)
  if (variation.hasPreparer) return yield* preparedCourse(cluster, adversary, scheduler)
  if (variation.hasPacer && adversary.forger) {
    const pacer = new Pacer(cluster, adversary, diceFor('pacer'))
    cluster.observers.add(pacer)
    spawn(cluster, pacer.run())
  }
  const anySigner = () => dice.pick(cluster.hostsOf(cluster.manifest))
  for (let i = 0; i < variation.transactions; i++) {
    const keys = dice.pick([[HOT_KEY], [HOT_KEY], [HOT_KEY, 'hot:1'], ['hot:1'], [`own:${i}`], []])
    timeline.after(dice.upTo(faultsMs - 1), () => cluster.submit(anySigner(), keys))
  }
  if (step) timeline.after(dice.upTo(faultsMs - 1), () => cluster.reconfigure(step, anySigner()))
  for (let i = 0; i < variation.crashes; i++) spawn(cluster, faults.crashAtTransition())
  for (let i = 0; i < variation.partitions; i++) spawn(cluster, faults.partition())
  if (variation.moves.checksStores) spawn(cluster, faults.restartAfterCollections())
  // Under retention, the first epoch ends at once.
  if (scenario.retentionSeconds > 0) yield* until(() => cluster.manifest.epoch > 0, 2500, 50)
  yield 500
  if (variation.hasReplays) spawn(cluster, adversary.replay())
  const attackedKeys: string[][] = []
  for (let i = 0; i < variation.contests && adversary.forger; i++) {
    const contest = new Contest(adversary.forger, faults, scheduler, variation.moves.hasFollowers, focus !== undefined)
    yield* contest.run()
    if (focus) attackedKeys.push(contest.keys)
  }
  if (attackedKeys.length > 0) yield* adversary.proposeAgain(attackedKeys)
  if (focus) attackedKeys.push(...(yield* new Tangles(cluster, adversary, scheduler, focus, diceFor('tangles')).run()))
  yield Math.max(0, faultsMs - timeline.now)
  scheduler.heal()
  const dead = faults.end()
  if (focus?.attackersStop) for (const host of cluster.byzantine) cluster.kill(host)
  // Whatever the attackers have left on a key, a client must be able to write to it.
  if (variation.isLive)
    for (const keys of attackedKeys)
      cluster.submit(dice.pick(honestHosts(cluster).filter((host) => !dead.includes(host))), keys)
  if (variation.hasEndlessChain) {
    yield* until(() => cluster.pending().length === 0, faultsMs, 200)
    spawn(cluster, adversary.endlessChain(HOT_KEY))
    yield 5
  }
  yield* until(() => cluster.absent.size === 0, faultsMs + 1000)
  if (!variation.isLive) return
  yield* checkLiveness(cluster, dead, variation, dice)
  // The checkers skip a log that is being verified. If an epoch has just begun, that is every log.
  const isAnyVoting = () => honestHosts(cluster).some((host) => cluster.isVoting(host))
  if (variation.isSynchronous) yield* until(isAnyVoting, cluster.manifest.timing.recoveryTimeoutMs, 200)
}

/** The only faults are those that the `Preparer` causes, so its bound can be tight. */
function* preparedCourse(cluster: Cluster, adversary: Adversary, scheduler: Scheduler): Script {
  scheduler.heal()
  cluster.submit(present(honestHosts(cluster)[0], 'an honest signer'), [HOT_KEY])
  yield 2 * cluster.manifest.timing.recoveryTimeoutMs
  scheduler.areAttackersSilent = true
  const preparer = new Preparer(present(adversary.forger, 'a Byzantine signer'))
  cluster.observers.add(preparer)
  yield* preparer.run()
}

function* checkLiveness(
  cluster: Cluster,
  dead: readonly number[],
  { scenario, moves, thresholds }: Variation,
  dice: Dice,
): Script {
  // Each Byzantine signer can leave a pile of batches to recover. The real window takes 32 at a
  // time, but with a window of two, three such piles outlast the bound despite steady progress.
  const piles = thresholds.recoveryWindow === 2 ? Math.max(1, cluster.byzantine.size) : 1
  const boundMs = piles * BOUND_TIMEOUTS * cluster.manifest.timing.recoveryTimeoutMs
  function* serves(when: string): Script<boolean> {
    cluster.submit(dice.pick(honestHosts(cluster).filter((host) => !dead.includes(host))), [HOT_KEY])
    const isServed = () => cluster.pending().length === 0
    if (yield* until(isServed, boundMs / 4, 200)) return true
    // A client that retries at random can draw a silent Byzantine signer until the time is up.
    cluster.avoidByzantineSigners()
    if (yield* until(isServed, (3 * boundMs) / 4, 200)) return true
    for (const text of cluster.pending()) cluster.report({ id: 'L1', text: `${when}, ${text}` })
    return false
  }
  if (!(yield* serves('after the faults'))) return
  const missing = cluster.hostsOf(cluster.manifest).filter((host) => dead.includes(host) || cluster.byzantine.has(host))
  // The operators would admit a signer again that they had added in this run.
  const founders = missing.filter((host) => host < scenario.n)
  const attackers = founders.filter((host) => moves.hasMutations && cluster.byzantine.has(host))
  if (attackers.length > 0 || (founders.length > 0 && !dice.chance(0.4))) {
    cluster.reconfigure('replace', dice.pick(attackers.length > 0 ? attackers : founders))
    if (!(yield* serves('during the replacement')) || !(yield* serves('after the replacement'))) return
  }
  if (!moves.checksStores) return
  // One signer at a time, because a restarted signer counts as faulty.
  for (const host of honestHosts(cluster).filter((one) => cluster.journalOf(one))) {
    cluster.kill(host)
    cluster.start(host)
    if (!(yield* until(() => cluster.isVoting(host), boundMs, 50)))
      return cluster.report({ id: 'L1', text: `signer ${host} does not vote after its last restart` })
  }
  yield* serves('after the last restarts')
}
