/**
 * Small changes to one field of a value, after ByzzFuzz (Winter and others, OOPSLA 2023). They
 * follow from the value's codec, so a new field is attacked without new code.
 */
import { fromHex, isAscending, toHex } from '../../../../src/lib/base/bytes.js'
import type { Shape } from '../../../../src/lib/base/cbor-object-codec.js'
import { type Codec, fromJson, toJson } from '../../../../src/lib/base/codec.js'
import { getOrAdd } from '../../../../src/lib/base/collections.js'
import { MusigError, present } from '../../../../src/lib/base/errors.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import type { Dice } from '../../dice.js'
import { childrenOf, closed, type Field, fieldOf, ITEM, isObject, opened, valuesOf } from './fields.js'
import { Samples } from './samples.js'

/** An operator that is listed twice is chosen twice as often. */
const OPERATORS = {
  uint: ['increase', 'increase', 'decrease', 'decrease', 'zero', 'limit', 'replace'],
  id: ['replace', 'replace', 'replace', 'invent'],
  bool: ['negate'],
  word: ['invent'],
  text: ['replace'],
  bytes: ['flip', 'flip', 'halve', 'replace', 'replace'],
  list: ['add', 'add', 'add', 'drop', 'empty', 'repeat', 'reorder', 'pad', 'replace'],
  map: ['add', 'drop', 'empty', 'replace'],
  object: ['replace'],
  union: ['replace', 'replace', 'invent'],
  nullable: [],
} as const satisfies Record<Shape['type'], readonly string[]>

type Operator = (typeof OPERATORS)[Shape['type']][number] | 'omit'

/** A mutation can be repeated on other values. The items and samples that it uses then differ. */
export interface Mutation {
  path: readonly string[]
  operator: Operator
}

/** Longer lists only cost time. A run lowers the limits that it wants to reach. */
const MAX_PADDED_IDS = 1024
const MAX_PADDED_OBJECTS = 16
const MAX_WEIGHT = 5

export class Mutations {
  readonly samples: Samples

  constructor(private readonly dice: Dice) {
    this.samples = new Samples(dice)
  }

  /** Chooses a field below the top of a value's JSON form. It prefers the fields that it has. */
  choose(codec: Codec<unknown>, json: unknown): Mutation {
    const { dice } = this
    let [field, plain] = [rootOf(codec), json]
    const path: string[] = []
    for (let children = childrenOf(field); children.length > 0; children = childrenOf(field)) {
      const content = opened(field, plain)
      const held = children.filter((child) => valuesOf(child, content).length > 0)
      const isInner = path.length > 0 && !field.step.startsWith(':')
      if (isInner && dice.chance(held.length === 0 ? 0.5 : field.shape.type === 'list' ? 0.45 : 0.15)) break
      const candidates = field.shape.type === 'union' && held.length > 0 ? held : children
      field = dice.pick(candidates.flatMap((child) => Array<Field>(depthOf(child)).fill(child)))
      plain = valuesOf(field, content)[0]
      path.push(field.step)
    }
    const isOmitted = plain !== undefined && field.absences.length > 0 && dice.chance(0.4)
    return { path, operator: isOmitted ? 'omit' : dice.pick<Operator>(OPERATORS[field.shape.type]) }
  }

  /**
   * Chooses a field, and returns all its mutations in a random order. In half of the cases, each
   * field that the value has or could add is equally likely, however deep it lies.
   */
  chooseField(codec: Codec<unknown>, json: unknown): Mutation[] {
    const { dice } = this
    const root = rootOf(codec)
    const paths = dice.chance(0.5) ? pathsIn(root, json) : []
    const path = paths.length > 0 ? dice.pick(paths) : this.choose(codec, json).path
    const field = path.reduce((parent, step) => childrenOf(parent).find((one) => one.step === step) ?? parent, root)
    const operators: Operator[] = [
      ...OPERATORS[field.shape.type],
      ...field.absences.flatMap(() => ['omit', 'omit'] as const),
    ]
    return [...new Set(dice.shuffled(operators))].map((operator) => ({ path, operator }))
  }

  /** Returns the mutated value, or undefined if nothing changed or the codec rejects the result. */
  apply<T>(codec: Codec<T>, value: T, mutation: Mutation): T | undefined {
    const plain = toJson(codec, value)
    return unlessRejected(() => {
      const changed = this.applyToJson(codec, plain, mutation)
      return JSON.stringify(changed) === JSON.stringify(plain) ? undefined : fromJson(codec, changed)
    })
  }

  applyToJson(codec: Codec<unknown>, plain: unknown, { path, operator }: Mutation): unknown {
    return this.#changeAt(rootOf(codec), plain, path, operator)
  }

  /** Assembles a value of any variant from real parts. Returns undefined if the codec rejects it. */
  invent<T>(codec: Codec<T>): T | undefined {
    return unlessRejected(() => fromJson(codec, this.samples.invent(rootOf(codec))))
  }

  /** Follows a path, and fills in what the value lacks on the way. */
  #changeAt(field: Field, value: unknown, [step, ...rest]: readonly string[], operator: Operator): unknown {
    const { samples, dice } = this
    const isAbsent = value === undefined || value === null
    if (step === undefined) {
      if (operator === 'omit') return field.absences[0]
      return isAbsent ? samples.draw(field) : this.#change(field, value, operator)
    }
    const child = childrenOf(field).find((one) => one.step === step)
    if (!child) return value
    const change = (part: unknown) => this.#changeAt(child, part, rest, operator)
    if (step.startsWith(':')) {
      const [variant] = isAbsent ? [samples.inventVariant(child)] : valuesOf(child, value)
      return variant ? { ...(change(variant) as object), type: step.slice(1) } : value
    }
    const parent = opened(field, isAbsent ? samples.draw(field) : value)
    if (!isObject(parent)) return value
    if (Array.isArray(parent)) {
      const at = dice.upTo(Math.max(0, parent.length - 1))
      return sortedLike(parent, parent.toSpliced(at, 1, change(parent[at])))
    }
    const names = Object.keys(parent)
    const name = step !== ITEM ? step : names.length > 0 ? dice.pick(names) : samples.key()
    const entries = Object.entries({ ...parent, [name]: change(parent[name]) })
    return closed(field, Object.fromEntries(entries.filter(([, part]) => part !== undefined)))
  }

  #change(field: Field, value: unknown, operator: Operator): unknown {
    const { samples, dice } = this
    const { shape } = field
    if (operator === 'replace') return samples.draw(field)
    if (operator === 'invent') return samples.invent(field)
    if (typeof value === 'boolean') return !value
    if (typeof value === 'number' && shape.type === 'uint') {
      if (operator === 'increase' || operator === 'decrease') return value + (operator === 'increase' ? 1 : -1)
      return operator === 'zero' ? 0 : shape.max
    }
    if (typeof value === 'string' && shape.type === 'bytes') {
      const bytes = fromHex(value)
      if (operator === 'halve') return toHex(bytes.subarray(0, bytes.length >> 1))
      // The meaningful bytes of a fake signature are at its start.
      const at = dice.upTo(Math.max(0, Math.min(bytes.length, dice.pick([1, 16, bytes.length])) - 1))
      return toHex(bytes.map((byte, i) => (i === at ? byte ^ (1 << dice.upTo(7)) : byte)))
    }
    const [item] = childrenOf(field)
    if (!item || !isObject(value) || !('max' in shape)) return value
    if (Array.isArray(value)) return this.#changeList(value, item, shape.max, operator)
    const entries = Object.entries(value)
    if (operator === 'add') return { ...value, [samples.key()]: samples.draw(item) }
    return Object.fromEntries(operator === 'drop' ? dice.shuffled(entries).slice(1) : [])
  }

  #changeList(items: readonly unknown[], item: Field, max: number, operator: Operator): readonly unknown[] {
    const { samples, dice } = this
    const at = dice.upTo(Math.max(0, items.length - 1))
    const chosen = items.slice(at, at + 1)
    if (operator === 'empty') return []
    if (operator === 'drop') return items.toSpliced(at, 1)
    if (operator === 'repeat') return items.toSpliced(at, 0, ...chosen)
    if (operator === 'reorder') return items.toSpliced(at, 1).toSpliced(dice.upTo(items.length), 0, ...chosen)
    if (operator === 'add') return sortedLike(items, [...items, samples.draw(item)])
    // A codec's limit can be higher than the one that its message must keep.
    const isId = item.shape.type === 'id'
    const limits = [max, LIMITS.pendingPerView, isId ? MAX_PADDED_IDS : MAX_PADDED_OBJECTS]
    const length = Math.min(...limits.filter((limit) => limit !== LIMITS.pendingPerView || dice.chance(0.8)))
    const padding = Array.from({ length: length - items.length }, () =>
      isId ? samples.invent(item) : samples.draw(item),
    )
    return sortedLike(items, [...items, ...padding])
  }
}

/** Lists the paths of the fields that a value has, and of those that could be added to them. */
function pathsIn(field: Field, value: unknown): string[][] {
  const content = opened(field, value)
  return childrenOf(field).flatMap((child) => {
    const [held] = valuesOf(child, content).slice(-1)
    const below = held === undefined ? [] : pathsIn(child, held)
    return (child.step.startsWith(':') ? below : [[], ...below]).map((path) => [child.step, ...path])
  })
}

const depths = new WeakMap<Shape, number>()

/** A field with deeper structure has more to attack, and is chosen more often. */
function depthOf(field: Field): number {
  return getOrAdd(depths, field.shape, () => Math.min(MAX_WEIGHT, 1 + Math.max(0, ...childrenOf(field).map(depthOf))))
}

export function rootOf(codec: Codec<unknown>): Field {
  return present(fieldOf(codec), 'the shape of a codec')
}

/** Keeps a list of texts sorted and unique if it was, because its codec may require that. */
function sortedLike(before: readonly unknown[], after: readonly unknown[]): readonly unknown[] {
  const areTexts = (items: readonly unknown[]): items is string[] => items.every((item) => typeof item === 'string')
  return areTexts(before) && areTexts(after) && isAscending(before) ? [...new Set(after)].sort() : after
}

/** Returns undefined in place of a value that no decoder would let through. */
export function unlessRejected<T>(make: () => T): T | undefined {
  try {
    return make()
  } catch (error) {
    if (error instanceof MusigError && error.code !== 'INTERNAL') return undefined
    throw error
  }
}
