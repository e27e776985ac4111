/** Loads the WebAssembly form of the lattice hash's addition (lattice-hash.wat). */
import { fromHex, type Id, putHex } from './bytes.js'
import { LATTICE_HASH_WASM } from './lattice-hash-wasm.js'

/** The language's own type declarations lack WebAssembly. */
declare const WebAssembly: {
  Module: new (binary: Uint8Array) => object
  Instance: new (module: object) => { exports: { memory: { buffer: ArrayBuffer }; add(): void } }
}

/** Adds the vector of an element to a sum that has two lanes in each word. */
export type AddElement = (sum: Int32Array, element: Id) => void

const LANES_BYTES = 2048

/** Returns undefined on a platform that lacks or forbids WebAssembly SIMD, or is big-endian. */
export function loadSimdAddition(): AddElement | undefined {
  if (new Uint8Array(Uint16Array.of(1).buffer)[0] !== 1) return undefined
  try {
    const { memory, add } = new WebAssembly.Instance(new WebAssembly.Module(fromHex(LATTICE_HASH_WASM))).exports
    const bytes = new Uint8Array(memory.buffer)
    const lanes = new Int32Array(memory.buffer, 0, LANES_BYTES / 4)
    return (sum, element) => {
      putHex(element, 0, bytes, LANES_BYTES)
      lanes.set(sum)
      add()
      sum.set(lanes)
    }
  } catch {
    return undefined
  }
}
