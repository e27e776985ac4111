/**
 * Translates between the names of properties and *atoms*, the numbers that QuickJS uses for them.
 */
import type { EngineHeap } from './engine-heap.js'
import { RUNTIME, STRING } from './memory-layout.js'

/** Longer texts are rarely names. */
const MAX_KEPT_LENGTH = 64
/** The two highest bits of an atom's hash, unless it is a symbol or a private name. */
const IS_STRING = 1

export class Atoms {
  readonly #byName = new Map<string, number>()
  readonly #names = new Map<number, string>()

  constructor(private readonly heap: EngineHeap) {}

  /**
   * Remembers the atoms of the image. Each gains a reference, because a call could otherwise free it
   * and give its number to another name. Nothing is remembered later, or the cost of a call would
   * depend on the calls that the same worker has run before.
   */
  keepAll(): void {
    const { heap } = this
    for (let atom = heap.word(heap.runtime + RUNTIME.atomCount) - 1; atom > 0; atom--) {
      const address = this.#addressOf(atom)
      // An odd address marks an unused number.
      if (address & 1 || heap.lengthOfString(address) > MAX_KEPT_LENGTH) continue
      const name = this.nameOf(atom)
      // A text of digits may stand for an index, which has an atom of another kind.
      if (name === undefined || /^\d/.test(name)) continue
      heap.addToWord(address + STRING.references, 1)
      this.#byName.set(name, atom)
      this.#names.set(atom, name)
    }
  }

  /** Returns undefined unless the atom is in the image. */
  find(name: string): number | undefined {
    return this.#byName.get(name)
  }

  /** Returns undefined for a symbol or a private name. */
  nameOf(atom: number): string | undefined {
    if (atom < 0) return String(atom & 0x7fffffff)
    const kept = this.#names.get(atom)
    if (kept !== undefined) return kept
    const address = this.#addressOf(atom)
    return this.heap.word(address + STRING.hash) >>> 30 === IS_STRING ? this.heap.readString(address) : undefined
  }

  #addressOf(atom: number): number {
    return this.heap.word(this.heap.word(this.heap.runtime + RUNTIME.atoms) + 4 * atom)
  }
}
