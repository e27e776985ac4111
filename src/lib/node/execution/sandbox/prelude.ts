/**
 * The script that runs in the engine before the application. It provides the globals, and converts
 * the arguments and results of calls. The host does not trust it, and validates every result again.
 *
 * The script is text because no compiler may touch it: each character is part of the memory image,
 * and so of an engine. It must never change.
 */
import type { SandboxEngine } from '../../../protocol/machines/sandbox-budgets.js'
import { BUILT_INS } from './prelude-built-ins.js'
import { JSON_CONVERSIONS, JSON_PARSE } from './prelude-json.js'
import { QUICKJS3_BUILT_INS, RESERVE_CASE } from './prelude-quickjs3.js'
import { GRANT_METHODS, MIGRATE_TIMER_CASE, RECEIPT_FIELDS } from './prelude-quickjs4.js'
import { TIMER_CASE, TIMER_METHODS } from './prelude-timers.js'
import { URLS } from './prelude-url.js'

/** What the host can ask of the prelude. */
export const ENTRY = {
  apply: 0,
  applyWithTime: 1,
  check: 2,
  keysOf: 3,
  query: 4,
  migrate: 5,
  migrateSnapshot: 6,
  load: 7,
  describe: 8,
  throw: 9,
  trace: 10,
}

/** What the prelude can ask of the host. */
export const REQUEST = {
  field: 0,
  key: 1,
  height: 2,
  get: 3,
  set: 4,
  emit: 5,
  fail: 6,
  log: 7,
  toUtf8: 8,
  fromUtf8: 9,
  toHex: 10,
  fromHex: 11,
  toBase64: 12,
  fromBase64: 13,
  sha256: 14,
}

/** The fields of a transaction and of its position. For `deps`, the host returns their number. */
export const FIELDS = [
  'deps',
  'payload',
  'client',
  'nonce',
  'expiry',
  'signature',
  'batchId',
  'index',
  'txId',
  'timeMs',
] as const

/** `apply` returns the result alone if it succeeds, and otherwise this mark and the receipt. */
export const WHOLE_RECEIPT = '!'

const field = (name: (typeof FIELDS)[number]) => `host(${REQUEST.field}, ${FIELDS.indexOf(name)})`

/** `String` flattens a concatenation, which the host could not read. */
const HELPERS = `
const { Array, ArrayBuffer, Error, Map, String, TypeError, Uint8Array } = globalThis
const { parse, stringify } = JSON
const { defineProperty, keys } = Object
const { isArray } = Array
const { isFinite } = Number
const tagOf = Function.prototype.call.bind(Object.prototype.toString)
function ask(request, first, second) {
  try { return host(request, first, second) } catch (message) { throw new TypeError(message) }
}
function bytesOf(data) {
  if (data instanceof Uint8Array) return data
  if (data instanceof ArrayBuffer) return new Uint8Array(data)
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
  throw new TypeError('expected bytes, such as a Uint8Array')
}
function textOf(text) {
  if (typeof text !== 'string') throw new TypeError('expected a string')
  return String(text)
}`

const GLOBALS = `
function provide(target, members) {
  for (const name of keys(members))
    defineProperty(target, name, { value: members[name], writable: true, configurable: true })
}
function isUrlAlphabet({ alphabet = 'base64' } = {}) {
  if (alphabet !== 'base64' && alphabet !== 'base64url') throw new TypeError('the alphabet must be base64 or base64url')
  return +(alphabet === 'base64url')
}
function show(value) {
  try {
    if (typeof value !== 'object') return String(value)
    if (value instanceof Error) return value + '\\n' + value.stack
    return stringify(value, (_, part) => {
      if (part instanceof Map || part instanceof Set || part instanceof Uint8Array) return [...part]
      return typeof part === 'bigint' ? part + 'n' : part
    })
  } catch { return tagOf(value) }
}
const log = (...values) => host(${REQUEST.log}, String(values.map(show).join(' ')))
const toUtf8 = (text) => new Uint8Array(ask(${REQUEST.toUtf8}, String(text)))
provide(globalThis, {
  console: { log, info: log, warn: log, error: log, debug: log },
  sha256: (data) => new Uint8Array(ask(${REQUEST.sha256}, typeof data === 'string' ? toUtf8(data) : bytesOf(data))),
  atob: (text) => Array.from(Uint8Array.fromBase64(String(text)), (byte) => String.fromCharCode(byte)).join(''),
  btoa: (text) => Uint8Array.from(String(text), (character) => {
    if (character > '\\xff') throw new TypeError('btoa takes only Latin-1; use TextEncoder and toBase64')
    return character.charCodeAt(0)
  }).toBase64(),
  TextEncoder: class TextEncoder {
    get encoding() { return 'utf-8' }
    encode(text = '') { return toUtf8(text) }
  },
  TextDecoder: class TextDecoder {
    constructor(label, options) {
      if (label !== undefined && !/^utf-?8$/i.test(label)) throw new RangeError('the sandbox decodes only UTF-8')
      if (options) provide(this, { fatal: !!options.fatal, ignoreBOM: !!options.ignoreBOM })
    }
    decode(data, options) {
      if (options?.stream) throw new TypeError('the sandbox does not decode streams; join the bytes first')
      return data === undefined ? '' : ask(${REQUEST.fromUtf8}, bytesOf(data), (this.fatal ? 1 : 0) | (this.ignoreBOM ? 2 : 0))
    }
  },
})
provide(TextDecoder.prototype, { encoding: 'utf-8', fatal: false, ignoreBOM: false })
provide(Uint8Array, {
  fromHex: (text) => new Uint8Array(ask(${REQUEST.fromHex}, textOf(text))),
  fromBase64(text, options) {
    if ((options?.lastChunkHandling ?? 'loose') !== 'loose') throw new TypeError('lastChunkHandling must be loose')
    return new Uint8Array(ask(${REQUEST.fromBase64}, textOf(text), isUrlAlphabet(options)))
  },
})
provide(Uint8Array.prototype, {
  toHex() { return ask(${REQUEST.toHex}, bytesOf(this)) },
  toBase64(options) { return ask(${REQUEST.toBase64}, bytesOf(this), isUrlAlphabet(options) | (options?.omitPadding ? 2 : 0)) },
})
provide(Math, {
  random() {
    throw new Error('random numbers would differ between nodes; put one into the transaction, or derive one from position.txId')
  },
})`

/**
 * These rules match those of `stored-values.ts` and `query-answers.ts`. A value travels as JSON
 * text, unless it is a small integer.
 */
const VALUES = `
function rejectPart(part) {
  throw new TypeError('a stored value must be JSON, and cannot contain ' + part)
}
function requirePlain(value) {
  if (value !== null && !isArray(value) && tagOf(value) !== '[object Object]')
    rejectPart('an object of the class ' + tagOf(value).slice(8, -1))
}
function storable(name, value) {
  const original = this[name]
  if (original !== value && typeof original === 'object') requirePlain(original)
  switch (typeof value) {
    case 'number': return isFinite(value) ? value : rejectPart(value)
    case 'string': case 'boolean': return value
    case 'object': requirePlain(value); return value
    case 'undefined': return isArray(this) ? rejectPart('undefined') : value
    default: rejectPart('a ' + typeof value + ' value')
  }
}
function stored(value) {
  if (typeof value === 'number' && (value | 0) === value) return value | 0
  return stringify(value, storable) ?? rejectPart('undefined')
}
function outcome(receipt) {
  if (receipt?.ok !== true || receipt.toJSON || receipt.then)
    return String('${WHOLE_RECEIPT}' + (stringify(synchronous(receipt)) ?? 'null'))
  const result = receipt.result
  if (typeof result === 'number' && (result | 0) === result) return result | 0
  if (result !== null) return stringify(result)
}
function answerable(_, value) {
  if (typeof value !== 'object' || value === null || isArray(value) || !(Symbol.iterator in value)) return value
  if (ArrayBuffer.isView(value) || keys(value).length > 0) return value
  throw new TypeError('the answer contains a Map, a Set or an iterator; convert that to an array or an object')
}
function keepInvalid(_, value) {
  return value === undefined || typeof value === 'string' || typeof value === 'object' || isFinite(value) ? value : false
}
function synchronous(result) {
  if (typeof result?.then !== 'function') return result
  throw new TypeError('the method returned a promise, but state machines must be synchronous')
}`

/** The arguments are part of the image. A call pays only for the fields that it reads. */
const ARGUMENTS = `
function lazy(readers) {
  const object = {}
  for (const name of keys(readers)) {
    let read = readers[name], value
    defineProperty(object, name, {
      get() { if (read) { value = read(); read = null } return value },
      set(given) { value = given; read = null },
      enumerable: true,
      configurable: true,
    })
  }
  return object
}
const bytesIn = (buffer) => buffer && new Uint8Array(buffer)
function deps() {
  const list = []
  for (let i = 0, count = ${field('deps')}; i < count; i++) list[i] = host(${REQUEST.key}, i)
  return list
}
const transaction = lazy({
  deps,
  payload: () => new Uint8Array(${field('payload')}),
  client: () => bytesIn(${field('client')}),
  nonce: () => bytesIn(${field('nonce')}),
  expiry: () => ${field('expiry')},
  signature: () => bytesIn(${field('signature')}),
})
const place = {
  batchId: () => ${field('batchId')},
  index: () => ${field('index')},
  heights: () => new Map(deps().map((key, i) => [key, host(${REQUEST.height}, i)])),
  txId: () => ${field('txId')},
}
const positions = [lazy(place), lazy({ ...place, timeMs: () => ${field('timeMs')} })]
const state = {
  get(key) {
    const value = ask(${REQUEST.get}, typeof key === 'string' && String(key))
    return typeof value === 'string' ? parse(value) : value
  },
  set(key, value) {
    let text
    try { text = stored(value) } catch (error) { state.get(key); throw error }
    ask(${REQUEST.set}, typeof key === 'string' && String(key), text)
  },
  delete: (key) => ask(${REQUEST.set}, typeof key === 'string' && String(key), 'null'),
}`

/** `toText` names the function that converts the results of queries. */
const callsWith = (cases: string, toText: string, migrationArguments = '') => `
let application
function fail(error) {
  const parts = error instanceof Error ? [error.name, error.message, error.stack] : ['Error', error, '']
  const text = (index) => stringify(String(parts[index]).slice(0, 4000))
  host(${REQUEST.fail}, String('[' + text(0) + ',' + text(1) + ',' + text(2) + ']'))
}
function emit(entries) {
  if (typeof synchronous(entries)?.[Symbol.iterator] !== 'function')
    throw new TypeError('a migration must return a list of [key, value] entries')
  for (const entry of entries) {
    if (!isArray(entry) || entry.length !== 2 || typeof entry[0] !== 'string')
      throw new TypeError('each entry that a migration returns must have the form [key, value]')
    host(${REQUEST.emit}, String(entry[0]), stored(entry[1]))
  }
}
function describe(name) {
  if (!application) throw new Error('its top level waits for a promise that never settles')
  const value = application[name]
  if (typeof value === 'function') return 1
  return stringify(value === undefined || typeof value === 'number' || typeof value === 'string' ? value : null)
}
return (entry, input) => {
  try {
    switch (entry) {${cases}
      case ${ENTRY.apply}: case ${ENTRY.applyWithTime}:
        return outcome(application.apply(transaction, state, positions[entry]))
      case ${ENTRY.check}: {
        const reason = application.check(transaction)
        if (reason === undefined || reason === null) return
        return typeof synchronous(reason) === 'string' ? String(reason) : 0
      }
      case ${ENTRY.keysOf}: return ${toText}(synchronous(application.keysOf(input)), keepInvalid)
      case ${ENTRY.query}:
        input = parse(input)
        return ${toText}(synchronous(application.query(input[0], new Map(input[1]))), answerable)
      case ${ENTRY.migrate}: return emit(application.migrate(...parse(input)${migrationArguments}))
      case ${ENTRY.migrateSnapshot}: return emit(application.migrateSnapshot(new Uint8Array(input)${migrationArguments}))
      case ${ENTRY.load}: return void Promise.resolve(input).then((exports) => { application = exports }, fail)
      case ${ENTRY.describe}: return describe(input)
      case ${ENTRY.throw}: throw input
      case ${ENTRY.trace}: return String(new Error().stack)
    }
  } catch (error) { fail(error) }
}`
const CALLS = callsWith('', 'stringify')
const QUICKJS3 = `${JSON_PARSE}${HELPERS}${GLOBALS}${BUILT_INS}${QUICKJS3_BUILT_INS}${URLS}${VALUES}${ARGUMENTS}${JSON_CONVERSIONS}${TIMER_METHODS}`

/** Each evaluates to a function that takes the host's function, and returns the one that it calls. */
export const PRELUDES: Record<SandboxEngine, string> = {
  quickjs1: `(host) => { 'use strict';${HELPERS}${GLOBALS}${VALUES}${ARGUMENTS}${CALLS} }`,
  quickjs2: `(host) => { 'use strict';${HELPERS}${GLOBALS}${BUILT_INS}${URLS}${VALUES}${ARGUMENTS}${CALLS} }`,
  quickjs3: `(host) => { 'use strict';${QUICKJS3}${callsWith(TIMER_CASE + RESERVE_CASE, 'answer')} }`,
  quickjs4: `(host) => { 'use strict';${QUICKJS3}${GRANT_METHODS}${RECEIPT_FIELDS}${callsWith(TIMER_CASE + RESERVE_CASE + MIGRATE_TIMER_CASE, 'answer', ', grants')} }`,
}
