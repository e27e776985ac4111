/** Parses a JSON or YAML file of initial values (state-machines.md, *Initial values*). */
import { dirname } from 'node:path'
import { isAlias, isMap, isScalar, type Node, type Scalar, visit } from 'yaml'
import { survivesParsing } from '../base/detect-ambiguous-json.js'
import { excerpt } from '../base/normalize-user-input.js'
import { readJsonText } from '../base/text-decoding.js'
import { parseYaml, plainOf, throwAt, withErrorLocation } from './read-flags-from-yaml.js'
import { nameOf, readTextInput } from './read-input.js'

/** Returns a client's public key in hex. A path in `reference` is relative to `folder`. */
export type PublicKeyFinder = (reference: string, folder: string) => Promise<string>

const PUBLIC_KEY_TAG = '!publicKey'
/** The parser takes quadratic time to expand aliases. */
const MAX_ALIASES = 1000
/** YAML would read `007` as 7, and `0x10` as 16, although the author may mean a text. */
const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i

/** Returns the document, and the file's name for errors. Throws `BAD_INPUT` or `NOT_FOUND`. */
export async function readInitialValues(path: string, findPublicKey: PublicKeyFinder) {
  const [file, text] = [nameOf(path), await readTextInput(path)]
  const isJson = /\.json$/i.test(path) || (!/\.ya?ml$/i.test(path) && /^\s*[{[]/.test(text))
  const folder = path.startsWith('/dev/') ? '.' : dirname(path)
  const json = isJson ? readJsonText(text, file) : await readYaml(text, file, (name) => findPublicKey(name, folder))
  return { file, json }
}

async function readYaml(text: string, file: string, publicKeyOf: (name: string) => Promise<string>): Promise<unknown> {
  const { document, lineAt } = parseYaml(text, file, {
    customTags: [{ tag: PUBLIC_KEY_TAG, resolve: (name: string) => name }],
    merge: true,
    stringKeys: true,
    // The parser's own check takes quadratic time.
    uniqueKeys: false,
  })
  const at = (node: Node) => lineAt(node.range?.[0] ?? 0)
  const [warning] = document.warnings
  if (warning) throwAt(lineAt(warning.pos[0]), warning.message.split(/ at line |\n/)[0] ?? '')
  const references: Scalar[] = []
  let aliases = 0
  visit(document, (_, node) => {
    if (isAlias(node) && ++aliases > MAX_ALIASES)
      throwAt(at(node), `the file has more than ${MAX_ALIASES} aliases; write the values out, or use JSON`)
    if (isMap(node)) {
      const names = new Set<unknown>()
      for (const key of node.items.map((item) => item.key).filter(isScalar)) {
        if (names.has(key.value))
          throwAt(at(key), `the name “${excerpt(String(key.value))}” appears twice; leave one out`)
        names.add(key.value)
      }
    }
    if (!isScalar(node)) return
    if (node.tag === PUBLIC_KEY_TAG) references.push(node)
    const { source = '' } = node
    if (typeof node.value === 'number' && !(JSON_NUMBER.test(source) && survivesParsing(source)))
      throwAt(at(node), `the number ${excerpt(source)} cannot be kept as it is written; write it as text, in quotes`)
  })
  for (const node of references) node.value = await withErrorLocation(at(node), () => publicKeyOf(String(node.value)))
  return plainOf(document.contents, document, file)
}
