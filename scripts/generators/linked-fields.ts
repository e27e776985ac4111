/** Replaces the comments of a declaration's fields by a link, where another page explains them. */
import { readFileSync } from 'node:fs'
import { anchorOf, PrintedRows } from './repeated-rows.js'

/** Matches a field's comment, and captures its text and the field's name. */
const FIELD_COMMENT = /^ +\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n(?= +(?:readonly )?(\w+))/gm
/** Captures a row's path, outermost field, name, the word "optional" and the meaning. */
const SCHEMA_ROW = /^\| `((?:(\w+)\S*\.)?(\w+))` \| .*?(, optional)? \| (.*) \|$/gm
/** Captures the fields for which a schema links to another, and that schema. */
const LINKED_FIELDS = /^Fields? (.+): as in \[(\w+)\]/gm
/** Matches the name of a declaration's outermost field, with its question mark. */
const DECLARED_FIELD = /(?<=^ {2}(?:readonly )?)\w+\??(?=:)/gm
/** Matches a declaration that says more than a schema with the same fields. */
const BEYOND_SCHEMA = /\/\*\*|\b(?:extends|unknown|Uint8Array)\b/

const SCENARIO_LINK =
  'Each field means what the flag of [`musig sim run`](commands/sim.md#musig-sim-run) with its name or alias does: `windowMs` is `--window-ms`.'

/** A field of a schema. Its `name` ends in a question mark if it is optional. */
interface SchemaField {
  path: string
  outer: string | undefined
  name: string
  row: string
}

function readPage(name: string): string {
  return readFileSync(new URL(`../../docs/reference/${name}`, import.meta.url), 'utf8')
}

function rowOf(name = '', meaning = ''): string {
  return `${name}: ${meaning.replace(/\s*\n +\*? */g, ' ').trim()}`
}

/** Returns the fields of a schema, including those for which it links to another schema. */
function fieldsOf(title: string, sections: ReadonlyMap<string, string>): SchemaField[] {
  const section = sections.get(title) ?? ''
  const own = [...section.matchAll(SCHEMA_ROW)].map(([, path = '', outer, name = '', optional, meaning]) => ({
    path,
    outer,
    name: optional ? `${name}?` : name,
    row: rowOf(name, meaning),
  }))
  const linked = [...section.matchAll(LINKED_FIELDS)].flatMap(([, paths = '', other = '']) =>
    fieldsOf(other, sections).filter(({ path }) => paths.includes(`\`${path}\``)),
  )
  return [...own, ...linked]
}

/** Reads the fields of each schema in routes.md, and of each object inside a schema. */
function readSchemas(): { schemas: PrintedRows; fieldNames: Map<string, string> } {
  const [, text = ''] = readPage('routes.md').split('\n## Schemas\n')
  const sections = new Map(text.split('\n### ').map((section) => [section.split('\n')[0] ?? '', section]))
  const schemas = new PrintedRows()
  const fieldNames = new Map<string, string>()
  const add = (link: string, fields: SchemaField[], outer?: string) => {
    schemas.add(
      link,
      fields.map(({ row }) => row),
    )
    fieldNames.set(link, setOf(fields.flatMap((field) => (field.outer === outer ? field.name : []))))
  }
  // On a tie, a schema that prints its fields wins over one that links to them.
  const isLinking = (title: string) => Number(sections.get(title)?.includes(': as in ['))
  for (const title of [...sections.keys()].sort((a, b) => isLinking(a) - isLinking(b))) {
    const link = `the schema [${title}](routes.md#${anchorOf(title)})`
    const fields = fieldsOf(title, sections)
    // The inner objects come first, so that they win a tie.
    for (const object of new Set(fields.flatMap(({ outer }) => outer ?? [])))
      add(
        `\`${object}\` in ${link}`,
        fields.filter(({ outer }) => outer === object),
        object,
      )
    add(link, fields)
  }
  return { schemas, fieldNames }
}

/** Returns names in a form in which two sets can be compared. */
function setOf(names: string[]): string {
  return names.sort().join()
}

/** The fields that routes.md and the page of `musig sim` explain. */
export class LinkedFields {
  readonly #routes = readSchemas()
  readonly #simulatorFlags = new Set(readPage('commands/sim.md').match(/--[a-z-]+/g))

  /**
   * Returns a declaration without the comments on those fields, and a sentence with the link. The
   * link replaces the whole declaration if the schema has exactly its fields.
   */
  shorten(name: string, declaration: string): { code?: string; link?: string } {
    const without = (isExplained: (field: string, comment: string) => boolean) =>
      declaration.replace(FIELD_COMMENT, (all, comment: string, field: string) =>
        isExplained(field, comment) ? '' : all,
      )
    if (name === 'Scenario') return { code: without((field) => this.#isSimulatorFlag(field)), link: SCENARIO_LINK }
    const rows = [...declaration.matchAll(FIELD_COMMENT)].map(([, comment, field]) => rowOf(field, comment))
    const [schema] = this.#routes.schemas.split(rows).linked
    if (!schema) return { code: declaration }
    const code = without((field, comment) => schema.rows.includes(rowOf(field, comment)))
    if (
      !BEYOND_SCHEMA.test(code) &&
      setOf(code.match(DECLARED_FIELD) ?? []) === this.#routes.fieldNames.get(schema.section)
    )
      return { link: `It has the fields of ${schema.section}.` }
    return { code, link: `For the fields, see ${schema.section}.` }
  }

  #isSimulatorFlag(field: string): boolean {
    return this.#simulatorFlags.has(`--${field.replace(/[A-Z]/g, '-$&').toLowerCase()}`)
  }
}
