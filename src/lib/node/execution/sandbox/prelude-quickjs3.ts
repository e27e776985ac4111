/**
 * The built-in functions that the prelude of `quickjs3` corrects or adds, beyond those of `quickjs2`.
 * Like the rest of the prelude, they must never change.
 */

/** The wrapper of `Iterator.from` passes on the results of its source, which QuickJS rebuilds. */
const ITERATORS = `
{
  const { prototype } = Iterator, { iterator } = Symbol
  const call = Function.prototype.call.bind(Function.prototype.call)
  function requireObject(value) {
    if (typeof value === 'object' ? value !== null : typeof value === 'function') return value
    throw new TypeError('not an object')
  }
  class Wrapper {
    #source; #next
    constructor(source, next) { this.#source = source; this.#next = next }
    next() { return call(this.#next, this.#source) }
    return() {
      const method = this.#source.return
      return method === undefined || method === null ? { value: undefined, done: true } : call(method, this.#source)
    }
  }
  delete Object.setPrototypeOf(Wrapper.prototype, prototype).constructor
  const { isPrototypeOf } = Object.prototype
  provide(Iterator, {
    from(items) {
      const method = (typeof items === 'string' ? items : requireObject(items))[iterator]
      const source = requireObject(method === undefined || method === null ? items : call(method, items)), { next } = source
      return call(isPrototypeOf, prototype, source) ? source : new Wrapper(source, next)
    },
  })
}`

/** With a comparison, V8 sorts a typed array by merging halves, and not as it sorts other arrays. */
const TYPED_SORT = `
{
  const { prototype } = getPrototypeOf(Uint8Array), { reverse, sort, toReversed, toSorted } = prototype
  const lengthOf = getOwnPropertyDescriptor(prototype, 'length').get
  const copyOf = (array) => apply(reverse, apply(toReversed, array, []), [])
  function mergeSort(from, to, start, end, compare) {
    const middle = (start + end) >>> 1
    if (middle - start > 1) mergeSort(to, from, start, middle, compare)
    if (end - middle > 1) mergeSort(to, from, middle, end, compare)
    for (var at = start, left = start, right = middle; at < end; )
      to[at++] = from[left >= middle || (right < end && +compare(from[left], from[right]) > 0) ? right++ : left++]
    return to
  }
  const sorted = (array, compare) => mergeSort(copyOf(array), copyOf(array), 0, apply(lengthOf, array, []), compare)
  provide(prototype, {
    sort(compare) {
      if (typeof compare !== 'function') return apply(sort, this, [compare])
      const items = sorted(this, compare)
      for (let i = 0, length = apply(lengthOf, items, []); i < length; i++) this[i] = items[i]
      return this
    },
    toSorted(compare) { return typeof compare === 'function' ? sorted(this, compare) : apply(toSorted, this, [compare]) },
  })
}`

/** The frames down to that of `above` are left out. A frame shows only the name of its function. */
const STACK_TRACES = String.raw`
provide(Error, {
  captureStackTrace(target, above) {
    const { stack } = new Error()
    const start = typeof above === 'function' ? stack.indexOf('    at ' + above.name + ' (') : 0
    defineProperty(target, 'stack', { value: stack.slice(stack.indexOf('\n', start) + 1), writable: true, enumerable: false, configurable: true })
  },
})`

/** QuickJS creates a built-in function at its first use, which would be again in every call. */
const WARM_UP = `
for (let owner of [[], '', 0, 0n, /a/, new Map(), new Set(), new Date(0), new Uint8Array(), [].values(),
  new Map().values(), new Set().values(), globalThis, Object, Array, String, Number, Math, Reflect])
  for (; owner !== null; owner = getPrototypeOf(owner)) Object.getOwnPropertyDescriptors(owner)`

export const QUICKJS3_BUILT_INS = `${ITERATORS}${TYPED_SORT}${STACK_TRACES}${WARM_UP}`

export const RESERVE_ENTRY = 15
/**
 * Makes room in the engine's tables of names and shapes before the image is saved. If the module had
 * left one of them nearly full, every call would enlarge it again.
 */
export const RESERVE_CASE = `
      case ${RESERVE_ENTRY}:
        for (let i = 0; i < 200; i++) input = { ['reserved ' + i]: input }
        return`
