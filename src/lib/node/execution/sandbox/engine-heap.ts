/**
 * Copies values into and out of the engine's memory. No object of the host ever enters the engine,
 * and no address from the engine is trusted.
 */
import type { MemoryImage } from './memory-image.js'
import { CLASS, FLOAT, OBJECT, RUNTIME, STRING, TAG, VALUE_BYTES } from './memory-layout.js'
import { type QuickJs, trap } from './quickjs-build.js'

/** Bytes leave the engine as a `Uint8Array`, and enter it as an `ArrayBuffer`. */
export type Value = undefined | null | number | string | Uint8Array

/** What `quickjs1` counts for each allocation, whatever its size. */
const COUNTED_BYTES = 8
const IS_WIDE = 1 << 31
const WIDE_CHARACTER = /[\u0100-\uffff]/
/** A loop copies a text of up to this length faster than a call into Node does. */
const SHORT_TEXT = 64
const floatBits = new DataView(new ArrayBuffer(VALUE_BYTES))

export class EngineHeap {
  runtime = 0
  context = 0
  readonly #words: Int32Array

  constructor(
    private readonly quickJs: QuickJs,
    private readonly memory: Buffer,
    private readonly image: MemoryImage,
    /** Whether the engine counts the real size of its allocations. */
    private readonly countsSizes: boolean,
  ) {
    this.#words = new Int32Array(memory.buffer)
  }

  word(address: number): number {
    return this.#words[address >>> 2] ?? trap('the engine used an invalid address')
  }

  setWord(address: number, value: number): void {
    this.#requireRange(address, 4)
    this.#words[address >>> 2] = value
    this.image.mark(address, 4)
  }

  addToWord(address: number, amount: number): void {
    this.setWord(address, this.word(address) + amount)
  }

  write(address: number, bytes: Uint8Array): void {
    this.#requireRange(address, bytes.length)
    this.memory.set(bytes, address)
    this.image.mark(address, bytes.length)
  }

  /** Returns the address of a copy. */
  newBytes(bytes: Uint8Array): number {
    const address = this.#allocate(bytes.length)
    this.write(address, bytes)
    return address
  }

  tagOf(value: number): number {
    return this.word(value + 4)
  }

  classOf(object: number): number {
    return this.word(object + OBJECT.flagsAndClass) >>> 16
  }

  lengthOfString(address: number): number {
    return this.word(address + STRING.length) & ~IS_WIDE
  }

  /** Returns NaN for a value that is not a float. */
  readFloat(value: number): number {
    const tag = this.tagOf(value)
    if (tag >= FLOAT.firstOtherTag && tag <= FLOAT.lastOtherTag) return Number.NaN
    floatBits.setInt32(0, tag + FLOAT.offset)
    floatBits.setInt32(4, this.word(value))
    return floatBits.getFloat64(0)
  }

  /** The number must not be NaN. */
  setNumber(address: number, number: number): void {
    floatBits.setFloat64(0, number)
    if (Object.is(number, number | 0)) this.setValue(address, TAG.integer, number)
    else this.setValue(address, floatBits.getInt32(0) - FLOAT.offset, floatBits.getInt32(4))
  }

  setValue(address: number, tag: number, content: number): void {
    this.setWord(address, content)
    this.setWord(address + 4, tag)
  }

  /** Returns a part of the memory itself, which is only for reading. */
  view(address: number, length: number): Buffer {
    this.#requireRange(address, length)
    return this.memory.subarray(address, address + length)
  }

  /** Reads an integer, a flat string or a view of bytes. Everything else is undefined. */
  read(value: number): Value {
    const content = this.word(value)
    const tag = this.tagOf(value)
    if (tag === TAG.integer) return content
    if (tag === TAG.string) return this.readString(content)
    if (tag !== TAG.object || this.classOf(content) !== CLASS.uint8Array) return undefined
    return this.view(this.word(content + OBJECT.elements), this.word(content + OBJECT.length))
  }

  /** Returns the address of a new value. */
  newValue(value: Value): number {
    if (typeof value === 'string') return this.newTagged(TAG.string, this.newString(value))
    if (typeof value === 'number') return this.quickJs.newFloat64(this.context, value)
    if (value) return this.#newArrayBuffer(value)
    return this.newTagged(value === null ? TAG.null : TAG.undefined, 0)
  }

  newTagged(tag: number, content: number): number {
    const address = this.#allocate(VALUE_BYTES)
    this.setValue(address, tag, content)
    return address
  }

  #newArrayBuffer(bytes: Uint8Array): number {
    // QuickJS does not count these bytes, so they bring the next collection closer instead.
    const threshold = this.runtime + RUNTIME.collectionThreshold
    if (this.countsSizes) this.setWord(threshold, Math.max(0, this.word(threshold) - bytes.length))
    return this.quickJs.newArrayBuffer(this.context, this.newBytes(bytes), bytes.length)
  }

  readString(address: number): string {
    const length = this.word(address + STRING.length)
    const start = address + STRING.characters
    const bytes = length & IS_WIDE ? 2 * (length & ~IS_WIDE) : length
    this.#requireRange(start, bytes)
    return this.memory.toString(length & IS_WIDE ? 'utf16le' : 'latin1', start, start + bytes)
  }

  /** The build's own function for this would end the text at a null character. */
  newString(text: string): number {
    const isWide = WIDE_CHARACTER.test(text)
    const size = STRING.characters + (isWide ? 2 : 1) * text.length
    const address = this.#allocate(size + 1)
    this.setWord(address + STRING.references, 1)
    this.setWord(address + STRING.length, text.length | (isWide ? IS_WIDE : 0))
    this.setWord(address + STRING.hash, 0)
    this.setWord(address + STRING.next, 0)
    const start = address + STRING.characters
    if (isWide || text.length > SHORT_TEXT) this.memory.write(text, start, isWide ? 'utf16le' : 'latin1')
    else for (let at = 0; at < text.length; at++) this.memory[start + at] = text.charCodeAt(at)
    this.memory[address + size] = 0
    this.image.mark(address, size + 1)
    // QuickJS subtracts these when it frees the string.
    this.addToWord(this.runtime + RUNTIME.allocations, 1)
    this.addToWord(
      this.runtime + RUNTIME.allocatedBytes,
      this.countsSizes ? this.word(address - 4) & ~7 : COUNTED_BYTES,
    )
    return address
  }

  #allocate(bytes: number): number {
    const address = this.quickJs.malloc(bytes) || trap('the engine is out of memory')
    this.#requireRange(address, bytes)
    return address
  }

  #requireRange(address: number, length: number): void {
    if (address < 0 || length < 0 || address + length > this.memory.length) trap('the engine used an invalid address')
  }
}
