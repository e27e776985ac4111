/**
 * The changes that the engine `quickjs3` makes to the WebAssembly of QuickJS after those of `quickjs2`
 * (protocol/sandbox.md, *Engines*). They decide receipts, so they must never change.
 */
import type { Correction } from './build-corrections.js'
import { OBJECT, TAG } from './memory-layout.js'
import type { AddedFunction } from './metering.js'
import { assemble } from './wasm-text.js'

/** Calls of functions of the build. */
const CALL = {
  host: 'call 17',
  freeValue: 'call 19',
  freeAtom: 'call 25',
  throwNotAnObject: 'call 37',
  closeIterator: 'call 68',
  addVariable: 'call 83',
  newObject: 'call 103',
  addProperty: 'call 126',
  addExport: 'call 231',
  findVariable: 'call 263',
  allocateArray: 'call 392',
  newAtom: 'call 435',
  compareItems: 'call 1043',
}
const FUNCTIONS_IN_BUILD = 1340
/** The calls of the first three added functions. */
const [FIND_PARAMETER, FIND_BINDING, REDECLARE] = [0, 1, 2].map((index) => `call ${FUNCTIONS_IN_BUILD + index}`)

/**
 * The address of the `JSVarDef` whose index is in the local 2, in the `JSFunctionDef` of the local
 * 0.
 */
const VARIABLE = 'get 0 load 112, get 2 const 20 mul, add'
/** A value of `func_pool_idx`, which a parameter does not use. */
const REDECLARED = -2

const added = (parameters: number, text: string): AddedFunction => ({ parameters, code: assemble(text) })

/**
 * QuickJS keeps two copies of the parameters of a function with default values: one in scope 1 for
 * those values, and one for the body. In `(a, get = () => a) => { a = 2; return get() }`, the closure
 * would thus miss the assignment. The first three functions make the body use the first copy if a
 * closure has captured it, unless the body declares a variable of the same name.
 */
export const ADDED_FUNCTIONS = {
  /** (function, name): the index of the copy in scope 1, or -1. */
  findParameter: added(
    2,
    `get 0 load 120, const 0, get 0 load 60, select, set 2
    loop
      get 2 const 1 sub, tee 2, const 0 ge_s if
        ${VARIABLE} load 0, get 1 ne, br_if 1
        ${VARIABLE} load 4, const 1 ne, br_if 1
      end
    end
    get 2`,
  ),
  /** (function, name): the index of the variable that the body uses, or -1. */
  findBinding: added(
    2,
    `get 0 get 1 ${FIND_PARAMETER}, tee 2, const 0 ge_s if
      ${VARIABLE} load8_u 12, const 4 and, if
        ${VARIABLE} load 16, const ${REDECLARED} ne, if get 2 return end
      end
    end
    get 0 get 1 ${CALL.findVariable}`,
  ),
  /** (function, name): like `find_var`, and notes that the body declares the name. */
  redeclare: added(
    2,
    `get 0 get 1 ${FIND_PARAMETER}, tee 2, const 0 ge_s if ${VARIABLE}, const ${REDECLARED}, store 16 end
    get 0 get 1 ${CALL.findVariable}`,
  ),
  /** (context): an empty object. */
  newObject: added(1, `get 0 ${CALL.newObject} wrap`),
  /** (context, length): an array of zeros, whose property `length` is not yet set. */
  newArray: added(2, `get 0, get 1 extend, ${CALL.allocateArray} wrap`),
  /** (context, object, atom): the address for the value of a new, ordinary property. */
  addField: added(3, `get 0 get 1 get 2 const 7 ${CALL.addProperty}`),
  /**
   * (context, object, string): the same for a name that may not be an atom. It frees the string.
   */
  addNamedField: added(
    3,
    `get 0, get 1, get 0 load 16 get 2 ${CALL.newAtom} tee 2, const 7, ${CALL.addProperty}
    get 0 get 2 ${CALL.freeAtom}`,
  ),
  /** (item, item, sort): a negative number if the first item belongs before the second. */
  compareItems: added(3, `get 0 get 1 get 2 ${CALL.compareItems}`),
}

/** In `to`, `…` stands for the instructions of `from`. */
function replace(index: number, from: string, to: string): Correction {
  return { function: index, from: assemble(from), to: assemble(to.replace('…', from)) }
}

const tagOf = (local: number) => `get ${local} i64.const 32 i64.shr_u wrap`
/** Closes the inner iterator of `flatMap`, and gives -1 if that throws. */
const CLOSE_INNER = `get 0, get 2 i64.load 24, const 0, ${CALL.closeIterator}`

export const QUICKJS3_CORRECTIONS = [
  // `resolve_scope_var`, for a function's own variables and for outer ones, and `define_var`.
  replace(609, `get 1 get 2 ${CALL.findVariable}`, `get 1 get 2 ${FIND_BINDING}`),
  replace(609, `get 10 get 2 ${CALL.findVariable}`, `get 10 get 2 ${FIND_BINDING}`),
  replace(168, CALL.findVariable, `${REDECLARE}`),
  // Its search through the scopes passes over scope 0, which has the copies of destructured parameters.
  replace(609, 'tee 10 load 0 tee 14 eq', '…, get 10 load 4, get 1 load 60 eqz, or, const 0 ne, and'),
  replace(609, 'tee 13 load 0 tee 16 eq', '…, get 13 load 4, get 10 load 60 eqz, or, const 0 ne, and'),
  // `js_parse_function_decl2`: the scope of the default values stays open until the function ends.
  replace(266, 'get 0 load 52 const 179 call 20, get 0 load 52 const 256 add get 6 load16_u 188 call 26', ''),
  // It also copies every parameter to the body, not only destructured ones: `(a, b = a++) => a`.
  replace(266, `get 10 get 6 get 12 ${CALL.addVariable}, const 0 lt_s br_if 5`, '… end block'),

  // `js_array_sort` lets the host order the items. A context of 0 tells this call from a request.
  replace(
    664,
    'get 2, get 10, const 24, const 68, get 8 const 24 add, call 217',
    `const 0, get 8 const 24 add, get 10, get 2, const 0, ${CALL.host} drop`,
  ),
  // Like V8, it also stores the items that have not moved, so a frozen array fails in any order.
  replace(664, 'get 4, get 3 i64.load 16, i64.eq', '…, get 8 i64.load 16 i64.const 1 i64.eq, and'),
  // `js_array_cmp_generic` also compares identical values, and leaves ties to the algorithm.
  replace(1043, 'get 0 get 1 const 8 call 125, eqz br_if 2', ''),
  replace(1043, 'tee 7 br_if 2', 'set 7 br 2'),

  // `js_iterator_helper_next` treats `return` like `next`, and so fails if its source lacks `return`,
  // as the iterator of a `Map` does. Close the iterators instead, and set the flag `done`.
  replace(
    1247,
    'get 2 get 9 const 256 or store16 40',
    `… get 5 if
      get 2 load 28 const ${TAG.object} eq if ${CLOSE_INNER} set 10 end
      i64.const ${TAG.exception}, i64.const ${TAG.undefined}, get 0 get 2 i64.load 0 get 10 ${CALL.closeIterator}, select
      i64.const 32 i64.shl set 6
      get 4 const 1 store 0, get 2 get 9 const 512 or store16 40, br 1
    end`,
  ),
  // A helper is also done after an exception, and `map` frees its item.
  replace(1247, 'get 4 load 0 const 1 and', `…, ${tagOf(6)} const ${TAG.exception} eq, or`),
  replace(1247, 'call 28 set 6', `…, get 0 get 1 ${CALL.freeValue}`),
  // `flatMap` and `js_iterator_proto_reduce` do not close an iterator that has ended or thrown.
  replace(1247, `store 0 ${CLOSE_INNER} drop`, 'store 0'),
  replace(1247, `${CLOSE_INNER} drop`, ''),
  replace(1242, 'const 8759 const 0 call 22', '… br 1'),

  // `js_parse_destructuring_element`: `export const [check] = …` exports its names.
  replace(
    209,
    'get 0 get 4 get 1 call 303 br_if 8',
    `… get 6 if get 0, get 0 load 52 load 412, get 4, get 4, const 0, ${CALL.addExport} eqz br_if 9 end`,
  ),
  // `is_regexp_allowed`: after a private name or a template, a slash is a division. The token of a
  // template that continues with an expression does not end in a backtick, and stays as it is.
  replace(167, 'get 5 const 41 eq', '…, get 5 const -87 eq, or'),
  replace(167, 'get 0 load 24 const 96 eq br_if 6', 'get 0 load 24 const 96 eq if const 41 br 9 end'),
  // `js_atof`: only a decimal number has a fraction, so `0xff.toString()` is a call.
  replace(327, 'block get 4 const 1 and', '…, get 3 const 10 ne, or'),
  // `js_allocate_fast_array` clears the items. A getter that `toSorted` or `with` calls can start the
  // collector, which would take what the memory held before for references.
  replace(
    392,
    `get 3 get 4 store ${OBJECT.length}`,
    `… get 3 load ${OBJECT.elements}, const 0, get 4 const 8 mul, fill`,
  ),
  // `JS_SetPropertyInternal`: `super.x = 1` and `Reflect.set` can change a property of a sealed receiver.
  replace(161, 'get 8 load16_u 4 tee 6 const 256 and eqz', '…, get 1 wrap get 8 eq, and'),
  // `js_proxy_get_own_property_names`: `ownKeys` must return an object.
  replace(
    902,
    'get 5 const 0 store 44',
    `${tagOf(3)} const ${TAG.object} ne if get 0 ${CALL.throwNotAnObject}, get 0 get 3 ${CALL.freeValue}, br 1 end …`,
  ),
  // `js_obj_to_desc` keeps an exception from reading `get` or `set`, instead of throwing its own.
  replace(
    628,
    'get 0 get 4 const 0 call 22',
    `${tagOf(5)} const ${TAG.exception} ne, ${tagOf(6)} const ${TAG.exception} ne, and if … end`,
  ),
]
