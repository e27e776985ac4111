/**
 * The changes that the engine `quickjs2` makes to the WebAssembly of QuickJS before it is metered
 * (protocol/sandbox.md, *Engines*). They decide receipts, so they must never change.
 */
import { invariant } from '../../../base/errors.js'
import { RUNTIME, TAG } from './memory-layout.js'
import { integer, join, OP, TYPE } from './wasm-binary.js'

/** Replaces the only occurrence of some instructions in the function with this index. */
export interface Correction {
  function: number
  from: number[]
  to: number[]
}

const get = (local: number) => [OP.localGet, local]
const set = (local: number) => [OP.localSet, local]
const tee = (local: number) => [OP.localTee, local]
const call = (index: number) => [OP.call, ...integer(index)]
const constant = (value: number) => [OP.const, ...integer(value)]
const load = (offset: number) => [OP.load, 2, ...integer(offset)]
const store = (offset: number) => [OP.store, 2, ...integer(offset)]
/** The size of the allocation at an address, which the allocator keeps in the word before it. */
const sizeAt = (address: number[]) => [...address, ...constant(4), OP.subtract, ...load(0), ...constant(-8), OP.and]
/** Changes the allocated bytes in the allocator's state, which is the first parameter. */
const count = (op: number, size: number[]) => [...get(0), ...get(0), ...load(4), ...size, op, ...store(4)]
/** Whether a class is `BigInt64Array` or `BigUint64Array`, whose numbers are 28 and 29. */
const holdsBigints = (classId: number[]) => [...classId, ...constant(-2), OP.and, ...constant(28), OP.equal]

/** Changes the number of unhandled rejections in the runtime that a local holds. */
const countRejection = (op: number, runtime: number) => [
  ...[...get(runtime), ...get(runtime), ...load(RUNTIME.unhandledRejections)],
  ...[...constant(1), op, ...store(RUNTIME.unhandledRejections)],
]
/** Emits an instruction for the scope in the local 4 of `push_scope`, whose function is on the stack. */
const emitForScope = (instruction: number) => [
  ...[...constant(instruction), ...call(20), ...get(0), ...load(52), ...constant(256), OP.add],
  ...[...get(4), ...constant(0xffff), OP.and, ...call(26)],
]

const [ENTER_SCOPE, LEAVE_SCOPE] = [178, 179]
/** Adds the flag `has_iterator` to the loop that `js_parse_for_in_of` compiles, if the value is 1. */
const markIterator = (value: number[]) => [...get(3), ...get(3), OP.load8, 0, 108, ...value, OP.or, OP.store8, 0, 108]
const START_ITERATION = [...constant(123), ...constant(124)]
const BY_EXPONENTS = [...constant(-1), ...constant(1), ...get(0), ...get(2), OP.lessThan, OP.select]
const REALLOCATE = [...get(1), ...get(2), ...call(775)]
const IF_SOURCE_IS_PRIMITIVE = [...get(2), OP.i64Const, 0x80, 0x80, 0x80, 0x80, 0x70, OP.i64Below, OP.if, TYPE.none]
const CREATE_TYPED_ARRAY = [...get(0), ...get(1), ...get(3), OP.call, 86]
const UNDEFINED = [OP.i64Const, 0x80, 0x80, 0x80, 0x80, 0x30]
const [TO_OBJECT, FREE_VALUE, COPY_DATA_PROPERTIES] = [38, 19, 739]

export const QUICKJS2_CORRECTIONS: Correction[] = [
  // `js_parse_statement_or_decl`: `continue` leaves the scope of `for (let …; …; …)` too, so that the
  // closures of the next iteration get new variables. The local 7 holds the scope around the loop.
  { function: 229, from: [...get(3), ...get(2), ...store(52)], to: [...get(3), ...get(7), ...store(52)] },
  // `js_parse_for_in_of`: a generator that ends at the `yield` of `for (… of yield)` has no iterator to
  // close yet. The local 7 tells `of` from `in`.
  { function: 229, from: markIterator(constant(1)), to: [] },
  {
    function: 229,
    from: START_ITERATION,
    to: [...markIterator([...get(7), OP.isZero, OP.isZero]), ...START_ITERATION],
  },
  // `push_scope`: an exception does not detach the closures of the scopes that it leaves, so do that
  // before a scope is entered again.
  {
    function: 113,
    from: emitForScope(ENTER_SCOPE),
    to: [...emitForScope(LEAVE_SCOPE), ...get(0), ...load(52), ...emitForScope(ENTER_SCOPE)],
  },
  // `js_bigint_float64_cmp`: of two negative values, the one with the greater exponent is less.
  {
    function: 707,
    from: BY_EXPONENTS,
    to: [...BY_EXPONENTS, ...constant(-1), ...constant(1), ...get(3), OP.select, OP.multiply],
  },
  // `JS_CopyDataProperties`: `{ ...text }` copies the characters of a string. The tag after that of
  // a flat string is that of a concatenation.
  {
    function: COPY_DATA_PROPERTIES,
    from: IF_SOURCE_IS_PRIMITIVE,
    to: [
      ...IF_SOURCE_IS_PRIMITIVE,
      ...[...get(2), OP.i64Const, 32, OP.i64ShiftRight, OP.wrap, ...constant(TAG.string), OP.subtract],
      ...[...constant(2), OP.below, OP.if, TYPE.none],
      ...[...get(0), ...get(1), ...get(0), ...get(2), ...call(TO_OBJECT), ...tee(2), ...get(3), ...get(4)],
      ...[...call(COPY_DATA_PROPERTIES), ...set(5), ...get(0), ...get(2), ...call(FREE_VALUE), OP.end],
    ],
  },
  // `js_typed_array_constructor_ta`: an array of numbers and one of bigints do not convert, even if
  // they are empty. Converting undefined to an object throws the `TypeError`.
  {
    function: 388,
    from: CREATE_TYPED_ARRAY,
    to: [
      ...[...holdsBigints([...get(2), OP.wrap, OP.load16, 1, 6]), ...holdsBigints(get(3)), OP.notEqual],
      ...[
        ...get(4),
        OP.isZero,
        OP.and,
        OP.if,
        TYPE.none,
        ...get(0),
        ...UNDEFINED,
        ...call(TO_OBJECT),
        OP.return,
        OP.end,
      ],
      ...CREATE_TYPED_ARRAY,
    ],
  },
  // `js_dtoa` drops digits while the nearest decimal reads back as the number. Just below a power of
  // two, numbers lie closer together, so the decimal above it may do so even if the nearest does not.
  // This part of the function does not use the parameter 3, which now holds what to add to the digits.
  { function: 282, from: [OP.extend, ...set(24)], to: [OP.extend, ...set(24), ...constant(0), ...set(3)] },
  {
    function: 282,
    from: [OP.select, ...tee(20), ...get(23)],
    to: [OP.select, ...get(3), OP.extend, OP.i64Add, ...tee(20), ...get(23)],
  },
  {
    function: 282,
    from: call(758),
    to: [
      // If the decimal reads back as the number below a power of two, repeat this round of the loop.
      ...[...call(758), ...tee(23), ...get(22), ...get(22), OP.i64Add, OP.i64Const, 1, OP.i64Subtract, OP.i64Equal],
      ...[...get(3), OP.isZero, OP.and, OP.if, TYPE.none, ...constant(1), ...set(3)],
      ...[...get(21), ...set(20), ...get(6), ...set(7), ...get(10), ...set(5), OP.br, 3, OP.end, ...get(23)],
    ],
  },
  // `js_def_malloc`, `js_def_free` and `js_def_realloc` count 8 bytes for an allocation of any
  // size, so the collector of cycles would not notice large garbage.
  { function: 499, from: [...constant(8), OP.add], to: [...sizeAt(get(1)), OP.add] },
  { function: 1060, from: [...constant(8), OP.subtract], to: [...sizeAt(get(1)), OP.subtract] },
  { function: 1059, from: [...constant(8), OP.subtract], to: [...sizeAt(get(1)), OP.subtract] },
  {
    function: 1059,
    from: REALLOCATE,
    to: [
      ...count(OP.subtract, sizeAt(get(1))),
      ...[...REALLOCATE, ...tee(2)],
      // The old allocation stays if there is no new one.
      ...count(OP.add, sizeAt([...get(2), ...get(1), ...get(2), OP.select])),
    ],
  },
  // `js_trigger_gc`: the next collection is due when half of the remaining memory is used.
  {
    function: 254,
    from: [...tee(4), ...constant(1), OP.shiftRight, ...get(4), OP.add],
    to: [...get(4), ...load(RUNTIME.heapLimit), OP.add, ...constant(1), OP.shiftRight],
  },
  // `fulfill_or_reject_promise`: count the promises that are rejected without a handler, and keep the
  // first. This takes the place of the call of a tracker, which the build does not let the host set.
  {
    function: 649,
    from: [
      ...[...load(160), ...tee(7), OP.isZero, OP.brIf, 0],
      ...[...get(0), ...get(1), ...get(2), ...constant(0), ...get(5), ...load(164), ...get(7), OP.callIndirect, 65, 0],
    ],
    to: [
      ...[...set(5), ...countRejection(OP.add, 5), ...get(5), ...load(RUNTIME.rejectedPromise), OP.brIf, 0],
      ...[...get(5), ...get(1), OP.wrap, ...tee(7), ...store(RUNTIME.rejectedPromise)],
      // The promise gains a reference.
      ...[...get(7), ...get(7), ...load(0), ...constant(1), OP.add, ...store(0)],
    ],
  },
  // `perform_promise_then`: a rejected promise gets its first handler, again in place of the tracker.
  {
    function: 324,
    from: [
      ...[
        ...tee(2),
        ...load(160),
        ...tee(3),
        OP.isZero,
        OP.brIf,
        0,
        ...get(0),
        ...get(1),
        ...get(7),
        OP.i64Load,
        3,
        24,
      ],
      ...[...constant(1), ...get(2), ...load(164), ...get(3), OP.callIndirect, 65, 0],
    ],
    to: [...set(2), ...countRejection(OP.subtract, 2)],
  },
  // `perform_promise_then`: note that code waits for a promise, even one that never leads to a job.
  {
    function: 324,
    from: set(7),
    to: [...set(7), ...get(0), ...load(16), ...constant(1), ...store(RUNTIME.hasWaited)],
  },
]

/** Returns the corrected body of the function with this index. */
export function correctFunction(corrections: readonly Correction[], body: Uint8Array, index: number): Uint8Array {
  return corrections
    .filter((correction) => correction.function === index)
    .reduce((code, { from, to }) => {
      const [bytes, wanted] = [Buffer.from(code), Buffer.from(from)]
      const start = bytes.indexOf(wanted)
      invariant(
        start >= 0 && start === bytes.lastIndexOf(wanted),
        `a correction applies in one place of the function ${index}`,
      )
      return join([code.subarray(0, start), to, code.subarray(start + from.length)])
    }, body)
}
