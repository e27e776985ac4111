/** Attackers that keep sending unsigned messages about batches that do not exist, and otherwise behave. */
import { toHex } from '../../../src/lib/base/bytes.js'
import type { Message } from '../../../src/lib/protocol/model/message.js'
import { type Cluster, honestHosts, type Script } from '../core/cluster.js'
import type { Dice } from '../dice.js'

export class Junk {
  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
    private readonly everyMs: number,
  ) {}

  *run(): Script {
    const { cluster, dice } = this
    const victims = dice.chance(0.5) ? honestHosts(cluster) : [dice.pick(honestHosts(cluster))]
    const heights = new Map(Array.from({ length: dice.pick([1, 1000]) }, (_, i) => [`junk:${1000 + i}`, 1]))
    for (const { epoch } = cluster.manifest; cluster.manifest.epoch === epoch; yield this.everyMs) {
      const message = dice.pick(this.#messagesWith(heights))
      for (const liar of cluster.byzantine) for (const victim of victims) cluster.inject(liar, victim, message)
    }
  }

  #messagesWith(heights: Map<string, number>): Message[] {
    const { cluster, dice } = this
    const { epoch } = cluster.manifest
    const [batchId, ballot] = [toHex(dice.bytes(32)), dice.pick([0, 1, 5])]
    const [signers, signature, linkSignature] = [Uint8Array.of(1), dice.bytes(96), dice.bytes(64)]
    const votes = { entries: [{ view: { heights, pending: [] }, signers }], signature }
    const value = { base: heights, predecessors: [], tallies: null }
    const proof = { type: 'votes', votes } as const
    return [
      { type: 'order', order: { epoch, batchId, ballot, value, proof, signature: linkSignature } },
      { type: 'certificate', certificate: { type: 'fast', epoch, batchId, votes } },
      { type: 'lock', batchId, lock: { ballot, value, endorsements: { signers, signature } } },
      { type: 'prepare', batchId, ballot: ballot + 1, timeouts: { signers, signature }, signature: linkSignature },
      { type: 'timeout', batchId, ballot: ballot + 1, signature },
      { type: 'vote', batchId, votes, postponed: Uint8Array.of(0) },
    ]
  }
}
