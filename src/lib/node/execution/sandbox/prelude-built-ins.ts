/**
 * The part of the prelude of `quickjs2` that corrects and completes the built-in objects. A function
 * gives the result that Node gives, or fails. Like the rest of the prelude, it must never change.
 */

/** Libraries catch errors to test their input, so `unsupported` ends the call instead of throwing. */
const HELPERS = `
const { BigInt, Date, RangeError, RegExp, Set, Symbol, SyntaxError, WeakMap } = globalThis
const { getOwnPropertyDescriptor, getPrototypeOf } = Object
const { apply } = Reflect
const unsupported = (message) => fail(new TypeError(message))
function namedError(name, message) {
  const error = new Error(message)
  provide(error, { name })
  return error
}
function provideClass(Class) {
  defineProperty(Class.prototype, Symbol.toStringTag, { value: Class.name, configurable: true })
  provide(globalThis, { [Class.name]: Class })
}`

/**
 * Removes the functions beyond ES2025, and replaces those that QuickJS gets wrong for some arguments.
 * For example, it wraps a count around at 2⁶⁴, and `JSON.stringify` misreads a concatenated `space`.
 */
const STANDARD = `
for (const [target, ...names] of [
  [globalThis, 'InternalError'], [Function.prototype, 'fileName', 'lineNumber', 'columnNumber'],
  [Math, 'sumPrecise'], [Iterator, 'concat'], [Set, 'groupBy'],
  [Map.prototype, 'getOrInsert', 'getOrInsertComputed'], [WeakMap.prototype, 'getOrInsert', 'getOrInsertComputed'],
]) for (const name of names) delete target[name]
{
  const { asIntN } = BigInt, { acosh, trunc } = Math, { escape } = RegExp
  provide(BigInt, {
    asUintN(bits, value) {
      bits = trunc(+bits) || 0
      const signed = asIntN(bits, value)
      return signed < 0n ? signed + (1n << BigInt(bits)) : signed
    },
  })
  provide(Math, { acosh: (number) => (number = +number) < 1 ? NaN : acosh(number) })
  provide(RegExp, {
    escape: (text) => textOf(text).replace(/[^]/gu, (character, at) =>
      /[!-~\\s\\p{Cs}]/u.test(character) && (at === 0 || /\\W/.test(character)) ? escape(character) : character),
  })
}
for (const name of ['input', 'lastMatch', 'lastParen', 'leftContext', 'rightContext', ...[..."_&+\`'123456789"].map((sign) => '$' + sign)])
  defineProperty(RegExp, name, {
    get() { throw new TypeError('the sandbox does not keep RegExp.' + name + '; use the result of exec or match') },
    configurable: true,
  })
{
  const { get } = getOwnPropertyDescriptor(RegExp.prototype, 'source')
  const escapeBreak = (text) => /[\\u2028\\u2029]/.test(text) ? '\\\\u' + text.charCodeAt(text.length - 1).toString(16) : text
  defineProperty(RegExp.prototype, 'source', { get() { return apply(get, this, []).replace(/\\\\[^]|[\\u2028\\u2029]/g, escapeBreak) } })
}
for (const [{ prototype }, name] of [[Iterator, 'drop'], [Iterator, 'take'], [ArrayBuffer, 'resize'], [SharedArrayBuffer, 'grow']]) {
  const method = prototype[name], { max, min } = Math
  provide(prototype, { [name](count) { return apply(method, this, [max(-1, min(count, 2 ** 53 - 1))]) } })
}
provide(JSON, { stringify: (value, replacer, space) => stringify(value, replacer, typeof space === 'string' ? String(space) : space) })
for (const name of ['anchor', 'fontcolor', 'fontsize', 'link']) {
  const wrap = String.prototype[name]
  provide(String.prototype, { [name](value) { return apply(wrap, this, [value ?? String(value)]) } })
}
{
  const { random } = Math
  let seed = 1
  provide(Math, { random: () => application ? random() : (seed = seed * 48271 % 2147483647) / 2147483647 })
}`

/** QuickJS reads an array while it changes it, and checks its bounds before the type of a value. */
const TYPED_ARRAYS = `
{
  const { prototype } = getPrototypeOf(Uint8Array), { set, slice, sort, toSorted, with: replace } = prototype
  const { isView } = ArrayBuffer
  const isBig = (array) => array instanceof BigInt64Array || array instanceof BigUint64Array
  provide(prototype, {
    set(source, offset = undefined) {
      const converts = isView(source) && source.constructor !== this.constructor && !(source instanceof DataView)
      apply(set, this, [converts && source.buffer === this.buffer ? apply(slice, source, []) : source, offset])
      if (converts && isBig(source) !== isBig(this)) throw new TypeError('cannot mix bigint and number')
    },
    sort(compare) {
      if (compare === undefined) return apply(sort, this, [])
      const sorted = apply(toSorted, this, [compare])
      for (let i = 0; i < sorted.length; i++) this[i] = sorted[i]
      return this
    },
    with(index, value) {
      return apply(replace, this, isView(this) ? [+index, isBig(this) ? BigInt.asIntN(64, value) : +value] : [])
    },
  })
}`

/**
 * Node names the time zone in the text of a date. In the first and the last year, QuickJS checks the
 * range before it applies an offset, so such a date is read 400 years nearer, which repeat exactly.
 */
const DATES = `
{
  const { toString, toTimeString } = Date.prototype
  const withZone = (text) => text === 'Invalid Date' ? text : text + ' (Coordinated Universal Time)'
  const { parse } = Date, { construct } = Reflect, CYCLE_MS = 146097 * 864e5
  function read(text) {
    const cycles = text.startsWith('+275760') ? 1 : text.startsWith('-271821') ? -1 : 0
    if (cycles === 0) return parse(text[10] === 't' ? text.toUpperCase() : text)
    return +new Date(parse((cycles > 0 ? '+275360' : '-271421') + text.slice(7)) + cycles * CYCLE_MS)
  }
  const constructor = new Proxy(Date, {
    apply: () => withZone(Date()),
    construct: (_, args, Class) =>
      construct(Date, args.length === 1 && typeof args[0] === 'string' ? [read(args[0])] : args, Class === constructor ? Date : Class),
  })
  provide(Date, { parse: (text) => read(''.concat(text)) })
  provide(Date.prototype, {
    constructor,
    toString() { return withZone(apply(toString, this, [])) },
    toTimeString() { return withZone(apply(toTimeString, this, [])) },
  })
  provide(globalThis, { Date: constructor })
}`

/** The standard lets an engine keep every target, and that does not depend on the collector. */
const WEAK_REFERENCES = `
const weakly = (target) => new WeakMap().set(target) && target
provideClass(class WeakRef {
  #target
  constructor(target) { this.#target = weakly(target) }
  deref() { return this.#target }
})
provideClass(class FinalizationRegistry {
  #tokens = new Set()
  constructor(callback) { if (typeof callback !== 'function') throw new TypeError('expected a function') }
  register(target, held, token = undefined) {
    if (weakly(target) === held) throw new TypeError('the target and the held value must differ')
    if (token !== undefined) this.#tokens.add(weakly(token))
  }
  unregister(token) { return this.#tokens.delete(weakly(token)) }
})`

/** `ORDER` is that of English for ASCII, in which case decides only between equal letters. */
const LOCALES = String.raw`
const needsIntl = (what, advice) => what + ' needs Intl, which the sandbox does not have; ' + advice
const isEnglish = (locales) => locales === undefined || locales === 'en' || locales === 'en-US'
{
  const ORDER = '\t\n\v\f\r _-,;:!?.\'"()[]{}@*/\\&#%\x60^+<=>|~$0123456789abcdefghijklmnopqrstuvwxyz'
  const RANKS = { __proto__: null }
  for (let rank = 0; rank < ORDER.length; rank++) RANKS[ORDER[rank]] = RANKS[ORDER[rank].toUpperCase()] = rank
  const OTHER = /[^\t-\r -~]/, { concat, toLowerCase, toUpperCase } = String.prototype
  const stringOf = (value) => apply(concat, value, [])
  function convertCase(convert, text, locales) {
    if (!isEnglish(locales)) throw new TypeError(needsIntl('the case of a locale', 'use toLowerCase or toUpperCase'))
    return apply(convert, text, [])
  }
  provide(String.prototype, {
    localeCompare(other, locales = undefined, options = undefined) {
      const a = stringOf(this), b = ''.concat(other)
      if (!isEnglish(locales) || options !== undefined || (a !== b && (OTHER.test(a) || OTHER.test(b))))
        throw new TypeError(needsIntl('localeCompare with a locale, options or text outside ASCII', 'compare with < and >'))
      let byCase = 0
      for (let i = 0; i < a.length && i < b.length; i++) {
        if (a[i] === b[i]) continue
        const difference = RANKS[a[i]] - RANKS[b[i]]
        if (difference !== 0) return difference < 0 ? -1 : 1
        byCase ||= a[i] > b[i] ? -1 : 1
      }
      return a.length === b.length ? byCase : a.length < b.length ? -1 : 1
    },
    toLocaleLowerCase(locales = undefined) { return convertCase(toLowerCase, this, locales) },
    toLocaleUpperCase(locales = undefined) { return convertCase(toUpperCase, this, locales) },
  })
}
for (const [{ prototype }, ...names] of [
  [Number], [BigInt], [Array], [getPrototypeOf(Uint8Array)], [Date, 'toLocaleDateString', 'toLocaleTimeString'],
]) for (const name of ['toLocaleString', ...names])
  provide(prototype, { [name]() { throw new TypeError(needsIntl(name, 'format the value in the client')) } })
for (const [object, names] of [
  ['Intl', 'Collator DateTimeFormat DisplayNames DurationFormat ListFormat Locale NumberFormat PluralRules RelativeTimeFormat Segmenter getCanonicalLocales supportedValuesOf'],
  ['Atomics', 'add and compareExchange exchange isLockFree load notify or store sub wait waitAsync xor'],
]) {
  provide(globalThis, { [object]: {} })
  for (const name of names.split(' ')) {
    const refuse = function () { unsupported('the code needs ' + object + '.' + name + ', but the sandbox does not support ' + object) }
    if (name < 'a' && name !== 'Locale') provide(refuse, { supportedLocalesOf: refuse })
    provide(globalThis[object], { [name]: refuse })
  }
}`

/** Gives the errors of the encodings the names that their standards require. */
const ENCODINGS = `
{
  const { atob, btoa } = globalThis, { fromHex, fromBase64 } = Uint8Array
  function decode(convert, text, options, newError) {
    try { return convert(text, options) } catch (error) {
      throw /^(the text is not valid|btoa takes)/.test(error?.message) ? newError(error.message) : error
    }
  }
  const invalidCharacter = (message) => namedError('InvalidCharacterError', message)
  provide(globalThis, {
    atob: (text) => decode(atob, ''.concat(text), undefined, invalidCharacter),
    btoa: (text) => decode(btoa, ''.concat(text), undefined, invalidCharacter),
  })
  provide(Uint8Array, {
    fromHex: (text) => decode(fromHex, text, undefined, SyntaxError),
    fromBase64: (text, options = undefined) => decode(fromBase64, text, options, SyntaxError),
  })
  provideClass(TextEncoder)
  provideClass(TextDecoder)
}`

const STRUCTURED_CLONE = `
{
  const ERRORS = { __proto__: null, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError }
  const { entries } = Map.prototype, { values } = Set.prototype, { hasOwn } = Object
  const refusal = (what) => namedError('DataCloneError', what + ' could not be cloned')
  function emptyCopy(value, kind, clone) {
    switch (kind) {
      case 'Array': return new Array(value.length)
      case 'Object': return {}
      case 'Map': return new Map()
      case 'Set': return new Set()
      case 'Error': return new (ERRORS[value.name] ?? Error)(getOwnPropertyDescriptor(value, 'message')?.value)
      case 'Date': return new Date(value)
      case 'RegExp': return new RegExp(value)
      case 'Boolean': case 'Number': case 'String': case 'BigInt':
        return Object(apply(globalThis[kind].prototype.valueOf, value, []))
      case 'ArrayBuffer':
        if (!value.resizable && !value.detached) return value.slice()
    }
    if (!ArrayBuffer.isView(value)) throw refusal('an object of the class ' + kind)
    return new globalThis[kind](clone(value.buffer), value.byteOffset, kind === 'DataView' ? value.byteLength : value.length)
  }
  provide(globalThis, {
    structuredClone(original, options = undefined) {
      if (options?.transfer !== undefined) throw new TypeError('structuredClone cannot transfer in the sandbox')
      const copies = new Map()
      function clone(value) {
        if (typeof value === 'function' || typeof value === 'symbol') throw refusal('a ' + typeof value)
        if (typeof value !== 'object' || value === null) return value
        if (copies.has(value)) return copies.get(value)
        const kind = tagOf(value).slice(8, -1), copy = emptyCopy(value, kind, clone)
        copies.set(value, copy)
        if (kind === 'Map') for (const [key, item] of [...apply(entries, value, [])]) copy.set(clone(key), clone(item))
        else if (kind === 'Set') for (const item of [...apply(values, value, [])]) copy.add(clone(item))
        else if (kind === 'Error') {
          provide(copy, { stack: value.stack })
          if (getOwnPropertyDescriptor(value, 'cause')) provide(copy, { cause: clone(value.cause) })
        } else if (kind === 'Array' || kind === 'Object')
          for (const name of keys(value))
            if (!hasOwn(value, name)) continue
            else if (name in copy) defineProperty(copy, name, { value: clone(value[name]), writable: true, enumerable: true, configurable: true })
            else copy[name] = clone(value[name])
        return copy
      }
      return clone(original)
    },
  })
}`

export const BUILT_INS = `${HELPERS}${STANDARD}${TYPED_ARRAYS}${DATES}${WEAK_REFERENCES}${LOCALES}${ENCODINGS}${STRUCTURED_CLONE}`
