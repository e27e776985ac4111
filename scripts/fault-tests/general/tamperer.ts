/**
 * The Byzantine signers repeat messages that they have seen, at once or much later, and usually
 * with one field changed. They send only what the receiver's decoder lets through.
 */
import { type Id, toHex } from '../../../src/lib/base/bytes.js'
import { MusigError } from '../../../src/lib/base/errors.js'
import {
  batchIdOf,
  decodeMessage,
  encodeMessage,
  type Message,
  messageCodec,
} from '../../../src/lib/core/model/message.js'
import { type Cluster, honestHosts, type Observer } from './cluster.js'
import type { Dice } from './dice.js'

/** The first messages of each type are all repeated, and later ones more and more rarely. */
const ALWAYS_REPEATED = 3

export class Tamperer implements Observer {
  readonly #codec: ReturnType<typeof messageCodec>
  readonly #counts = new Map<Message['type'], number>()
  readonly #ids: Id[]

  constructor(
    private readonly cluster: Cluster,
    private readonly dice: Dice,
  ) {
    this.#codec = messageCodec(cluster.manifest.clusterId)
    this.#ids = [toHex(dice.bytes(32))]
  }

  onSent(from: number, to: number, message: Message): void {
    const { cluster, dice } = this
    const count = (this.#counts.get(message.type) ?? 0) + 1
    this.#counts.set(message.type, count)
    if (!dice.chance(ALWAYS_REPEATED / count)) return
    this.#ids.push(batchIdOf(message) ?? toHex(dice.bytes(32)))
    const copy = dice.chance(0.2) ? message : this.#transmit(this.#change(message) as Message)
    const sender = cluster.byzantine.has(from) ? from : dice.pick([...cluster.byzantine])
    const receiver = cluster.byzantine.has(to) ? dice.pick(honestHosts(cluster)) : to
    if (copy) cluster.timeline.after(dice.pick([0, 0, 100, 3000]), () => cluster.inject(sender, receiver, copy))
  }

  #transmit(message: Message): Message | undefined {
    try {
      return decodeMessage(this.#codec, encodeMessage(this.#codec, message))
    } catch (error) {
      if (error instanceof MusigError) return undefined
      throw error
    }
  }

  #change(value: unknown): unknown {
    const { dice } = this
    if (typeof value === 'number') return dice.pick([0, Math.max(0, value - 1), value + 1, value + 1, 2 ** 32 - 1])
    if (typeof value === 'string') return dice.pick(this.#ids)
    if (typeof value === 'boolean') return !value
    if (typeof value !== 'object' || value === null) return value
    if (value instanceof Uint8Array) return value.map((byte, i) => (i === 0 ? byte ^ (1 << dice.upTo(7)) : byte))
    if (Array.isArray(value)) return this.#changeList(value, (item) => this.#change(item))
    if (value instanceof Map) return new Map(this.#changeList([...value], ([key, item]) => [key, this.#change(item)]))
    const fields = Object.entries(value).filter(([name]) => name !== 'type' && name !== 'batch')
    if (fields.length === 0) return value
    const [name, field] = dice.pick(fields)
    return { ...value, [name]: this.#change(field) }
  }

  /** Drops, repeats or changes one item. */
  #changeList<T>(items: readonly T[], change: (item: T) => NoInfer<T>): T[] {
    const at = this.dice.upTo(Math.max(0, items.length - 1))
    return items.flatMap((item, i) => (i === at ? this.dice.pick([[], [item, item], [change(item)]]) : [item]))
  }
}
