/** Renders the description of the API as the page docs/reference/routes.md. */
import { type DescribedRoute, describedRoutes, HEADERS, SHARED_ERRORS } from './document.js'
import type { Response } from './operation.js'
import { type JsonSchema, NAMED_SCHEMAS, nameOf } from './schema.js'

const INTRODUCTION = `# Routes

<!-- scripts/generators/openapi.ts generates this page. -->

This page lists every route, parameter and field of the [HTTP API](docs/api.md). [openapi.json](../../openapi.json) has the same content for [tools](docs/api.md#routes). A *flag* is on if the URL has it, whatever its value. A *role* is the least that a token needs over \`https://\`.`

function table(head: string[], rows: string[][]): string {
  const line = (cells: string[]) => `| ${cells.join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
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

function routeSection({ method, path, summary, description, parameters, body, responses, errors }: DescribedRoute) {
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
  return [
    `### ${method} ${path}`,
    [summary, description].filter(Boolean).join(' '),
    parameterRows && table(['Parameter', 'Type', 'Meaning'], parameterRows),
    body && `The body is ${bodyOf(body)}. ${body.description}`,
    table(['Status', 'Body', 'Meaning'], statusRows),
  ]
}

function schemaSection([name, schema]: [string, JsonSchema]) {
  const form = schema.properties ? table(['Field', 'Type', 'Meaning'], fieldRows(schema)) : `Type: ${typeOf(schema)}.`
  return [`### ${name}`, schema.description, form]
}

/** Returns the text of the page. */
export function referencePage(): string {
  const routes = describedRoutes()
  const overview = routes.map(({ method, path, role, summary }) => {
    const anchor = `${method} ${path}`
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replace(' ', '-')
    return [`[\`${method} ${path}\`](#${anchor})`, role ? `\`${role}\`` : 'none', summary]
  })
  const blocks = [
    INTRODUCTION,
    table(['Route', 'Role', 'Purpose'], overview),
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
    ...routes.flatMap(routeSection),
    '## Schemas',
    ...[...NAMED_SCHEMAS].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(schemaSection),
  ]
  // Links in descriptions are relative to the folder of the package.
  return `${blocks.filter(Boolean).join('\n\n').replaceAll('](docs/', '](../')}\n`
}
