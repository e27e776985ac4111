/**
 * Operators who change their minds: they approve steps that nobody executes, and undo evictions. A
 * Byzantine signer remembers every list of reconfigurations that this makes valid.
 */

import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { Dice } from '../dice.js'
import type { Cluster } from './cluster.js'
import { tellStories } from './false-source.js'
import { Stuck } from './liveness.js'
import type { Operator, StepType } from './operator.js'
import { endsInTime } from './step-limit.js'

const STEP_MS = 200_000
const STORY_SHARE = 0.7
const ABANDONED_STEPS: StepType[] = ['evict', 'evict', 'admit', 'replace', 'upgrade', 'retention']

/** Runs before the faults. It leaves the cluster with as many signers as it had. */
export async function haveSecondThoughts(cluster: Cluster, operator: Operator): Promise<void> {
  const dice = new Dice(`second thoughts/${cluster.variation.seed}`)
  const lists: Transaction[][] = []
  const settle = async (work?: Promise<void>): Promise<Transaction[]> => {
    const isSettled = () => !operator.isBusy && cluster.haveCaughtUp(cluster.honestMembers)
    if (!(await endsInTime(cluster, Promise.all([work, cluster.within(Number.POSITIVE_INFINITY, isSettled)]), STEP_MS)))
      throw new Stuck('the signers do not catch up while operators change their minds')
    return cluster.honestMembers[0]?.replica?.journal.epochs.chain.map(({ transaction }) => transaction) ?? []
  }
  // The smaller signer set may tolerate no fault, so the attacker begins only afterwards.
  const { interceptor } = cluster.network
  cluster.network.interceptor = undefined
  let executed = await settle()
  if (dice.chance(0.5)) {
    cluster.traits['an eviction that was undone'] = true
    lists.push(await settle(operator.reconfigure('evict', dice.pick(cluster.honestMembers))))
    executed = await settle(operator.reconfigure('admit', dice.pick(cluster.honestMembers)))
    lists.push(executed)
  }
  for (const type of dice.shuffled(ABANDONED_STEPS).slice(0, 1 + dice.upTo(1)))
    lists.push([...executed, operator.approve(type, dice.pick(cluster.members))])
  cluster.traits['an approval that was never executed'] = true
  cluster.network.interceptor = interceptor
  const liars = cluster.signers.flatMap(({ identity }, signer) => (identity.isByzantine ? signer : []))
  tellStories(cluster, liars, () => {
    const executed = dice.pick([0, cluster.history.batches.size, 2 ** 40, 2 ** 40])
    return dice.chance(STORY_SHARE) ? { changes: dice.pick(lists), executed } : undefined
  })
}
