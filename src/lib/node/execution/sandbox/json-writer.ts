/**
 * Builds JSON values in the memory of `quickjs3` (SANDBOX-18). The order of its allocations decides
 * the cost of a call, so it must never change.
 */
import type { Json } from '../../../base/canonical-json.js'
import type { Atoms } from './atoms.js'
import type { EngineHeap } from './engine-heap.js'
import { STEPS } from './host-costs.js'
import { OBJECT, TAG, VALUE_BYTES } from './memory-layout.js'
import { type QuickJs, trap } from './quickjs-build.js'

/**
 * A value that enters the engine as objects and arrays. It has at most `MAX_VALUE_DEPTH` levels.
 */
export class ParsedJson {
  constructor(readonly value: Json) {}
}

export class JsonWriter {
  constructor(
    private readonly quickJs: QuickJs,
    private readonly heap: EngineHeap,
    private readonly atoms: Atoms,
    private readonly charge: (steps: number) => void,
  ) {}

  /** Returns the address of a new value. */
  newValue(value: Json): number {
    const address = this.heap.newTagged(TAG.null, 0)
    this.charge(this.#write(address, value))
    return address
  }

  /** Returns the steps of the host's work. The engine counts its own, and so bounds both. */
  #write(address: number, value: Json): number {
    const { heap } = this
    if (typeof value === 'string') {
      heap.setValue(address, TAG.string, heap.newString(value))
      return STEPS.value + STEPS.character * value.length
    }
    if (typeof value === 'number') heap.setNumber(address, value)
    else if (typeof value === 'boolean') heap.setValue(address, TAG.boolean, Number(value))
    else {
      // A new object can start the collector, which must find a valid value at the address.
      heap.setValue(address, TAG.null, 0)
      if (Array.isArray(value)) return this.#writeArray(address, value)
      if (value) return this.#writeObject(address, value as Record<string, Json>)
    }
    return STEPS.value
  }

  #writeArray(address: number, items: readonly Json[]): number {
    const { heap, quickJs } = this
    const array = allocated(quickJs.newArray(heap.context, items.length))
    heap.setValue(address, TAG.object, array)
    heap.setValue(heap.word(array + OBJECT.values), TAG.integer, items.length)
    const start = heap.word(array + OBJECT.elements)
    let steps = STEPS.value
    for (let at = 0; at < items.length; at++) steps += this.#write(start + at * VALUE_BYTES, items[at] as Json)
    return steps
  }

  #writeObject(address: number, fields: Record<string, Json>): number {
    const { heap, quickJs } = this
    const object = allocated(quickJs.newObject(heap.context))
    heap.setValue(address, TAG.object, object)
    let steps = STEPS.value
    for (const name of Object.keys(fields)) {
      const atom = this.atoms.find(name)
      const field = atom
        ? quickJs.addField(heap.context, object, atom)
        : quickJs.addNamedField(heap.context, object, heap.newString(name))
      steps += STEPS.value + STEPS.character * name.length + this.#write(allocated(field), fields[name] as Json)
    }
    return steps
  }
}

function allocated(address: number): number {
  return address || trap('the engine is out of memory')
}
