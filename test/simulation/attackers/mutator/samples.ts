/** Collects real values from the messages of a run, to put them where they do not belong. */
import { type Id, toHex } from '../../../../src/lib/base/bytes.js'
import { getOrAdd } from '../../../../src/lib/base/collections.js'
import type { Dice } from '../../dice.js'
import { childrenOf, closed, type Field, opened, valuesOf } from './fields.js'

const MAX_KEPT = 128
const RECENT = 6
const SAMPLED_ITEMS = 3
const MAX_INVENTED_BYTES = 96

export class Samples {
  readonly #byShape = new WeakMap<object, unknown[]>()
  readonly #byName = new Map<string, unknown[]>()
  readonly #batchIds: Id[] = []
  readonly #keys: string[] = ['invented', 'unused']

  constructor(private readonly dice: Dice) {}

  addBatchId(batchId: Id): void {
    if (!this.#batchIds.includes(batchId)) this.#keep(this.#batchIds, batchId)
  }

  add(field: Field, value: unknown): void {
    const { shape, name } = field
    for (const kept of [getOrAdd(this.#byShape, shape, () => []), getOrAdd(this.#byName, nameOf(field), () => [])])
      this.#keep(kept, value)
    if (name === 'deps' && typeof value === 'string' && !this.#keys.includes(value)) this.#keep(this.#keys, value)
    const content = opened(field, value)
    for (const child of childrenOf(field))
      for (const part of valuesOf(child, content).slice(0, SAMPLED_ITEMS)) this.add(child, part)
  }

  /** Returns a dependency key that the run uses. */
  key(): string {
    return this.pick(this.#keys)
  }

  /** Returns a real value of a field, or one that is assembled from real values. */
  draw(field: Field): unknown {
    const { dice } = this
    const { type } = field.shape
    if (type === 'id' && this.#batchIds.length > 0 && dice.chance(/digest/i.test(field.name) ? 0.1 : 0.7))
      return this.pick(this.#batchIds)
    const pools = [this.#byShape.get(field.shape), this.#byName.get(nameOf(field))]
    const pool = type === 'object' || type === 'union' ? (pools[0] ?? pools[1]) : (pools[1] ?? pools[0])
    return pool && dice.chance(0.9) ? this.pick(pool) : this.invent(field)
  }

  /** Returns a new value of a field. Its parts are real, if the run has had any. */
  invent(field: Field): unknown {
    const { dice } = this
    const { shape } = field
    const children = childrenOf(field)
    const some = () => children.filter(() => dice.chance(0.7))
    switch (shape.type) {
      case 'id':
        return toHex(dice.bytes(32))
      case 'bool':
        return dice.chance(0.7)
      case 'uint':
        return Math.min(shape.max, 1 + dice.upTo(3))
      case 'text':
        return this.key()
      case 'bytes':
        // Longer strings may be packed ids or numbers, which must be whole and small.
        if (shape.max > MAX_INVENTED_BYTES) return toHex(dice.bytes(1)).padStart(dice.pick([2, 64]), '0')
        return toHex(dice.bytes(shape.max))
      case 'word':
        return dice.pick(shape.words)
      case 'list':
        return some().map((item) => this.draw(item))
      case 'map':
        return Object.fromEntries(some().map((item) => [this.key(), this.draw(item)]))
      case 'union':
        return this.inventVariant(dice.pick(children))
      default: {
        const present = children.filter(({ absences }) => absences[0] !== undefined || absences.length === 0)
        const isLeftOut = ({ absences }: Field) => absences.length > 0 && dice.chance(0.6)
        return closed(
          field,
          Object.fromEntries(present.map((one) => [one.step, isLeftOut(one) ? null : this.draw(one)])),
        )
      }
    }
  }

  inventVariant(variant: Field): unknown {
    return { ...(this.invent(variant) as object), type: variant.step.slice(1) }
  }

  /** Prefers the latest values, which are about the batches in flight. */
  pick<T>(kept: readonly T[]): T {
    return this.dice.pick(this.dice.chance(0.6) ? kept.slice(-RECENT) : kept)
  }

  #keep<T>(kept: T[], value: T): void {
    if (kept.push(value) > MAX_KEPT) kept.splice(this.dice.upTo(MAX_KEPT - RECENT), 1)
  }
}

function nameOf({ name, step, shape }: Field): string {
  return `${name} ${step} ${shape.type} ${'max' in shape ? shape.max : ''}`
}
