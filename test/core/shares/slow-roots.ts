/** Byzantine root signers that break no rule, and only make the others wait for their batches. */
import { present } from '../../../src/lib/base/errors.js'
import { batchIdOf, type Message } from '../../../src/lib/core/model/message.js'
import type { Transaction } from '../../../src/lib/core/model/transaction.js'
import { BUSY_KEYS, type LoadedCluster } from '../loaded-cluster.js'

/** These would show the others that a batch is decided. */
const WITHHELD: ReadonlySet<Message['type']> = new Set(['sync', 'page', 'have', 'heard', 'certified'])
const STEPS: ReadonlySet<Message['type']> = new Set(['order', 'lock', 'certificate'])

export interface Attack {
  /** The delay of each ORDER, LOCK and CERTIFICATE message. */
  stepMs?: number
  /** An honest signer that gets those messages without the delay. */
  favourite?: number
  /** The transactions in a batch. Larger batches have longer timeouts. */
  size?: number
  /** The time that each transaction of every other batch takes. */
  costMs?: number
  /** The delay of the votes on honest batches. */
  voteMs?: number
}

/** Makes each attacker propose a batch on the busy keys whenever its last one is decided. */
export function attack(load: LoadedCluster, { stepMs = 0, favourite, size = 1, costMs = 0, voteMs = 0 }: Attack): void {
  const { cluster, attackers, hopMs } = load
  const late: { at: number; from: number; to: number; message: Message }[] = []
  const isOfAttacker = (at: number, message: Message) =>
    attackers.includes(cluster.signers[at]?.journal.get(batchIdOf(message) ?? '')?.batch.initiator ?? -1)
  // A link keeps its order, so the delayed messages are taken out of it and injected later.
  cluster.delay = ({ at, from, to, message }) => {
    // Without one honest vote, the others cannot add up their endorsements among themselves (LOCK-19).
    if (stepMs > 0 && from === load.honest.at(-1) && attackers.includes(to) && message.type === 'vote') return undefined
    if (!attackers.includes(from)) return hopMs
    if (stepMs > 0 && (message.type === 'endorse' || message.type === 'accept') && isOfAttacker(from, message))
      return attackers.includes(to) ? hopMs : undefined
    if (WITHHELD.has(message.type)) return undefined
    const isStep = isOfAttacker(from, message) && STEPS.has(message.type) && to !== favourite
    const delayMs = isStep ? stepMs : message.type === 'vote' ? voteMs : 0
    if (delayMs === 0) return hopMs
    late.push({ at: at + hopMs + delayMs, from, to, message })
    return undefined
  }
  load.scripts.add(() => {
    for (const one of late.splice(0))
      if (one.at > cluster.now) late.push(one)
      else cluster.inject(one.from, one.to, one.message)
  })
  for (const root of attackers) {
    const { journal, components } = present(cluster.signers[root], 'an attacker')
    if (stepMs > 0) forceSlowPath(load, root)
    let batches = 0
    let busyAt = cluster.now
    load.scripts.add(() => {
      if ([...journal.undecided].some((id) => journal.get(id)?.batch.initiator === root)) busyAt = cluster.now
      if (cluster.now <= busyAt + stepMs - hopMs || cluster.now === busyAt) return
      const cost = batches++ % 2 === 0 ? costMs : 0
      const transactions: Transaction[] = Array.from({ length: size }, (_, i) =>
        load.transaction(i === 0 ? BUSY_KEYS : ['k0'], cost),
      )
      // An empty submission sets the signer's clock, and the second one sends the proposal.
      cluster.submitAll(root, [])
      components.proposer.propose({ transactions })
      cluster.submitAll(root, [])
    })
  }
}

/** Makes a root signer's vote on its own batches differ from all others. */
function forceSlowPath({ cluster }: LoadedCluster, root: number): void {
  const { voter } = present(cluster.signers[root], 'an attacker').components
  const withVerdict = voter.withVerdict.bind(voter)
  voter.withVerdict = (batch, view) =>
    withVerdict(
      batch,
      view && batch.initiator === root ? { ...view, pending: [...view.pending, 'f'.repeat(64)] } : view,
    )
}
