/**
 * Reads YAML files whose fields are command flags, with the same names, aliases and validation.
 * Errors name the line and the field.
 */
import { type Interfaces, Parser } from '@oclif/core'
import { type Document, isAlias, isMap, isNode, isScalar, isSeq } from 'yaml'
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { failureOf } from './base-command.js'
import { parseYaml, plainOf, throwAt } from './parse-yaml.js'

/** A field of a file. */
export interface Field {
  name: string
  value: unknown
  /** The value with numbers kept as they are written: `007` instead of 7. */
  written: unknown
  /** The field's location for errors: `cluster.yaml:3: count`. */
  location: string
  /**
   * Returns the nested fields, or none if the value is empty. Throws `BAD_INPUT` if the value is
   * not a map.
   */
  fields(): Field[]
}

/** The key that merges the fields of other maps into a map: `<<: *common`. */
const MERGE = '<<'
/** The flags that take a list as one value with commas. */
const COMMA_LISTS = ['regions', 'archive']

/** Whether a value is missing or has no entries, as when all its lines are commented out. */
export function isEmpty(value: unknown): boolean {
  return value === null || (typeof value === 'object' && Object.keys(value).length === 0)
}

/** Parses the top-level fields of a YAML document. Throws `BAD_INPUT` with the line number. */
export function parseFields(text: string, file: string): Field[] {
  const { document, lineAt } = parseYaml(text, file, { merge: false })
  const read = (given: unknown, location: string): Field[] => {
    const node = resolved(given, document)
    if (!isMap(node))
      return isEmpty(plainOf(node, document, location)) ? [] : throwAt(location, 'it needs fields, as in “name: value”')
    const merged: Field[] = []
    const own = node.items.flatMap(({ key, value }): Field[] => {
      const name = String(writtenOf(key, document, file))
      const at = `${lineAt(isNode(key) ? (key.range?.[0] ?? 0) : 0)}: ${excerpt(name)}`
      // The plain value is computed first, because that step limits how often aliases are expanded.
      const plain = plainOf(value, document, at)
      if (name !== MERGE)
        return [
          { name, value: plain, written: writtenOf(value, document, at), location: at, fields: () => read(value, at) },
        ]
      const maps = resolved(value, document)
      merged.push(...(isSeq(maps) ? maps.items : [maps]).flatMap((map) => read(map, at)))
      return []
    })
    // A map's own fields override merged ones, and earlier merged maps override later ones.
    for (const field of merged) if (!own.some(({ name }) => name === field.name)) own.push(field)
    return own
  }
  // An empty file is more likely a failed download or export than a wish for the defaults.
  if (document.contents === null) throwAt(file, 'it is empty; it needs fields, as in “name: value”')
  return read(document.contents, file)
}

/**
 * Converts fields to command-line arguments. `flags` are the allowed flags, and `others` are
 * further field names to list in an error. Throws `BAD_INPUT` with the field's location.
 */
export async function fieldsToArguments(
  fields: readonly Field[],
  flags: Interfaces.FlagInput,
  others: readonly string[] = [],
): Promise<string[]> {
  const words: string[] = []
  for (const { name: typed, value, written, location } of fields) {
    const name = Object.keys(flags).find((known) => flags[known]?.aliases?.includes(typed)) ?? typed
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined
    if (!flag) throwAt(location, `there is no such field; there are ${[...Object.keys(flags), ...others].join(', ')}`)
    const { exclusive: _, dependsOn: __, ...alone } = flag
    const validate = async (word: string) => {
      await withErrorLocation(location, () => Parser.parse([word], { flags: { [name]: alone as typeof flag } }))
      return word
    }
    const wordFor = (given: unknown) => `--${name}=${textOf(given, location)}`
    if (flag.type === 'boolean') words.push(await validate(booleanArgument(name, value, location)))
    else if (COMMA_LISTS.includes(name)) {
      if (!isEmpty(value)) words.push(await validate(`--${name}=${commaListOf(written, location)}`))
    } else {
      const values = flag.multiple && isEmpty(value) ? [] : [value].flat()
      if (!flag.multiple && values.length !== 1) throwAt(location, `it needs one value, not a list of ${values.length}`)
      // The text is tried as written first, which matters for a seed such as 007. Numeric flags
      // reject a form such as 1e3, and then get the parsed value.
      for (const [i, text] of [written].flat().slice(0, values.length).entries())
        words.push(await validate(wordFor(text)).catch(() => validate(wordFor(values[i]))))
    }
  }
  return words
}

/** Runs `work`, and prefixes its errors with the location in the file. */
export async function withErrorLocation<T>(location: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    const { code, message } = failureOf(error)
    throw new MusigError(code, `${location}: ${message}`, { cause: error })
  }
}

function booleanArgument(name: string, value: unknown, location: string): string {
  if (value !== true) throwAt(location, 'it can only be true; leave it out otherwise')
  return `--${name}`
}

/** Formats a single value as it would be typed on the command line. */
function textOf(value: unknown, location: string): string {
  if (typeof value !== 'string' && typeof value !== 'number')
    throwAt(location, 'it needs a text, a number or a list of them')
  return String(value)
}

/** A list as one value with commas. */
function commaListOf(value: unknown, location: string): string {
  if (!Array.isArray(value)) return textOf(value, location)
  const items = value.map((item) => textOf(item, location))
  const withComma = items.find((item) => item.includes(','))
  if (withComma !== undefined)
    throwAt(location, `“${excerpt(withComma)}” contains a comma; write one name per list item`)
  return items.join(',')
}

/** The node itself, or the node that an alias refers to. */
function resolved(node: unknown, document: Document): unknown {
  return isAlias(node) ? node.resolve(document) : node
}

function writtenOf(given: unknown, document: Document, location: string): unknown {
  const plain = plainOf(given, document, location)
  const asWritten = (node: unknown, value: unknown) => {
    const target = resolved(node, document)
    return isScalar(target) && typeof target.value === 'number' ? target.source : value
  }
  const node = resolved(given, document)
  return isSeq(node) && Array.isArray(plain)
    ? node.items.map((item, i) => asWritten(item, plain[i]))
    : asWritten(node, plain)
}
