/**
 * Chooses the Byzantine signers of a run and their attack strategies from the seed. The strategies
 * are implemented in `protocol/attacks/`.
 */
import { SeededRandom } from '../base/prng.js'
import {
  COLLUDE,
  FAIR_ORDER_ATTACKS,
  makeByzantine,
  RANDOM_ATTACKS,
  type SoloAttackName,
  SPLIT,
} from '../protocol/attacks/attack-catalog.js'
import type { FloodSize } from '../protocol/attacks/byzantine-signer.js'
import { Collusion } from '../protocol/attacks/collusion.js'
import { Split } from '../protocol/attacks/split-order-attack.js'
import { TWIN } from '../protocol/attacks/twins-attack.js'
import type { Signer, SignerOptions } from '../protocol/core/signer.js'
import type { Message } from '../protocol/model/message.js'
import type { Scenario } from './scenario.js'
import type { WorldOptions } from './simulated-cluster.js'
import type { SimulatedSigner } from './simulated-machine-running-a-signer.js'

/** The Byzantine signers of a run. */
export interface ByzantineGroup {
  byzantineSigners: ReadonlySet<number>
  /** Wraps an honest signer so that it follows its attack strategy. */
  wrap(signer: Signer, options: SignerOptions): SimulatedSigner
  /**
   * Whether the attacks affect only the attackers' own batches and batches that conflict with
   * those.
   */
  isConfined: boolean
  /** Callbacks that show every vote and message to colluding attackers. */
  spy: WorldOptions['spy']
}

/**
 * Attack strategies that affect only the attacker's own batches, or that matter only in recovery.
 */
const CONFINED_ATTACKS: ReadonlySet<SoloAttackName> = new Set([
  'half-proposal',
  'two-faced-initiator',
  'two-faced-root',
  'false-blockers',
  'hidden-accepts',
])

/** Chooses the Byzantine signers of a run and an attack strategy for each. */
export function chooseByzantineSigners(
  { seed, n, liars: count, lie: strategy, peers, timeBoundMs, order }: Scenario,
  floodSize?: FloodSize,
): ByzantineGroup {
  const random = new SeededRandom(`liars/${seed}`)
  const byzantineSigners = new Set<number>()
  while (byzantineSigners.size < count) byzantineSigners.add(random.upTo(n - 1))
  const names = new Map<number, SoloAttackName>(
    [...byzantineSigners].map(
      (self) =>
        [
          self,
          strategy === 'any' || strategy === COLLUDE ? random.pick(RANDOM_ATTACKS) : (strategy as SoloAttackName),
        ] as const,
    ),
  )
  // The twins attack and the replay attack each replace the chosen strategy one time in eight,
  // and with a time bound, `false-time` does so one time in four. With fair order, an attack on
  // fair order does so every other time.
  // (`mislead-peers` is added to any strategy if the run has peers.)
  const rare = new SeededRandom(`rare lies/${seed}`)
  if (strategy === 'any')
    for (const self of byzantineSigners) {
      const drawn = rare.upTo(7)
      if (drawn < 2) names.set(self, drawn === 0 ? TWIN : 'replay-any')
      else if (drawn < 4 && timeBoundMs > 0) names.set(self, 'false-time')
      if (order === 'fair' && rare.upTo(1) === 0) names.set(self, rare.pick(FAIR_ORDER_ATTACKS))
    }
  // Sent messages are kept across epochs, so that an attacker can replay them in a later epoch.
  const sentMessages = new Map<number, Message[]>([...byzantineSigners].map((self) => [self, []]))
  const split = strategy === SPLIT ? new Split() : undefined
  const conspiracy = strategy === COLLUDE ? new Collusion(new SeededRandom(`conspiracy/${seed}`), peers) : undefined
  return {
    byzantineSigners,
    isConfined: !conspiracy && !split && [...names.values()].every((name) => CONFINED_ATTACKS.has(name)),
    wrap: (signer, options) =>
      makeByzantine(signer, options, {
        strategy: split ?? names.get(options.self) ?? 'silent',
        random: new SeededRandom(`lie/${seed}/${options.self}`),
        misleadsPeers: peers > 0,
        conspiracy,
        floodSize,
        sentMessages: sentMessages.get(options.self) ?? [],
      }),
    spy: conspiracy && {
      recorded(signer, record) {
        if (record.type === 'vote') conspiracy.sawVote(signer, record.batchId, record.view, record.signature)
      },
      sent: (from, message) => conspiracy.sawMessage(from, message),
    },
  }
}
