/**
 * Turns plain data in the memory of `quickjs3` into JSON text (SANDBOX-18). It gives up on anything
 * that would run code or is an error, such as a getter, `toJSON` or NaN, and the prelude then converts
 * the value itself. What it charges decides receipts, so it must never change.
 */
import { MAX_VALUE_DEPTH, quoteIfValid } from '../../../protocol/machines/stored-values.js'
import type { Atoms } from './atoms.js'
import type { EngineHeap } from './engine-heap.js'
import { STEPS } from './host-costs.js'
import { ATOM, CLASS, IS_DENSE, OBJECT, PROPERTY, ROPE, SHAPE, TAG, VALUE_BYTES } from './memory-layout.js'

/**
 * The reader gives up after this many steps. A small list can refer to one long string a million
 * times, and its text would not fit into the host, which no budget protects.
 */
const MAX_STEPS = 100_000_000

interface Field {
  name: string
  /** The name in quotes, and a colon. */
  label: string
  /** The position of the value among those of the object, in bytes. */
  offset: number
}

/**
 * Reads one value. Every method returns undefined to give up. Parts are joined and not appended,
 * because V8 would keep them apart, and 20 MB of written lists would fill 570 MB of the host's heap.
 */
export class JsonReader {
  #steps = 0
  readonly #fieldsByShape = new Map<number, Field[]>()

  constructor(
    private readonly heap: EngineHeap,
    private readonly atoms: Atoms,
    private readonly charge: (steps: number) => void,
    /** Whether to sort the fields of objects, as in a stored value. */
    private readonly isCanonical: boolean,
  ) {}

  read(value: number): string | undefined {
    const text = this.#value(value, 0)
    this.charge(this.#steps)
    return text
  }

  #spend(steps: number): boolean {
    this.#steps += steps
    return this.#steps <= MAX_STEPS
  }

  /** Pays for a text, less the units already paid for. Escapes can make it six times as long. */
  #paid(text: string | undefined, paidUnits = 0): string | undefined {
    return text !== undefined && this.#spend(STEPS.character * (text.length - paidUnits)) ? text : undefined
  }

  #value(value: number, depth: number): string | undefined {
    const { heap } = this
    if (!this.#spend(STEPS.value)) return undefined
    switch (heap.tagOf(value)) {
      case TAG.integer:
        return String(heap.word(value))
      case TAG.boolean:
        return heap.word(value) ? 'true' : 'false'
      case TAG.null:
        return 'null'
      case TAG.string:
      case TAG.rope: {
        const text = this.#string(value, 0)
        return text === undefined ? undefined : this.#paid(quoteIfValid(text), text.length)
      }
      case TAG.object:
        return depth < MAX_VALUE_DEPTH ? this.#container(heap.word(value), depth + 1) : undefined
      default: {
        const number = heap.readFloat(value)
        return Number.isFinite(number) ? this.#paid(String(number)) : undefined
      }
    }
  }

  #string(value: number, depth: number): string | undefined {
    const { heap } = this
    const address = heap.word(value)
    if (heap.tagOf(value) === TAG.string)
      return this.#spend(STEPS.character * heap.lengthOfString(address)) ? heap.readString(address) : undefined
    if (depth === MAX_VALUE_DEPTH || !this.#spend(STEPS.value)) return undefined
    const left = this.#string(address + ROPE.left, depth + 1)
    const right = left === undefined ? undefined : this.#string(address + ROPE.right, depth + 1)
    return right === undefined ? undefined : left + right
  }

  #container(object: number, depth: number): string | undefined {
    const { heap } = this
    const isArray = heap.classOf(object) === CLASS.array
    if (!this.#isPlain(object, isArray)) return undefined
    if (isArray) return this.#array(object, depth)
    const fields = this.#fieldsOf(heap.word(object + OBJECT.shape))
    if (!fields) return undefined
    const values = heap.word(object + OBJECT.values)
    const parts: string[] = []
    for (const { label, offset } of fields) {
      if (!this.#spend(STEPS.value + STEPS.character * label.length)) return undefined
      if (heap.tagOf(values + offset) === TAG.undefined) continue
      const item = this.#value(values + offset, depth)
      if (item === undefined) return undefined
      parts.push(label + item)
    }
    return `{${parts.join(',')}}`
  }

  /** The items of an array that is not dense, such as a frozen one, are ordinary properties. */
  #array(array: number, depth: number): string | undefined {
    const { heap } = this
    const values = heap.word(array + OBJECT.values)
    const length = heap.word(values)
    const isDense = heap.word(array + OBJECT.flagsAndClass) & IS_DENSE
    if (heap.tagOf(values) !== TAG.integer || (isDense && length !== heap.word(array + OBJECT.length))) return undefined
    const shape = heap.word(array + OBJECT.shape)
    const start = isDense ? heap.word(array + OBJECT.elements) : values
    const parts: string[] = []
    for (let index = 0; index < length; index++) {
      const at = isDense ? index : this.#find(shape, index | ATOM.isIndex)
      if (!isDense && (at < 0 || heap.word(propertyAt(shape, at)) & PROPERTY.isComputed)) return undefined
      const item = this.#value(start + at * VALUE_BYTES, depth)
      if (item === undefined) return undefined
      parts.push(item)
    }
    return `[${parts.join(',')}]`
  }

  /** Whether neither an object nor one of its prototypes has a say in its conversion. */
  #isPlain(object: number, isArray: boolean): boolean {
    const { heap } = this
    for (let owner = object; owner !== 0; ) {
      const kind = heap.classOf(owner)
      const shape = heap.word(owner + OBJECT.shape)
      if ((kind !== CLASS.object && kind !== CLASS.array) || this.#find(shape, ATOM.toJSON) >= 0) return false
      if (!isArray && (this.#find(shape, ATOM.toStringTag) >= 0 || this.#find(shape, ATOM.iterator) >= 0)) return false
      if (!this.#spend(STEPS.value)) return false
      owner = heap.word(shape + SHAPE.prototype)
    }
    return true
  }

  /** Returns the position of a property in a shape, or -1. */
  #find(shape: number, atom: number): number {
    const { heap } = this
    let at = heap.word(shape - 4 * ((atom & heap.word(shape + SHAPE.hashMask)) + 1)) - 1
    while (at >= 0 && heap.word(propertyAt(shape, at) + PROPERTY.atom) !== atom && this.#spend(STEPS.character))
      at = (heap.word(propertyAt(shape, at)) & PROPERTY.next) - 1
    return at
  }

  #fieldsOf(shape: number): Field[] | undefined {
    const { heap } = this
    const known = this.#fieldsByShape.get(shape)
    if (known) return known
    const fields: Field[] = []
    for (let at = 0, count = heap.word(shape + SHAPE.count); at < count; at++) {
      const flags = heap.word(propertyAt(shape, at))
      const atom = heap.word(propertyAt(shape, at) + PROPERTY.atom)
      const name = atom !== ATOM.deleted && flags & PROPERTY.isEnumerable ? this.atoms.nameOf(atom) : undefined
      if (!this.#spend(STEPS.value + STEPS.character * (name?.length ?? 0))) return undefined
      if (name === undefined) continue
      const quoted = this.#paid(quoteIfValid(name), name.length)
      if (quoted === undefined || flags & PROPERTY.isComputed) return undefined
      fields.push({ name, label: `${quoted}:`, offset: at * VALUE_BYTES })
    }
    if (this.isCanonical && !isAscending(fields)) {
      fields.sort((a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)))
      // A corrupt heap could repeat a name, and other nodes would refuse that text in a snapshot.
      if (!isAscending(fields)) return undefined
    }
    this.#fieldsByShape.set(shape, fields)
    return fields
  }
}

function propertyAt(shape: number, position: number): number {
  return shape + SHAPE.properties + position * PROPERTY.bytes
}

function isAscending(fields: readonly Field[]): boolean {
  return fields.every(({ name }, at) => at === 0 || (fields[at - 1] as Field).name < name)
}
