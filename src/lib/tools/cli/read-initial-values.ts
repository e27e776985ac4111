/** Parses a JSON or YAML file of initial values (building/tables.md, *Initial values*). */

import { dirname } from 'node:path'
import { isNode, isScalar, type Node, type Scalar, visit, type YAMLSeq } from 'yaml'
import { survivesParsing } from '../../base/detect-ambiguous-json.js'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { readJsonText } from '../../base/text-decoding.js'
import { GRANTS_PREFIX } from '../../protocol/machines/grants.js'
import { parseYaml, plainOf, throwAt } from './parse-yaml.js'
import { nameOf, readTextInput } from './read-input.js'

/** Returns a client's public key in hex. A path in `reference` is relative to `folder`. */
export type PublicKeyFinder = (reference: string, folder: string) => Promise<string>

/** Checking and hashing a longer file takes more than a second. */
const LARGE_LENGTH = 5_000_000
const PUBLIC_KEY_TAG = '!publicKey'
/** The parser takes quadratic time to expand aliases. */
const MAX_ALIASES = 1000
const STRING_TAG = 'tag:yaml.org,2002:str'
/**
 * YAML would read `007` as 7, `1.10` as 1.1 and `12e3` as 12000, but the author may mean a text.
 */
const PLAIN_NUMBER = /^(?!-0$)-?(0|[1-9]\d*)(\.\d*[1-9])?$/
/** YAML reads these as text, although people mean a Boolean or a number. JavaScript takes “no” for true. */
const LIKE_BOOLEAN = /^(yes|no|on|off)$/i
const LIKE_NUMBER = /^[+-]?\d[\d.]*(,\d+)+(\.\d+)?$/
const COMMA_ADVICE = 'write a number without commas, and put a text with a comma in quotes'

/** Returns the document, and the file's name for errors. Throws `BAD_INPUT` or `NOT_FOUND`. */
export async function readInitialValues(path: string, findPublicKey: PublicKeyFinder) {
  const [file, text] = [nameOf(path), await readTextInput(path)]
  const isJson = /\.json$/i.test(path) || (!/\.ya?ml$/i.test(path) && /^\s*[{[]/.test(text))
  const folder = path.startsWith('/dev/') ? '.' : dirname(path)
  // A state may have any number of values.
  const json = isJson
    ? readJsonText(text, file, 1, Number.POSITIVE_INFINITY)
    : await readYaml(text, file, (name) => findPublicKey(name, folder))
  return { file, json, isLarge: text.length > LARGE_LENGTH }
}

async function readYaml(text: string, file: string, publicKeyOf: (name: string) => Promise<string>): Promise<unknown> {
  const { document, lineAt } = parseYaml(text, file, {
    customTags: [{ tag: PUBLIC_KEY_TAG, resolve: (name: string) => name }],
    merge: true,
    stringKeys: true,
    // The parser's own check takes quadratic time.
    uniqueKeys: false,
  })
  const at = (node: Node) => lineAt(startOf(node))
  /** Shows the line around a node, because the parser may have split it where nobody expects. */
  const refuse = (node: Node, problem: string, advice: string): never => {
    const start = startOf(node)
    const before = text
      .slice(Math.max(0, start - 40), start)
      .split('\n')
      .at(-1)
    const [after] = text.slice(start, start + 40).split('\n')
    return throwAt(at(node), `${problem} in “${`${before}${after}`.trim()}”; ${advice}`)
  }
  const [warning] = document.warnings
  if (warning) {
    const advice =
      warning.code === 'TAG_RESOLVE_FAILED' ? `; write ${PUBLIC_KEY_TAG} NAME, or put the text in quotes` : ''
    throwAt(lineAt(warning.pos[0]), `${warning.message.split(/ at line |\n/)[0]}${advice}`)
  }
  const references: Scalar[] = []
  let aliases = 0
  visit(document, {
    Alias(_, node) {
      if (++aliases > MAX_ALIASES)
        throwAt(at(node), `the file has more than ${MAX_ALIASES} aliases; write the values out, or use JSON`)
    },
    Pair(_, { key, value }) {
      if (!isNode(key)) return
      if (!isScalar(key) || isMissing(key) || ![undefined, STRING_TAG, PUBLIC_KEY_TAG].includes(key.tag))
        refuse(key, 'a name is not a text', `write the name out, in quotes if necessary, or as ${PUBLIC_KEY_TAG} NAME`)
      if (isMissing(value))
        refuse(key, `“${excerpt(String(key))}” has no value`, `write “name: value” with a space, ${COMMA_ADVICE}`)
    },
    Seq(_, list) {
      const missing = list.items.filter(isNode).find(isMissing)
      if (missing) refuse(missing, 'an item of a list has no value', 'give it one, or remove it')
      const cut = findNumberCutAtComma(list, text)
      if (cut) refuse(cut, 'a comma splits a number', `put a space after each comma between items, ${COMMA_ADVICE}`)
    },
    Scalar(place, node) {
      const { source = '', value } = node
      if (node.tag === PUBLIC_KEY_TAG) references.push(node)
      if (node.type === 'PLAIN' && source.includes(PUBLIC_KEY_TAG))
        refuse(
          node,
          `${PUBLIC_KEY_TAG} cannot be a part of a text`,
          source.startsWith(GRANTS_PREFIX)
            ? `indent it on a line below “${GRANTS_PREFIX}”`
            : 'write the digits from: musig keys show NAME',
        )
      const isBareValue = place !== 'key' && node.type === 'PLAIN' && node.tag === undefined
      if (isBareValue && LIKE_BOOLEAN.test(source))
        refuse(node, `${source} would become a text`, 'write true or false, or put the text in quotes')
      if (isBareValue && LIKE_NUMBER.test(source)) refuse(node, `${excerpt(source)} would become a text`, COMMA_ADVICE)
      if (typeof value !== 'number' || source === String(value)) return
      if (PLAIN_NUMBER.test(source) && survivesParsing(source)) return
      const problem = `the number ${excerpt(source)} would become ${value}`
      refuse(node, problem, 'write it in plain digits without needless zeros or commas, or as text, in quotes')
    },
  })
  for (const node of references)
    node.value = await publicKeyOf(String(node.value)).catch((error: unknown) => {
      throw error instanceof MusigError
        ? new MusigError(error.code, `${at(node)}: ${error.message}`, { cause: error })
        : error
    })
  // This comes last, because two different references can name the same public key.
  visit(document, {
    Map(_, { items }) {
      const names = new Set<unknown>()
      for (const key of items.map((item) => item.key).filter(isScalar)) {
        if (names.has(key.value))
          throwAt(at(key), `the name “${excerpt(String(key.value))}” appears twice; leave one out`)
        names.add(key.value)
      }
    },
  })
  return plainOf(document.contents, document, file)
}

function startOf(node: Node): number {
  return node.range?.[0] ?? 0
}

/** Whether nothing is written in the place of a node. YAML reads that like an explicit `null`. */
function isMissing(node: unknown): boolean {
  return node === null || (isScalar(node) && node.type === 'PLAIN' && node.source === '')
}

/** In `[1,500, 2,500]`, the spaces show which commas the author means as separators. */
function findNumberCutAtComma({ flow, items }: YAMLSeq, text: string): Node | undefined {
  const later = flow ? items.filter(isNode).slice(1) : []
  const around = (node: Node) => text.slice(startOf(node) - 2, startOf(node) + 1)
  if (!later.some((node) => around(node).startsWith(', '))) return undefined
  return later.find((node) => /^\d,\d$/.test(around(node)))
}
