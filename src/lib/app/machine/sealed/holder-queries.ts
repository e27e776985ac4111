/**
 * The queries of a company's server. A signer checks only that the path is granted, so each query
 * must show nothing but what the company in its path may know.
 */
import type { Json } from '../../../base/canonical-json.js'
import type { KeyRange } from '../../../protocol/machines/keyed-state-machine.js'
import { type Account, accountsPrefix, issuerKey } from '../keys.js'
import { type Hold, holderPrefix, holdKey, namedReaderKey, type OwnerRecord, ownerKey } from './records.js'
import type { Sealed } from './references.js'

/** A letter and an id ask for a hold, a named reader, whether an owner is erased, an issuer's key, or an account. */
export type Question = `${'h' | 'r' | 'o' | 'i' | 'a'}${string}`

/** A hold without its counts. They change with each row, so the replies about a busy value would rarely match. */
export type HoldSummary = { sealed: Sealed; hasRows: boolean; others: string[] }

export const HOLDER_PATH_START = 'sealed:@'

const PATH_FORM = /^sealed:@([a-z0-9-]{1,16}):(?:\*|(hold:|change:)\*([1-9]\d{0,2}),)/

/** Asks for one of the company's own accounts. A dot in the user's name would end the question. */
export function accountQuestion(account: Account): Question {
  return `a${account.slice(0, account.indexOf('@')).replaceAll('.', '!')}`
}

export function lookUpPath(issuer: string, questions: readonly Question[]): string {
  return `${holderPrefix(issuer)}*${questions.join('.')}`
}

/** The answer has the pairs of a name and a value whose names follow `after`. A name is the end of a key. */
export function listingPath(issuer: string, kind: 'hold' | 'change', limit: number, after: string): string {
  return `${holderPrefix(issuer)}${kind}:*${limit},${after}`
}

export function keysOfHolderQuery(path: string): KeyRange | string[] | undefined {
  const [start, issuer = '', kind, limit] = PATH_FORM.exec(path) ?? []
  if (start === undefined) return undefined
  const rest = path.slice(start.length)
  if (kind === undefined) return keysOfQuestions(issuer, rest.split('.'))
  const prefix = holderPrefix(issuer) + kind
  return { prefix, after: prefix + rest, limit: Number(limit) }
}

export function answerHolderQuery(path: string, values: ReadonlyMap<string, Json>): unknown {
  const keys = keysOfHolderQuery(path) ?? []
  const holds = holdKey(PATH_FORM.exec(path)?.[1] ?? '', '')
  const owners = ownerKey('')
  function answerFor(key: string): unknown {
    const value = values.get(key) ?? null
    // With whom else an account deals is none of this company's business.
    if (key.startsWith(owners)) return (value as OwnerRecord | null)?.isErased === true
    if (value !== null && key.startsWith(holds)) return summaryOf(value as Hold)
    // The only numbers are the counts of named readers.
    return typeof value === 'number' ? true : value
  }
  if (Array.isArray(keys)) return keys.map(answerFor)
  return [...values.keys()].map((key) => [key.slice(keys.prefix.length), answerFor(key)])
}

function summaryOf({ sealed, rows, others }: Hold): HoldSummary {
  return { sealed, hasRows: rows !== 0, others: Object.keys(others) }
}

function keysOfQuestions(issuer: string, questions: readonly string[]): string[] {
  const holds = holdKey(issuer, '')
  const prefixes: Record<string, string> = {
    h: holds,
    r: namedReaderKey(issuer, ''),
    o: ownerKey(''),
    i: issuerKey(''),
    a: accountsPrefix(issuer),
  }
  return questions.map((question) => (prefixes[question.charAt(0)] ?? holds) + question.slice(1).replaceAll('!', '.'))
}
