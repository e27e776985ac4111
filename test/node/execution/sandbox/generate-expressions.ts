/** Generates expressions that use the operators, the statements and every built-in function. */
import type { SeededRandom } from '../../../../src/lib/base/prng.js'
import { type Kind, Operands, TYPED_ARRAYS } from './generate-operands.js'
import { generateParameters, generatePipeline, generateSort } from './generate-sequences.js'

const words = (text: string) => text.trim().split(/\s+/)

const ARITHMETIC = words('+ - * / % & | ^')
const BINARY = [...ARITHMETIC, ...words('== != === !== && || ??')]
const ORDERINGS = words('< <= > >=')
const LONG_TEXT = "' '.repeat(9000) + '-'.repeat(600)"
const SHIFTS = words('<< >> >>>')

/** The receiver and the usual arguments of the methods of each object. */
const OWNERS: Record<string, [receiver: Kind | undefined, ...args: Kind[]]> = {
  'Number.prototype': ['number', 'small'],
  'BigInt.prototype': ['bigint', 'small'],
  'String.prototype': ['string', 'string', 'small', 'number', 'regexp'],
  'Array.prototype': ['array', 'callback', 'small', 'number', 'array'],
  'Object.getPrototypeOf(Int8Array).prototype': ['typedArray', 'callback', 'small', 'number', 'bigint', 'typedArray'],
  'ArrayBuffer.prototype': ['buffer', 'small'],
  'DataView.prototype': ['view', 'small', 'number', 'bigint'],
  'Date.prototype': ['date', 'small', 'number'],
  'RegExp.prototype': ['regexp', 'string'],
  'Map.prototype': ['map', 'primitive'],
  'Set.prototype': ['set', 'primitive', 'set'],
  'Object.prototype': ['any', 'small'],
  'Symbol.prototype': ['primitive', 'small'],
  'Boolean.prototype': ['primitive', 'small'],
  'Error.prototype': ['object', 'small'],
  'Object.getPrototypeOf(Object.getPrototypeOf([].values()))': ['iterator', 'callback', 'small'],
  Math: [undefined, 'number'],
  Number: [undefined, 'number', 'string'],
  String: [undefined, 'number', 'small'],
  RegExp: [undefined, 'string'],
  Symbol: [undefined, 'primitive'],
  Object: [undefined, 'object', 'array', 'small', 'callback'],
  Reflect: [undefined, 'object', 'array', 'small'],
  Array: [undefined, 'array', 'callback', 'set'],
  Map: [undefined, 'array', 'callback'],
}

/** Functions that have forms of their own below, because not every argument has a defined result. */
const SPECIAL =
  /^(constructor|random|sort|toSorted|repeat|pad(Start|End)|transfer.*|resize|setFloat\d+|toLocale.*String)$/
/** The standard lets an engine approximate these functions. */
const APPROXIMATED = /^(a?(sin|cos|tan)h?|atan2|cbrt|exp|expm1|hypot|log.*|pow)$/

/** Evaluates to a function that lists the functions of an object. */
const FUNCTIONS_OF = `(owner) => Object.getOwnPropertyNames(owner).filter((name) =>
  typeof Object.getOwnPropertyDescriptor(owner, name).value === 'function')`

export class Expressions {
  readonly #operands: Operands
  readonly #forms: (() => string)[]

  /** `evaluators` are the engines to compare. The expressions call the functions that all have. */
  constructor(
    private readonly random: SeededRandom,
    evaluators: ((code: string) => unknown)[],
  ) {
    this.#operands = new Operands(random)
    const methods = Object.keys(OWNERS).flatMap((owner) => {
      const [names = [], ...others] = evaluators.map((run) => run(`(${FUNCTIONS_OF})(${owner})`) as string[])
      return names
        .filter((name) => !SPECIAL.test(name) && others.every((list) => list.includes(name)))
        .map((name) => () => this.#call(owner, name))
    })
    const hasHelpers = evaluators.every((run) => run('typeof [].values().take') === 'function')
    const sequences = [generateSort, generateParameters, ...(hasHelpers ? [generatePipeline] : [])].map(
      (generate) => () => generate(random),
    )
    this.#forms = [
      methods,
      methods,
      this.#operators(),
      this.#statements(),
      this.#builtIns(),
      this.#builtIns(),
      sequences,
    ].map((forms) => () => random.pick(forms)())
  }

  next(): string {
    return this.random.pick(this.#forms)()
  }

  #call(owner: string, name: string): string {
    const [operands, { random }] = [this.#operands, this]
    const [receiver, ...kinds] = OWNERS[owner] ?? []
    const argument = () => operands[random.upTo(3) === 0 ? 'any' : random.pick(kinds)]()
    const args = Array.from({ length: random.pick([0, 1, 1, 1, 2, 2, 3]) }, argument).join(', ')
    if (owner === 'Math' && APPROXIMATED.test(name)) return `approximately(Math.${name}(${args}))`
    if (!receiver) return `${owner}.${name}(${args})`
    const self = operands[random.upTo(9) === 0 ? 'any' : receiver]()
    // Node 20 does not convert all arguments of a setter if the date is invalid.
    if (owner === 'Date.prototype' && name.startsWith('set'))
      return `((self) => [self.${name}(${args}), self])(new Date(+${operands.date()} || 0))`
    // The digits of a fraction or of an unsafe integer are left open, except in base 10.
    const isOpen = owner === 'Number.prototype' && name === 'toString'
    return `((self) => [${owner}.${name}.call(self, ${args}), self])(${isOpen ? `Math.trunc(${self}) % 2 ** 53` : self})`
  }

  /** Returns two operands, which are often equal or nearly equal values of different types. */
  #pair(other: Kind = 'any'): [string, string] {
    const [operands, { random }] = [this.#operands, this]
    const kinds = ['number', 'bigint', other] as const
    const kind = random.pick(kinds)
    const first = operands[kind]()
    if (kind !== other && random.upTo(4) === 0)
      return [first, random.pick([`Number(${first})`, `String(${first})`, `-${first}`, first])]
    return [first, operands[random.upTo(1) ? kind : random.pick(kinds)]()]
  }

  #operators(): (() => string)[] {
    const [operands, { random }] = [this.#operands, this]
    const binary = () => `(${this.#pair().join(` ${random.pick(BINARY)} `)})`
    const ordering = (pair: string[]) => `(${pair.join(` ${random.pick(ORDERINGS)} `)})`
    const chain = (kind: Kind) =>
      `((${operands[kind]()} ${random.pick(ARITHMETIC)} ${operands[kind]()}) ${random.pick(BINARY)} ${operands[kind]()})`
    return [
      binary,
      binary,
      // Against the standard, V8 converts an object to a number to compare it with a bigint.
      () => ordering(this.#pair('primitive')),
      () => ordering(this.#pair('primitive')),
      () => ordering([operands.any(), random.pick([operands.number, operands.string]).call(operands)]),
      () => chain('bigint'),
      () => chain('number'),
      () => `${random.pick(words('- + ~ ! typeof void'))} ${operands.any()}`,
      () => `${operands.number()} ${random.pick(SHIFTS)} ${operands.any()}`,
      () => `${operands.bigint()} ${random.pick([...SHIFTS, '**'])} BigInt(${operands.small()})`,
      () => `approximately(${operands.number()} ** ${operands.number()})`,
      () => `${random.upTo(10)} ** ${random.upTo(15)}`,
      () => `\`\${${operands.any()}}\``,
      () => `${operands.any()}?.[${operands.primitive()}]`,
      () => `${operands.primitive()} in ${operands.any()}`,
    ]
  }

  /** The engine has instructions of its own for local variables, fields and elements. */
  #statements(): (() => string)[] {
    const [operands, { random }] = [this.#operands, this]
    const run = (body: string) => `((a, b) => { ${body} })(${this.#pair().join(', ')})`
    const target = () => random.pick(words('a x v o.p l[0] t[0]'))
    const variables = () =>
      `let x = a; var v = a; const o = { p: a }, l = [a], t = new ${random.pick(TYPED_ARRAYS)}Array(1);`
    const change = (code: string) => run(`${variables()} ${code}; return [a, x, v, o, l, t]`)
    const assignment = () => `${target()} ${random.pick([...ARITHMETIC, '', '&&', '||', '??'])}= b`
    const step = () => random.pick([`${target()}++`, `${target()}--`, `++${target()}`, `--${target()}`])
    return [
      () => change(assignment()),
      () => change(`a = (${assignment()})`),
      () => change(`for (let i = 0; i < 3; i++) { ${step()}; ${assignment()} }`),
      () => change(`o.q = ${step()}`),
      () => run('switch (a) { case b: return 1; case 0: case "": return 2; default: return 3 }'),
      () =>
        run(
          'return [new Set([a, b]).size, [a].includes(b), [a].indexOf(b), Object.is(a, b), new Map([[a, 1]]).get(b)]',
        ),
      () => run('const [x = b, ...rest] = a; return [x, rest]'),
      () => run('const { 0: x = b, ...rest } = a; return [x, rest, { ...b, ...a }]'),
      () =>
        run(`const o = ${operands.object()}, keys = []; o[a] = b; for (const key in o) keys.push(key); return keys`),
      () => run(`const l = ${operands.array()}; l[${operands.small()}] = a; l.length = ${operands.small()}; return l`),
      () => run(`const t = ${operands.typedArray()}; t[${operands.key()}] = a; return [t, t[b]]`),
      () => run('try { return a + b } catch { return 1 } finally { if (a == b) return 2 }'),
      () => run('function* all() { try { yield* a } finally { yield b } } return [...all()]'),
      () => run('class A { #x = a; get x() { return this.#x } } return new (class extends A { y = super.x + b })()'),
    ]
  }

  #builtIns(): (() => string)[] {
    const [o, { random }] = [this.#operands, this]
    const pick = (text: string) => random.pick(words(text))
    const textual = () => random.pick([o.string, o.any]).call(o)
    const subject = () => JSON.stringify(o.text(8, [...'aaabbcA1_ \néſKσ😀']))
    const url = (code: string) =>
      `((url) => { ${code}; return [url.href, url.origin, url.host, url.port, url.username, url.password, url.pathname, url.search, url.hash] })`
    const view = () => `new ${random.pick(TYPED_ARRAYS)}Array(b, ${pick('0 8')}, ${random.upTo(3)})`
    const order = '(a, b) => (String(a).length - String(b).length)'
    return [
      () => `${pick('Number BigInt String Boolean parseFloat isNaN isFinite')}(${textual()})`,
      () => `parseInt(${o.string()}.slice(0, 10), ${o.small()})`,
      () => `BigInt.${pick('asIntN asUintN')}(${o.small()}, ${random.pick([o.bigint, o.bigint, o.any]).call(o)})`,
      () => `${o.number()}.${pick('toFixed toPrecision toExponential')}(${random.upTo(21)})`,
      () =>
        `[String(2 ** ${random.upTo(2097) - 1074}), (2 ** ${random.upTo(200) - 100}).toExponential(), ${o.number()}]`,
      () => `${pick('encodeURI encodeURIComponent escape btoa')}(${textual()})`,
      () =>
        `${pick('decodeURI decodeURIComponent unescape')}("${o.text(4, words('% a %2F %41 %C3 %A9 %ED%A0%80 %F0%9F%98%80 %C0%80 %u20AC'))}")`,
      () => `atob("${o.text(6, [...'QQa/+=- '])}")`,
      () => `${o.string()}.${pick('repeat padStart padEnd')}(${o.small()}, ${o.primitive()})`,
      () => `${o.string()}.normalize("${pick('NFC NFD NFKC NFKD')}")`,
      () => `${o.ascii()}.localeCompare(${o.ascii()})`,
      () =>
        `${subject()}.${pick('replace replaceAll')}(${random.pick([o.regexp, o.ascii]).call(o)}, ${o.replacement()})`,
      () => `${subject()}.${pick('match matchAll search split')}(${o.regexp()})`,
      () => `((r) => [r.exec(${subject()}), r.lastIndex, r.exec(${subject()}), r.lastIndex])(${o.regexp()})`,
      () => `${random.pick([o.array, o.typedArray]).call(o)}.${pick('sort toSorted')}(${random.pick(['', order])})`,
      () =>
        `Array.from({ length: ${random.upTo(99)} }, (_, i) => (i * ${o.number()}) % 1000).sort(${random.pick(['', order])})`,
      () => `JSON.parse(${o.json()})`,
      () => `JSON.parse(JSON.stringify(${o.any()}))`,
      () => `JSON.parse(${o.json()}, ${random.pick([o.callback, o.small]).call(o)})`,
      () =>
        `JSON.stringify(${o.any()}, ${random.pick([o.array, o.small]).call(o)}, ${random.pick([o.small(), `${o.string()}.padEnd(10, '\\t').replaceAll('\\0', '')`, LONG_TEXT])})`,
      () => `Date.parse(${o.isoDate()})`,
      () => `Date.parse(${o.date()}.${pick('toISOString toUTCString')}().replace(/.* (-|00).*/, "2000"))`,
      () =>
        `${random.pick(['new Date', 'Date.UTC'])}(${o.small()}, ${o.small()}, ${o.list(5, () => random.pick([o.small, o.number]).call(o))})`,
      () => `new ${random.pick(TYPED_ARRAYS)}Array(${random.pick([o.array, o.typedArray, o.small]).call(o)})`,
      () => `new ${random.pick(TYPED_ARRAYS)}Array(${o.buffer()}, ${o.list(2, () => o.small())})`,
      () =>
        `((v) => [v.setFloat${pick(typeof Reflect.get(Math, 'f16round') === 'function' ? '16 32 64' : '32 64')}(${o.small()}, ${o.number()} || 0, ${o.small()}), v])(${o.view()})`,
      () =>
        `((b) => [${view()}.set(${view()}, ${random.upTo(1)}), b])(Uint8Array.from({ length: 32 }, (_, i) => 3 * i).buffer)`,
      () => `new ${pick('Map Set WeakSet Error TypeError AggregateError')}(${o.any()})`,
      () =>
        `((b, t = new Uint16Array(b)) => [t.fill(7).length, b.resize(${random.pick([o.small, o.number]).call(o)}), t])(new ArrayBuffer(4, { maxByteLength: 16 }))`,
      () => `new WeakRef(${o.any()}).deref()`,
      () => `new TextEncoder().encode(${o.string()})`,
      () => `new TextDecoder("utf-8", { ${pick('fatal ignoreBOM other')}: true }).decode(${o.bytes()})`,
      () => `structuredClone(${random.pick([o.any, o.array, o.object, o.view, o.callback]).call(o)})`,
      () =>
        `((a) => { a.self = a; const b = structuredClone([a, a]); return [b[0] === b[1], b[0].self === b[0]] })(Object(${o.any()}))`,
      () => `${url('')}(new URL(${o.url()}))`,
      () =>
        `${url('')}(new URL(${o.url(random.upTo(3) > 0)}, "${pick('http://u@ex.com:1/a/b?q#f foo://h/a/b file:///a/b')}"))`,
      () => `${url(`url.${pick('search hash pathname')} = ${o.url(true)}`)}(new URL("https://ex.com/a?q#f"))`,
      () =>
        `${url(`url.searchParams.${pick('append set delete')}(${pick('"a" "b" "é"')}, ${o.string()})`)}(new URL("ws://h/?a=1&b&a=+"))`,
      () =>
        `((p) => [p.sort(), String(p), [...p], p.size, p.get("a")])(new URLSearchParams(${random.pick([o.url(true).replace(/[^ -~]/g, ''), o.object()])}))`,
    ]
  }
}
