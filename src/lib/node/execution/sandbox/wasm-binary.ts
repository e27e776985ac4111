/** Reads and writes the parts of the WebAssembly binary format that the sandbox's engine uses. */
import { invariant } from '../../../base/errors.js'

export const SECTION = { type: 1, function: 3, global: 6, export: 7, code: 10 }
export const TYPE = { i32: 0x7f, i64: 0x7e, f32: 0x7d, f64: 0x7c, function: 0x60, none: 0x40 }

/** Opcodes. Arithmetic without a type in its name is on 32-bit integers. */
export const OP = {
  unreachable: 0x00,
  block: 0x02,
  loop: 0x03,
  if: 0x04,
  end: 0x0b,
  br: 0x0c,
  brIf: 0x0d,
  brTable: 0x0e,
  return: 0x0f,
  call: 0x10,
  callIndirect: 0x11,
  select: 0x1b,
  localGet: 0x20,
  localSet: 0x21,
  localTee: 0x22,
  globalGet: 0x23,
  globalSet: 0x24,
  firstLoad: 0x28,
  load: 0x28,
  i64Load: 0x29,
  load8: 0x2d,
  load16: 0x2f,
  firstStore: 0x36,
  store: 0x36,
  store8: 0x3a,
  lastStore: 0x3e,
  memorySize: 0x3f,
  const: 0x41,
  i64Const: 0x42,
  f32Const: 0x43,
  f64Const: 0x44,
  isZero: 0x45,
  equal: 0x46,
  notEqual: 0x47,
  lessThan: 0x48,
  below: 0x49,
  greaterThan: 0x4a,
  i64Equal: 0x51,
  i64LessThan: 0x53,
  i64Below: 0x54,
  f32Equal: 0x5b,
  f64Equal: 0x61,
  add: 0x6a,
  subtract: 0x6b,
  multiply: 0x6c,
  and: 0x71,
  or: 0x72,
  shiftRight: 0x76,
  i64Add: 0x7c,
  i64Subtract: 0x7d,
  i64ShiftRight: 0x88,
  f64Ceil: 0x9b,
  f64Max: 0xa5,
  wrap: 0xa7,
  extend: 0xad,
  i64FromF64: 0xb0,
  f32Demote: 0xb6,
  f64FromI64: 0xb9,
  f64Promote: 0xbb,
  prefix: 0xfc,
  memoryCopy: 0xfc0a,
  memoryFill: 0xfc0b,
}

export class WasmReader {
  position = 0
  /** The last immediate of the latest instruction, such as an index or the offset of a store. */
  immediate = 0

  constructor(readonly bytes: Uint8Array) {}

  get isAtEnd(): boolean {
    return this.position >= this.bytes.length
  }

  byte(): number {
    const byte = this.bytes[this.position++]
    invariant(byte !== undefined, 'the WebAssembly module is complete')
    return byte
  }

  unsigned(): number {
    for (let value = 0, shift = 0; ; shift += 7) {
      const byte = this.byte()
      value |= (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
  }

  take(length = this.bytes.length - this.position): Uint8Array {
    this.position += length
    return this.bytes.subarray(this.position - length, this.position)
  }

  /** Reads a length, and that many bytes. */
  sized(): Uint8Array {
    return this.take(this.unsigned())
  }

  list<Item>(read: (index: number) => Item): Item[] {
    return Array.from({ length: this.unsigned() }, (_, index) => read(index))
  }

  /** Reads an instruction, and returns its opcode. */
  instruction(): number {
    const first = this.byte()
    const op = first === OP.prefix ? (first << 8) | this.byte() : first
    if (op === OP.f32Const) this.position += 4
    if (op === OP.f64Const) this.position += 8
    for (let left = op === OP.brTable ? this.unsigned() + 1 : immediatesOf(op); left > 0; left--)
      this.immediate = this.unsigned()
    return op
  }
}

function immediatesOf(op: number): number {
  if ((op >= OP.localGet && op <= OP.globalSet) || (op >= OP.memorySize && op <= OP.i64Const)) return 1
  if ((op >= OP.firstLoad && op <= OP.lastStore) || op === OP.callIndirect || op === OP.memoryCopy) return 2
  return opensBlock(op) || op === OP.br || op === OP.brIf || op === OP.call || op === OP.memoryFill ? 1 : 0
}

export function opensBlock(op: number): boolean {
  return op >= OP.block && op <= OP.if
}

/** Encodes an integer in signed LEB128. The result is also valid where an unsigned one belongs. */
export function integer(value: number): number[] {
  return value >= -0x40 && value < 0x40 ? [value & 0x7f] : [(value & 0x7f) | 0x80, ...integer(value >> 7)]
}

export type Bytes = Uint8Array | readonly number[]

export function join(parts: readonly Bytes[]): Uint8Array {
  return Buffer.concat(parts.map((part) => (part instanceof Uint8Array ? part : new Uint8Array(part))))
}

export function sized(bytes: Bytes): Uint8Array {
  return join([integer(bytes.length), bytes])
}

/** Appends items to an encoded list. */
export function extendList(list: Uint8Array, items: readonly Bytes[]): Uint8Array {
  const reader = new WasmReader(list)
  return join([integer(reader.unsigned() + items.length), reader.take(), ...items])
}
