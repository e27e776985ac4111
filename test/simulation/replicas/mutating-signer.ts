/** Connects the mutating attacker to a replica: as a signer, a snapshot's source and a server. */

import { concat } from '../../../src/lib/base/bytes.js'
import { list, object, toJson } from '../../../src/lib/base/codec.js'
import { present } from '../../../src/lib/base/errors.js'
import type { Attacker } from '../../../src/lib/protocol/attacks/byzantine-signer.js'
import {
  decodeEntry,
  encodeEntry,
  entryCodec,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import type { Message, MessageOf } from '../../../src/lib/protocol/model/message.js'
import { signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import { FrameReader, framed } from '../../../src/lib/protocol/state-sync/frames.js'
import { rootOf, unlessRejected } from '../attackers/mutator/mutation.js'
import { Mutator, type Stage } from '../attackers/mutator/mutator.js'
import { Dice } from '../dice.js'
import type { Cluster } from './cluster.js'
import { FAKE, type Host } from './host.js'
import type { Interceptor } from './virtual-network.js'

const historyCodec = object({ entries: list(entryCodec, 64) })
const FALSE_HISTORY_SHARE = 0.8
const ATTEMPTS = 20

export class MutatingSigner implements Interceptor {
  readonly mutator: Mutator
  readonly #stage: Stage
  readonly #dice: Dice
  /** The size of the history in the snapshot that was offered last. */
  #historyBytes = 0

  constructor(
    private readonly cluster: Cluster,
    private readonly host: Host,
  ) {
    const { network, time, genesis, variation } = cluster
    this.#dice = new Dice(`mutator/${variation.seed}`)
    this.#stage = {
      ownKeys: () => {
        const self = host.replica ? signerIndexOf(host.replica.journal.manifest, host.identity.publicKey) : -1
        return self < 0 ? undefined : this.#keysOf(self)
      },
      keysOf: (signer) => this.#keysOf(signer),
      links: () => network.linksOf(host.identity),
      send: (to, message) => network.inject(host.identity, to, message),
      after: (delayMs, action) => time.after(delayMs, () => cluster.isOver || action()),
      unixMs: () => time.newClock().wallMs(),
      onMutation: ({ path, operator }) => {
        cluster.totals.mutations++
        cluster.log(host, `MUTATES ${path.join('.')}: ${operator}`)
      },
    }
    this.mutator = new Mutator(genesis.clusterId, this.#stage, this.#dice, variation.isFocused ? [] : undefined)
  }

  observe(message: Message): void {
    this.mutator.observe(message)
  }

  intercept(to: number, message: Message): boolean {
    if (message.type === 'snapshot') this.#historyBytes = message.pastBytes
    const isHistory = message.type === 'part' && message.at === 0 && this.#dice.chance(FALSE_HISTORY_SHARE)
    const part = isHistory && unlessRejected(() => this.#mutateHistory(message))
    if (part) this.#stage.send(to, part)
    return Boolean(part) || this.mutator.intercept(to, message)
  }

  /** Changes the entries of a first part. They keep their size, so that the offer stays true. */
  #mutateHistory(part: MessageOf<'part'>): Message | undefined {
    const { mutations } = this.mutator
    const frames = new FrameReader().read(part.bytes.slice(0, this.#historyBytes)).slice(0, 64)
    const [history, size] = [{ entries: frames.map(decodeEntry) }, concat(...frames.map(framed)).length]
    const plain = toJson(historyCodec, history)
    mutations.samples.add(rootOf(historyCodec), plain)
    const { isFocused } = this.cluster.variation
    for (let attempt = 0; attempt < ATTEMPTS; attempt++)
      for (const mutation of isFocused
        ? mutations.chooseField(historyCodec, plain)
        : [mutations.choose(historyCodec, plain)]) {
        const mutated = mutations.apply(historyCodec, history, mutation)
        const bytes = mutated && concat(...mutated.entries.map(encodeEntry).map(framed))
        if (bytes?.length !== size) continue
        this.#stage.onMutation?.(mutation)
        return { ...part, bytes: concat(bytes, part.bytes.subarray(size)) }
      }
    return undefined
  }

  #keysOf(self: number): Attacker {
    const { signers, keys } = this.cluster
    const { manifest } = present(this.host.replica, 'the attacker’s replica').journal
    const index = signers.findIndex(({ identity }) => signerIndexOf(manifest, identity.publicKey) === self)
    const { bls, link } = present(keys[index], 'the keys of a signer')
    return { self, manifest, crypto: FAKE, blsSecretKey: bls, linkSecretKey: link }
  }
}
