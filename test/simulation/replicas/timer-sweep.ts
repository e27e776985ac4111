/**
 * The runs of real replicas, with timers and a Byzantine signer that misfires them
 * (test/simulation/README.md).
 */

import { utf8 } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import { commonExpiry } from '../../../src/lib/node/replica/timers/due-timers.js'
import { TIMER_INDEX } from '../../../src/lib/node/replica/timers/timer-index.js'
import type { Voting } from '../../../src/lib/node/replica/voting/voting.js'
import { firingOf, timerKey } from '../../../src/lib/protocol/machines/timers.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { Dice } from '../dice.js'
import type { Sweep } from '../sweep-runner.js'
import { type Client, ignoreRefusal } from './client.js'
import type { Cluster } from './cluster.js'
import type { Host } from './host.js'
import { Stuck } from './liveness.js'
import { generalCourse, simulateReplicas } from './run.js'
import type { TimerOrder } from './timer-application.js'
import { type Variation, variationOf, withMoves, withOneThird } from './variation.js'

export const MISFIRINGS = ['early', 'twice', 'never', 'with other keys'] as const
const NAMES = [...'abcdefghijkl']
const FIRING_LIMIT_MS = 200_000

export const timerSweep: Sweep = {
  description: 'Real replicas with timers, which a Byzantine signer fires early, twice or never',
  goal: 'fired timers',
  async run(seed, { trace, without, isOneThird = seed % 3 !== 0 }) {
    if (without) throw new MusigError('BAD_INPUT', `replicas cannot run without “${without}”; use npm run sweep:bugs`)
    const dice = new Dice(`timers/${seed}`)
    const general = withMoves(variationOf(seed))
    const attack = general.attack ?? dice.pick([undefined, 'false-time', 'mislead-peers', 'mislead-peers'] as const)
    const variation: Variation = {
      ...{ ...general, attack, n: Math.max(general.n, attack ? 6 : 5), timeBoundMs: 10_000 },
      handlerMs: dice.pick([1, 1, 500]),
      overrides: [...general.overrides, [TIMER_INDEX, dice.chance(0.5) ? { kept: 2 } : {}]],
    }
    let totals = { 'fired timers': 0 }
    async function course(cluster: Cluster, client: Client): Promise<void> {
      const { timers } = cluster.history
      totals = timers.totals
      const faults = generalCourse(cluster, client)
      const attacker = cluster.signers.find(({ identity }) => identity.isByzantine)
      if (attacker) cluster.spawn(misfire(cluster, attacker, dice.pick(MISFIRINGS), () => client.isLoading))
      cluster.spawn(setTimers(cluster, client, dice))
      await faults
      if (!(await cluster.within(FIRING_LIMIT_MS, () => timers.pending.size === 0)))
        throw new Stuck(`the timers ${[...timers.pending.keys()]} do not fire`)
    }
    const outcome = await simulateReplicas(isOneThird ? withOneThird(variation) : variation, { course, trace })
    return { ...outcome, count: totals['fired timers'], totals: { ...outcome.totals, ...totals } }
  },
}

async function setTimers(cluster: Cluster, client: Client, dice: Dice): Promise<void> {
  for (; client.isLoading; await cluster.sleep(dice.pick([100, 1_000, 2_000]))) {
    const order = {
      names: dice.shuffled(NAMES).slice(0, dice.pick([1, 1, 6])),
      ...(dice.chance(0.9) && { delayMs: dice.pick([-1_000, 0, 500, 3_000, 15_000]) }),
      ...{ counter: `count:${dice.upTo(2)}`, repeats: dice.pick([0, 0, 2]), fails: dice.chance(0.1) },
    }
    submit(cluster, dice.pick(cluster.members), [transactionOf(cluster, order)])
  }
}

export function transactionOf({ dice, time }: Cluster, order: TimerOrder): Transaction {
  const expiry = Math.floor(time.newClock().wallMs() / 1000) + 58
  const [deps, payload] = [order.names.map(timerKey).sort(), utf8(JSON.stringify(order))]
  return { deps, payload, expiry, nonce: dice.bytes(16), client: null, signature: null }
}

export function submit(cluster: Cluster, { replica }: Host<Voting>, transactions: Transaction[]): void {
  if (replica && !replica.role.passiveState) cluster.spawn(replica.role.submit(transactions).catch(ignoreRefusal))
}

/** Replaces a signer's own firings with false ones, which it submits while `isActive`. */
export async function misfire(
  cluster: Cluster,
  attacker: Host<Voting>,
  how: (typeof MISFIRINGS)[number],
  isActive = () => true,
): Promise<void> {
  const { dice, history, time } = cluster
  cluster.traits[`a signer that fires ${how}`] = true
  for (let round = 0; ; round++, await cluster.sleep(100)) {
    const { replica } = attacker
    replica?.role.timers.stop()
    if (replica?.state !== 'running' || how === 'never' || !isActive()) continue
    const timeMs = time.newClock().wallMs()
    if (round % (how === 'early' ? 10 : 3) !== 0) continue
    const firings = [...history.timers.pending].flatMap(([name, { atMs, plan }]) => {
      const firing = (nonce: Uint8Array, deps = [plan.counter]) =>
        firingOf({ name, atMs, deps, value: null }, nonce, commonExpiry(cluster.manifest, Math.max(atMs, timeMs)))
      // This is the firing that the honest signers would build next.
      if (how === 'early')
        return atMs > timeMs ? [firing(utf8(`${replica.executor.heightOf(timerKey(name)) + 1}`))] : []
      if (atMs > timeMs) return []
      return how === 'twice' ? [firing(dice.bytes(8)), firing(dice.bytes(8))] : [firing(dice.bytes(8), [])]
    })
    submit(cluster, attacker, firings)
  }
}
