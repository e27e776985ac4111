/**
 * Lists all attack strategies by name, and applies one to an honest signer. The simulator and real
 * processes share this file. `attack-strategies.ts`, `twins-attack.ts` and `collusion.ts` implement
 * the attacks.
 */

import { MusigError } from '../../base/errors.js'
import type { SeededRandom } from '../../base/prng.js'
import { Signer, type SignerOptions } from '../core/signer.js'
import type { Message } from '../model/message.js'
import { insideTree } from './attack-inside-tree.js'
import { STRATEGIES, type Strategy } from './attack-strategies.js'
import {
  type Attack,
  type AttackContext,
  ByzantineSigner,
  type FloodSize,
  withoutAccusations,
} from './byzantine-signer.js'
import type { Collusion } from './collusion.js'
import { falseClock } from './false-time-attack.js'
import { SMALL_FLOOD } from './flood-attack.js'
import { FRONT_RUN, FrontRunner } from './front-run-attack.js'
import { OutOfTurnRoot } from './out-of-turn-root.js'
import { Split } from './split-order-attack.js'
import { TWIN, Twins } from './twins-attack.js'

/** The attack of colluding signers. Each of them also follows one of `RANDOM_ATTACKS`. */
export const COLLUDE = 'collude'
/** The attack that makes honest signers disagree on the order, if enough signers take part. */
export const SPLIT = 'split'
/**
 * The attacks of several signers together. These signers share what they receive, so they must run
 * in one process.
 */
export const GROUP_ATTACKS: readonly string[] = [COLLUDE, SPLIT]

/** The name of an attack that one signer carries out alone. */
export type SoloAttackName = Strategy | typeof FRONT_RUN | typeof TWIN
/** The name of any attack strategy. */
export type AttackName = SoloAttackName | typeof COLLUDE | typeof SPLIT

/** The names of all attack strategies, as users type them. */
export const ATTACK_NAMES: readonly AttackName[] = [
  ...(Object.keys(STRATEGIES) as Strategy[]),
  FRONT_RUN,
  TWIN,
  COLLUDE,
  SPLIT,
]

/** A one-line description of each attack strategy, for help texts and tables. */
export const ATTACK_DESCRIPTIONS: Readonly<Record<AttackName, string>> = {
  silent: 'sends no messages',
  withhold: 'forwards the messages of others, but never votes, accepts or promises',
  equivocate: 'signs a different vote for each receiver',
  flip: 'votes for the reverse of the order in which it received batches',
  invent: 'names predecessors that do not exist',
  boast: 'claims key log heights that no signer has',
  'bad-share': 'corrupts the signatures that it sends up the tree',
  'lie-subtree': 'claims that its whole subtree voted as it did',
  'two-faced-initiator': 'proposes two batches with the same sequence number',
  'half-proposal': 'sends its batches to only a part of the tree',
  'two-faced-root': 'shows different signers different vote sets',
  censor: 'drops some of the votes that it should forward',
  'withheld-certificate': 'sends no certificates',
  'certificate-to-one': 'sends certificates to only one signer',
  'unjustified-order': 'proposes an order that does not follow from the votes',
  'false-blockers': 'names blockers without a justification',
  'hidden-accepts': 'omits the value that it accepted from its promises',
  'pre-empt': 'starts ballots although no other signer timed out',
  replay: 'sends its own earlier messages again',
  'mislead-peers': 'sends false batches, certificates and logs to peers',
  'replay-any': 'replays any message that it sent or received, sometimes altered',
  flood: 'proposes many new keys, batches without keys and conflicting batches, also during its eviction',
  'obstruct-closing': 'sends false reports and certificates when an epoch ends, and copies the reconfiguration',
  'false-time': 'gives its batches false timestamps, and misjudges the timestamps of others',
  'false-reports': 'with fair order, sends false arrival reports, withholds transactions and floods with relays',
  'unfair-root': 'with fair order, builds batches from the worst reports, and reorders or omits transactions',
  'censor-client': 'with fair order, keeps the transactions of one client out of its reports and batches',
  'front-run': 'copies each transaction that it sees, and tries to have its copy executed first',
  twin: 'runs as two signers with the same key',
  collude: 'colludes to hand out certificates selectively, misleads peers, and follows one more strategy',
  split: 'withholds its batches; if enough signers do so, honest signers disagree on the order',
}

/** The strategies that have an effect only in a cluster with fair order. */
export const FAIR_ORDER_ATTACKS: readonly Strategy[] = ['false-reports', 'unfair-root', 'censor-client']

const NOT_DRAWN: readonly Strategy[] = [
  'mislead-peers',
  'replay-any',
  'flood',
  'obstruct-closing',
  'false-time',
  ...FAIR_ORDER_ATTACKS,
]

/**
 * The attack strategies from which the name `any` draws at random. A change of this list would
 * change the run of every stored seed.
 */
export const RANDOM_ATTACKS = (Object.keys(STRATEGIES) as Strategy[]).filter((name) => !NOT_DRAWN.includes(name))

/** The strategies that attack as a root signer, or need batches that conflict with each other. */
const NEED_OWN_BATCHES: readonly unknown[] = [
  'equivocate',
  'flip',
  'two-faced-initiator',
  'half-proposal',
  'two-faced-root',
  'withheld-certificate',
  'certificate-to-one',
  'unjustified-order',
  'flood',
  'obstruct-closing',
] satisfies Strategy[]

/** Validates the name of an attack strategy. Throws `BAD_INPUT` with the list of valid names. */
export function parseAttackName(name: string): AttackName {
  const known = ATTACK_NAMES.find((strategy) => strategy === name)
  if (known === undefined)
    throw new MusigError('BAD_INPUT', `unknown attack strategy “${name}”; choose one of ${ATTACK_NAMES.join(', ')}`)
  return known
}

/** Describes how one Byzantine signer behaves. */
export interface AttackOptions {
  /** The signer's own attack strategy, or the split attack in which it takes part. */
  strategy: SoloAttackName | Split
  /** The source of all random choices. */
  random: SeededRandom
  /** Whether the signer also sends false data to peers. */
  misleadsPeers: boolean
  /** The group of signers with which this signer colludes. */
  conspiracy?: Collusion | undefined
  /** Messages that the signer sent before a restart, for replay attacks. */
  sentMessages?: Message[]
  /** Whether the colluding group learns only what its members receive, as in real processes. */
  listens?: boolean
  /**
   * Whether twins keep signing after one finds the other's signature in a certificate. Otherwise
   * that twin concludes that it has lost records, as an honest signer would.
   */
  twinsKeepSigning?: boolean
  /** The size of the flood attack. Default: a small flood. */
  floodSize?: FloodSize | undefined
}

/**
 * Wraps an honest signer in an attack. `options` are the options with which the signer was created.
 */
export function makeByzantine(signer: Signer, options: SignerOptions, attackOptions: AttackOptions): ByzantineSigner {
  const { strategy, twinsKeepSigning = false } = attackOptions
  const twin = strategy === TWIN ? new Signer(options) : undefined
  // Certificates will contain signatures of this signer that are not in its records. Without this
  // record the signer would conclude that it has lost state, and stop signing.
  if (strategy instanceof Split || (twin && twinsKeepSigning))
    for (const one of [signer, twin]) one?.journal.apply({ type: 'rejoin' })
  if (strategy === 'withhold') signer.abstain()
  // The attacks are built at the first step, because the signer's epoch is known only after its
  // records are restored.
  let attacks: Attack[] | undefined
  const attack: Attack = (event, effects) => {
    attacks ??= buildAttacks(signer, options, attackOptions)
    return attacks.reduce((rewritten, one) => one(event, rewritten), effects)
  }
  const rewriteEvent = strategy === 'false-time' ? falseClock(options.manifest, attackOptions.random) : undefined
  const wrapped = twin ? new Twins(signer, twin) : strategy === FRONT_RUN ? new FrontRunner(signer, options) : signer
  return new ByzantineSigner(wrapped, attack, rewriteEvent)
}

function buildAttacks(
  signer: Signer,
  options: SignerOptions,
  {
    strategy,
    random,
    misleadsPeers,
    conspiracy,
    sentMessages,
    listens = false,
    floodSize = SMALL_FLOOD,
  }: AttackOptions,
): Attack[] {
  const { journal, self, components } = signer
  // An evicted signer takes no part in the protocol, so it cannot attack.
  if (self < 0) return []
  const { crypto, blsSecretKey, linkSecretKey } = options
  const tools: AttackContext = {
    self,
    manifest: journal.manifest,
    crypto,
    blsSecretKey,
    linkSecretKey,
    random,
    journal,
    sentMessages: sentMessages ?? [],
    floodSize,
    check: options.check,
    votesOf(batchId) {
      const round = components.rounds.get(batchId)
      return round ? components.rounds.sharesOf(round).votes : []
    },
    propose(batch, now) {
      components.admission.recordArrival(batch)
      components.rounds.propose(batch)
      components.voter.tryVote(batch.id)
      return withoutAccusations(signer.step({ type: 'tick', now }))
    },
  }
  const attacks =
    strategy === TWIN || strategy === FRONT_RUN
      ? []
      : [strategy instanceof Split ? strategy.join(tools) : STRATEGIES[strategy](tools)]
  if (journal.manifest.order === 'fair' && NEED_OWN_BATCHES.includes(strategy)) {
    const root = new OutOfTurnRoot(tools)
    attacks.unshift((event, effects) => [...effects, ...root.step(event, effects)])
  }
  if (misleadsPeers && strategy !== 'mislead-peers') attacks.push(STRATEGIES['mislead-peers'](tools))
  if (conspiracy && listens) attacks.push(conspiracy.listen())
  if (conspiracy) attacks.push(conspiracy.join(tools))
  return attacks.map((attack) => insideTree(tools, attack))
}
