/**
 * Writes the tables of constants in docs/reference/limits.md and constants.md. A row has the value
 * of a constant, and the comment at its declaration. A test fails when a table is stale.
 *
 *   node --import tsx scripts/generators/limit-tables.ts
 */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { VOTES_LIMITS } from '../../src/lib/inspect/order/votes-file.js'
import { QUEUE_LIMITS } from '../../src/lib/node/execution/execution-queue.js'
import { LINK_LIMITS, LINK_TIMING } from '../../src/lib/node/links/transport-options.js'
import { API_LIMITS } from '../../src/lib/protocol/contract/api-constants.js'
import { LIMITS } from '../../src/lib/protocol/model/protocol-limits.js'
import { type ReferenceTable, writeTables } from './reference-table.js'

/** The protocol's limits that a user can hit. The others are only in constants.md. */
const USER_LIMITS = [
  'payloadBytes',
  'keysPerTransaction',
  'keyBytes',
  'waitingTransactions',
  'waitingBytes',
  'signers',
  'fairSigners',
  'peers',
] as const satisfies (keyof typeof LIMITS)[]

const BYTE_UNITS = { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, bytes: 1 }
const TIME_UNITS = { min: 60_000, s: 1000, ms: 1 }
const COMMENTED_FIELD = /^ {2}\/\*\*((?:[^*]|\*(?!\/))*)\*\/\n {2}(\w+):/gm

/** Writes a value in the largest unit that divides it. The constant's name tells its unit. */
function valueText(name: string, value: number): string {
  const units: Record<string, number> = /^bytes$|Bytes/.test(name) ? BYTE_UNITS : name.endsWith('Ms') ? TIME_UNITS : {}
  const [unit, size] = Object.entries(units).find(([, size]) => value % size === 0) ?? ['', 1]
  return `${(value / size).toLocaleString('en-US')} ${unit}`.trimEnd()
}

/** Returns the comments on the fields of these declarations in a file of src/lib, by field. */
function commentsIn(file: string, declarations: readonly string[]): Map<string, string> {
  const source = readFileSync(new URL(`../../src/lib/${file}`, import.meta.url), 'utf8')
  const comments = new Map<string, string>()
  for (const declaration of declarations) {
    const body = new RegExp(`^export (?:const|interface) ${declaration}\\b[^]*?^}`, 'm').exec(source)?.[0] ?? ''
    for (const [, comment = '', field = ''] of body.matchAll(COMMENTED_FIELD))
      comments.set(field, comment.replace(/\n\s*\*?/g, '').trim())
  }
  return comments
}

function rowsOf(values: Readonly<Record<string, number>>, file: string, ...declarations: string[]): string[][] {
  const comments = commentsIn(file, declarations)
  return Object.entries(values).map(([name, value]) => {
    const comment = comments.get(name)
    if (comment === undefined)
      throw new Error(`${name} in src/lib/${file} needs a comment of its own for the reference`)
    return [`\`${name}\``, valueText(name, value), comment.replaceAll('](docs/', '](../')]
  })
}

export function limitTables(): ReferenceTable[] {
  const header = ['Limit', 'Value', 'Meaning']
  const table = (page: string, name: string, rows: string[][]) => ({ page: `reference/${page}`, name, header, rows })
  const protocolRows = (values: Record<string, number>) => rowsOf(values, 'protocol/model/protocol-limits.ts', 'LIMITS')
  const links = { ...LINK_TIMING, ...LINK_LIMITS }
  return [
    table('limits.md', 'user', protocolRows(Object.fromEntries(USER_LIMITS.map((name) => [name, LIMITS[name]])))),
    table('limits.md', 'api', rowsOf(API_LIMITS, 'protocol/contract/api-constants.ts', 'API_LIMITS')),
    table('limits.md', 'execution', rowsOf(QUEUE_LIMITS, 'node/execution/execution-queue.ts', 'QUEUE_LIMITS')),
    table('limits.md', 'votes', rowsOf(VOTES_LIMITS, 'inspect/order/votes-file.ts', 'VOTES_LIMITS')),
    table('constants.md', 'protocol', protocolRows(LIMITS)),
    table('constants.md', 'links', rowsOf(links, 'node/links/transport-options.ts', 'LinkTiming', 'LinkLimits')),
  ]
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeTables(limitTables())
