/**
 * Liars in processes: makes signers of a test cluster lie. Owns which of them conspire: those of
 * one process with the same seed. The lies are in `byzantine/`.
 */
import { type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { SeededRandom } from '../../base/prng.js'
import { Conspiracy } from '../../byzantine/conspiracy.js'
import type { Liar } from '../../byzantine/liar.js'
import { COLLUDE, DRAWN, liarOf, lieNamed, SPLIT } from '../../byzantine/lies.js'
import { Split } from '../../byzantine/split.js'
import type { Message } from '../../core/model/message.js'
import type { Signer, SignerOptions } from '../../core/signer.js'
import type { ToldLie } from '../process/config-fields.js'

/** The liars of one process. */
export class Liars {
  readonly #conspiracies = new Map<string, Conspiracy>()
  readonly #splits = new Map<string, Split>()
  /**
   * What each liar has said since the process started, by its key. It is made anew for every epoch,
   * and repeats in one what it said in another.
   */
  readonly #said = new Map<string, Message[]>()

  /** Makes a liar of a signer. Errors: `BAD_INPUT` on an unknown lie. */
  make(signer: Signer, options: SignerOptions, { strategy, seed }: ToldLie): Liar {
    const { self, manifest } = options
    const lie = lieNamed(strategy)
    const random = new SeededRandom(`lie/${seed}/${self}`)
    const said = this.#saidBy(options)
    if (lie === SPLIT)
      return liarOf(signer, options, { lie: this.#split(manifest.clusterId, seed), random, misleadsPeers: false })
    if (lie !== COLLUDE) return liarOf(signer, options, { lie, random, said, misleadsPeers: false })
    const own = new SeededRandom(`liars/${seed}/${self}`).pick(DRAWN)
    const conspiracy = this.#conspiracy(manifest.clusterId, seed)
    return liarOf(signer, options, { lie: own, random, said, misleadsPeers: true, conspiracy, listens: true })
  }

  #saidBy({ manifest, crypto, blsSecretKey }: SignerOptions): Message[] {
    const name = `${manifest.clusterId}/${toHex(crypto.bls.publicKey(blsSecretKey))}`
    return getOrAdd(this.#said, name, () => [])
  }

  #split(clusterId: Id, seed: string): Split {
    const name = `${clusterId}/${seed}`
    return getOrAdd(this.#splits, name, () => new Split())
  }

  #conspiracy(clusterId: Id, seed: string): Conspiracy {
    const name = `${clusterId}/${seed}`
    return getOrAdd(this.#conspiracies, name, () => new Conspiracy(new SeededRandom(`conspiracy/${seed}`)))
  }
}
