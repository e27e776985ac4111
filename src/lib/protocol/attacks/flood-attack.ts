/**
 * The flood attack: a Byzantine signer tries to make its own eviction impossible. It proposes
 * batches with new keys, without keys and with contended keys, some of them with a repeated or a
 * skipped sequence number. It ignores the pause before a reconfiguration, and floods on after a
 * fence has arrived (protocol/epochs.md). With fair order, it relays its transactions, and its own
 * batches repeat an earlier one.
 */
import { toHex } from '../../base/bytes.js'
import type { Effect } from '../core/events-and-effects.js'
import { LIMITS } from '../model/protocol-limits.js'
import type { Transaction } from '../model/transaction.js'
import type { Attack, AttackContext, FloodSize } from './byzantine-signer.js'
import {
  emptyTransaction,
  isEpochEndNear,
  mayPropose,
  ownBatch,
  ownBatchWithReports,
  proposeToOne,
  recentKeys,
  relayTo,
} from './fabricate-batches.js'

const KINDS = ['newKeys', 'keyless', 'conflicting'] as const
type Kind = (typeof KINDS)[number]

/** A flood that exceeds both limits of version 1 reconfigurations. */
export const FULL_FLOOD: FloodSize = {
  newKeys: 40,
  keyless: 4200,
  conflicting: 40,
  keysPerBatch: LIMITS.keysPerBatch,
  whileClosing: 200,
}

/** A flood that keeps a simulated run short. */
export const SMALL_FLOOD: FloodSize = { newKeys: 2, keyless: 2, conflicting: 2, keysPerBatch: 8, whileClosing: 5 }

/**
 * The number of undecided batches at which the flood waits, until a reconfiguration is in sight.
 */
const WINDOW = 16

/** Attack strategy: floods the cluster before and during a reconfiguration. */
export function flood(tools: AttackContext): Attack {
  const { journal, random, self, floodSize } = tools
  const left = { ...floodSize }
  // Not every state machine accepts a transaction without keys.
  const kinds = KINDS.filter((kind) => kind !== 'keyless' || tools.check(emptyTransaction(tools, [])) === undefined)
  const isFair = tools.manifest.order === 'fair'
  let isClosing = false
  const nextKind = (): Kind | undefined => {
    if (isClosing) return left.whileClosing-- > 0 ? random.pick(kinds) : undefined
    const open = kinds.filter((kind) => left[kind] > 0)
    if (open.length === 0) return undefined
    if ([...journal.undecided].filter((id) => journal.get(id)?.batch.initiator === self).length >= WINDOW)
      return undefined
    const kind = random.pick(open)
    left[kind]--
    return kind
  }
  return (event, effects) => {
    isClosing ||= isEpochEndNear(tools, event)
    // Until the signer has a batch that it can repeat, it saves most of the flood for later.
    const canOnlyRelay = isFair && !ownBatchWithReports(tools)
    const isDue = mayPropose(tools, event) && (!canOnlyRelay || isClosing || event.type === 'submit')
    const kind = isDue ? nextKind() : undefined
    if (kind === undefined) return effects
    // Each misnumbered batch causes a timeout, so the many batches without keys are left in order.
    const isMisnumbered = (isClosing || kind !== 'keyless') && random.upTo(3) === 0
    const transactions = transactionsOf(tools, kind)
    const batches = canOnlyRelay ? [] : propose(tools, transactions, isMisnumbered, event.now)
    return [...effects, ...(isFair ? relayTo(tools, transactions) : []), ...batches]
  }
}

function transactionsOf(tools: AttackContext, kind: Kind): Transaction[] {
  if (kind !== 'newKeys') return [emptyTransaction(tools, kind === 'keyless' ? [] : recentKeys(tools))]
  const keys = Array.from({ length: tools.floodSize.keysPerBatch }, () => `f:${toHex(tools.random.bytes(8))}`)
  const transactions: Transaction[] = []
  while (keys.length > 0) transactions.push(emptyTransaction(tools, keys.splice(0, LIMITS.keysPerTransaction)))
  return transactions
}

function propose(tools: AttackContext, transactions: Transaction[], isMisnumbered: boolean, now: number): Effect[] {
  const { random } = tools
  const sequence = tools.journal.nextSequence(tools.self)
  if (!isMisnumbered) return tools.propose(ownBatch(tools, transactions, sequence), now)
  if (random.upTo(1) === 0) return tools.propose(ownBatch(tools, transactions, sequence + random.pick([1, 1000])), now)
  const effects = tools.propose(ownBatch(tools, transactions, sequence), now)
  const twin = ownBatch(tools, transactions, sequence)
  return [...effects, ...(random.upTo(1) === 0 ? tools.propose(twin, now) : proposeToOne(tools, twin))]
}
