/**
 * The queries of a company's server. A signer checks only that the path is granted, so each query
 * must show nothing but what the company in its path may know.
 */
import type { Json } from '../../base/canonical-json.js'
import type { KeyRange } from '../../machines/keyed-state-machine.js'
import { issuerKey } from '../keys.js'
import { holderPrefix, holdKey, namedReaderKey, type OwnerRecord, ownerKey } from './records.js'

/** A letter and an id ask for a hold, for a named reader, whether an owner is erased, or for an issuer's key. */
export type Question = `${'h' | 'r' | 'o' | 'i'}${string}`

export const HOLDER_PATH_START = 'sealed:@'

const PATH_FORM = /^sealed:@([a-z0-9-]{1,16}):(?:\*|(hold:|change:)\*([1-9]\d{0,2}),)/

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
  if (!Array.isArray(keys)) return [...values].map(([key, value]) => [key.slice(keys.prefix.length), value])
  const owners = ownerKey('')
  return keys.map((key) => {
    const value = values.get(key) ?? null
    // With whom else an account deals is none of this company's business.
    return key.startsWith(owners) ? (value as OwnerRecord | null)?.isErased === true : value
  })
}

function keysOfQuestions(issuer: string, questions: readonly string[]): string[] {
  const holds = holdKey(issuer, '')
  const prefixes: Record<string, string> = {
    h: holds,
    r: namedReaderKey(issuer, ''),
    o: ownerKey(''),
    i: issuerKey(''),
  }
  return questions.map((question) => (prefixes[question.charAt(0)] ?? holds) + question.slice(1))
}
