/** Byzantine root signers that break no rule, and only make the others wait for their batches. */
import { present } from '../../../../src/lib/base/errors.js'
import { MAX_DEBT_MS } from '../../../../src/lib/protocol/core/shares/hold-up-debts.js'
import { batchIdOf, type Message } from '../../../../src/lib/protocol/model/message.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { BUSY_KEYS, type LoadedCluster } from '../loaded-cluster.js'
import { FAKE } from '../small-cluster.js'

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

export interface SelectiveAttack {
  /** How many hops after its proposal a batch is decided. */
  holdHops: number
  /** How many hops after a proposal the next one follows. By default it follows the decision. */
  everyHops?: number
  /** Whether the batches are hidden from signer 1 or 2, whichever has charged the attacker more. */
  hides?: boolean
}

/**
 * Makes the last of four signers withhold its votes, and keep its own batches on the slow path. Those
 * postpone the votes and hold back the proposals of the signers that see them.
 */
export function attackSelectively(load: LoadedCluster, { holdHops, everyHops, hides }: SelectiveAttack): void {
  const { cluster, hopMs } = load
  const root = present(load.attackers[0], 'an attacker')
  const { journal, components } = present(cluster.signers[root], 'an attacker')
  const isOwn = (batchId = '') => journal.get(batchId)?.batch.initiator === root
  const late: { at: number; to: number; message: Message }[] = []
  const proposedAt = new Map<string | undefined, number>()
  let hidden: number | undefined
  let latestAt = Number.NEGATIVE_INFINITY
  if (!everyHops) forceSlowPath(load, root)
  cluster.delay = ({ at, from, to, message }) => {
    if (from !== root || message.type === 'heads') return hopMs
    const batchId = batchIdOf(message)
    if (!isOwn(batchId)) return undefined
    if (message.type === 'propose') proposedAt.set(batchId, at)
    if (message.type === 'certificate')
      late.push({ at: (proposedAt.get(batchId) ?? at) + holdHops * hopMs, to, message })
    return to !== hidden && ['propose', 'order', 'lock', 'timeout'].includes(message.type) ? hopMs : undefined
  }
  load.scripts.add(() => {
    for (const one of late.splice(0))
      if (one.at > cluster.now) late.push(one)
      else cluster.inject(root, one.to, one.message)
    const undecided = [...journal.undecided].filter((batchId) => isOwn(batchId)).length
    if (everyHops ? cluster.now < latestAt + everyHops * hopMs || undecided >= 4 : late.length + undecided > 0) return
    const [first = 0, second = 0] = [1, 2].map((at) => load.usageOf(root, at).debtMs)
    if (Math.min(first, second) > MAX_DEBT_MS) return
    if (hides) hidden = first <= second ? 2 : 1
    latestAt = cluster.now
    cluster.submitAll(root, [])
    components.proposer.propose({ transactions: [load.transaction(BUSY_KEYS)] })
    cluster.submitAll(root, [])
    const batchId = present([...journal.undecided].at(-1), 'the new batch')
    // One signer's TIMEOUT takes a batch off the fast path, and only the clients' signer needs to get it.
    const signature = FAKE.bls.sign(
      present(cluster.keys[root], 'keys').bls,
      timeoutDigest(cluster.manifest, batchId, 1),
    )
    if (everyHops)
      late.push({ at: cluster.now + hopMs + 1, to: 0, message: { type: 'timeout', batchId, ballot: 1, signature } })
  })
}
