/**
 * Rewrites the engine's WebAssembly so that it counts its own steps and stack, and marks the memory
 * that it writes (protocol/sandbox.md, *Budgets*). The counts therefore include every built-in
 * function, and do not depend on how the host compiles the code. They decide receipts, so they must
 * never change.
 */
import { invariant } from '../../../base/errors.js'
import { DIRTY_MAP, PAGE_BITS, PAGE_OVERHANG } from './memory-image.js'
import {
  type Bytes,
  extendList,
  integer,
  join,
  OP,
  opensBlock,
  SECTION,
  sized,
  TYPE,
  WasmReader,
} from './wasm-binary.js'

/**
 * The module's globals, of which the engine itself has only the first. The *height* of the stack is
 * `frames - stackPointer`. The code traps if `stepsLeft` is negative or `peak` exceeds `maxHeight`.
 */
const GLOBAL = { stackPointer: 0, stepsLeft: 1, frames: 2, peak: 3, maxHeight: 4 }

/** The exports that the metered module gains. They are faster to use than exported globals. */
export type Meters = Record<`get_${keyof typeof GLOBAL}`, () => number> &
  Record<`set_${keyof typeof GLOBAL}`, (value: number) => void>

/** The most that a function or one iteration of a loop costs. Branches skip most of a long body. */
const MAX_BODY_STEPS = 32
/** What a call of a function adds to the height. It stands for the frame on the host's stack. */
const FRAME_BYTES = 128
const HEADER_BYTES = 8

/** The types of the locals that each function gains: a value of each type, an address, a length. */
const SCRATCH = [TYPE.i32, TYPE.i64, TYPE.f32, TYPE.f64, TYPE.i32, TYPE.i32]
/** For each store instruction, the position in `SCRATCH` of the type that it stores. */
const STORED = [0, 1, 2, 3, 0, 0, 1, 1, 1]
const F32_NAN = [OP.f32Const, 0, 0, 0xc0, 0x7f]
const F64_NAN = [OP.f64Const, 0, 0, 0, 0, 0, 0, 0xf8, 0x7f]

type Code = readonly number[]

const code = (...parts: (Code | number)[]): Code => ([] as number[]).concat(...parts)
const constant = (value: number) => code(OP.const, integer(value))
const global = (index: number) => [OP.globalGet, index]
const local = (index: number) => [OP.localGet, index]
const when = (condition: Code, body: Code | number) => code(condition, OP.if, TYPE.none, body, OP.end)
const reduce = (index: number, amount: Code) => code(global(index), amount, OP.subtract, OP.globalSet, index)
const inPages = (bytes: Code) => code(bytes, constant(PAGE_BITS), OP.shiftRight)

const HEIGHT = code(global(GLOBAL.frames), global(GLOBAL.stackPointer), OP.subtract)
const CHECK_PEAK = when(code(global(GLOBAL.peak), global(GLOBAL.maxHeight), OP.greaterThan), OP.unreachable)
const CHECK_STACK = when(
  code(HEIGHT, global(GLOBAL.peak), OP.greaterThan),
  code(HEIGHT, OP.globalSet, GLOBAL.peak, CHECK_PEAK),
)
const ENTER_FRAME = code(reduce(GLOBAL.frames, constant(-FRAME_BYTES)), CHECK_STACK)
const LEAVE_FRAME = reduce(GLOBAL.frames, constant(FRAME_BYTES))
/** Marks the page of the address that is on the operand stack. */
const MARK_PAGE = code(inPages([]), constant(1), OP.store8, 0, integer(DIRTY_MAP))

interface Signature {
  parameters: number
  result: number
}

/** A function of 32-bit integers with one result. It has one local beyond its parameters. */
export interface AddedFunction {
  parameters: number
  code: Code
}

/** What an engine changes in the build. */
export interface BuildChanges {
  correct?(body: Uint8Array, index: number): Uint8Array
  /** These follow the build's own functions, and are exported under their names. */
  added?: Record<string, AddedFunction>
  /** Whether `stepsLeft` has 64 bits, which the budget for loading a large module needs. */
  hasWideSteps?: boolean
}

/** Returns the code that uses up a number of steps. */
type Charge = (steps: Code) => Code

/** Returns the metered module. It handles only the instructions that the pinned build contains. */
export function addMetering(
  module: Uint8Array,
  importedFunctions: number,
  { correct = (body) => body, added = {}, hasWideSteps }: BuildChanges,
): Uint8Array {
  const charge = hasWideSteps ? chargeWide : chargeNarrow
  const reader = new WasmReader(module)
  const header = reader.take(HEADER_BYTES)
  const sections = new Map<number, Uint8Array>()
  while (!reader.isAtEnd) sections.set(reader.byte(), reader.sized())
  const read = (id: number) => new WasmReader(present(sections.get(id)))
  const extend = (id: number, items: Bytes[]) => sections.set(id, extendList(read(id).bytes, items))

  const [types, functions, bodies] = [read(SECTION.type), read(SECTION.function), read(SECTION.code)]
  const signatures = types.list(() => readSignature(types))
  const declared = functions.list(() => present(signatures[functions.unsigned()]))
  const metered = bodies.list((index) =>
    sized(meterFunction(correct(bodies.sized(), importedFunctions + index), present(declared[index]), charge)),
  )

  let typeCount = signatures.length
  function addType(parameters: Code, results: Code): number {
    extend(SECTION.type, [join([[TYPE.function], sized(parameters), sized(results)])])
    return typeCount++
  }
  function exportFunction(name: string, type: number, body: Bytes): void {
    extend(SECTION.function, [integer(type)])
    extend(SECTION.export, [join([sized(Buffer.from(name)), [0], integer(importedFunctions + metered.length)])])
    metered.push(sized(body))
  }
  for (const [name, { parameters, code: instructions }] of Object.entries(added)) {
    const body = join([[1, 1, TYPE.i32], instructions, [OP.end]])
    const type = addType(Array(parameters).fill(TYPE.i32), [TYPE.i32])
    exportFunction(name, type, meterFunction(body, { parameters, result: TYPE.i32 }, charge))
  }
  const accessorTypes = (type: number) => [addType([], [type]), addType([type], [])] as const
  const narrowTypes = accessorTypes(TYPE.i32)
  for (const [name, index] of Object.entries(GLOBAL)) {
    // The host sees a wide counter as a float, because a `bigint` would be slower.
    const isWide = hasWideSteps && index === GLOBAL.stepsLeft
    const [getter, setter] = isWide ? accessorTypes(TYPE.f64) : narrowTypes
    const declaration = isWide ? [TYPE.i64, 1, OP.i64Const] : [TYPE.i32, 1, OP.const]
    // The module's start function runs before the host can set a budget.
    const initial = index === GLOBAL.stepsLeft ? 2 ** 30 : 0
    if (index !== GLOBAL.stackPointer) extend(SECTION.global, [code(declaration, integer(initial), OP.end)])
    exportFunction(`get_${name}`, getter, code(0, global(index), isWide ? OP.f64FromI64 : [], OP.end))
    exportFunction(`set_${name}`, setter, code(0, local(0), isWide ? OP.i64FromF64 : [], OP.globalSet, index, OP.end))
  }
  sections.set(SECTION.code, join([integer(metered.length), ...metered]))
  return join([header, ...[...sections].flatMap(([id, content]) => [[id], sized(content)])])
}

function readSignature(reader: WasmReader): Signature {
  reader.byte()
  return { parameters: reader.sized().length, result: reader.sized()[0] ?? TYPE.none }
}

function meterFunction(body: Uint8Array, { parameters, result }: Signature, charge: Charge): Uint8Array {
  const reader = new WasmReader(body)
  let scratch = parameters
  for (let groups = reader.unsigned(); groups > 0; groups--) {
    scratch += reader.unsigned()
    reader.byte()
  }
  invariant(scratch + SCRATCH.length <= 0x80, 'the index of a local fits into one byte')
  const locals = extendList(
    body.subarray(0, reader.position),
    SCRATCH.map((type) => [1, type]),
  )
  const { costs, isLeaf } = survey(new WasmReader(body.subarray(reader.position)))
  const chargeNextBody = () => charge(constant(present(costs.shift())))
  const [enter, leave] = isLeaf ? [[], []] : [ENTER_FRAME, LEAVE_FRAME]
  // A branch out of the function ends this block instead, so that it also leaves the frame.
  const output = [...chargeNextBody(), ...enter, OP.block, result]
  while (!reader.isAtEnd) {
    const start = reader.position
    const op = reader.instruction()
    const end = output.length
    for (let at = start; at < reader.position; at++) output.push(body[at] as number)
    if (op === OP.loop) output.push(...chargeNextBody())
    else if (op === OP.return) output.splice(end, 0, ...leave)
    else if (op === OP.globalSet) output.push(...CHECK_STACK)
    // An allocator that sees no memory asks the host whenever its heap grows.
    else if (op === OP.memorySize) output.splice(end, 2, ...constant(0))
    else if (op >= OP.firstStore && op <= OP.lastStore)
      output.push(...trackStore(op, output.splice(end), reader.immediate, scratch))
    else if (op === OP.memoryCopy || op === OP.memoryFill)
      output.push(...trackRange(output.splice(end), scratch, charge))
    else if (op === OP.f32Demote) output.push(...replaceNaN(scratch + 2, F32_NAN, OP.f32Equal))
    else if ((op >= OP.f64Ceil && op <= OP.f64Max) || op === OP.f64Promote)
      output.push(...replaceNaN(scratch + 3, F64_NAN, OP.f64Equal))
  }
  return join([locals, output, leave, [OP.end]])
}

/** Returns the cost of a function and then of each of its loops, and whether it calls nothing. */
function survey(reader: WasmReader): { costs: number[]; isLeaf: boolean } {
  const bodies = [{ instructions: 0 }]
  // For each open block, the innermost loop around its instructions, or the function.
  const open = [...bodies]
  let isLeaf = true
  for (let body = open.at(-1); body; body = open.at(-1)) {
    const op = reader.instruction()
    body.instructions++
    if (op === OP.loop) {
      body = { instructions: 0 }
      bodies.push(body)
    }
    if (opensBlock(op)) open.push(body)
    else if (op === OP.end) open.pop()
    else if (op === OP.call || op === OP.callIndirect) isLeaf = false
  }
  return { costs: bodies.map(({ instructions }) => Math.min(instructions, MAX_BODY_STEPS)), isLeaf }
}

function chargeNarrow(steps: Code): Code {
  const isNegative = code(global(GLOBAL.stepsLeft), constant(0), OP.lessThan)
  return code(reduce(GLOBAL.stepsLeft, steps), when(isNegative, OP.unreachable))
}

function chargeWide(steps: Code): Code {
  const left = global(GLOBAL.stepsLeft)
  const isNegative = code(left, OP.i64Const, 0, OP.i64LessThan)
  return code(left, steps, OP.extend, OP.i64Subtract, OP.globalSet, GLOBAL.stepsLeft, when(isNegative, OP.unreachable))
}

/** The mark follows the store, so that even a store into the map of marks leaves one. */
function trackStore(op: number, store: Code, offset: number, scratch: number): Code {
  const [value, address] = [scratch + present(STORED[op - OP.firstStore]), scratch + 4]
  const addOffset = offset >= 0 && offset + 8 <= PAGE_OVERHANG ? [] : code(constant(offset), OP.add)
  return code([OP.localSet, value, OP.localTee, address], local(value), store, local(address), addOffset, MARK_PAGE)
}

/** Copying or filling memory costs one step for every two bytes. */
function trackRange(instruction: Code, scratch: number, charge: Charge): Code {
  const [source, address, length] = [scratch, scratch + 4, scratch + 5]
  const firstMark = code(inPages(local(address)), constant(DIRTY_MAP), OP.add)
  const marks = code(inPages(local(length)), constant(2), OP.add)
  const markAll = code(firstMark, constant(1), marks, OP.prefix, OP.memoryFill & 0xff, 0)
  return code(
    [OP.localSet, length, OP.localSet, source, OP.localTee, address],
    charge(code(local(length), constant(1), OP.shiftRight)),
    code(local(source), local(length), instruction),
    code(local(address), MARK_PAGE),
    when(code(local(length), constant(PAGE_OVERHANG), OP.greaterThan), markAll),
  )
}

/** WebAssembly leaves the bits of a computed NaN to the processor. */
function replaceNaN(value: number, nan: Code, equal: number): Code {
  return code(OP.localTee, value, nan, local(value), local(value), equal, OP.select)
}

function present<Part>(part: Part | undefined): Part {
  invariant(part !== undefined, 'the WebAssembly module is valid')
  return part
}
