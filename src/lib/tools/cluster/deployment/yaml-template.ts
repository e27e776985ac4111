/**
 * Fills YAML templates. `{{name}}` in a string is replaced by the value of that name. A string that
 * consists only of a placeholder becomes the value itself, which may be a number or a list.
 * Comments are kept. Values are serialized as YAML, so a value cannot change the document's
 * structure.
 */
import { type Document, isMap, parseAllDocuments, visit } from 'yaml'

/** The values of a template's placeholders. */
export type Values = Readonly<Record<string, string | number | readonly unknown[]>>

/** The line width at which strings are folded. */
const WIDTH = 120

/**
 * Parses and fills the documents of a template. They use YAML 1.1, which the target tools still
 * read, so that a string such as `on` is quoted.
 */
export function fillTemplate(template: string, values: Values): Document[] {
  const documents = parseAllDocuments(template, { version: '1.1' })
  if (!Array.isArray(documents)) throw new Error('the template is empty')
  for (const document of documents) fill(document, values)
  return documents
}

/**
 * Returns the first document, extended by the entries that the other documents have under `key`.
 */
export function mergeDocuments([first, ...others]: readonly Document[], key: string): Document {
  const entriesOf = (document: Document | undefined) => {
    const map = document?.get(key)
    if (!isMap(map)) throw new Error(`the template has no “${key}”`)
    return map.items
  }
  const entries = entriesOf(first)
  for (const other of others) entries.push(...entriesOf(other))
  return first as Document
}

/** Serializes the documents as one file. */
export function yamlText(documents: readonly Document[]): string {
  return documents.map((document) => document.toString({ lineWidth: WIDTH })).join('')
}

function fill(document: Document, values: Values): void {
  const lookUp = (word: string) => {
    const value = values[word]
    if (value === undefined) throw new Error(`the template has no value for {{${word}}}`)
    return value
  }
  visit(document, {
    Scalar(_, scalar) {
      if (typeof scalar.value !== 'string') return undefined
      const [, only] = /^\{\{(\w+)\}\}$/.exec(scalar.value) ?? []
      const value =
        only === undefined
          ? scalar.value.replace(/\{\{(\w+)\}\}/g, (_, word: string) => String(lookUp(word)))
          : lookUp(only)
      if (typeof value === 'object') return document.createNode(value)
      if (value === scalar.value) return undefined
      scalar.value = value
      // Whether the scalar needs quotes depends on its new value.
      delete scalar.type
      return undefined
    },
  })
}
