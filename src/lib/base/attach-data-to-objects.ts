/**
 * Attaches data to objects that other code created, like a WeakMap. The annotation is a private
 * field of the object itself and is freed with it. A WeakMap would cost the garbage collector much
 * more time.
 */

/**
 * Returns the given object from its constructor, so that a subclass can add private fields to it.
 */
export class Given {
  constructor(given: object) {
    // biome-ignore lint/correctness/noConstructorReturn: that is all it is for.
    return given
  }
}

/** A table that holds one annotation per object. */
export interface Annotations<T> {
  get(object: object): T | undefined
  set(object: object, note: T): void
}

export function createAnnotations<T>(): Annotations<T> {
  return class Noted extends Given {
    #note: T

    private constructor(object: object, note: T) {
      super(object)
      this.#note = note
    }

    static get(object: object): T | undefined {
      return #note in object ? object.#note : undefined
    }

    static set(object: object, note: T): void {
      if (#note in object) object.#note = note
      else new Noted(object, note)
    }
  }
}
