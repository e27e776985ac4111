/**
 * Turns signers of a test cluster into Byzantine signers. Signers in the same process with the same
 * seed collude. The attack strategies are in `protocol/attacks/`.
 */
import { type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { SeededRandom } from '../../base/prng.js'
import {
  COLLUDE,
  makeByzantine,
  parseAttackName,
  RANDOM_ATTACKS,
  SPLIT,
} from '../../protocol/attacks/attack-catalog.js'
import type { ByzantineSigner } from '../../protocol/attacks/byzantine-signer.js'
import { Collusion } from '../../protocol/attacks/collusion.js'
import { FULL_FLOOD } from '../../protocol/attacks/flood-attack.js'
import { Split } from '../../protocol/attacks/split-order-attack.js'
import type { Signer, SignerOptions } from '../../protocol/core/signer.js'
import type { Message } from '../../protocol/model/message.js'
import type { AttackConfig } from '../process/common-signer-and-cluster-settings.js'

/** The state that the Byzantine signers of one process share. */
export class ByzantineSigners {
  readonly #collusions = new Map<string, Collusion>()
  readonly #splits = new Map<string, Split>()
  /**
   * The messages that each Byzantine signer has sent since the process started, by cluster and
   * public key. They are kept here because the signer is recreated for every epoch, and replays
   * messages of earlier epochs.
   */
  readonly #sentMessages = new Map<string, Message[]>()

  /**
   * Wraps a signer so that it runs an attack strategy. Throws `BAD_INPUT` if the strategy is
   * unknown.
   */
  make(signer: Signer, options: SignerOptions, { strategy, seed }: AttackConfig): ByzantineSigner {
    const { self, manifest } = options
    const attack = parseAttackName(strategy)
    const random = new SeededRandom(`lie/${seed}/${self}`)
    const sentMessages = this.#messagesSentBy(options)
    if (attack === SPLIT)
      return makeByzantine(signer, options, {
        strategy: this.#split(manifest.clusterId, seed),
        random,
        misleadsPeers: false,
      })
    if (attack !== COLLUDE)
      return makeByzantine(signer, options, {
        strategy: attack,
        random,
        sentMessages,
        misleadsPeers: false,
        twinsKeepSigning: true,
        floodSize: FULL_FLOOD,
      })
    const own = new SeededRandom(`liars/${seed}/${self}`).pick(RANDOM_ATTACKS)
    const conspiracy = this.#collusion(manifest.clusterId, seed)
    return makeByzantine(signer, options, {
      strategy: own,
      random,
      sentMessages,
      misleadsPeers: true,
      conspiracy,
      listens: true,
    })
  }

  #messagesSentBy({ manifest, crypto, blsSecretKey }: SignerOptions): Message[] {
    const name = `${manifest.clusterId}/${toHex(crypto.bls.publicKey(blsSecretKey))}`
    return getOrAdd(this.#sentMessages, name, () => [])
  }

  #split(clusterId: Id, seed: string): Split {
    const name = `${clusterId}/${seed}`
    return getOrAdd(this.#splits, name, () => new Split())
  }

  #collusion(clusterId: Id, seed: string): Collusion {
    const name = `${clusterId}/${seed}`
    return getOrAdd(this.#collusions, name, () => new Collusion(new SeededRandom(`conspiracy/${seed}`)))
  }
}
