/** Replaces the comments of a declaration's fields by a link, where another page explains them. */
import { readFileSync } from 'node:fs'
import { anchorOf, PrintedRows } from './repeated-rows.js'

/** Matches a field's comment, and captures its text and the field's name. */
const FIELD_COMMENT = /^ +\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n(?= +(?:readonly )?(\w+))/gm
/** Matches a row of a schema, and captures the outermost field, the field's name and its meaning. */
const SCHEMA_ROW = /^\| `(?:(\w+)\S*\.)?(\w+)` \| .*? \| (.*) \|$/gm
/** These two match an outermost field, and capture its name and whether it is optional. */
const SCHEMA_FIELD = /^\| `(\w+)` \| .*?(, optional)? \| /gm
const DECLARED_FIELD = /^ {2}(?:readonly )?(\w+)(\?)?:/gm
/** Matches a declaration that says more than a schema with the same fields. */
const BEYOND_SCHEMA = /\/\*\*|\b(?:extends|unknown|Uint8Array)\b/

const SCENARIO_LINK =
  'Each field means what the flag of [`musig sim run`](commands/sim.md#musig-sim-run) with its name or alias does: `windowMs` is `--window-ms`.'

function readPage(name: string): string {
  return readFileSync(new URL(`../../docs/reference/${name}`, import.meta.url), 'utf8')
}

function rowOf(name = '', meaning = ''): string {
  return `${name}: ${meaning.replace(/\s*\n +\*? */g, ' ').trim()}`
}

/** Reads the fields of each schema in routes.md, and of each object inside a schema. */
function readSchemas(): { schemas: PrintedRows; fieldNames: Map<string, string> } {
  const [, text = ''] = readPage('routes.md').split('\n## Schemas\n')
  const schemas = new PrintedRows()
  const fieldNames = new Map<string, string>()
  for (const section of text.split('\n### ')) {
    const [title = ''] = section.split('\n')
    const link = `the schema [${title}](routes.md#${anchorOf(title)})`
    const fields = [...section.matchAll(SCHEMA_ROW)].map(([, outer, name, meaning]) => ({
      outer,
      row: rowOf(name, meaning),
    }))
    // The inner objects come first, so that they win a tie.
    for (const object of new Set(fields.flatMap(({ outer }) => outer ?? [])))
      schemas.add(
        `\`${object}\` in ${link}`,
        fields.filter(({ outer }) => outer === object).map(({ row }) => row),
      )
    schemas.add(
      link,
      fields.map(({ row }) => row),
    )
    if (!section.includes(': as in [')) fieldNames.set(link, namesOf(section, SCHEMA_FIELD))
  }
  return { schemas, fieldNames }
}

/** Returns the names that a pattern captures, sorted and joined, so that two sets can be compared. */
function namesOf(text: string, pattern: RegExp): string {
  const fields = [...text.matchAll(pattern)].map(([, name, optional]) => (optional ? `${name}?` : name))
  return fields.sort().join()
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
    if (!BEYOND_SCHEMA.test(code) && namesOf(code, DECLARED_FIELD) === this.#routes.fieldNames.get(schema.section))
      return { link: `It has the fields of ${schema.section}.` }
    return { code, link: `For the fields, see ${schema.section}.` }
  }

  #isSimulatorFlag(field: string): boolean {
    return this.#simulatorFlags.has(`--${field.replace(/[A-Z]/g, '-$&').toLowerCase()}`)
  }
}
