/**
 * The faults of a run with more than f_a Byzantine signers. Safety then needs timely messages, and
 * allows only one further faulty signer, which counts until it has caught up.
 */
import { Dice } from '../dice.js'
import type { Cluster } from './cluster.js'
import type { Host } from './host.js'
import type { Operator } from './operator.js'

const RETURN_MS = 30_000

/** Resolves with the signer that was faulty last. It is back, but may not have caught up. */
export async function runSingleFaults(cluster: Cluster, operator: Operator): Promise<Host> {
  const { network, variation, traits } = cluster
  const dice = new Dice(`single faults/${variation.seed}`)
  for (let round = 0; ; round++) {
    await cluster.sleep(500 + dice.upTo(1_500))
    const [host, kind] = [dice.pick(cluster.honestMembers), dice.pick(['crash', 'partition', 'partition', 'freeze'])]
    traits[`a ${kind}`] = true
    if (kind === 'crash') host.crash(dice.chance(0.7))
    if (kind === 'freeze') host.freeze()
    if (kind === 'partition') {
      cluster.log(host, 'IS CUT OFF')
      network.partition([host.identity])
    }
    if (!operator.isBusy && dice.chance(0.3))
      cluster.spawn(operator.reconfigure(dice.pick(['upgrade', 'retention']), host))
    await cluster.sleep(dice.pick([200, 2_500, 6_000]))
    network.partition([])
    host.thaw()
    host.start()
    const isBack = () => cluster.haveCaughtUp(cluster.honestMembers)
    if (round === variation.rounds || !(await cluster.within(RETURN_MS, isBack))) return host
  }
}
