/** Renders the description of the API as the page docs/reference/routes.md. */
import { anchorOf, PrintedRows } from '../repeated-rows.js'
import { type DescribedRoute, describedRoutes, HEADERS, SHARED_ERRORS } from './document.js'
import type { Response } from './operation.js'
import { type JsonSchema, NAMED_SCHEMAS, nameOf } from './schema.js'

const INTRODUCTION = `# Routes

<!-- scripts/generators/openapi.ts generates this page. -->

This page lists every route, parameter and field of the [HTTP API](docs/api.md). [openapi.json](../../openapi.json) has the same content for [tools](docs/api.md#routes). A *flag* is on if the URL has it, whatever its value. A *role* is the least that a token needs over \`https://\`.`

/** Other sections link to these for the rows that they have in common. */
const MAIN_SECTIONS = [
  'GET /api/transactions/{id}',
  'GET /api/query',
  'GET /api/subscribe',
  'GET /api/batches/{id}',
  'TransactionResult',
  'ResultList',
  'PackedResults',
  'Transaction',
  'SignerStatus',
  'BatchDescription',
]

/** The schemas of files and of signed data, with the page that defines their fields. */
const FORMATS: Record<string, string> = {
  ArrivalView: '../../spec/protocol/votes.md#arrival-views',
  DecidedValue: '../../spec/protocol/votes.md#from-votes-to-a-value',
  EvidenceFile: 'files.md#evidence-files',
  ExportBytes: 'files.md#state-exports',
  ExportEntry: 'files.md#state-exports',
  ExportHeader: 'files.md#state-exports',
  ExportTrailer: 'files.md#state-exports',
  FastCertificate: '../../spec/protocol/votes.md#certificates-and-orders',
  Manifest: 'files.md#manifestjson',
  Order: '../../spec/protocol/votes.md#certificates-and-orders',
  Reconfiguration: 'proof-verifier.md#2-follow-the-reconfigurations',
  SignerEntry: 'files.md#manifestjson',
  SlowCertificate: '../../spec/protocol/votes.md#certificates-and-orders',
}

type Table = readonly [head: string[], rows: string[][]]

/** A route or a schema, as its paragraphs and tables. */
interface Section {
  title: string
  blocks: (string | Table | undefined)[]
}

function line(cells: string[]): string {
  return `| ${cells.join(' | ')} |`
}

function table(head: string[], rows: string[][]): string {
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

/** Returns the title of a table's first column, in the plural for several rows. */
function labelOf([title = '']: string[], count: number): string {
  return count === 1 ? title : `${title}${title.endsWith('s') ? 'es' : 's'}`
}

/** Renders the sections. The rows of a table that a main section has are replaced by a link. */
function render(sections: Section[]): string[] {
  const printed = new PrintedRows()
  const renderSection = ({ title, blocks }: Section) => {
    const ownRows: string[] = []
    const texts = blocks.flatMap((block) => {
      if (typeof block !== 'object') return block || []
      const [head, rows] = block
      const { own, linked } = printed.split(rows.map(line))
      ownRows.push(...own)
      const among = (lines: string[]) => rows.filter((row) => lines.includes(line(row)))
      const links = linked.map(({ section, rows }) => {
        const names = among(rows).map(([name]) => name)
        return `${labelOf(head, names.length)} ${names.join(', ')}: as in [${section}](#${anchorOf(section)}).`
      })
      return own.length > 0 ? [table(head, among(own)), ...links] : links
    })
    if (MAIN_SECTIONS.includes(title)) printed.add(title, ownRows)
    return [`### ${title}`, ...texts].join('\n\n')
  }
  const main = MAIN_SECTIONS.flatMap((name) => sections.filter(({ title }) => title === name))
  const texts = new Map(main.map((section) => [section, renderSection(section)]))
  return sections.map((section) => texts.get(section) ?? renderSection(section))
}

function typeOf(schema: JsonSchema): string {
  if (schema.$ref) return `[${nameOf(schema.$ref)}](#${nameOf(schema.$ref).toLowerCase()})`
  if (schema.anyOf) return schema.anyOf.map(typeOf).join(' or ')
  if (schema.enum) return schema.enum.map((value) => `\`${value}\``).join(', ')
  const { items, additionalProperties: values } = schema
  const names: Record<string, string | undefined> = {
    array: items && `list of ${items.anyOf ? `(${typeOf(items)})` : typeOf(items)}`,
    object: typeof values === 'object' ? `map to ${typeOf(values)}` : undefined,
    string: schema.pattern && 'hex',
  }
  return [schema.type ?? 'any']
    .flat()
    .map((type) => names[type] ?? type)
    .join(' or ')
}

/** Returns a row for each field, and for the fields of the unnamed objects inside it. */
function fieldRows(schema: JsonSchema, path = ''): string[][] {
  if (schema.items) return fieldRows(schema.items, `${path}[]`)
  if (schema.anyOf) return schema.anyOf.flatMap((choice) => fieldRows(choice, path))
  return Object.entries(schema.properties ?? {}).flatMap(([name, field]) => {
    const inner = path ? `${path}.${name}` : name
    const type = `${typeOf(field)}${schema.required?.includes(name) ? '' : ', optional'}`
    return [[`\`${inner}\``, type, field.description ?? ''], ...fieldRows(field, inner)]
  })
}

function bodyOf({ content = {} }: Response): string {
  const forms = Object.entries(content).map(([type, schema]) =>
    type === 'application/json' ? typeOf(schema) : `\`${type}\`${schema.$ref ? ` of ${typeOf(schema)}` : ''}`,
  )
  return forms.join(', or ')
}

function routeSection(route: DescribedRoute): Section {
  const { method, path, summary, description, parameters, body, responses, errors } = route
  const parameterRows = parameters?.map(({ name, required, schema, description }) => {
    const notes = [
      schema.type === 'boolean' ? 'flag' : typeOf(schema),
      required && 'required',
      schema.default !== undefined && `default \`${schema.default}\``,
      schema.maximum !== undefined && `at most ${schema.maximum}`,
      schema.maxItems !== undefined && `repeated up to ${schema.maxItems} times`,
    ]
    return [`\`${name}\``, notes.filter(Boolean).join(', '), description]
  })
  const statusRows = [
    ...Object.entries(responses).map(([status, response]) => [status, bodyOf(response), response.description]),
    ...Object.entries(errors).map(([status, causes]) => [status, 'error', causes]),
  ]
  const blocks: Section['blocks'] = [
    [summary, description].filter(Boolean).join(' '),
    parameterRows && [['Parameter', 'Type', 'Meaning'], parameterRows],
    body && `The body is ${bodyOf(body)}. ${body.description}`,
    [['Status', 'Body', 'Meaning'], statusRows],
  ]
  return { title: `${method} ${path}`, blocks }
}

function schemaSection([name, schema]: [string, JsonSchema]): Section {
  const format = FORMATS[name]
  if (format) {
    const link = !schema.description?.includes(format) && `[Its format](${format}) lists the fields.`
    return { title: name, blocks: [[schema.description, link].filter(Boolean).join(' ')] }
  }
  const fields: Table = [['Field', 'Type', 'Meaning'], fieldRows(schema)]
  return { title: name, blocks: [schema.description, schema.properties ? fields : `Type: ${typeOf(schema)}.`] }
}

/** Returns the text of the page. */
export function referencePage(): string {
  const routes = describedRoutes()
  const overview = routes.map(({ method, path, role, forUsers }) => {
    const title = `${method} ${path}`
    return [
      `[\`${title}\`](#${anchorOf(title)})`,
      role ? `\`${role}\`${forUsers ? ' or [`user`](docs/api.md#routes-for-users)' : ''}` : 'none',
    ]
  })
  const blocks = [
    INTRODUCTION,
    table(['Route', 'Role'], overview),
    '## Common errors and headers',
    'The body of every error is an [ErrorResponse](#errorresponse).',
    table(
      ['Status', 'Routes', 'Meaning'],
      Object.entries(SHARED_ERRORS).map(([status, { only = 'all', description }]) => [status, only, description]),
    ),
    table(
      ['Response header', 'Meaning'],
      Object.entries(HEADERS).map(([name, { description }]) => [`\`${name}\``, description]),
    ),
    '## Requests',
    ...render(routes.map(routeSection)),
    '## Schemas',
    ...render([...NAMED_SCHEMAS].sort(([a], [b]) => (a < b ? -1 : 1)).map(schemaSection)),
  ]
  // Links in descriptions are relative to the folder of the package.
  return `${blocks.join('\n\n').replaceAll('](docs/', '](../').replaceAll('](spec/', '](../../spec/')}\n`
}
