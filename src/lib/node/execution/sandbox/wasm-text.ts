/** Assembles instructions from the text format of WebAssembly, as far as the corrections use it. */
import { present } from '../../../base/errors.js'
import { integer, OP, TYPE } from './wasm-binary.js'

/**
 * The bytes before the immediate. A load or a store includes its alignment, and takes an offset.
 */
const INSTRUCTIONS: Record<string, number[]> = {
  block: [OP.block, TYPE.none],
  loop: [OP.loop, TYPE.none],
  if: [OP.if, TYPE.none],
  end: [OP.end],
  br: [OP.br],
  br_if: [OP.brIf],
  return: [OP.return],
  call: [OP.call],
  drop: [0x1a],
  select: [OP.select],
  get: [OP.localGet],
  set: [OP.localSet],
  tee: [OP.localTee],
  load: [OP.load, 2],
  load8_u: [OP.load8, 0],
  load16_u: [OP.load16, 1],
  store: [OP.store, 2],
  store16: [0x3b, 1],
  fill: [OP.prefix, OP.memoryFill & 0xff, 0],
  const: [OP.const],
  eqz: [OP.isZero],
  eq: [OP.equal],
  ne: [OP.notEqual],
  lt_s: [OP.lessThan],
  ge_s: [0x4e],
  add: [OP.add],
  sub: [OP.subtract],
  mul: [OP.multiply],
  and: [OP.and],
  or: [OP.or],
  wrap: [OP.wrap],
  extend: [OP.extend],
  'i64.load': [OP.i64Load, 3],
  'i64.const': [OP.i64Const],
  'i64.eq': [OP.i64Equal],
  'i64.shl': [0x86],
  'i64.shr_u': [OP.i64ShiftRight],
}

/**
 * Names are written without `local.` and `i32.`, and commas may group them: `get 0 load 16, eqz`.
 */
export function assemble(text: string): number[] {
  return (text.match(/[^\s,]+/g) ?? []).flatMap((word, at, words) => {
    if (!/^-?\d+$/.test(word)) return present(INSTRUCTIONS[word], `the instruction ${word}`)
    return words[at - 1]?.endsWith('const') ? integer(Number(word)) : unsigned(Number(word))
  })
}

function unsigned(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...unsigned(value >> 7)]
}
