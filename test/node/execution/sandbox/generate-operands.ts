/** Generates the source text of values of every built-in type, with many boundary values. */
import type { SeededRandom } from '../../../../src/lib/base/prng.js'

const words = (text: string) => text.trim().split(/\s+/)
const quote = JSON.stringify

const POWERS = [7, 8, 15, 16, 24, 29, 30, 31, 32, 33, 52, 53, 54, 62, 63, 64, 65, 95, 96, 127, 128, 1023]
const NUMBERS = words(`0 -0 1 -1 2 3 -2 10 36 37 100 101 0.5 -0.5 1.5 2.5 -2.5 0.1 0.49999999999999994 1.005 1e21 1e-7
  123456789.125 5e-324 2.2250738585072014e-308 1.7976931348623157e308 8.64e15 65504 65520 -5e9 NaN Infinity -Infinity`)
const CHARACTERS = [
  ...'aabbcABz019 _-.,$&\\"\'/%+=<\n\t\0\x7f\x80\xa0éßÿµİıſΣςǅﬁK한\u0301\u2028\ufeff€😀𐐀',
  '\ud800',
  '\udc00',
]
const NUMERIC = [
  '',
  ' ',
  '\n',
  '\ufeff',
  ...words('0 0 1 7 9 12 00 . . e E - + 0x 0b 0o f n _ Infinity 9007199254740993 308 324'),
]
const KEYS = words('a b length 0 1 2 -0 01 1.5 -1 4294967294 4294967295 2147483648 é value')
const JSON_PARTS = words(
  String.raw`{ } [ ] , : "a" "__proto__" "\u00e9" "\ud800" "\x" "\/" 'a' 0 -0 01 1. .5 1e5 1E+400 - null true tru`,
)
const URL_PARTS =
  words(String.raw`/ / // \ . .. %2e %2E. a B ex.com localhost : :80 :443 :0 :65536 @ u:p@ ? # & = + ' " < { |
  % %41 %zz %C3%A9 é 😀 [ ] [::1] [1:0:0:2:0:0:0:3] [::ffff:1.2.3.4] [1::2::3] 1.2.3.4 0x7f.1 010 09 256 4294967296 ~ ;`)
const SCHEMES = words(
  'http:// https:// HTTP://ex.com ws: ftp:/ file:// file: foo:// foo: foo:/ mailto: blob:https:// 1a:',
)
const ATOMS =
  words(String.raw`a a b c A . \d \D \w \W \s \S [ab] [^a] [a-z] [^] [] [\d_] [^\W] é ß ſ K Σ 😀 \u{1F600} \ud83d \n
  \x41 \0 \cJ \p{L} \p{Lu} \P{Ll} \p{Script=Greek} [😀-😎] [\p{Lu}ß] 𐐀 \. \1 \2 \k<n>`)
export const TYPED_ARRAYS = words(
  'Int8 Uint8 Uint8Clamped Int16 Uint16 Int32 Uint32 Float32 Float64 BigInt64 BigUint64',
)

export type Kind = keyof Omit<Operands, 'list' | 'text' | 'key' | 'url'>

export class Operands {
  constructor(private readonly random: SeededRandom) {}

  list(most: number, item: () => string, separator = ', '): string {
    return Array.from({ length: this.random.upTo(most) }, item).join(separator)
  }

  text(most: number, parts: readonly string[]): string {
    return this.list(most, () => this.random.pick(parts), '')
  }

  key(): string {
    return quote(this.random.pick(KEYS))
  }

  small(): string {
    return this.random.pick(
      words('0 1 2 3 4 5 8 16 31 32 33 63 64 65 100 (-1) (-2) (-0) 1.9 NaN undefined null "2" true'),
    )
  }

  number(): string {
    const { random } = this
    const sign = random.pick(['', '-'])
    const digits = () => `${1 + random.upTo(8)}${this.text(19, [...'00123455678999'])}`
    return `(${random.pick([
      () => random.pick(NUMBERS),
      () => `${sign}${random.upTo(11)}`,
      () => `${sign}${2 ** random.pick(POWERS) + random.pick([-1, -0.5, 0, 0, 1])}`,
      () => `${sign}${digits()}e${random.upTo(29) - 22}`,
      () => `${sign}${digits()}e${random.upTo(659) - 345}`,
    ])()})`
  }

  bigint(): string {
    const { random } = this
    const limbs = words('00000000 ffffffff 80000000 7fffffff 00000001 fffff800 00000400 9e3779b9')
    const size = random.pick([
      () => BigInt(random.upTo(11)),
      () => 2n ** BigInt(random.pick(POWERS)) + BigInt(random.upTo(2) - 1),
      () => 10n ** BigInt(random.upTo(39)),
      () => BigInt(`0x0${this.text(6, limbs)}`),
      () => BigInt(`0${this.text(60, [...'0123456789'])}`),
    ])()
    return `(${random.pick(['', '-'])}${size}n)`
  }

  string(): string {
    const { random } = this
    const short = () => quote(this.text(6, CHARACTERS))
    // The engine keeps a long concatenation as a tree.
    if (random.upTo(39) === 0)
      return `(${short()}.padEnd(${random.pick([600, 9000])}, "ab") + ${short()}.padStart(600))`
    return random.pick([
      short,
      short,
      () => quote(this.text(8, [...'aabbcAB1 '])),
      () => quote(this.text(4, NUMERIC)),
      () => `String(${random.pick([this.number, this.bigint]).call(this)})`,
    ])()
  }

  ascii(): string {
    const any = () => String.fromCharCode(32 + this.random.upTo(94))
    return quote(this.list(4, () => this.random.pick(['a', 'A', 'b', 'B', '\t', '\n', any(), any()]), ''))
  }

  replacement(): string {
    return quote(this.text(3, words("x $ $$ $& $` $' $0 $1 $2 $01 $10 $<n> $<")))
  }

  json(): string {
    return this.random.upTo(1)
      ? quote(this.text(6, [...JSON_PARTS, ' ', '\t', '\v', '"\n"']))
      : `JSON.stringify(${this.any()})`
  }

  url(isRelative = false): string {
    return quote(`${isRelative ? '' : this.random.pick(SCHEMES)}${this.text(6, [...URL_PARTS, '\t', 'a b'])}`)
  }

  /** Text in the standard's format. Each engine may read other text in its own way. */
  isoDate(): string {
    const pick = (text: string) => this.random.pick(words(text))
    const year = pick('0001 1900 1969 1970 2000 2024 9999 +010000 -000001 +275760 -271821')
    const day = `${year}-${pick('01 02 04 09 12')}-${pick('01 13 19 20 28')}`
    const time = `${pick('00:00 23:59 12:30:59 00:00:00.001 23:59:59.999 24:00')}${this.random.pick(['', 'Z', '+05:45', '-23:59'])}`
    return quote(this.random.pick([year, `${year}-03`, day, `${day}T${time}`, `${day}T${time}`]))
  }

  date(): string {
    return `new Date(${this.random.pick([this.number, this.isoDate]).call(this)})`
  }

  regexp(): string {
    const pattern = this.#pattern(2)
    // Against the standard, V8 tries a negative assertion in the middle of a surrogate pair.
    const flags = [...(/\\B|!/.test(pattern) ? 'dgimsy' : 'dgimsuy')].filter(() => this.random.upTo(3) === 0)
    return `new RegExp(${quote(pattern)}, "${flags.join('')}")`
  }

  #pattern(depth: number): string {
    const { random } = this
    const term = () => {
      if (random.upTo(7) === 0) return random.pick(words(String.raw`^ $ \b \B |`))
      const isGroup = depth > 0 && random.upTo(2) === 0
      const opening = random.pick(words('( ( (?: (?= (?! (?<= (?<!'))
      const atom = isGroup ? `${opening}${this.#pattern(depth - 1)})` : random.pick(ATOMS)
      return random.upTo(1) ? atom : `${atom}${random.pick(words('* + ? *? +? ?? {2} {0,2} {1,}'))}`
    }
    return `${term()}${this.list(2, term, '')}${depth === 2 && random.upTo(3) === 0 ? '(?<n>.)?' : ''}`
  }

  primitive(): string {
    const other = () => this.random.pick(words('undefined null true false Symbol.iterator Symbol.for("a")'))
    return this.random
      .pick([this.number, this.number, this.bigint, this.bigint, this.string, this.small, other])
      .call(this)
  }

  array(): string {
    const item = this.random.pick([this.primitive, this.small, this.number, this.any])
    return `[${this.list(4, () => (this.random.upTo(11) === 0 ? '' : item.call(this)))}]`
  }

  object(): string {
    const field = () => {
      const key = this.key()
      return `${key}: ${key === '"length"' ? this.random.upTo(3) : this.any()}`
    }
    return `({ ${this.list(3, field)} })`
  }

  map(): string {
    return `new Map([${this.list(4, () => `[${this.primitive()}, ${this.small()}]`)}])`
  }

  set(): string {
    return `new Set([${this.list(5, () => this.random.pick([this.primitive, this.small]).call(this))}])`
  }

  typedArray(): string {
    const type = this.random.pick(TYPED_ARRAYS)
    const items = this.list(5, () => (type.startsWith('Big') ? this.bigint() : this.number()))
    // The bits of a NaN are left open.
    return `${type}Array.of(${items.replaceAll('NaN', '1')})${this.random.pick(['', '.subarray(1)'])}`
  }

  bytes(): string {
    return `Uint8Array.of(${this.list(12, () => this.random.pick(words('0 1 65 126 128 159 160 187 191 194 224 237 239 240 244')))})`
  }

  buffer(): string {
    return `${this.bytes()}.buffer`
  }

  view(): string {
    return `new DataView(${this.buffer()})`
  }

  iterator(): string {
    return `${this.array()}.values()`
  }

  callback(): string {
    return `(${this.random.pick([
      '(a) => a',
      '(a, b) => b',
      '(a, b) => [a, b]',
      '(a) => a > 1',
      '(a, b) => a + b',
      '(a) => typeof a',
      '(a) => { throw new URIError() }',
    ])})`
  }

  converted(): string {
    const value = this.primitive()
    return this.random.pick([
      `Object(${value})`,
      `({ valueOf: () => ${value} })`,
      `({ [Symbol.toPrimitive]: () => ${value} })`,
    ])
  }

  any(): string {
    if (this.random.upTo(3) > 0) return this.primitive()
    const error = () => `((error) => (delete error.stack, error))(new RangeError(${this.string()}))`
    const { array, object, converted, map, set, typedArray, date, regexp, buffer } = this
    return this.random
      .pick([array, object, converted, converted, map, set, typedArray, date, regexp, buffer, error])
      .call(this)
  }
}
