/** Seeded and edge inputs for the functions whose results reach receipts and stores. */
import { createHash } from 'node:crypto'
import type * as Bytes from '../../src/lib/base/bytes.js'
import { SeededRandom } from '../../src/lib/base/prng.js'
import type { readJson } from '../../src/lib/protocol/machines/deterministic-json.js'

/** The functions under test. They are a parameter, so that the build of a release can supply the expected results. */
export type Subjects = Pick<typeof Bytes, 'toHex' | 'fromHex' | 'bytesOfIds' | 'utf8' | 'fromUtf8'> & {
  readJson: typeof readJson
}

/** The lengths lie on both sides of those at which `bytes.ts` changes its method. */
const PADDINGS = [0, 0, 1, 31, 96, 99, 100, 101, 250, 256, 257, 1_500]
const CHARACTERS = ['a', '\0', '\x7f', '\x80', 'é', '\ufeff', '\ufffd', '\u{1f600}', '\ud800', '\udc00']
/** Valid characters, a byte order mark, overlong forms, a surrogate, and sequences that are cut off or too large. */
const SEQUENCES = ['00', '7f', 'c3a9', 'f09f9880', 'efbbbf', 'efbfbd', 'c0af', 'eda080', 'e282', '80', 'f4908080']
const HEX_PARTS = ['00', 'ff', 'A9', '7c', '7c', 'e', '0x', ' ', '\n', 'g', '\ufeff', '\u0661']
const NAMES = ['"a"', '"\\u0061"', '"b:"', '"\\n"', '"\\\\"', '"__proto__"', '"é"']
const STRINGS = [...NAMES, '"\\ud800"', '"\ud800"', '"\\ud83d\\ude00"', '"\ufeff"', '"]"']
const NUMBERS = ['0', '-0', '1.10', '1e3', '1e400', '9007199254740993', '0.10000000000000001', '1.234567890123456789']
const SLIPS = [...'{}[],:"\\\n\t\'#.-0\ufeff\u00a0“', '//', 'NaN']

/** Returns one digest for each function, of its results and errors for `count` inputs. */
export function digestResults(subjects: Subjects, seed: number, count: number): Record<string, string> {
  const { toHex, fromHex, bytesOfIds, utf8, fromUtf8, readJson } = subjects
  const calls: Record<string, (random: SeededRandom) => unknown> = {
    toHex: (random) => toHex(random.bytes(random.pick(PADDINGS) + 1).subarray(1)),
    fromHex: (random) => fromHex(paddedText(random, HEX_PARTS, 'a')),
    bytesOfIds: (random) =>
      bytesOfIds(Array.from({ length: random.upTo(9) }, () => Buffer.from(random.bytes(32)).toString('hex'))),
    utf8: (random) => utf8(paddedText(random, CHARACTERS, 'a')),
    fromUtf8: (random) => {
      const bytes = Uint8Array.from(Buffer.from(`ff${paddedText(random, SEQUENCES, '61')}ff`, 'hex'))
      return fromUtf8(bytes, 1, bytes.length - 1)
    },
    readJson: (random) => readJson(jsonText(random)),
    readJsonBytes: (random) => readJson(Uint8Array.from(Buffer.from(jsonText(random)))),
  }
  const digests = Object.entries(calls).map(([name, call]) => {
    const random = new SeededRandom(`${name} ${seed}`)
    const hash = createHash('sha256')
    for (let i = 0; i < count; i++) hash.update(`${describeResult(() => call(random))}\n`)
    return [name, hash.digest('hex').slice(0, 16)]
  })
  return Object.fromEntries(digests)
}

function describeResult(call: () => unknown): string {
  try {
    const result = call()
    return result instanceof Uint8Array ? Buffer.from(result).toString('hex') : JSON.stringify(result)
  } catch (error) {
    const { code, message } = error as { code?: string; message: string }
    return JSON.stringify({ code, message })
  }
}

function paddedText(random: SeededRandom, parts: readonly string[], filler: string): string {
  const some = () => Array.from({ length: random.upTo(2) }, () => random.pick(parts)).join('')
  return some() + filler.repeat(random.pick(PADDINGS)) + some()
}

/** Some texts are nested to about the limit, and a third have a character in the wrong place. */
function jsonText(random: SeededRandom): string {
  const depth = random.pick([0, 0, 0, 62, 64])
  const text = '['.repeat(depth) + ' '.repeat(random.pick(PADDINGS)) + jsonValue(random, 3) + ']'.repeat(depth)
  if (random.upTo(2) > 0) return text
  const at = random.pick([0, text.length - depth - random.upTo(20)])
  return text.slice(0, at) + random.pick(SLIPS) + text.slice(at)
}

function jsonValue(random: SeededRandom, levels: number): string {
  if (levels === 0 || random.upTo(3) === 0) return random.pick(random.pick([STRINGS, NUMBERS, ['null', 'true']]))
  const items = Array.from({ length: random.upTo(3) }, () => jsonValue(random, levels - 1))
  if (random.upTo(1) === 0) return `[${items.join(',\n')}]`
  return `{${items.map((item) => `${random.pick(NAMES)}:${item}`).join(',')}}`
}
